"""Checks that `make help-all` and `make release-check` miss no target."""

from __future__ import annotations

import fnmatch
import re
import shlex
import subprocess
import sys

from tests import REPO_ROOT
from tests.machines.long_runs.table import RUNS, Load
from tests.machines.release.rows import LEFT_OUT, PACKAGE, ROWS
from tests.machines.release.runner import make_environment

MAKEFILE = (REPO_ROOT / "Makefile").read_text()
TARGETS = {name for names in re.findall(r"^([a-z][\w -]*):", MAKEFILE, re.MULTILINE) for name in names.split()} | set(
    RUNS
)


def test_the_help_describes_every_target() -> None:
    output = subprocess.check_output(
        ["make", "help-all", "--old-file=.venv/.ready", f"PYTHON={sys.executable}"],
        cwd=REPO_ROOT,
        env=make_environment(MAKEFILE),
        text=True,
    )
    assert sorted(re.findall(r"^make (\S+)", output, re.MULTILINE)) == sorted(TARGETS)


def test_every_target_is_a_row_or_has_a_reason() -> None:
    matches = {pattern: fnmatch.filter(TARGETS, pattern) for text in LEFT_OUT.values() for pattern in text.split()}
    assert [pattern for pattern, targets in matches.items() if not targets] == []
    assert {row.target for row in ROWS} == TARGETS.difference(*matches.values())


def test_a_row_sets_only_variables_that_its_target_reads() -> None:
    for row in ROWS:
        for assignment in shlex.split(row.arguments)[1:]:
            assert assignment.partition("=")[0] in RUNS[row.target].variables, row


def test_every_row_can_be_chosen_alone() -> None:
    for row in ROWS:
        assert [other for other in ROWS if row.name in (other.name, other.group)] == [row]


def test_no_row_that_needs_the_package_can_start_before_it_is_built() -> None:
    assert (ROWS[0], PACKAGE.load) == (PACKAGE, Load.ALONE)
    assert [row for row in ROWS if row.load is Load.CPU and row.needs_package] == []
