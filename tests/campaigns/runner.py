"""The code that the scenario campaigns of `python -m tests.campaigns` share: options, mutants and running seeds.

Those campaigns are `--daily`, `--crossed`, `--life`, `--services`, `--addresses`, `--store` and `--storage`.

A campaign runs the simulation for many random seeds. Each seed draws a sequence of scenarios, which the command line
and the output call "acts". A mutant is a bug that is patched in on purpose, to test that the checkers catch it.
"""

from __future__ import annotations

import argparse
import contextlib
import functools
import itertools
import os
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from multiprocessing import get_context
from typing import Any, Protocol, TypeVar

import msgspec

SEEDS_PER_CHUNK = 4  # How many seeds a process takes at once.
PatchFactory = Callable[[], list[Any]]


class ScenarioMutant(msgspec.Struct, frozen=True, kw_only=True):
    """A mutant: a bug that is patched in on purpose."""

    description: str = msgspec.field(name="text")  # What the bug does.
    make_patches: PatchFactory = msgspec.field(name="plant")  # Returns the patches.
    scenarios: tuple[str, ...] = msgspec.field(default=(), name="acts")  # The scenarios that expose it quickly.
    pieces: tuple[str, ...] = ()  # The optional parts that the simulated configuration needs to expose it.


def register_mutant(
    bugs: dict[str, ScenarioMutant], description: str, scenarios: str = "", pieces: str = ""
) -> Callable[[PatchFactory], PatchFactory]:
    """Return a decorator that adds a mutant to `bugs` under the name of its function. `scenarios` and `pieces` are
    space-separated names.
    """

    def add(make_patches: PatchFactory) -> PatchFactory:
        bugs[make_patches.__name__.replace("_", "-")] = ScenarioMutant(
            description=description,
            make_patches=make_patches,
            scenarios=tuple(scenarios.split()),
            pieces=tuple(pieces.split()),
        )
        return make_patches

    return add


class SeedResult(Protocol):
    """The result of one seed. `violation` is "" if no invariant was violated."""

    seed: int
    violation: str


class ScenarioOutcome(SeedResult, Protocol):
    """The result of one seed of a scenario campaign."""

    virtual_s: float  # the simulated time, in seconds
    digest: int  # a checksum of the run's trace
    scenario_counts: Counter[str]  # how often each scenario ran
    trace: tuple[str, ...]


OutcomeT = TypeVar("OutcomeT", bound=SeedResult)


@contextlib.contextmanager
def bug_applied(bug: ScenarioMutant | None) -> Iterator[None]:
    """Apply the mutant's patches, if there is a mutant, while the block runs."""
    with contextlib.ExitStack() as patches:
        for patch in bug.make_patches() if bug is not None else ():
            patches.enter_context(patch)
        yield


def run_seeds(
    run: Callable[[int], OutcomeT], seeds: Sequence[int], jobs: int, chunk_size: int = SEEDS_PER_CHUNK
) -> Iterator[OutcomeT]:
    """Run the seeds in `jobs` processes, and yield their outcomes in order."""
    if jobs <= 1:
        yield from map(run, seeds)
        return
    with get_context("fork").Pool(jobs) as pool:
        yield from pool.imap(run, seeds, chunksize=chunk_size)


def find_first_failure(
    run_seed: Callable[..., OutcomeT], bug: ScenarioMutant, seeds: Sequence[int], jobs: int = 1
) -> OutcomeT | None:
    """Return the outcome of the first seed that has a violation with the mutant and none without it.

    `run_seed` takes a seed, `scenario_names` (the scenarios to draw from) and `mutant`.
    """
    run_mutant = functools.partial(run_seed, scenario_names=bug.scenarios, mutant=bug)
    # The first seed catches most mutants, so it runs before any other is begun.
    for outcome in itertools.chain(map(run_mutant, seeds[:1]), run_seeds(run_mutant, seeds[1:], jobs, chunk_size=1)):
        if outcome.violation and not run_seed(outcome.seed, scenario_names=bug.scenarios).violation:
            return outcome
    return None


def run_campaign(
    options: argparse.Namespace,
    kinds: tuple[str, ...],
    bugs: Mapping[str, ScenarioMutant],
    run_seed: Callable[..., OutcomeT],
    print_outcomes: Callable[[Iterable[OutcomeT], int, str], int],
) -> int:
    """Run the campaign that the options ask for, and return the exit code.

    `print_outcomes` takes the outcomes, the number of trace lines and the replay options, prints a report and returns
    the exit code.
    """
    seeds = range(options.first, options.first + options.seeds)
    if options.mutants:
        return run_mutants(bugs, seeds, lambda bug: find_first_failure(run_seed, bug, seeds, options.jobs))
    bug = bugs.get(options.mutant)
    run = functools.partial(run_seed, scenario_names=kinds or (bug.scenarios if bug is not None else ()), mutant=bug)
    results = run_seeds(run, seeds, options.jobs) if options.replay is None else [run(options.replay)]
    return print_outcomes(results, options.trace, replay_options(options))


def combine_digest(digest: int, seed: int, seed_digest: int) -> int:
    """Return a campaign's digest with one more seed added. The order of the seeds does not matter."""
    return digest ^ ((seed_digest * 2_654_435_761 + seed) & 0xFFFFFFFF)


