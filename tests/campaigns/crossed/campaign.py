"""The command `python -m tests.campaigns --crossed`, which draws workload, protection, faults and commands independently."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial

from tests.campaigns.daily.run import Shell
from tests.campaigns.runner import ScenarioMutant, bug_applied, parse_options, print_totals, run_campaign
from tests.campaigns.service_rules import Tally

from .coverage import PairCoverage
from .mutants import BUGS
from .plan import VALUES, draw_plan
from .run import CrossedOutcome, CrossedRun


def run_seed(
    seed: int, shell: Shell, scenario_names: tuple[str, ...] = (), mutant: ScenarioMutant | None = None
) -> CrossedOutcome:
    with bug_applied(mutant):
        return CrossedRun(seed, draw_plan(seed, scenario_names), shell).run()


def print_with_tally(command: str, outcomes: Iterable[CrossedOutcome], trace_lines: int, options: str) -> int:
    """Print the totals and what the rules about services have judged, and return the exit code."""
    tally = Tally()

    def add_tallies() -> Iterator[CrossedOutcome]:
        for outcome in outcomes:
            tally.update(outcome.tally)
            yield outcome

    exit_code = print_totals(command, add_tallies(), trace_lines, options)
    print(tally.format_report())
    return exit_code


def _print_with_coverage(outcomes: Iterable[CrossedOutcome], trace_lines: int, options: str) -> int:
    coverage = PairCoverage()

    def count_pairs() -> Iterator[CrossedOutcome]:
        for outcome in outcomes:
            coverage.add(outcome.scenario_counts)
            yield outcome

    exit_code = print_with_tally("--crossed", count_pairs(), trace_lines, options)
    print(coverage.format_report())
    return exit_code


def main(arguments: Sequence[str], shell: Shell) -> int:
    description = (
        "Workloads, protections, faults and an administrator's commands, each drawn independently from the seed. "
        "--acts narrows only the dimensions of which it names a value."
    )
    options, values = parse_options(arguments, "--crossed", description, VALUES, BUGS)
    print_outcomes = _print_with_coverage if options.replay is None else partial(print_totals, "--crossed")
    return run_campaign(options, values, BUGS, partial(run_seed, shell=shell), print_outcomes)
