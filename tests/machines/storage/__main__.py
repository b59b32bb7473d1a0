"""Usage: python -m tests.machines.storage demo|soak [N [CASE [WORD...]]]

A client writes through two storage controllers while they fail and return. The run stops after the first failed round.

`demo` prints a one-line summary of what the client saw, and exits with 0 if no write was lost or failed.

`soak` runs each case in its own lab. A case that repeats its events does so N times. With WORDs, it runs only the
events whose names contain one of them, N times each (`soak 3 plain frozen off`).

The lab is shut down at the end unless $KEEP is set; the same case can then continue in it. $RATE is the number of
writes per second to each set. $TOKEN_MS sets the cluster's token timeout, for a very busy host.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Callable
from functools import partial

from . import bare, cases, costs, seldom, years
from .machines import Machines, Trouble, make_ready, say
from .rounds import Round, Rounds, summary, totals
from .stack import Stack

CASES: dict[str, cases.Case] = {
    "plain": cases.plain,
    "aged": cases.aged,
    "rebuilt": cases.rebuilt,
    "files": cases.files,
    "cached": cases.cached,
    "seldom": seldom.seldom,
    "random": years.at_random,
    "released": years.released,
    "bare": bare.bare,
    "costs": costs.costs,
}
RELEASES = {"released": years.LAST_RELEASE}


def run(case: Callable[[Rounds], None], results: list[Round], release: str = "", *, keep: bool) -> None:
    """Set up a lab and run one case in it. Its rounds are appended to `results` even if the case fails."""
    rounds = Rounds(Stack(Machines()), say)
    try:
        rounds.stack.make(say, release)
        case(rounds)
    finally:
        results += rounds.found
        if not keep:
            rounds.stack.machines.order("down")


def _run_case(name: str, count: int, words: list[str], rounds: Rounds) -> None:
    say(f"running case {name}")
    CASES[name](rounds, count, words)


def main(argv: list[str]) -> int:
    count, names = argv[1] if len(argv) > 1 else "20", argv[2:3] or list(CASES)
    if not argv or argv[0] not in ("demo", "soak") or not count.isdecimal() or names[0] not in CASES:
        print(f"{__doc__}\nCases: {', '.join(CASES)}", file=sys.stderr)
        return 2
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    results, code, keep = list[Round](), 0, bool(os.environ.get("KEEP"))
    try:
        make_ready()
        if argv[0] == "demo":
            run(cases.demonstration, results, keep=keep)
        for name in names if argv[0] == "soak" else ():
            run(
                partial(_run_case, name, int(count), argv[3:]),
                results,
                RELEASES.get(name, ""),
                keep=keep and name == names[-1],
            )
    except (Trouble, subprocess.SubprocessError, KeyboardInterrupt) as error:
        print(f"storage: {str(error) or 'interrupted'}", file=sys.stderr)
        code = 1
    print("\n".join([*(totals(results) if argv[0] == "soak" else ()), summary(results)]))
    return code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
