"""The command `python -m tests.campaigns`: its options, the dispatch to the kinds of runs, and its output.

A mutant is a deliberate bug that the simulator must catch. A recipe is a named defence against split brain. The group
layer provides membership and ordered messaging, and an engine implements it.
"""

from __future__ import annotations

import argparse
import functools
import os
import time
from collections import Counter
from collections.abc import Sequence

import msgspec

from tests.campaigns.group.mutants import MUTANTS as GROUP_MUTANTS
from tests.campaigns.group.mutants import find_failing_run as find_failing_group_run
from tests.campaigns.runner import combine_digest, run_seeds

from . import self_fencing, who_serves
from .campaign import ENGINES, ProgressDisplay, SeedRunner, find_failing_seed, run_seed
from .mutants import MUTANTS
from .pairs import run_pairs
from .plan import RECIPES, SELF_FENCING_RECIPES, TABLE_RECIPES, SeedOutcome
from .scenarios import ALL_FAULTS, GENERAL_FAULTS

GROUP_MUTANTS_BY_NAME = {mutant.name: mutant for mutant in GROUP_MUTANTS}


class RunOptions(msgspec.Struct, frozen=True, kw_only=True):
    """The validated options of the command."""

    seed_count: int | None  # None: the default for this kind of run
    first_seed: int
    cluster_sizes: tuple[int, ...]
    fault_kinds: tuple[str, ...]
    recipes: tuple[str, ...]
    engine: str
    mutant: str
    jobs: int
    trace_lines: int  # the number of trace lines to print for a violation
    is_self_fencing: bool = False

    @property
    def seed_range(self) -> range:
        return range(self.first_seed, self.first_seed + (100 if self.seed_count is None else self.seed_count))

    @property
    def replay_options(self) -> str:
        """The command-line options that a replay needs too."""
        values = {
            "faults": "" if self.fault_kinds == ALL_FAULTS else ",".join(self.fault_kinds),
            "recipes": ",".join(self.recipes),
            "mutant": self.mutant,
        }
        if self.is_self_fencing:
            values |= {"nodes": ",".join(map(str, self.cluster_sizes)), "engine": self.engine}
            values["faults"] = "" if self.fault_kinds == self_fencing.KINDS else values["faults"]
        return " --self-fencing" * self.is_self_fencing + "".join(
            f" --{name} {value}" for name, value in values.items() if value
        )


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m tests.campaigns",
        description="Run simulated clusters with random faults, in virtual time. The same seed gives the same run.",
        epilog="Other runs have options of their own: --daily --help (an administrator's commands, with promotable "
        "clones and other services), --life --help (changes of the cluster's settings), --storage --help (two storage controllers), "
        "--store --help (the store of two nodes), --services --help (gaps and crashes of a service), "
        "--addresses --help (a harmless virtual IP), --crossed --help (every workload under every protection), "
        "--disks --help (bad state disks).",
    )
    parser.add_argument(
        "--seeds",
        type=int,
        metavar="N",
        help="how many seeds to run (default 100). With --who-serves: seeds for each cell (default 10). With --pairs: runs (default all)",
    )
    parser.add_argument(
        "--first", type=int, default=1, metavar="SEED", help="the first seed, or the first run of --pairs (default 1)"
    )
    parser.add_argument(
        "--self-fencing",
        action="store_true",
        help="test failover without a fence device: long network outages, pauses, slow stops, and options and "
        "arbiters that change meanwhile. "
        f"It has more faults ({', '.join(self_fencing.SCRIPTS)}) and its own defences ({', '.join(SELF_FENCING_RECIPES)})",
    )
    parser.add_argument("--nodes", help="the possible numbers of nodes (default 2,3,5; with --self-fencing 2,3,4,5)")
    parser.add_argument("--faults", help="the possible kinds of faults: " + ", ".join(ALL_FAULTS))
    parser.add_argument(
        "--engine",
        choices=ENGINES,
        default="both",
        help="the group layer (default: every third seed on Corosync). views is a fast model, on which most seeds of --self-fencing run",
    )
    parser.add_argument(
        "--replay", type=int, metavar="SEED", help="run one seed; a violation is printed with its trace"
    )
    parser.add_argument(
        "--trace",
        type=int,
        default=60,
        metavar="LINES",
        help="how many lines of the trace to print for a violation (default 60)",
    )
    parser.add_argument(
        "--jobs",
        type=int,
        default=os.cpu_count() or 1,
        help="how many processes run at once (default: one for each core)",
    )
    parser.add_argument(
        "--pairs",
        action="store_true",
        help="test two nodes with every single fault and every ordered pair of faults, for each defence",
    )
    parser.add_argument(
        "--who-serves", action="store_true", help="print which node serves after a fault, for each defence of two nodes"
    )
    parser.add_argument("--recipes", default="", help="test only these defences: " + ", ".join(RECIPES))
    parser.add_argument(
        "--mutants",
        action="store_true",
        help="test the simulator: put each known bug into the code in turn. Each must be found",
    )
    parser.add_argument(
        "--mutant", default="", help="put this bug into the code: " + ", ".join((*MUTANTS, *GROUP_MUTANTS_BY_NAME))
    )
    return parser


