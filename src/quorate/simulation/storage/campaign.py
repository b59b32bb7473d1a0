"""Many pairs of controllers: `quorate simulate --storage`."""

from __future__ import annotations

import contextlib
import functools
from collections import Counter
from collections.abc import Iterable, Sequence

from quorate.simulation.daily.campaign import Bug, asked_for, caught, outcomes

from .planted import BUGS
from .run import Pair, StorageOutcome
from .scenarios import ACTS

DESCRIPTION = "Two controllers that serve one volume, in virtual time: takeovers, and a fault at any step of them."


def run_seed(seed: int, kinds: tuple[str, ...] = (), bug: Bug | None = None) -> StorageOutcome:
    with contextlib.ExitStack() as planted:
        for patch in bug.plant() if bug is not None else ():
            planted.enter_context(patch)
        return Pair(seed, kinds).run(ACTS)


def hunt(bug: Bug, seeds: Sequence[int]) -> StorageOutcome | None:
    """The first seed that has a violation with the bug and none without it."""
    for seed in seeds:
        outcome = run_seed(seed, bug.acts, bug)
        if outcome.violation and not run_seed(seed, bug.acts).violation:
            return outcome
    return None


def main(arguments: Sequence[str]) -> int:
    options, kinds = asked_for(arguments, "--storage", DESCRIPTION, ACTS, BUGS)
    seeds = range(options.first, options.first + options.seeds)
    if options.mutants:
        return caught(BUGS, seeds, lambda bug: hunt(bug, seeds))
    bug = BUGS.get(options.mutant)
    run = functools.partial(run_seed, kinds=kinds or (bug.acts if bug is not None else ()), bug=bug)
    chosen = (f" --acts {options.acts}" if options.acts else "") + (f" --mutant {options.mutant}" if bug is not None else "")
    if options.replay is not None:
        return _told([run(options.replay)], options.trace, chosen)
    return _told(outcomes(run, seeds, options.jobs), options.trace, chosen)  # type: ignore[arg-type]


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
