"""The command `quorate simulate --services`: run the service disturbances for many seeds, and print a summary."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from quorate.simulation.campaigns.runner import Bug, Totals, asked_for, counted, planted, print_violation, run_campaign

from .mutants import BUGS
from .plan import ACTS, draw_plan
from .run import ServicesOutcome, play_both


def run_seed(seed: int, kinds: tuple[str, ...] = (), bug: Bug | None = None) -> ServicesOutcome:
    with planted(bug):
        return play_both(seed, draw_plan(seed, kinds))


def main(arguments: Sequence[str]) -> int:
    description = "Intended gaps, surviving processes and failing writes in virtual time, each played with events and with polling only."
    options, kinds = asked_for(arguments, "--services", description, ACTS, BUGS)
    return run_campaign(options, kinds, BUGS, run_seed, _print_outcomes)


def _print_outcomes(outcomes: Iterable[ServicesOutcome], lines: int, options: str) -> int:
    totals = Totals()
    for outcome in outcomes:
        is_first = totals.add(outcome)
        if outcome.violation:
            print_violation(outcome, lines if is_first else 0, f"--services{options}")
    print(f"{totals.headline()}, digest {totals.digest:08x}")
    print(f"acts: {counted(totals.acts)}")
    if totals.bad_seeds:
        print("seeds with violations: " + " ".join(map(str, totals.bad_seeds)))
    return 1 if totals.bad_seeds else 0