def _validate_options(parser: argparse.ArgumentParser, options: argparse.Namespace) -> RunOptions:
    """Validate the options. Exit with an error message if they would run nothing, or something other than what was
    meant.
    """
    is_self_fencing = options.self_fencing or (options.mutant in MUTANTS and MUTANTS[options.mutant].needs_self_fencing)
    faults, defences = (self_fencing.KINDS, SELF_FENCING_RECIPES) if is_self_fencing else (ALL_FAULTS, RECIPES)
    if options.who_serves:
        defences = {**RECIPES, **TABLE_RECIPES}
    if options.self_fencing and (options.pairs or options.who_serves):
        parser.error("--self-fencing cannot be combined with --pairs or --who-serves")
    if options.engine == "views" and not is_self_fencing:
        parser.error("--engine views needs --self-fencing")
    if options.nodes is None:
        options.nodes = "2,3,4,5" if is_self_fencing else "2,3,5"
    try:
        sizes = tuple(int(size_text) for size_text in options.nodes.split(","))
    except ValueError:
        parser.error(f"--nodes {options.nodes}: give numbers separated by commas, such as 2,3,5")
    kinds = faults if options.faults is None else tuple(kind for kind in options.faults.split(",") if kind)
    unknown_kinds = [kind for kind in kinds if kind not in faults]
    if unknown_kinds or not all(2 <= size <= 8 for size in sizes):
        parser.error(f"unknown faults {unknown_kinds}" if unknown_kinds else "sizes are 2 to 8")
    if not kinds:
        parser.error(f"--faults {options.faults}: no fault is named; choose from {', '.join(faults)}")
    if options.seeds is not None and options.seeds < 1 and options.replay is None:
        parser.error(f"--seeds {options.seeds}: nothing would be run; give a number of at least 1")
    if options.mutant and options.mutant not in MUTANTS and options.mutant not in GROUP_MUTANTS_BY_NAME:
        parser.error(f"no mutant {options.mutant}; there are {', '.join((*MUTANTS, *GROUP_MUTANTS_BY_NAME))}")
    recipes = tuple(name for name in options.recipes.split(",") if name)
    if unknown_recipes := [name for name in recipes if name not in defences]:
        parser.error(f"no defence {', '.join(unknown_recipes)}; there are {', '.join(defences)}")
    return RunOptions(
        seed_count=options.seeds,
        first_seed=options.first,
        cluster_sizes=sizes,
        fault_kinds=kinds,
        recipes=recipes,
        engine=options.engine,
        mutant=options.mutant,
        jobs=options.jobs,
        trace_lines=options.trace,
        is_self_fencing=is_self_fencing,
    )


