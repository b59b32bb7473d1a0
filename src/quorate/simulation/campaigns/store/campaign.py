"""The command `quorate simulate --store`: run the simulation of the two-node store for many seeds, and print a summary."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from quorate.simulation.campaigns.runner import (
    Bug,
    Totals,
    format_counts,
    parse_options,
    planted,
    print_violation,
    run_campaign,
)

from .mutants import BUGS
from .run import Pair, StoreOutcome
from .scenarios import SCENARIOS, SINGLE

DESCRIPTION = (
    "Two nodes with a store, in virtual time: power cuts, cable cuts, disks that hang, processes that are replaced."
)


def run_seed(seed: int, kinds: tuple[str, ...] = (), bug: Bug | None = None) -> StoreOutcome:
    with planted(bug):
        return Pair(seed, kinds).run(SCENARIOS, SINGLE)


def main(arguments: Sequence[str]) -> int:
    options, kinds = parse_options(arguments, "--store", DESCRIPTION, SCENARIOS, BUGS)
    return run_campaign(options, kinds, BUGS, run_seed, _print_report)


def _print_report(outcomes: Iterable[StoreOutcome], trace_lines: int, option_text: str) -> int:
    """Print the violations and the totals, and return the exit status."""
    totals, changes, refused = Totals(), 0, 0
    for outcome in outcomes:
        changes, refused = changes + outcome.changes, refused + outcome.refused
        is_first = totals.add(outcome)
        if outcome.violation:
            print_violation(outcome, trace_lines if is_first else 0, f"--store{option_text}")
    print(f"{totals.headline()}, {changes} changes, {refused} refusals")
    print(f"digest {totals.digest:08x}; acts: {format_counts(totals.acts)}")
    if totals.bad_seeds:
        print(f"violations: {format_counts(totals.violations)}")
    return 1 if totals.bad_seeds else 0
