"""Start the long runs that a make target and its ONLY choose. Without a target, list all runs."""

from __future__ import annotations

import os
import shlex
import signal
import sys
from collections.abc import Mapping, Sequence

from .table import RUNS

# With the trap, the shell lets an interrupted command clean up. A test that repeats its rounds may take a day.
_PRELUDE = """
trap 'exit 130' INT
unset MAKEFLAGS MAKELEVEL
export PYTEST_TIMEOUT=${PYTEST_TIMEOUT:-86400}
BIN=.venv/bin PYTHON=.venv/bin/python
"""


class UnknownRunError(Exception):
    """ONLY names something that is not in the table."""


def choose_runs(target: str, only: str) -> list[tuple[str, str]]:
    """Return the chosen runs, each with the ONLY that it gets. Raises UnknownRunError."""
    run, words = RUNS[target], only.replace(",", " ").split()
    if run.kind != target or not words:
        return [(target, only)]
    names = [name for name, other in RUNS.items() if other.kind == target]
    aliases = {alias: name for name in names for alias in (name, name.removeprefix(f"{target}-"))}
    parts = [word for word in words if word not in aliases or word in run.reserved_names]
    if parts and "ONLY" not in run.variables:
        choices = ", ".join(sorted(name.removeprefix(f"{target}-") for name in names))
        raise UnknownRunError(f"make {target} has no run {', '.join(parts)}. ONLY takes: {choices}.")
    return ([(target, ",".join(parts))] if parts else []) + [(aliases[word], "") for word in words if word not in parts]


def format_script(target: str, variables: Mapping[str, str]) -> str:
    """Return the shell script for a target. BUILT names the prerequisites that need not be made again."""
    chosen = choose_runs(target, variables.get("ONLY", ""))
    needs = dict.fromkeys(need for name, _ in chosen for need in RUNS[name].needs)
    lines = [f"make -s {need}" for need in needs if need not in variables.get("BUILT", "").split()]
    for name, only in chosen:
        # WITH is inserted as text, so that quotes in it keep their meaning.
        lines += [f"ONLY={shlex.quote(only)}", RUNS[name].script.replace("$WITH", variables.get("WITH", ""))]
    return _PRELUDE + "\n".join(lines)


def print_runs() -> None:
    for kind in sorted({run.kind for run in RUNS.values()}):
        print(f"\nLong runs, which make {kind} ONLY=NAME,... also starts:")
        for name, run in RUNS.items():
            if run.kind == kind:
                print(f"make {name:23} {run.summary}")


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
