"""Many lives: `quorate simulate --life`."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterable, Sequence

from quorate.simulation.campaigns import (
    Bug,
    asked_for,
    planted,
    run_campaign,
)

from . import away_scenarios, scenarios
from .planted import BUGS
from .run import Life, LifeOutcome

ACTS = scenarios.ACTS | away_scenarios.ACTS


def life_of(seed: int, kinds: tuple[str, ...] = ()) -> Life:
    """Where changes while a node is away can come, some have an arbiter or a remote node from the beginning."""
    if kinds and not away_scenarios.ACTS.keys() & set(kinds):
        return Life(seed, kinds)
    has_arbiter, has_remote = (random.Random(f"{seed}/{what}").random() < part for what, part in (("arbiter", 0.4), ("remote", 0.2)))
    return Life(seed, kinds, has_arbiter=has_arbiter, has_remote=has_remote)


def run_seed(seed: int, kinds: tuple[str, ...] = (), bug: Bug | None = None) -> LifeOutcome:
    with planted(bug):
        return life_of(seed, kinds).run(ACTS)


def tell(outcome: LifeOutcome, lines: int, chosen: str) -> None:
    for line in outcome.trace[-lines:] if lines else ():
        print("   ", line)
    print(f"seed {outcome.seed}, {outcome.nodes} nodes at first: VIOLATION {outcome.violation}")
    print(f"replay: quorate simulate --life{chosen} --replay {outcome.seed}", flush=True)


def main(arguments: Sequence[str]) -> int:
    description = "The life of a cluster in virtual time: nodes are added, removed and replaced, settings and files change, and in each "
    options, kinds = asked_for(arguments, "--life", description + "change something fails.", ACTS, BUGS)
    return run_campaign(options, kinds, BUGS, run_seed, _told)


def _told(found: Iterable[LifeOutcome], lines: int, chosen: str) -> int:
    acts: Counter[str] = Counter()
    bad: list[int] = []
    count, virtual, digest = 0, 0.0, 0
    for outcome in found:
        count += 1
        acts.update(outcome.acts)
        virtual += outcome.virtual_s
        digest ^= (outcome.digest * 2_654_435_761 + outcome.seed) & 0xFFFFFFFF
        if outcome.violation:
            tell(outcome, lines if not bad else 0, chosen)
            bad.append(outcome.seed)
    print(f"{count} seeds: {len(bad)} violations; {virtual / 3600:.1f} h of virtual time, digest {digest:08x}")
    print("acts: " + ", ".join(f"{name} {acts[name]}" for name in sorted(acts)))
    if bad:
        print("seeds with violations: " + " ".join(map(str, bad)))
    return 1 if bad else 0
