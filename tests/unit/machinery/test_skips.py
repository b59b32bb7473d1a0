"""Tests that CI fails on a skip that `tests/skips.py` does not accept, and prints every skip."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests import REPO_ROOT
from tests.skips import ACCEPTED, NOT_ACCEPTED, AcceptedSkip, find_reason

SKIPS = {
    "marker": "@pytest.mark.skip(reason='no etcd')\ndef test_it(): pass",
    "body": "def test_it(): pytest.skip('no etcd')",
    "fixture": "@pytest.fixture\ndef etcd(): pytest.skip('no etcd')\ndef test_it(etcd): pass",
    "module": "pytest.skip('no etcd', allow_module_level=True)",
    "import": "pytest.importorskip('no_etcd')",
    "no_cases": "@pytest.mark.parametrize('case', [])\ndef test_it(case): pass",
    "xfail": "@pytest.mark.xfail\ndef test_it(): assert False",
}
NEEDS_RECORDINGS = {"recorded": "def test_it(): pytest.skip('7 recorded runs are not here')"}


def run_tests(directory: Path, sources: dict[str, str], *options: str) -> tuple[int, list[str]]:
    """Run these test files and one that passes. Return the exit code and the lines about skips."""
    (directory / "tests").mkdir()
    for name, source in {"passing": "def test_it(): pass", **sources}.items():
        (directory / f"tests/test_{name}.py").write_text(f"import pytest\n{source}\n")
    environment = {
        "PYTHONPATH": str(REPO_ROOT),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        "QUORATE_SHARED": str(directory / "shared"),
    }
    command = [sys.executable, "-Pm", "pytest", "-p", "tests.skips", "--skips-file=skips", *options]
    process = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    skips = (directory / "skips").read_text()
    assert skips in process.stdout
    return process.returncode, [line.strip() for line in skips.splitlines()]


@pytest.mark.parametrize("options", [(), ("-p", "xdist.plugin", "-n", "2")], ids=["alone", "xdist"])
def test_every_kind_of_skip_fails_the_run_and_is_listed_once(tmp_path: Path, options: tuple[str, ...]) -> None:
    code, (total, reason, *skips) = run_tests(tmp_path, SKIPS, *options)
    assert (code, total, reason) == (1, f"Skipped: {len(SKIPS)}", NOT_ACCEPTED)
    assert [skip.partition(":")[0] for skip in skips] == [f"1 tests/test_{name}.py" for name in sorted(SKIPS)]


def test_an_accepted_skip_passes_and_is_listed_with_its_reason(tmp_path: Path) -> None:
    lines = ["Skipped: 1", ACCEPTED[0].reason, "1 tests/test_recorded.py: 7 recorded runs are not here"]
    assert run_tests(tmp_path, NEEDS_RECORDINGS) == (0, lines)


def test_no_recording_may_be_missing_on_a_machine_that_has_them(tmp_path: Path) -> None:
    (tmp_path / "shared").mkdir()
    code, lines = run_tests(tmp_path, NEEDS_RECORDINGS)
    assert (code, lines[1]) == (1, NOT_ACCEPTED)


def test_a_skip_is_accepted_only_with_its_file_and_its_message() -> None:
    file, message = "tests/cluster/test_storage.py", "QUORATE_STORAGE_LAB is not set"
    assert find_reason(file, message) != NOT_ACCEPTED
    assert find_reason(file, "The lab needs root") == NOT_ACCEPTED
    assert find_reason("tests/unit/test_storage.py", message) == NOT_ACCEPTED


@pytest.mark.parametrize("skip", ACCEPTED, ids=lambda skip: skip.files)
def test_each_entry_names_files_that_exist(skip: AcceptedSkip) -> None:
    assert any(REPO_ROOT.glob(skip.files))
