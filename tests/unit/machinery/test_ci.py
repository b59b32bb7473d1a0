"""Tests which stages `.ci/run` starts, in a checkout whose targets only record their calls."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from tests import REPO_ROOT

MAKEFILE = """
CACHE = .pytest_cache/v/cache
.venv/.ready .venv/.compiled manual: ;
STAGE = $(patsubst test-sample,test,$(patsubst test-lowest,lowest,$(subst simulate-,,$(subst grid-unit,unit-grid,$@$(ONLY:%=-%)))))
simulate lint grid test:
\ts=$(STAGE); echo $$s >>calls; test ! -e $$s.broken || { mkdir -p $(CACHE); cp $$s.broken $(CACHE)/lastfailed; false; }
"""
STAGES = {"fuzz", "lint", "unit-grid", "lowest", "test", "test-long"}


@pytest.fixture
def checkout():
    with tempfile.TemporaryDirectory() as directory:
        root = Path(directory)
        root.chmod(0o755)
        shutil.copytree(REPO_ROOT / ".ci", root / ".ci")
        (root / "Makefile").write_text(MAKEFILE)
        (root / "tests/machines").mkdir(parents=True)
        (root / "tests/machines/packages.sh").touch()
        yield root


def run_ci(checkout, *arguments):
    (checkout / "calls").write_text("")
    code = subprocess.call([checkout / ".ci/run", *arguments], env={"PATH": os.environ["PATH"]})
    return code, set((checkout / "calls").read_text().split())


def test_only_a_resumed_run_leaves_out_what_has_passed(checkout):
    (checkout / "test.broken").write_text("tests/test_it.py")
    assert run_ci(checkout) == (1, STAGES | {"test-again"})
    assert run_ci(checkout, "--resume") == (1, {"lint", "test", "test-again"}), "the stage was aborted"
    (checkout / "build/ci/test.complete").touch()
    (checkout / "test.broken").rename(checkout / "test-again.broken")
    assert run_ci(checkout, "--resume") == (1, {"lint", "test-again"})
    (checkout / "test-again.broken").unlink()
    assert run_ci(checkout, "--resume") == (0, {"lint", "test-again"})
    assert run_ci(checkout) == (0, STAGES)


@pytest.mark.parametrize(
    "stage, rest",
    [("lint", STAGES - {"fuzz"}), ("unit-grid", {"lint", "unit-grid"}), ("test-long", {"lint", "test-long"})],
)
def test_a_stage_that_failed_without_a_failed_test_is_repeated_whole(checkout, stage, rest):
    (checkout / f"{stage}.broken").touch()
    assert run_ci(checkout)[0] == 1
    (checkout / f"{stage}.broken").unlink()
    assert run_ci(checkout, "--resume") == (0, rest)


def test_an_unknown_option_runs_nothing(checkout):
    assert run_ci(checkout, "--resum") == (2, set())
