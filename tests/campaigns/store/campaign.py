"""The command `python -m tests.campaigns --store`, which simulates the two-node key-value store for many random seeds."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from tests.campaigns.runner import (
    CampaignTotals,
    ScenarioMutant,
    bug_applied,
    format_counts,
    parse_options,
    print_violation,
    run_campaign,
)

from .mutants import BUGS
from .run import StoreOutcome, StorePair
from .scenarios import SCENARIOS, SINGLE_FAULTS

DESCRIPTION = (
    "Two nodes with a store, in virtual time: power cuts, cable cuts, disks that hang, processes that are replaced."
)


def run_seed(seed: int, scenario_names: tuple[str, ...] = (), mutant: ScenarioMutant | None = None) -> StoreOutcome:
    with bug_applied(mutant):
        return StorePair(seed, scenario_names).run(SCENARIOS, SINGLE_FAULTS)


def main(arguments: Sequence[str]) -> int:
    options, kinds = parse_options(arguments, "--store", DESCRIPTION, SCENARIOS, BUGS)
    return run_campaign(options, kinds, BUGS, run_seed, _print_report)


def _print_report(outcomes: Iterable[StoreOutcome], trace_lines: int, option_text: str) -> int:
    """Print the violations and the totals, and return the exit status."""
    totals, changes, refusals = CampaignTotals(), 0, 0
    for outcome in outcomes:
        changes, refusals = changes + outcome.changes, refusals + outcome.refusals
        is_first = totals.add(outcome)
        if outcome.violation:
            print_violation(outcome, trace_lines if is_first else 0, f"--store{option_text}")
    print(f"{totals.format_headline()}, {changes} changes, {refusals} refusals")
    print(f"digest {totals.digest:08x}; acts: {format_counts(totals.scenario_counts)}")
    if totals.failed_seeds:
        print(f"violations: {format_counts(totals.violations)}")
    return 1 if totals.failed_seeds else 0
