"""The command `quorate simulate --store`: run the simulation of the two-node store for many seeds, and print a summary."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from quorate.simulation.campaigns.runner import Bug, Totals, asked_for, counted, planted, print_violation, run_campaign

from .mutants import BUGS
from .run import Pair, StoreOutcome
from .scenarios import ACTS, SINGLE

DESCRIPTION = (
    "Two nodes with a store, in virtual time: power cuts, cable cuts, disks that hang, processes that are replaced."
)


def run_seed(seed: int, kinds: tuple[str, ...] = (), bug: Bug | None = None) -> StoreOutcome:
    with planted(bug):
        return Pair(seed, kinds).run(ACTS, SINGLE)


def main(arguments: Sequence[str]) -> int:
    options, kinds = asked_for(arguments, "--store", DESCRIPTION, ACTS, BUGS)
    return run_campaign(options, kinds, BUGS, run_seed, _told)


def _told(found: Iterable[StoreOutcome], lines: int, chosen: str) -> int:
    """Print the violations and the totals, and return the exit status."""
    totals, changes, refused = Totals(), 0, 0
    for outcome in found:
        changes, refused = changes + outcome.changes, refused + outcome.refused
        is_first = totals.add(outcome)
        if outcome.violation:
            print_violation(outcome, lines if is_first else 0, f"--store{chosen}")
    print(f"{totals.headline()}, {changes} changes, {refused} refusals")
    print(f"digest {totals.digest:08x}; acts: {counted(totals.acts)}")
    if totals.bad_seeds:
        print(f"violations: {counted(totals.violations)}")
    return 1 if totals.bad_seeds else 0
