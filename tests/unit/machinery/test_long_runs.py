"""Tests the table of long runs, and how ONLY chooses from it."""

import re
import subprocess

import pytest

from bench.__main__ import MEASURES, comparison
from tests import REPO_ROOT
from tests.machines.long_runs.__main__ import UnknownRunError, choose_runs, format_script
from tests.machines.long_runs.table import RUNS, Run


@pytest.mark.parametrize(
    "target, only, chosen",
    [
        ("soak", "", [("soak", "")]),
        ("soak", "pair,nemesis soak-links", [("soak-pair", ""), ("nemesis", ""), ("soak-links", "")]),
        ("soak-watchdog", "lock disk", [("soak-watchdog", "lock disk")]),
        ("bench", "killed,scale,idle,bench-idle", [("bench", "killed,idle"), ("bench-scale", ""), ("bench-idle", "")]),
    ],
)
def test_only_chooses_runs_or_parts_of_one(target, only, chosen):
    assert choose_runs(target, only) == chosen


def test_no_run_hides_a_measurement_of_the_benchmark():
    only = ",".join([*comparison.NAMES, *MEASURES])
    assert choose_runs("bench", only) == [("bench", only)]


def test_an_unknown_name_is_refused_with_the_known_ones():
    with pytest.raises(UnknownRunError, match="has no run crosed. ONLY takes: .*crossed"):
        choose_runs("simulate", "daily,crosed")


def test_a_script_gets_its_variables_and_ends_at_the_first_failure(monkeypatch):
    script = 'printf "<%s>" "$ONLY" $WITH\nfalse\necho too far'
    monkeypatch.setitem(RUNS, "soak-it", Run(kind="soak", summary="", script=script, needs=("deb",)))
    assert "make -s deb" in format_script("soak-it", {})
    variables = {"ONLY": "it", "WITH": "-k 'a b'", "BUILT": "deb"}
    result = subprocess.run(
        ["sh", "-ec", format_script("soak", variables)], env=variables, capture_output=True, text=True
    )
    assert (result.returncode, result.stdout) == (1, "<><-k><a b>")


def test_every_script_is_valid_and_names_files_that_exist():
    scripts = "\n".join(run.script for run in RUNS.values())
    subprocess.run(["sh", "-n"], input=scripts, text=True, check=True)
    paths = re.findall(r"\btests/[\w/.*]+", scripts)
    paths += [name.replace(".", "/") + "*" for name in re.findall(r"PYTHON -m (\S+)", scripts)]
    assert [path for path in paths if not any(REPO_ROOT.glob(path))] == []
