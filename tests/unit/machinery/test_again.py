"""Tests of which tests `make test ONLY=again` reruns."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path

from tests import REPO_ROOT

TESTS = """\
import os, pytest

@pytest.fixture(scope="module")
def cluster():
    return []

def test_alone(): pass
def test_first(cluster): cluster.append("resource")
def test_second(cluster): assert cluster and "CALM" in os.environ
def test_third(cluster): pass
def test_flaky(): assert "CALM" in os.environ
"""


def passed(place: Path, *words: str, **more: str) -> list[str]:
    environment = {
        **os.environ,
        "PYTHONPATH": str(REPO_ROOT),
        "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
        **more,
    }
    command = [sys.executable, "-m", "pytest", "-v", *words]
    output = subprocess.run(command, cwd=place, env=environment, capture_output=True, text=True, check=False).stdout
    return re.findall(r"::test_(\w+) PASSED", output)


def test_a_failed_test_runs_again_with_those_that_it_builds_on(tmp_path: Path) -> None:
    (tmp_path / "test_shared.py").write_text(TESTS)
    (tmp_path / "test_other.py").write_text("def test_other(): pass\n")
    assert passed(tmp_path) == ["other", "alone", "first", "third"]
    assert passed(tmp_path, "-p", "tests.again", CALM="1") == ["first", "second", "flaky"]


def test_a_failure_under_a_name_that_matches_no_test_is_rerun_too(tmp_path: Path) -> None:
    """Examples are a directory that could not be collected, and a parameter that differs in each run."""
    failed = json.dumps({"folder": True, "test_changing.py::test_changing[17]": True})
    places = {"below": "folder", "changing": ".", "other": "."}
    tests = {f"{place}/test_{name}.py": f"def test_{name}(): pass" for name, place in places.items()}
    for name, text in {".pytest_cache/v/cache/lastfailed": failed, **tests}.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert passed(tmp_path, "-p", "tests.again") == ["below", "changing"]
