"""The command `python -m tests.campaigns --services`, which tests how the cluster reacts to a disturbed service.

Each random seed restarts, upgrades or crashes a service, or fills its node's disk. The seed runs twice: once with
kernel events that report the stop at once, and once with recurring monitors only. A "gap" is a period in which the
service is down on purpose, as during a manual restart.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from tests.campaigns.runner import (
    ScenarioMutant,
    bug_applied,
    parse_options,
    print_totals,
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
    return run_campaign(options, kinds, BUGS, run_seed, partial(print_totals, "--services"))
