"""Run every long campaign that has not passed on this commit, at a short length, and print one table.

The exit code is 0 only if all chosen rows have passed.
"""

from __future__ import annotations

import argparse
import fcntl
import signal
import sys
from collections.abc import Sequence
from pathlib import Path

from tests import REPO_ROOT
from tests.machines.nemesis.__main__ import names_of, positive

from .results import Results
from .rows import ROWS, Row
from .runner import Runner


def parse_arguments(argv: Sequence[str], rows: Sequence[Row]) -> argparse.Namespace:
    names = dict.fromkeys([row.group for row in rows] + [row.name for row in rows])
    parser = argparse.ArgumentParser(prog="make test ONLY=release", description=__doc__)
    parser.add_argument("--only", type=names_of(names), default=(), help="choose these groups and rows")
    parser.add_argument("--jobs", type=positive, default=4, help="how many light live rows run side by side")
    parser.add_argument("--seed", type=positive, help="the first seed; by default it is derived from the commit")
    parser.add_argument("--older", choices=("repeat", "keep"), default="repeat", help="for passes of other commits")
    parser.add_argument("--table", action="store_true", help="only print the table")
    return parser.parse_args(argv)


def main(argv: Sequence[str], rows: Sequence[Row] = ROWS, checkout: Path = REPO_ROOT) -> int:
    arguments = parse_arguments(argv, rows)
    chosen_rows = [row for row in rows if not arguments.only or {row.group, row.name} & set(arguments.only)]
    directory = checkout / "build/release-check"
    directory.mkdir(parents=True, exist_ok=True)

    def find_due_rows(results: Results) -> list[Row]:
        return [row for row in chosen_rows if not results.has_passed(row, keeps_older=arguments.older == "keep")]

    if not arguments.table:
        with (directory / "lock").open("w") as lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                print("A release check already runs in this checkout. TABLE=1 shows its results.", file=sys.stderr)
                return 2
            results = Results(checkout, directory, arguments.seed)
            print(f"Commit {results.revision}, seed {results.seed}. The logs are in {directory}.", flush=True)
            try:
                Runner(results, arguments.jobs).run(find_due_rows(results))
            except KeyboardInterrupt:
                print("Interrupted. The same command resumes the check.", file=sys.stderr)
    results = Results(checkout, directory, arguments.seed)  # The source may have changed meanwhile.
    print(results.format_table(rows))
    return int(bool(find_due_rows(results)))


if __name__ == "__main__":
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.default_int_handler)
    sys.exit(main(sys.argv[1:]))
