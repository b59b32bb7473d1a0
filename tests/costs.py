"""Count what the common work of a node costs, and compare the counts with those stored in `costs.json`.

Nothing is timed, so the load of the machine does not matter. `python -m tests.costs` prints the comparison, and with
`--store` it stores the new counts. Every count comes from a new process with a fixed environment (`cost_probes`).
"""

from __future__ import annotations

import argparse
import json
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests import REPO_ROOT

STORED_FILE = Path(__file__).with_suffix(".json")
STORE_COMMAND = "make generate"
PYTHON_VERSION = f"{sys.implementation.name} {sys.version_info.major}.{sys.version_info.minor}"
GROWTH_PERCENT_MAX = 3
FALL_PERCENT_MAX = 5  # A larger gain must be stored, or a later change could use it up unnoticed.
PROBES = ("cluster", "imports")


class NoBaseline(Exception):
    """There are no counts that those of this Python version can be compared with."""


def measure(checkout: Path = REPO_ROOT) -> dict[str, int]:
    """Return all counts by their descriptions."""
    with ThreadPoolExecutor() as pool:
        results = pool.map(lambda probe: _run_probe(probe, checkout), PROBES)
        return {name: count for counts in results for name, count in counts.items()}


def _run_probe(probe: str, checkout: Path) -> dict[str, int]:
    process = subprocess.run(
        [sys.executable, "-m", "tests.cost_probes", probe],
        cwd=checkout,
        env={"PYTHONHASHSEED": "0", "LC_ALL": "C.UTF-8", "TZ": "UTC", "PYTHONPATH": str(checkout / "src")},
        stdout=subprocess.PIPE,
        check=True,
    )
    counts: dict[str, int] = json.loads(process.stdout)
    return counts


def load_baseline() -> dict[str, int]:
    """Return the stored counts. Another Python version counts differently, so it measures the commit that stored them.

    Raises `NoBaseline` if that commit is needed and this checkout lacks it.
    """
    stored = json.loads(STORED_FILE.read_text(encoding="utf-8"))
    if stored["python"] == PYTHON_VERSION:
        return dict(stored["counts"])
    if not (REPO_ROOT / ".git").exists() or _run_git("rev-parse", "--is-shallow-repository").strip() == b"true":
        raise NoBaseline(f"the stored costs are those of {stored['python']}, so {PYTHON_VERSION} needs the git history")
    commit = _run_git("log", "-1", "--format=%H", "--", str(STORED_FILE)).decode().strip()
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(["tar", "-x", "-C", directory], input=_run_git("archive", commit), check=True)
        return measure(Path(directory))


def _run_git(*arguments: str) -> bytes:
    return subprocess.check_output(["git", *arguments], cwd=REPO_ROOT)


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
    try:
        problems = format_deviations(load_baseline(), measured)
    except NoBaseline as error:
        problems = f"NOT CHECKED: {error}"
    if problems:
        print(problems, file=sys.stderr)
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
