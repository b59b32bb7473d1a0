"""The command `python -m tests.campaigns --storage`: run the simulation of two storage controllers for many seeds, and print a
summary.
"""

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
from .run import ControllerPair, StorageOutcome
from .scenarios import SCENARIOS

DESCRIPTION = "Two controllers that serve one volume, in virtual time: takeovers, and a fault at any step of them."


def run_seed(seed: int, scenario_names: tuple[str, ...] = (), mutant: ScenarioMutant | None = None) -> StorageOutcome:
    with bug_applied(mutant):
        return ControllerPair(seed, scenario_names).run(SCENARIOS)


def main(arguments: Sequence[str]) -> int:
    options, kinds = parse_options(arguments, "--storage", DESCRIPTION, SCENARIOS, BUGS)
    return run_campaign(options, kinds, BUGS, run_seed, _print_report)


def _print_report(outcomes: Iterable[StorageOutcome], trace_lines: int, option_text: str) -> int:
    """Print the violations and the totals, and return the exit status."""
    totals, writes = CampaignTotals(), 0
    for outcome in outcomes:
        writes += outcome.writes
        is_first = totals.add(outcome)
        if outcome.violation:
            print_violation(outcome, trace_lines if is_first else 0, f"--storage{option_text}")
    print(f"{totals.format_headline()}, {writes} writes, digest {totals.digest:08x}")
    print(f"acts: {format_counts(totals.scenario_counts)}")
    return 1 if totals.failed_seeds else 0
