"""Run the benchmarks and print each figure with its method.

Usage: `python -m bench both|quorate|peer [--repeat N] [--only NAME,...] [--output DIRECTORY]`

`both` compares the two stacks in one run. A measurement that has no comparison runs on quorate alone. The exit code is 1
if a measurement fails, if a comparison shows a regression, or if quorate alone misses a target.
"""

from __future__ import annotations

import argparse
import sys
import traceback
from collections.abc import Sequence
from pathlib import Path

from bench import comparison
from bench.figures import NotHere, positive_count
from bench.measures import LONG, MEASURES
from bench.results import RESULTS_DIRECTORY, format_machine
from quorate.lab import LaboratoryError, missing_prerequisite
from quorate.lab.stacks import ClusterStack, QuorateStack, StackError
from tests.machines.peer_stack import EqualTimersPeerStack

REPEAT_ALONE = 3


def measure_alone(stack: ClusterStack, names: Sequence[str], repeat: int) -> bool:
    """Print the figures of one stack. Return whether all were measured, and quorate's are within their targets."""
    print(f"{stack.name} on {format_machine()}", flush=True)
    has_bars = isinstance(stack, QuorateStack)
    failed = False
    for name in names:
        try:
            figures = MEASURES[name](stack, repeat)
        except NotHere as error:
            print(f"{name}: not compared: {error}", flush=True)
            continue
        except (LaboratoryError, StackError) as error:
            print(f"{name}: NOT MEASURED: {error}", flush=True)
            failed = True
            continue
        except Exception:
            print(f"{name}: NOT MEASURED", flush=True)
            traceback.print_exc()
            failed = True
            continue
        for figure in figures:
            print(figure.text(against_bar=has_bars), flush=True)
            failed |= has_bars and figure.is_missed
    return not failed


def main() -> int:
    all_names = list(dict.fromkeys([*comparison.NAMES, *MEASURES]))
    parser = argparse.ArgumentParser(prog="bench", description=__doc__)
    parser.add_argument("stack", choices=("both", "quorate", "peer"))
    parser.add_argument(
        "--repeat", type=positive_count, help=f"{comparison.REPEAT} for a comparison, otherwise {REPEAT_ALONE}"
    )
    parser.add_argument("--only", help=f"some of {', '.join(all_names)}")
    parser.add_argument("--output", type=Path, default=RESULTS_DIRECTORY, help="where a comparison is saved")
    options = parser.parse_args()
    peer = EqualTimersPeerStack()
    stack: ClusterStack = peer if options.stack == "peer" else QuorateStack()
    if problem := missing_prerequisite() or stack.missing_prerequisite():
        print(problem, file=sys.stderr)
        return 1
    is_comparing = options.stack == "both"
    if is_comparing and (problem := peer.missing_prerequisite()):
        print(f"{problem} Until then, quorate is measured alone, and no ratio is checked.", flush=True)
        is_comparing = False
    known = all_names if is_comparing else list(MEASURES)
    usual = comparison.NAMES if is_comparing else [name for name in MEASURES if name not in LONG]
    names = options.only.split(",") if options.only else usual
    if unknown := [name for name in names if name not in known]:
        print(f"there is no measurement {', '.join(unknown)}; there are {', '.join(known)}", file=sys.stderr)
        return 64
    compared = [name for name in names if is_comparing and name in comparison.NAMES]
    has_passed = True
    if compared:
        has_passed &= comparison.compare(compared, options.repeat or comparison.REPEAT, options.output)
    if alone := [name for name in names if name not in compared]:
        has_passed &= measure_alone(stack, alone, options.repeat or REPEAT_ALONE)
    return 0 if has_passed else 1


if __name__ == "__main__":
    sys.exit(main())