class CampaignTotals:
    """The totals over the seeds of a scenario campaign. `violations` counts the violations by code."""

    def __init__(self) -> None:
        self.seeds = self.digest = 0
        self.virtual_s = 0.0
        self.scenario_counts: Counter[str] = Counter()
        self.violations: Counter[str] = Counter()
        self.failed_seeds: list[int] = []

    def add(self, outcome: ScenarioOutcome) -> bool:
        """Count a seed. Return whether its violation is the first with that code. Only the first is printed with its
        trace.
        """
        self.seeds += 1
        self.virtual_s += outcome.virtual_s
        self.scenario_counts.update(outcome.scenario_counts)
        self.digest = combine_digest(self.digest, outcome.seed, outcome.digest)
        if not outcome.violation:
            return False
        code = outcome.violation.partition(":")[0]
        self.violations[code] += 1
        self.failed_seeds.append(outcome.seed)
        return self.violations[code] == 1

    def format_headline(self) -> str:
        return f"{self.seeds} seeds: {len(self.failed_seeds)} violations; {self.virtual_s / 3600:.1f} h of virtual time"


def format_counts(counts: Counter[str]) -> str:
    return ", ".join(f"{name} {count}" for name, count in sorted(counts.items()))


def print_violation(outcome: ScenarioOutcome, lines: int, options: str, seed_details: str = "") -> None:
    """Print the last `lines` lines of the trace, the violation, and the command that replays it."""
    for line in outcome.trace[-lines:] if lines else ():
        print("   ", line)
    print(f"seed {outcome.seed}{seed_details}: VIOLATION {outcome.violation}")
    print(f"replay: python -m tests.campaigns {options} --replay {outcome.seed}", flush=True)


def print_totals(command: str, outcomes: Iterable[ScenarioOutcome], trace_lines: int, options: str) -> int:
    """Print the violations and the totals of the campaign with the option `command`, and return the exit code."""
    totals = CampaignTotals()
    for outcome in outcomes:
        is_first = totals.add(outcome)
        if outcome.violation:
            print_violation(outcome, trace_lines if is_first else 0, f"{command}{options}")
    print(f"{totals.format_headline()}, digest {totals.digest:08x}")
    print(f"acts: {format_counts(totals.scenario_counts)}")
    if totals.failed_seeds:
        print("seeds with violations: " + " ".join(map(str, totals.failed_seeds)))
    return 1 if totals.failed_seeds else 0


def replay_options(options: argparse.Namespace) -> str:
    """Return the command-line options that a replay must repeat."""
    return (f" --acts {options.acts}" if options.acts else "") + (
        f" --mutant {options.mutant}" if options.mutant else ""
    )


def parse_options(
    arguments: Sequence[str], command: str, description: str, acts: Collection[str], bugs: Collection[str]
) -> tuple[argparse.Namespace, tuple[str, ...]]:
    """Parse a campaign's command line. Return the options and the names of the selected scenarios."""
    parser = argparse.ArgumentParser(prog=f"python -m tests.campaigns {command}", description=description)
    parser.add_argument("--seeds", type=int, default=100, metavar="N", help="how many seeds (default 100)")
    parser.add_argument("--first", type=int, default=1, metavar="SEED", help="the first seed (default 1)")
    parser.add_argument("--acts", default="", help="run only these scenarios: " + ", ".join(acts))
    parser.add_argument(
        "--replay", type=int, metavar="SEED", help="run one seed; a violation is printed with its trace"
    )
    parser.add_argument(
        "--trace", type=int, default=60, metavar="LINES", help="lines of trace for a violation (default 60)"
    )
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="processes (default: one for each core)")
    parser.add_argument(
        "--mutants", action="store_true", help="apply each known bug (mutant) in turn; every one must be caught"
    )
    parser.add_argument("--mutant", default="", help="apply this bug (mutant): " + ", ".join(bugs))
    options = parser.parse_args(arguments)
    kinds = tuple(kind for kind in options.acts.split(",") if kind)
    if unknown_kinds := [kind for kind in kinds if kind not in acts]:
        parser.error(f"--acts {options.acts}: there is no {', '.join(unknown_kinds)}; choose from {', '.join(acts)}")
    if options.seeds < 1 and options.replay is None:
        parser.error(f"--seeds {options.seeds}: nothing would be run; give a number of at least 1")
    if options.mutant and options.mutant not in bugs:
        parser.error(f"--mutant {options.mutant}: no such mutant; choose from {', '.join(bugs)}")
    return options, kinds


def run_mutants(
    bugs: Mapping[str, ScenarioMutant],
    seeds: Sequence[int],
    find_failure: Callable[[ScenarioMutant], SeedResult | None],
) -> int:
    """Try each mutant in turn, and return exit code 1 if any escapes.

    `find_failure` returns the outcome of the first seed that exposes a mutant, or None.
    """
    escaped_count = 0
    for name, bug in bugs.items():
        outcome = find_failure(bug)
        escaped_count += outcome is None
        summary = (
            f"caught by seed {outcome.seed:4}: {outcome.violation[:100]}"
            if outcome
            else f"ESCAPED {len(seeds)} seeds  ({bug.description})"
        )
        print(f"{name:28} {summary}", flush=True)
    print(f"{len(bugs) - escaped_count} of {len(bugs)} mutants caught, each within {len(seeds)} seeds")
    return 1 if escaped_count else 0
