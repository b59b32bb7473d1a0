"""Many lives: `quorate simulate --life`."""

from __future__ import annotations

import contextlib
import functools
import random
from collections import Counter
from collections.abc import Sequence

from quorate.simulation.daily.campaign import Bug, asked_for, caught, outcomes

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
    with contextlib.ExitStack() as planted:
        for patch in bug.plant() if bug is not None else ():
            planted.enter_context(patch)
        return life_of(seed, kinds).run(ACTS)


def hunt(bug: Bug, seeds: Sequence[int], jobs: int) -> LifeOutcome | None:
    """The first seed that has a violation with the bug and none without it."""
    for outcome in outcomes(functools.partial(run_seed, kinds=bug.acts, bug=bug), seeds, jobs):  # type: ignore[arg-type]
        if outcome.violation and not run_seed(outcome.seed, bug.acts).violation:
            return outcome  # type: ignore[return-value]
    return None


def tell(outcome: LifeOutcome, lines: int, chosen: str) -> None:
    for line in outcome.trace[-lines:] if lines else ():
        print("   ", line)
    print(f"seed {outcome.seed}, {outcome.nodes} nodes at first: VIOLATION {outcome.violation}")
    print(f"replay: quorate simulate --life{chosen} --replay {outcome.seed}", flush=True)


def main(arguments: Sequence[str]) -> int:
    description = "The life of a cluster in virtual time: nodes are added, removed and replaced, settings and files change, and in each "
    options, kinds = asked_for(arguments, "--life", description + "change something fails.", ACTS, BUGS)
    seeds = range(options.first, options.first + options.seeds)
    if options.mutants:
        return caught(BUGS, seeds, lambda bug: hunt(bug, seeds, options.jobs))
    bug = BUGS.get(options.mutant)
    run = functools.partial(run_seed, kinds=kinds or (bug.acts if bug is not None else ()), bug=bug)
    chosen = (f" --acts {options.acts}" if options.acts else "") + (f" --mutant {options.mutant}" if bug is not None else "")
    if options.replay is not None:
        return _told([run(options.replay)], options.trace, chosen)
    return _told(outcomes(run, seeds, options.jobs), options.trace, chosen)  # type: ignore[arg-type]


def _told(found: Sequence[LifeOutcome], lines: int, chosen: str) -> int:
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
