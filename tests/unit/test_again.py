"""`make test-again`: which tests run a second time."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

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


def test_a_failed_test_runs_again_with_those_that_it_builds_on(tmp_path: Path) -> None:
    (tmp_path / "test_shared.py").write_text(TESTS)
    (tmp_path / "test_other.py").write_text("def test_other(): pass\n")

    def passed(*words: str, **more: str) -> list[str]:
        environment = {**os.environ, "PYTHONPATH": str(Path(__file__).parents[2]), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", **more}
        command = [sys.executable, "-m", "pytest", "-v", *words]
        said = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False).stdout
        return re.findall(r"::test_(\w+) PASSED", said)

    assert passed() == ["other", "alone", "first", "third"]
    assert passed("-p", "tests.again", CALM="1") == ["first", "second", "flaky"]
