"""Run the benchmarks and print each figure with its method.

Usage: `python -m bench quorate|peer [--repeat N] [--only NAME,...]`
"""

from __future__ import annotations

import argparse
import os
import platform
import sys
import traceback

from bench.figures import NotHere
from bench.measures import LONG, MEASURES
from quorate.lab import LaboratoryError, missing_prerequisite
from quorate.lab.stacks import ClusterStack, QuorateStack, StackError
from tests.machines.peer_stack import EqualTimersPeerStack


def main() -> int:
    parser = argparse.ArgumentParser(prog="bench", description=__doc__)
    parser.add_argument("stack", choices=("quorate", "peer"))
    parser.add_argument("--repeat", type=int, default=3)
    parser.add_argument(
        "--only", default=",".join(name for name in MEASURES if name not in LONG), help=f"some of {', '.join(MEASURES)}"
    )
    options = parser.parse_args()
    stack: ClusterStack = QuorateStack() if options.stack == "quorate" else EqualTimersPeerStack()
    problem = missing_prerequisite() or stack.missing_prerequisite()
    if problem:
        print(problem, file=sys.stderr)
        return 1
    unknown = [name for name in options.only.split(",") if name not in MEASURES]
    if unknown:
        print(f"there is no measurement {', '.join(unknown)}; there are {', '.join(MEASURES)}", file=sys.stderr)
        return 64
    print(
        f"{stack.name} on {os.cpu_count()} cores, Linux {platform.release()}, Python {platform.python_version()}",
        flush=True,
    )
    failed = False
    for name in options.only.split(","):
        try:
            figures = MEASURES[name](stack, options.repeat)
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
            print(figure.text(against_bar=options.stack == "quorate"), flush=True)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
