"""Checks that the help and the release check miss no run, and that no file names a run that does not exist."""

from __future__ import annotations

import fnmatch
import re
import shlex
import subprocess
import sys

import pytest

from tests import REPO_ROOT
from tests.machines.release.rows import LEFT_OUT, PACKAGE, ROWS
from tests.machines.release.runner import make_environment
from tests.runs.__main__ import UnknownRunError, choose_runs
from tests.runs.table import KINDS, Load

MAKEFILE = (REPO_ROOT / "Makefile").read_text()
TARGETS = {name for names in re.findall(r"^([a-z][\w -]*):", MAKEFILE, re.MULTILINE) for name in names.split()}
RUNS = {f"{target}-{name}" for target, kind in KINDS.items() for name in kind.runs}
# A command is in backticks, where it may continue on the next line, or begins a line of a Markdown code block.
_QUOTED_COMMAND = re.compile(r"`make\s+([a-z][^`]*)`")
_CODE_BLOCK = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
_WORD = re.compile(r"""(?:"[^"]*"|'[^']*'|\S)+""")


def list_commands(text: str) -> list[str]:
    """Return the arguments of each make command in a file."""
    blocks = "\n".join(_CODE_BLOCK.findall(text))
    return _QUOTED_COMMAND.findall(text) + re.findall(r"^ *(?:sudo )?make ([a-z][^#&;|\n]*)", blocks, re.MULTILINE)


def find_mistake(command: str) -> str | None:
    """Return why make would refuse these arguments. Words in capitals and with dots are placeholders."""
    words = [word.strip("\\") for word in _WORD.findall(command) if word != "#"]
    variables = {name: value.strip("\"'") for name, sign, value in (word.partition("=") for word in words) if sign}
    only, part = (re.sub(r"\b[A-Z]+\b|\.\.\.", "", variables.get(name, "")) for name in ("ONLY", "PART"))
    for target in (word.rstrip(",") for word in words if re.fullmatch(r"[a-z][a-z0-9-]*,?", word)):
        if target not in TARGETS:
            return f"There is no target {target}."
        if target in KINDS and (only.strip(",") or (part and "ONLY" not in variables)):
            try:
                choose_runs(target, only, part)
            except UnknownRunError as error:
                return str(error)
    return None


def test_the_help_describes_every_target_and_run() -> None:
    output = subprocess.check_output(
        ["make", "help-all", "--old-file=.venv/.ready", f"PYTHON={sys.executable}"],
        cwd=REPO_ROOT,
        env=make_environment(MAKEFILE),
        text=True,
    )
    assert sorted(re.findall(r"^make (\S+)", output, re.MULTILINE)) == sorted(TARGETS)
    assert re.findall(r"^  (\S+)", output, re.MULTILINE) == [name for kind in KINDS.values() for name in kind.runs]


@pytest.mark.parametrize(
    ("text", "mistake"),
    [
        ("`{make} lint test ONLY=unit`, `{make} soak ONLY=NAME,...` and `{make} grid ONLY=fence PART='a b'`", ""),
        ("`{make}\nsoak-pair`", "no target soak-pair"),
        ("```sh\n{make} soak ONLY=pair  # a comment\n```", "no run pair"),
        ("`{make} soak ONLY=splits PART=cut`", "no part cut"),
    ],
)
def test_a_wrong_command_is_found(text: str, mistake: str) -> None:
    mistakes = list(filter(None, map(find_mistake, list_commands(text.format(make="make")))))
    assert [mistake in each for each in mistakes] == [True] * bool(mistake)


def test_no_file_names_a_target_or_run_that_does_not_exist() -> None:
    """The changelog is left out, because it describes earlier releases."""
    argv = ["git", "grep", "-Ilw", "make", "--", ":!CHANGELOG.md"]
    mistakes = [
        f"{file}: make {command}: {mistake}"
        for file in subprocess.check_output(argv, cwd=REPO_ROOT, text=True).splitlines()
        for command in list_commands((REPO_ROOT / file).read_text())
        if (mistake := find_mistake(command))
    ]
    assert mistakes == []


def test_every_run_is_a_row_or_has_a_reason() -> None:
    matches = {pattern: fnmatch.filter(RUNS, pattern) for text in LEFT_OUT.values() for pattern in text.split()}
    assert [pattern for pattern, targets in matches.items() if not targets] == []
    checked = {f"{target}-{name}" for target, kind in KINDS.items() for name, run in kind.runs.items() if run.release}
    assert checked == RUNS.difference(*matches.values())


def test_a_row_sets_only_variables_that_its_run_reads() -> None:
    for row in ROWS[1:]:
        variables = dict(assignment.split("=", 1) for assignment in shlex.split(row.arguments)[1:])
        (run,) = choose_runs(row.target, variables.pop("ONLY"), variables.get("PART", "")).values()
        assert set(variables) <= run.variables, row


def test_every_row_can_be_chosen_alone() -> None:
    for row in ROWS:
        assert [other for other in ROWS if row.name in (other.name, other.group)] == [row]


def test_no_row_that_needs_the_package_can_start_before_it_is_built() -> None:
    assert (ROWS[0], PACKAGE.load) == (PACKAGE, Load.ALONE)
    assert [row for row in ROWS if row.load is Load.CPU and row.needs_package] == []
