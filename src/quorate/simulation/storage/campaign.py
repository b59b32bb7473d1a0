"""Many pairs of controllers: `quorate simulate --storage`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence

from quorate.simulation.campaigns import (
    Bug,
    asked_for,
    planted,
    run_campaign,
)

from .planted import BUGS
from .run import Pair, StorageOutcome
from .scenarios import ACTS

DESCRIPTION = "Two controllers that serve one volume, in virtual time: takeovers, and a fault at any step of them."


def run_seed(seed: int, kinds: tuple[str, ...] = (), bug: Bug | None = None) -> StorageOutcome:
    with planted(bug):
        return Pair(seed, kinds).run(ACTS)


def main(arguments: Sequence[str]) -> int:
    options, kinds = asked_for(arguments, "--storage", DESCRIPTION, ACTS, BUGS)
    return run_campaign(options, kinds, BUGS, run_seed, _told)


def _told(found: Iterable[StorageOutcome], lines: int, chosen: str) -> int:
    acts: Counter[str] = Counter()
    kinds: Counter[str] = Counter()
    count = writes = digest = 0
    virtual = 0.0
    for outcome in found:
        count, writes, virtual = count + 1, writes + outcome.writes, virtual + outcome.virtual_s
        acts.update(outcome.acts)
        digest ^= (outcome.digest * 2_654_435_761 + outcome.seed) & 0xFFFFFFFF
        if outcome.violation:
            code = outcome.violation.partition(":")[0]
            kinds[code] += 1
            for line in outcome.trace[-lines:] if kinds[code] == 1 and lines else ():  # the first of its kind at length
                print("   ", line)
            print(f"seed {outcome.seed}: VIOLATION {outcome.violation}")
            print(f"replay: quorate simulate --storage{chosen} --replay {outcome.seed}", flush=True)
    print(f"{count} seeds: {kinds.total()} violations; {virtual / 3600:.1f} h of virtual time, {writes} writes, digest {digest:08x}")
    print("acts: " + ", ".join(f"{name} {acts[name]}" for name in sorted(acts)))
    return 1 if kinds else 0
