"""The command `quorate simulate --services`, which tests how the cluster reacts to a disturbed service.

Each random seed restarts, upgrades or crashes a service, or fills its node's disk. The seed runs twice: once with
kernel events that report the stop at once, and once with recurring monitors only. A "gap" is a period in which the
service is down on purpose, as during a manual restart.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from quorate.simulation.campaigns.runner import (
    CampaignTotals,
    ScenarioMutant,
    bug_applied,
    format_counts,
    parse_options,
    print_violation,
    run_campaign,
)

from .mutants import BUGS
from .plan import SCENARIOS, draw_plan
from .run import ServicesOutcome, run_with_and_without_events


def run_seed(seed: int, scenario_names: tuple[str, ...] = (), mutant: ScenarioMutant | None = None) -> ServicesOutcome:
    with bug_applied(mutant):
        return run_with_and_without_events(seed, draw_plan(seed, scenario_names))


def main(arguments: Sequence[str]) -> int:
    description = "Intended gaps, surviving processes and failing writes in virtual time, each simulated with events and with polling only."
    options, kinds = parse_options(arguments, "--services", description, SCENARIOS, BUGS)
    return run_campaign(options, kinds, BUGS, run_seed, _print_outcomes)


def _print_outcomes(outcomes: Iterable[ServicesOutcome], trace_lines: int, options: str) -> int:
    totals = CampaignTotals()
    for outcome in outcomes:
        is_first = totals.add(outcome)
        if outcome.violation:
            print_violation(outcome, trace_lines if is_first else 0, f"--services{options}")
    print(f"{totals.format_headline()}, digest {totals.digest:08x}")
    print(f"acts: {format_counts(totals.scenario_counts)}")
    if totals.failed_seeds:
        print("seeds with violations: " + " ".join(map(str, totals.failed_seeds)))
    return 1 if totals.failed_seeds else 0
