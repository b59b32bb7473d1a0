"""`python -m tests.machines.storage demo|soak [N [CASE [WORD...]]]`: a client writes by two controllers while these fail and come back.

`demo` ends with one line of what the client says, and with 0 if no write was lost and none failed. `soak` runs each case in a laboratory of
its own, N times where it repeats something. With words, only the events of the case that have one of them in their name, N times
(`soak 3 plain frozen off`). It ends after the first round that is not good.

The laboratory goes down at the end, unless KEEP is set; the same case can then go on in it. RATE: the writes in a second to each set.
TOKEN_MS: of the cluster, on a very busy host.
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


def run(case: Callable[[Rounds], None], found: list[Round], release: str = "", *, keep: bool) -> None:
    """Adds to `found`, however it ends."""
    rounds = Rounds(Stack(Machines()), say)
    try:
        rounds.stack.make(say, release)
        case(rounds)
    finally:
        found += rounds.found
        if not keep:
            rounds.stack.machines.order("down")


def _case(name: str, count: int, words: list[str], rounds: Rounds) -> None:
    say(f"the case {name}")
    CASES[name](rounds, count, words)


def main(words: list[str]) -> int:
    count, names = words[1] if len(words) > 1 else "20", words[2:3] or list(CASES)
    if not words or words[0] not in ("demo", "soak") or not count.isdecimal() or names[0] not in CASES:
        print(f"{__doc__}\nThe cases: {', '.join(CASES)}", file=sys.stderr)
        return 2
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    found, code, keep = list[Round](), 0, bool(os.environ.get("KEEP"))
    try:
        make_ready()
        if words[0] == "demo":
            run(cases.demonstration, found, keep=keep)
        for name in names if words[0] == "soak" else ():
            run(
                partial(_case, name, int(count), words[3:]),
                found,
                RELEASES.get(name, ""),
                keep=keep and name == names[-1],
            )
    except (Trouble, subprocess.SubprocessError, KeyboardInterrupt) as trouble:
        print(f"storage: {str(trouble) or 'interrupted'}", file=sys.stderr)
        code = 1
    print("\n".join([*(totals(found) if words[0] == "soak" else ()), summary(found)]))
    return code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
