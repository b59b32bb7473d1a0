"""Add new public names to names.txt. Change nothing if a released name is missing."""

from __future__ import annotations

import argparse
import sys

from . import gate


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.surface", description=__doc__)
    parser.add_argument("--releases", action="store_true", help=f"also run the code of {' and '.join(gate.RELEASES)}")
    commits = gate.RELEASES if parser.parse_args().releases else ()
    released = gate.released_names()
    for commit in reversed(commits):
        released |= dict.fromkeys(gate.extract_release(commit), commit)
    try:
        gate.NAMES_FILE.write_text(gate.format_names(gate.extract_names(), released))
    except gate.NamesMissing as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
