"""`make grid ONLY=status`: runs the cells with quorate and Pacemaker 3, and fails on a difference that is not listed."""

from __future__ import annotations

import argparse
import re
import sys
import tempfile
from collections import Counter
from pathlib import Path

from .cells import CELLS
from .compare import compare_cell, has_peer
from .differences import NAMES, explain


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", help="a pattern for the command line or the variant")
    options = parser.parse_args()
    if not has_peer():
        parser.error("Pacemaker 3 is missing: run tests/machines/pacemaker3.sh")
    cells = [cell for cell in CELLS if re.search(options.only, " ".join(cell))]
    if not cells:
        parser.error("no cell matches --only")
    counts: Counter[str | None] = Counter()
    with tempfile.TemporaryDirectory() as directory:
        for cell in cells:
            names = {fact: explain(cell, fact) for fact in compare_cell(cell, Path(directory, "cib.xml"))}
            counts.update(set(names.values()))
            if unlisted := [fact for fact, name in names.items() if name is None]:
                print(f"{cell.line} ({cell.variant})", *unlisted, sep="\n    ")
    for name in NAMES:
        print(f"{counts[name]:5} {name}")
    print(f"{len(cells)} cells, {counts[None]} with a difference that is not listed")
    unused = [] if options.only else [name for name in NAMES if not counts[name]]
    if unused:
        print(f"Listed, but not found: {', '.join(unused)}")
    return 1 if counts[None] or unused else 0


if __name__ == "__main__":
    sys.exit(main())
