"""Many seeds of two nodes with a store: `quorate simulate --store`."""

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
from .run import Pair, StoreOutcome
from .scenarios import ACTS, SINGLE

DESCRIPTION = "Two nodes with a store, in virtual time: power cuts, cable cuts, disks that hang, processes that are replaced."


def run_seed(seed: int, kinds: tuple[str, ...] = (), bug: Bug | None = None) -> StoreOutcome:
    with planted(bug):
        return Pair(seed, kinds).run(ACTS, SINGLE)


def main(arguments: Sequence[str]) -> int:
    options, kinds = asked_for(arguments, "--store", DESCRIPTION, ACTS, BUGS)
    return run_campaign(options, kinds, BUGS, run_seed, _told)


def _told(found: Iterable[StoreOutcome], lines: int, chosen: str) -> int:
    acts: Counter[str] = Counter()
    kinds: Counter[str] = Counter()
    count = changes = refused = digest = 0
    virtual = 0.0
    for outcome in found:
        count, virtual = count + 1, virtual + outcome.virtual_s
        changes, refused = changes + outcome.changes, refused + outcome.refused
        acts.update(outcome.acts)
        digest ^= (outcome.digest * 2_654_435_761 + outcome.seed) & 0xFFFFFFFF
        if outcome.violation:
            code = outcome.violation.partition(":")[0]
            kinds[code] += 1
            for line in outcome.trace[-lines:] if kinds[code] == 1 and lines else ():  # the first of its kind at length
                print("   ", line)
            print(f"seed {outcome.seed}: VIOLATION {outcome.violation}")
            print(f"replay: quorate simulate --store{chosen} --replay {outcome.seed}", flush=True)
    print(f"{count} seeds: {kinds.total()} violations; {virtual / 3600:.1f} h of virtual time, {changes} changes, {refused} refusals")
    print(f"digest {digest:08x}; acts: " + ", ".join(f"{name} {acts[name]}" for name in sorted(acts)))
    if kinds:
        print("violations: " + ", ".join(f"{code} {count}" for code, count in sorted(kinds.items())))
    return 1 if kinds else 0
