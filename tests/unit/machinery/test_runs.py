"""Tests the tables of runs, and how ONLY and PART choose from them."""

import re
import subprocess
from pathlib import Path

import pytest

from tests import REPO_ROOT
from tests.runs import soak_files
from tests.runs.__main__ import UnknownRunError, choose_runs, format_script
from tests.runs.table import KINDS, Run


def run_script(target, **variables):
    argv = ["sh", "-ec", format_script(target, variables)]
    result = subprocess.run(argv, env=variables, capture_output=True, text=True)
    return result.returncode, result.stdout


@pytest.mark.parametrize(
    "target, only, chosen",
    [("soak", "", ["rounds"]), ("soak", "splits,nemesis files", ["splits", "nemesis", "files"])],
)
def test_only_chooses_runs(target, only, chosen):
    assert list(choose_runs(target, only, "")) == chosen


@pytest.mark.parametrize(
    "target, only, part, message",
    [
        ("simulate", "daily,crosed", "", "has no run crosed. ONLY= takes: .*crossed"),
        ("grid", "", "", "needs the name of a run. ONLY= takes: .*fence"),
        ("soak", "splits", "cut", "has no part cut. PART= takes: cuts, races, pauses"),
        ("simulate", "daily", "cuts", "has no parts"),
        ("soak", "splits,drbd", "cuts", "names several"),
    ],
)
def test_an_unknown_name_is_refused_with_the_known_ones(target, only, part, message):
    with pytest.raises(UnknownRunError, match=message):
        choose_runs(target, only, part)


def test_a_script_gets_its_variables_and_ends_at_the_first_failure(monkeypatch):
    script = 'printf "<%s>" $RUN "$PART" $WITH\nfalse\necho too far'
    monkeypatch.setitem(KINDS["soak"].runs, "it", Run(summary="", script=script, needs=("deb",)))
    assert "make -s deb" in format_script("soak", {"ONLY": "it"})
    assert run_script("soak", ONLY="it", PART="x y", WITH="-k 'a b'", BUILT="deb") == (1, "<it><x y><-k><a b>")


def test_all_parts_run_unless_some_are_chosen(monkeypatch):
    monkeypatch.setitem(KINDS["soak"].runs, "it", Run(summary="", parts={name: f"printf {name}" for name in "abc"}))
    assert run_script("soak", ONLY="it") == (0, "abc")
    assert run_script("soak", ONLY="it", PART="c,a") == (0, "ca")


def test_only_the_long_runs_lift_the_time_limit_of_a_test():
    assert "PYTEST_TIMEOUT" in format_script("soak", {})
    assert "PYTEST_TIMEOUT" not in format_script("test", {})


def test_every_script_is_valid_and_names_files_that_exist():
    runs = [run for kind in KINDS.values() for run in kind.runs.values()]
    assert [run for run in runs if bool(run.script) == bool(run.parts)] == []
    scripts = "\n".join(run.format_script() for run in runs)
    subprocess.run(["sh", "-n"], input=scripts, text=True, check=True)
    paths = re.findall(r"\btests/[\w/.*]+", scripts)
    paths += [name.replace(".", "/") + "*" for name in re.findall(r"PYTHON -m (\S+)", scripts)]
    assert [path for path in paths if not any(REPO_ROOT.glob(path))] == []


def test_soak_tests_without_a_run_of_their_own_are_found():
    files = soak_files.list_remaining_files()
    assert Path("tests/cluster/test_disk_faults.py") in files
    assert Path("tests/cluster/test_splits_and_pauses.py") not in files


def test_test_files_are_chosen_by_name(capsys):
    soak_files.main("booth,disk_fault?")
    assert capsys.readouterr().out == "tests/cluster/test_booth.py tests/cluster/test_disk_faults.py\n"
    with pytest.raises(SystemExit, match="no test_boot.py"):
        soak_files.main("boot")