def _narrow_to_recipes(parser: argparse.ArgumentParser, run_options: RunOptions) -> RunOptions:
    """Narrow the sizes and engines to those that all the named defences support."""
    if run_options.is_self_fencing and not self_fencing.recipes_for_sizes(
        run_options.cluster_sizes, run_options.recipes
    ):
        parser.error(
            f"--nodes {','.join(map(str, run_options.cluster_sizes))}: no chosen defence of --self-fencing supports that many nodes"
        )
    if not run_options.recipes or run_options.is_self_fencing:
        return run_options
    sizes = tuple(
        size for size in run_options.cluster_sizes if all(size in RECIPES[name].sizes for name in run_options.recipes)
    )
    if not sizes or run_options.engine == "corosync":
        nodes = ",".join(map(str, run_options.cluster_sizes))
        parser.error(
            f"--recipes {','.join(run_options.recipes)}: no run of --nodes {nodes} --engine {run_options.engine} can have all of them"
        )
    return msgspec.structs.replace(run_options, cluster_sizes=sizes, engine="heartbeat")


def _options_for_mutant(run_options: RunOptions) -> RunOptions:
    """Return the options with which a mutant is searched for, so that a replay of the seed that caught it fails again."""
    mutant = MUTANTS[run_options.mutant]
    kinds = mutant.fault_kinds or GENERAL_FAULTS
    engine = "views" if mutant.needs_self_fencing else "heartbeat"
    return msgspec.structs.replace(
        run_options,
        fault_kinds=kinds,
        cluster_sizes=mutant.cluster_sizes or run_options.cluster_sizes,
        engine=engine,
        is_self_fencing=mutant.needs_self_fencing,
    )


def main(arguments: Sequence[str] | None = None) -> int:
    parser = _parser()
    options = parser.parse_args(arguments)
    run_options = _validate_options(parser, options)
    if options.who_serves:
        print(who_serves.format_table(run_options.recipes, run_options.seed_count or who_serves.SEEDS), end="")
        return 0
    if options.pairs:
        kinds = () if run_options.fault_kinds == ALL_FAULTS else run_options.fault_kinds
        return run_pairs(
            run_options.recipes,
            kinds,
            run_options.jobs,
            run_options.trace_lines,
            run_options.first_seed,
            run_options.seed_count,
        )
    if options.mutants:
        return _run_mutants((*MUTANTS, *GROUP_MUTANTS_BY_NAME), run_options)
    if run_options.mutant and (options.replay is None or run_options.mutant in GROUP_MUTANTS_BY_NAME):
        return _run_mutants((run_options.mutant,), run_options)
    run_options = _options_for_mutant(run_options) if run_options.mutant else _narrow_to_recipes(parser, run_options)
    run = functools.partial(
        run_seed,
        sizes=run_options.cluster_sizes,
        kinds=run_options.fault_kinds,
        mutant=run_options.mutant,
        engine=run_options.engine,
        recipes=run_options.recipes or None,
        is_self_fencing=run_options.is_self_fencing,
    )
    if options.replay is not None:
        return _replay(run, options.replay, run_options)
    return _run_campaign(run, run_options)


def print_violation(outcome: SeedOutcome, trace_lines: int, replay_options: str) -> None:
    """Print a violation with its trace. `replay_options` are the options of the campaign that a replay needs too."""
    plan = outcome.plan
    token_timeout_text = f"{plan.token_min_ms} to {plan.token_ms}" if plan.token_min_ms else f"{plan.token_ms}"
    print(
        f"seed {outcome.seed}: {plan.node_count} nodes on {plan.engine}, no-quorum-policy {plan.no_quorum_policy}, "
        f"{'fencing' if plan.stonith else 'no fencing'}{', defence ' if plan.recipe else ''}{plan.recipe}, "
        f"{f'failover-time {plan.failover_time}, ' if plan.failover_time else ''}"
        f"token {token_timeout_text} ms, faults {' '.join(plan.fault_kinds)}"
    )
    for line in outcome.trace[-trace_lines:] if trace_lines else ():
        print("   ", line)
    print(f"seed {outcome.seed}: VIOLATION {outcome.violation}")
    size_options = "" if plan.self_fencing_rounds else f" --nodes {plan.node_count} --engine {plan.engine}"
    print(f"replay: python -m tests.campaigns{size_options}{replay_options} --replay {outcome.seed}", flush=True)


def _replay(run: SeedRunner, seed: int, run_options: RunOptions) -> int:
    outcome = run(seed)
    if outcome.violation:
        print_violation(outcome, run_options.trace_lines, run_options.replay_options)
        return 1
    print(f"seed {seed}: no violation, {outcome.virtual_s:.0f} s of virtual time, trace digest {outcome.digest:08x}")
    return 0


