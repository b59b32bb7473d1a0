"""`python -m tests.campaigns --pairs`: test a simulated two-node cluster with every single fault and every ordered pair of
faults.

Each is run with every *recipe*, a preset defence against split brain such as fencing or a quorum disk.

In a pair, the second fault is injected while the first is still active. The duration and the target of each fault are
drawn from the name of the run, so a run does not depend on which others are selected. Otherwise it is an ordinary run,
with the usual checks and the healing phase at the end.
"""

from __future__ import annotations

import itertools
import multiprocessing
import sys
import zlib
from collections import Counter
from collections.abc import Iterator, Sequence

import msgspec

from quorate.model.ids import SECOND
from tests.campaigns.shipped import choose_token_ms

from .campaign import ProgressDisplay, run_plan
from .cluster import PlannedCluster
from .plan import RECIPES, TABLE_RECIPES, SeedOutcome, SeedPlan

PAIR_FAULTS = (
    "power-cut",
    "kill-manager",
    "kill-engine",
    "stop-process",
    "partition",
    "one-way-cut",
    "agent-trouble",
    "device-trouble",
)
ARBITER_PAIR_FAULTS = ("arbiter-down", "arbiter-restart", "arbiter-slow", "arbiter-cut")
FAULT_PHASE_S = 30
FaultScript = tuple[str, tuple[str, ...]]  # a recipe, and one or two faults


def generate_scripts(recipes: Sequence[str] = (), kinds: Sequence[str] = ()) -> Iterator[FaultScript]:
    """Yield every single fault of these kinds, then every ordered pair, for each defence of two nodes."""
    for name, recipe in RECIPES.items():
        if 2 not in recipe.sizes or (recipes and name not in recipes):
            continue
        has_arbiter = bool(PlannedCluster(0, plan_for_script((name, ()))).arbiters.models)
        faults = [
            kind for kind in (*PAIR_FAULTS, *(ARBITER_PAIR_FAULTS if has_arbiter else ())) if not kinds or kind in kinds
        ]
        yield from ((name, (kind,)) for kind in faults)
        yield from ((name, (first, second)) for first in faults for second in faults)


def plan_for_script(script: FaultScript) -> SeedPlan:
    name, faults = script
    recipe = RECIPES.get(name) or TABLE_RECIPES[name]
    return SeedPlan(
        recipe=name,
        node_count=2,
        fault_phase_ns=FAULT_PHASE_S * SECOND,
        fault_kinds=faults,
        two_node=recipe.two_node,
        no_quorum_policy="stop",
        stonith=recipe.stonith,
        injects_in_order=True,
    )


def run_script(script: FaultScript) -> SeedOutcome:
    name, faults = script
    seed = zlib.crc32(f"{name}/{'/'.join(faults)}".encode())
    plan = msgspec.structs.replace(plan_for_script(script), token_ms=choose_token_ms(seed))
    return run_plan(PlannedCluster(seed, plan))


def interleave_by_recipe(selected_scripts: Sequence[FaultScript]) -> list[FaultScript]:
    """Order the runs round-robin by defence, so that even a part of them covers all defences."""
    by_recipe: dict[str, list[FaultScript]] = {}
    for script in selected_scripts:
        by_recipe.setdefault(script[0], []).append(script)
    rounds = itertools.zip_longest(*by_recipe.values())
    return [script for batch in rounds for script in batch if script is not None]


def run_pairs(
    recipes: Sequence[str],
    kinds: Sequence[str],
    jobs: int,
    trace_lines: int,
    first_run_number: int = 1,
    count: int | None = None,
) -> int:
    """Execute all runs, or `count` runs beginning with a given run number, and return the exit status.

    Each violation is printed at once, with its trace. A summary per defence follows at the end.
    """
    all_scripts = interleave_by_recipe(list(generate_scripts(recipes, kinds)))
    selected_scripts = all_scripts[first_run_number - 1 :][:count]
    if not selected_scripts:
        print(f"--first {first_run_number}: there are {len(all_scripts)} runs, numbered from 1", file=sys.stderr)
        return 2
    replay_options = f" --recipes {','.join(recipes)}" if recipes else ""
    replay_options += f" --faults {','.join(kinds)}" if kinds else ""
    run_counts: Counter[str] = Counter()
    violation_counts: Counter[str] = Counter()
    progress = ProgressDisplay(len(selected_scripts), "runs")
    with multiprocessing.get_context("fork").Pool(jobs) as pool:
        results = pool.imap(run_script, selected_scripts, chunksize=1)
        for number, ((name, faults), outcome) in enumerate(
            zip(selected_scripts, results, strict=True), first_run_number
        ):
            run_counts[name] += 1
            if outcome.violation:
                violation_counts[name] += 1
                for line in outcome.trace[-trace_lines:] if trace_lines else ():
                    print("   ", line)
                print(f"{name}, {' then '.join(faults)}: VIOLATION {outcome.violation}")
                print(
                    f"again: python -m tests.campaigns --pairs{replay_options} --first {number} --seeds 1", flush=True
                )
            progress.step(f"{violation_counts.total()} violations; the next is --first {number + 1}")
    for name in sorted(run_counts, key=list(RECIPES).index):
        print(
            f"{name:18} {run_counts[name]:4} runs, {violation_counts[name]} violations  ({RECIPES[name].description})"
        )
    range_text = (
        f" (numbers {first_run_number} to {first_run_number + len(selected_scripts) - 1} of {len(all_scripts)})"
        if len(selected_scripts) < len(all_scripts)
        else ""
    )
    print(
        f"{len(selected_scripts)} runs{range_text} over {len(run_counts)} defences: {violation_counts.total()} violations",
        flush=True,
    )
    return 1 if violation_counts else 0
