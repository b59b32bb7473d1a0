"""Start the runs that a make target, ONLY and PART choose. Without a target, list all runs."""

from __future__ import annotations

import os
import shlex
import signal
import sys
from collections.abc import Mapping, Sequence

from .table import KINDS, Run, split_words

# With the trap, the shell lets an interrupted command clean up.
_PRELUDE = """trap 'exit 130' INT
unset MAKEFLAGS MAKELEVEL ONLY
BIN=.venv/bin PYTHON=.venv/bin/python ENGINE=${ENGINE:-heartbeat}"""


class UnknownRunError(Exception):
    """ONLY or PART names something that is not in the table."""


def choose_runs(target: str, only: str, part: str) -> dict[str, Run]:
    """Return the chosen runs by their names. Raises UnknownRunError."""
    kind = KINDS[target]
    names = split_words(only) or split_words(kind.default)
    unknown = [name for name in names if name not in kind.runs]
    if unknown or not names:
        problem = f"has no run {', '.join(unknown)}" if unknown else "needs the name of a run"
        raise UnknownRunError(
            f"make {target} {problem}. ONLY= takes: {', '.join(kind.runs)}.\n"
            "PART= chooses parts of a run, and make help-all describes each."
        )
    runs = {name: kind.runs[name] for name in names}
    if split_words(part):
        _check_parts(target, runs, split_words(part))
    return runs


def _check_parts(target: str, runs: Mapping[str, Run], part_names: Sequence[str]) -> None:
    """A run with one script leaves the names of its parts to its program."""
    if len(runs) > 1:
        raise UnknownRunError("PART= chooses parts of one run, but ONLY= names several.")
    ((name, run),) = runs.items()
    if "PART" not in run.variables:
        raise UnknownRunError(f"make {target} ONLY={name} has no parts.")
    if run.parts and (unknown := [part for part in part_names if part not in run.parts]):
        raise UnknownRunError(
            f"make {target} ONLY={name} has no part {', '.join(unknown)}. PART= takes: {', '.join(run.parts)}."
        )


def format_script(target: str, variables: Mapping[str, str]) -> str:
    """Return the shell script for a target. BUILT names the prerequisites that need not be made again."""
    part = variables.get("PART", "")
    runs = choose_runs(target, variables.get("ONLY", ""), part)
    lines = [_PRELUDE]
    if not KINDS[target].keeps_time_limits:
        lines.append("export PYTEST_TIMEOUT=${PYTEST_TIMEOUT:-86400}")
    needs = dict.fromkeys(need for run in runs.values() for need in run.needs)
    lines += [f"make -s {need}" for need in needs if need not in variables.get("BUILT", "").split()]
    for name, run in runs.items():
        lines.append(f"RUN={shlex.quote(name)}")
        lines += [f"sh tests/machines/packages.sh {'$ENGINE' if each == 'lab' else each}" for each in run.packages]
        # WITH is inserted as text, so that quotes in it keep their meaning.
        lines.append(run.format_script(split_words(part)).replace("$WITH", variables.get("WITH", "")))
    return "\n".join(lines)


def print_runs() -> None:
    for target, kind in KINDS.items():
        print(f"\nmake {target} ONLY=NAME,...{f' (the default is {kind.default})' if kind.default else ''}")
        for name, run in kind.runs.items():
            parts = f"; PART={','.join(run.parts)}" if run.parts else ""
            print(f"  {name:17} {run.summary}{parts}")


def main(arguments: Sequence[str]) -> int:
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)  # Python ignores it, and the shell would inherit that.
    if not arguments:
        print_runs()
        return 0
    try:
        script = format_script(arguments[0], os.environ)
    except UnknownRunError as error:
        print(error, file=sys.stderr)
        return 2
    os.execvp("sh", ["sh", "-ec", script])


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
