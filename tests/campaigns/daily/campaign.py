"""`python -m tests.campaigns --daily`: the table of all daily scenarios, and the command that runs many seeds and reports their
violations.

Each seed simulates one day: an administrator's routine work (the scenarios) is done on a cluster while invariants are
checked. A mutant is a bug that is patched in on purpose, to prove that the checks catch it. A *piece* is a named part
of the cluster's configuration, such as a database (see `configuration`).
"""

from __future__ import annotations

import functools
import random
import sys
import time
from collections.abc import Callable, Mapping, Sequence

from quorate.model.ids import SECOND
from quorate.simulation.faults.table import FAULTS, Campaign
from tests.campaigns.runner import (
    CampaignTotals,
    ScenarioMutant,
    bug_applied,
    find_first_failure,
    format_counts,
    parse_options,
    print_violation,
    replay_options,
    run_mutants,
    run_seeds,
)
from tests.campaigns.service_rules import Tally
from tests.campaigns.shipped import choose_token_ms

from . import (
    backup_scenarios,
    bundle_scenarios,
    defences,
    dlm_scenarios,
    drill_scenarios,
    external_writer_scenarios,
    fencing_scenarios,
    late_scenarios,
    reload_scenarios,
    remote_scenarios,
    scenarios,
    stack_scenarios,
    update_scenarios,
)
from .run import DayOutcome, ScenarioCatalog, Shell, SimulatedDay

STACK_DAY_SHARE = 0.15  # The share of days that belong to one of the scenarios with overlapping events.
FAULT_SCENARIOS = {
    name: functools.partial(SimulatedDay.inject_fault, fault_class=row.fault_class)
    for name, row in FAULTS.items()
    if Campaign.DAILY in row.drawn_by
}
# Scenarios that are drawn only when they are requested by name.
ON_REQUEST_SCENARIOS = (
    update_scenarios.SCENARIOS
    | bundle_scenarios.SCENARIOS
    | fencing_scenarios.SCENARIOS
    | stack_scenarios.SCENARIOS
    | dlm_scenarios.SCENARIOS
    | external_writer_scenarios.ON_REQUEST_SCENARIOS
)
SCENARIOS = (
    scenarios.BASIC_SCENARIOS
    | defences.SCENARIOS
    | backup_scenarios.SCENARIOS
    | external_writer_scenarios.WRITER_SCENARIOS
    | late_scenarios.SCENARIOS
    | drill_scenarios.SCENARIOS
    | ON_REQUEST_SCENARIOS
)
SCENARIOS |= FAULT_SCENARIOS


def _undo_scenario_changes(day: SimulatedDay) -> None:
    """Undo the lasting changes that scenarios have made to the cluster."""
    reload_scenarios.clear_reload_marks(day)
    remote_scenarios.restore_remotes_and_cluster(day)
    defences.restore_protection(day)
    defences.remove_sbd_device(day)
    external_writer_scenarios.lift_ban(day)


NON_DISRUPTIVE = (
    scenarios.NON_DISRUPTIVE_SCENARIOS
    | backup_scenarios.NON_DISRUPTIVE_SCENARIOS
    | external_writer_scenarios.NON_DISRUPTIVE_SCENARIOS
)
PLAYBOOK = ScenarioCatalog(
    scenarios=SCENARIOS,
    non_disruptive=NON_DISRUPTIVE,
    needing_remote=remote_scenarios.REMOTE_SCENARIO_NAMES,
    on_request=ON_REQUEST_SCENARIOS,
    fault_scenarios=FAULT_SCENARIOS,
    undo_changes=_undo_scenario_changes,
)


def run_day(day: SimulatedDay) -> DayOutcome:
    return day.run(PLAYBOOK)