def _run_mutants(names: Sequence[str], run_options: RunOptions) -> int:
    """Search for each of these mutants, of whole clusters and of the group layer, and print one report."""
    escaped_names, seeds = [], run_options.seed_range
    for name in names:
        started_at = time.monotonic()
        if name in MUTANTS:
            outcome = find_failing_seed(
                name, seeds, MUTANTS[name].cluster_sizes or run_options.cluster_sizes, run_options.jobs
            )
            description, seed_and_violation = (
                MUTANTS[name].description,
                (outcome.seed, outcome.violation) if outcome else None,
            )
        else:
            failing_run = find_failing_group_run(GROUP_MUTANTS_BY_NAME[name], seeds)
            description, seed_and_violation = (
                GROUP_MUTANTS_BY_NAME[name].description,
                (failing_run.seed, f"{failing_run.node_count} nodes: {failing_run.violation}") if failing_run else None,
            )
        elapsed = time.monotonic() - started_at
        if seed_and_violation is None:
            escaped_names.append(name)
            print(f"{name:28} ESCAPED {len(seeds)} seeds in {elapsed:5.1f} s  ({description})", flush=True)
        else:
            print(
                f"{name:28} caught by seed {seed_and_violation[0]:4} in {elapsed:5.1f} s: {seed_and_violation[1][:100]}",
                flush=True,
            )
    cluster_mutant_count = sum(name in MUTANTS for name in names)
    print(
        f"{len(names) - len(escaped_names)} of {len(names)} mutants caught "
        f"({cluster_mutant_count} in whole clusters, {len(names) - cluster_mutant_count} in the group layer), "
        f"each within {len(seeds)} seeds"
    )
    return 1 if escaped_names else 0


def _run_campaign(run: SeedRunner, run_options: RunOptions) -> int:
    """Run all seeds, print the violations and a summary, and return the exit status."""
    started_at, seeds = time.monotonic(), run_options.seed_range
    fault_counts: Counter[str] = Counter()
    engine_counts: Counter[str] = Counter()
    sizes: set[int] = set()
    virtual_s = steps = starts = fencings = acknowledged_count = 0
    digest = 0
    failed_outcomes: list[SeedOutcome] = []
    progress = ProgressDisplay(len(seeds), "seeds")
    for outcome in run_seeds(run, seeds, run_options.jobs, chunk_size=1):
        # also list the kinds that never occurred
        fault_counts.update({kind: outcome.fault_counts[kind] for kind in outcome.plan.fault_kinds})
        engine_counts[outcome.plan.engine] += 1
        sizes.add(outcome.plan.node_count)
        virtual_s += int(outcome.virtual_s)
        steps += outcome.steps
        starts += outcome.start_count
        fencings += outcome.fencing_count
        acknowledged_count += outcome.acknowledged_change_count
        digest = combine_digest(digest, outcome.seed, outcome.digest)
        if outcome.violation:
            failed_outcomes.append(outcome)
            print_violation(
                outcome, run_options.trace_lines if len(failed_outcomes) <= 3 else 0, run_options.replay_options
            )
        progress.step(f"{len(failed_outcomes)} violations")
    wall_s = time.monotonic() - started_at
    per_engine = ", ".join(f"{count} on {name}" for name, count in sorted(engine_counts.items()))
    print(
        f"{len(seeds)} seeds of {', '.join(map(str, sorted(sizes)))} nodes ({per_engine}): {len(failed_outcomes)} violations"
    )
    print(
        f"virtual time {virtual_s / 3600:.1f} h in {wall_s:.0f} s of real time ({virtual_s / max(wall_s, 0.001):.0f} "
        f"times as fast), {steps} steps"
    )
    print(
        f"starts {starts}, fencings {fencings}, acknowledged changes {acknowledged_count}, digest of all traces {digest:08x}"
    )
    print("faults: " + ", ".join(f"{kind} {fault_counts[kind]}" for kind in sorted(fault_counts)))
    if failed_outcomes:
        print("seeds with violations: " + " ".join(str(outcome.seed) for outcome in failed_outcomes))
    return 1 if failed_outcomes else 0
