"""The command `python -m tests.campaigns --life`: run the cluster lifecycle simulation for many seeds, and print a summary.

In that simulation, an administrator adds, removes and replaces nodes and changes the settings, while faults are
injected.
"""

from __future__ import annotations

import random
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

from . import away_scenarios, scenarios
from .mutants import BUGS
from .run import LifecycleOutcome, LifecycleSimulation

SCENARIOS = scenarios.SCENARIOS | away_scenarios.SCENARIOS


def make_simulation(seed: int, scenario_names: tuple[str, ...] = ()) -> LifecycleSimulation:
    """Build the simulation of one seed.

    The scenarios in `away_scenarios` change the settings while a node is offline. If they can be drawn, some seeds
    start with an arbiter (an external tie-breaker) or a remote node.
    """
    if scenario_names and not away_scenarios.SCENARIOS.keys() & set(scenario_names):
        return LifecycleSimulation(seed, scenario_names)
    has_arbiter, has_remote = (
        random.Random(f"{seed}/{feature}").random() < probability
        for feature, probability in (("arbiter", 0.4), ("remote", 0.2))
    )
    return LifecycleSimulation(seed, scenario_names, has_arbiter=has_arbiter, has_remote=has_remote)


def run_seed(seed: int, scenario_names: tuple[str, ...] = (), mutant: ScenarioMutant | None = None) -> LifecycleOutcome:
    with bug_applied(mutant):
        return make_simulation(seed, scenario_names).run(SCENARIOS)


def main(arguments: Sequence[str]) -> int:
    description = (
        "Simulate a cluster's lifecycle in virtual time: nodes are added, removed and replaced, settings "
        "and files change, and in each "
    )
    options, scenario_names = parse_options(
        arguments, "--life", description + "change something fails.", SCENARIOS, BUGS
    )
    return run_campaign(options, scenario_names, BUGS, run_seed, _print_report)


def _print_report(outcomes: Iterable[LifecycleOutcome], trace_lines: int, option_text: str) -> int:
    """Print the violations and the totals, and return the exit status."""
    totals = CampaignTotals()
    for outcome in outcomes:
        totals.add(outcome)
        if outcome.violation:
            print_violation(
                outcome,
                trace_lines if len(totals.failed_seeds) == 1 else 0,
                f"--life{option_text}",
                f", {outcome.node_count} nodes at first",
            )
    print(f"{totals.format_headline()}, digest {totals.digest:08x}")
    print(f"acts: {format_counts(totals.scenario_counts)}")
    if totals.failed_seeds:
        print("seeds with violations: " + " ".join(map(str, totals.failed_seeds)))
    return 1 if totals.failed_seeds else 0