def run_seed(
    seed: int,
    shell: Shell,
    scenario_names: tuple[str, ...] = (),
    required_pieces: tuple[str, ...] = (),
    mutant: ScenarioMutant | None = None,
) -> DayOutcome:
    """Simulate one day, optionally with a mutant (a bug that is patched in on purpose)."""
    rng = random.Random(
        f"{seed}/stack"
    )  # A separate random stream, so that it does not shift the seed's other choices.
    if not scenario_names and not required_pieces and rng.random() < STACK_DAY_SHARE:
        scenario_names = (rng.choice(list(stack_scenarios.SCENARIOS)),)
    with bug_applied(mutant):
        return run_day(SimulatedDay(seed, shell, scenario_names, required_pieces, token_ms=choose_token_ms(seed)))


def find_catching_seed(mutant: ScenarioMutant, seeds: Sequence[int], shell: Shell, jobs: int) -> DayOutcome | None:
    """Return the outcome of the first seed that has a violation with the mutant and none without it."""
    return find_first_failure(
        functools.partial(run_seed, shell=shell, required_pieces=mutant.pieces), mutant, seeds, jobs
    )


def report_violation(outcome: DayOutcome, trace_lines: int, replay_flags: str) -> None:
    print_violation(outcome, trace_lines, f"--daily{replay_flags}", f", {outcome.node_count} nodes")


def main(arguments: Sequence[str], shell: Shell, mutants: Mapping[str, ScenarioMutant]) -> int:
    description = "An administrator's daily work in virtual time: commands, maintenance, upgrades and small faults, drawn from seeds."
    options, scenario_names = parse_options(arguments, "--daily", description, SCENARIOS, mutants)
    seeds = range(options.first, options.first + options.seeds)
    if options.mutants:
        return run_mutants(mutants, seeds, lambda mutant: find_catching_seed(mutant, seeds, shell, options.jobs))
    mutant = mutants.get(options.mutant)
    scenario_names = scenario_names or (mutant.scenarios if mutant is not None else ())
    required_pieces = mutant.pieces if mutant is not None else ()
    simulate_seed = functools.partial(
        run_seed, shell=shell, scenario_names=scenario_names, required_pieces=required_pieces, mutant=mutant
    )
    replay_flags = replay_options(options)
    if options.replay is not None:
        return _replay(simulate_seed(options.replay), options.trace, replay_flags)
    return _run_campaign(simulate_seed, seeds, options.jobs, options.trace, replay_flags)


def _replay(outcome: DayOutcome, trace_lines: int, replay_flags: str) -> int:
    if outcome.violation:
        report_violation(outcome, trace_lines, replay_flags)
        return 1
    print(
        f"seed {outcome.seed}: no violation, {outcome.virtual_s:.0f} s of virtual time, trace digest {outcome.digest:08x}"
    )
    return 0


def _run_campaign(
    simulate_seed: Callable[[int], DayOutcome], seeds: Sequence[int], jobs: int, trace_lines: int, replay_flags: str
) -> int:
    start_ns = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    totals, tally = CampaignTotals(), Tally()
    for outcome in run_seeds(simulate_seed, seeds, jobs):
        is_first_of_its_kind = totals.add(outcome)
        tally.update(outcome.tally)
        if outcome.violation:
            report_violation(outcome, trace_lines if is_first_of_its_kind else 0, replay_flags)
        if sys.stderr.isatty() and totals.seeds % 10 == 0:
            sys.stderr.buffer.write(
                b"\r%d/%d seeds, %d violations" % (totals.seeds, len(seeds), len(totals.failed_seeds))
            )
            sys.stderr.flush()
    elapsed_s = (time.clock_gettime_ns(time.CLOCK_BOOTTIME) - start_ns) / SECOND
    print(f"{totals.format_headline()} in {elapsed_s:.0f} s, digest {totals.digest:08x}")
    print(f"acts: {format_counts(totals.scenario_counts)}")
    print(tally.format_report())
    if totals.failed_seeds:
        print(f"violations: {format_counts(totals.violations)}")
        print("seeds with violations: " + " ".join(map(str, totals.failed_seeds)))
    return 1 if totals.failed_seeds else 0
