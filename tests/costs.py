"""Count what the common work of a node costs, and compare the counts with those stored in `costs.json`.

Nothing is timed, so the load of the machine does not matter. `python -m tests.costs` prints the comparison, and with
`--store` it stores the new counts. Every count comes from a new process with a fixed environment (`cost_probes`).
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

STORED_FILE = Path(__file__).with_suffix(".json")
STORE_COMMAND = ".venv/bin/python -m tests.costs --store"
PYTHON_VERSION = f"{sys.implementation.name} {sys.version_info.major}.{sys.version_info.minor}"
GROWTH_PERCENT_MAX = 3
FALL_PERCENT_MAX = 5  # A larger gain must be stored, or a later change could use it up unnoticed.
PROBES = ("cluster", "imports")


def measure() -> dict[str, int]:
    """Return all counts by their descriptions."""
    with ThreadPoolExecutor() as pool:
        return {name: count for counts in pool.map(_run_probe, PROBES) for name, count in counts.items()}


def _run_probe(probe: str) -> dict[str, int]:
    process = subprocess.run(
        [sys.executable, "-m", "tests.cost_probes", probe],
        cwd=Path(__file__).parents[1],
        env={"PYTHONHASHSEED": "0", "LC_ALL": "C.UTF-8", "TZ": "UTC"},
        stdout=subprocess.PIPE,
        check=True,
    )
    counts: dict[str, int] = json.loads(process.stdout)
    return counts


def load_stored() -> tuple[str, dict[str, int]]:
    """Return the Python version of the stored counts, and the counts."""
    stored = json.loads(STORED_FILE.read_text(encoding="utf-8"))
    return stored["python"], stored["counts"]


def format_version_mismatch(stored_version: str) -> str:
    return f"NOT CHECKED: the stored costs are those of {stored_version}, and {PYTHON_VERSION} counts differently"


def format_deviations(stored: Mapping[str, int], measured: Mapping[str, int]) -> str:
    """Return a line for each count that is out of bounds, and then what to do. Return "" if there is none."""
    lines = []
    for name in {**stored, **measured}:
        old, new = stored.get(name), measured.get(name)
        if old is None or new is None:
            lines.append(f"{name}: {'not stored' if old is None else 'no longer measured'}")
        elif not old * (100 - FALL_PERCENT_MAX) <= new * 100 <= old * (100 + GROWTH_PERCENT_MAX):
            percent = f" ({(new - old) / old:+.1%})" if old else ""
            lines.append(f"{name}: {'grew' if new > old else 'fell'} from {old} to {new}{percent}")
    if lines:
        lines.append(f"To keep a gain, or to accept a cost that cannot be avoided, run and commit: {STORE_COMMAND}")
    return "\n".join(lines)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.costs", description=__doc__)
    parser.add_argument("--store", action="store_true", help="store the counts of this checkout")
    should_store = parser.parse_args().store
    measured = measure()
    for name, count in measured.items():
        print(f"{count:9} {name}")
    if should_store:
        text = json.dumps({"python": PYTHON_VERSION, "counts": measured}, indent=2)
        STORED_FILE.write_text(text + "\n", encoding="utf-8")
        return 0
    version, stored = load_stored()
    problems = format_deviations(stored, measured) if version == PYTHON_VERSION else format_version_mismatch(version)
    if problems:
        print(problems, file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
