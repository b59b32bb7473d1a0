"""Many seeds: how a seed becomes a cluster with its faults, and how the work is shared over processes.

Each seed draws from a random subset of the fault kinds (swarm).
"""

from __future__ import annotations

import functools
import multiprocessing
import random
from collections.abc import Callable, Iterator, Sequence

from quorate.model.ids import SECOND
from quorate.simulation import mutants_arbitration as mutants_arbitration  # registers its own
from quorate.simulation.mutants import MUTANTS, planted

from .cluster import PlannedCluster
from .plan import Outcome, Plan
from .play import play
from .recipes import RECIPES, Recipe
from .scenarios import ALL_FAULTS, ARBITER_FAULTS, COROSYNC_FAULTS, GENERAL_FAULTS

SIZES = (2, 3, 5)
ADAPTS = 0.05  # of the seeds have a token that adapts: they have more heartbeats, and take longer
ENGINES = ("both", "heartbeat", "corosync")
Run = Callable[[int], Outcome]  # of a seed


def engine_for(seed: int, engine: str) -> str:
    """Every third seed of a campaign on both engines runs on Corosync's model."""
    return engine if engine != "both" else "heartbeat" if seed % 3 else "corosync"


def plan_for(
    seed: int,
    sizes: Sequence[int] = SIZES,
    kinds: Sequence[str] = ALL_FAULTS,
    trouble_s: int = 70,
    engine: str = "both",
    recipes: Sequence[str] | None = None,
) -> Plan:
    """The plan of a seed: a function of the seed and the options alone. `recipes`: one of these in turn, or none of them
    ever; None: drawn."""
    luck = random.Random(f"plan/{seed}")
    engine = engine_for(seed, engine)
    given, arbiters = kinds, [kind for kind in kinds if kind in ARBITER_FAULTS]
    kinds = [kind for kind in kinds if kind not in ARBITER_FAULTS] or list(GENERAL_FAULTS)
    if engine == "heartbeat":
        kinds = [kind for kind in kinds if kind not in COROSYNC_FAULTS] or list(GENERAL_FAULTS)
    size = random.Random(f"size/{seed}").choice(tuple(sizes))  # by itself: a replay names the one size
    density = luck.choice((0.15, 0.3, 0.6)) if len(kinds) > 4 else 1.0  # few kinds by themselves show what many hide
    subset = [kind for kind in kinds if luck.random() < density] or [luck.choice(tuple(kinds))]
    policies = ("stop", "stop", "stop", "freeze", "freeze", "demote", "ignore")
    policy = luck.choice(policies if size == 2 else (*policies, "suicide", "suicide"))
    stonith = luck.random() < 0.9
    token_ms = luck.choice((1000, 2000, 3000))
    recipe = _recipe_for(seed, size, engine)
    if recipes is not None:
        recipe = RECIPES[recipes[seed % len(recipes)]] if recipes else None
    if recipe is not None and (recipe.arbiters or recipe.watchdog_wait_s):
        draw = random.Random(f"arbiters/{seed}")
        if len(arbiters) == len(given):
            subset = []  # no others were asked for
        subset += [kind for kind in arbiters if density == 1.0 or draw.random() < 0.5] or arbiters[:1]
    if recipe is not None:
        stonith, policy = recipe.stonith, policy if policy == "freeze" and recipe.stonith else "stop"
    return Plan(
        recipe=recipe.name if recipe is not None else "",
        token_ms=token_ms,
        token_min_ms=token_ms // 4 if engine == "heartbeat" and random.Random(f"adapts/{seed}").random() < ADAPTS else 0,
        size=size,
        trouble_ns=trouble_s * SECOND,
        kinds=tuple(subset),
        two_node=size == 2 if recipe is None else recipe.two_node,
        policy=policy,
        engine=engine,
        stonith=stonith,
    )


def _recipe_for(seed: int, size: int, engine: str) -> Recipe | None:
    """Half of the clusters of two nodes have one of the named defences; drawn by itself, as the size is."""
    luck = random.Random(f"recipe/{seed}")
    fitting = [recipe for recipe in RECIPES.values() if size in recipe.sizes]
    if engine != "heartbeat" or not fitting or luck.random() < 0.5:
        return None
    return luck.choice(fitting)


def run_seed(
    seed: int,
    sizes: Sequence[int] = SIZES,
    kinds: Sequence[str] = ALL_FAULTS,
    mutant: str = "",
    engine: str = "both",
    recipes: Sequence[str] | None = None,
) -> Outcome:
    plan = plan_for(seed, sizes, kinds, engine=engine, recipes=MUTANTS[mutant].recipes if mutant else recipes)
    if not mutant:
        return play(PlannedCluster(seed, plan))
    with planted(mutant):
        return play(PlannedCluster(seed, plan))


def outcomes(run: Run, seeds: Sequence[int], jobs: int = 1) -> Iterator[Outcome]:
    """Runs the seeds in `jobs` processes, and yields their outcomes in order."""
    if jobs <= 1:
        yield from map(run, seeds)
        return
    with multiprocessing.get_context("fork").Pool(jobs) as pool:
        yield from pool.imap(run, seeds, chunksize=1)


def hunt(mutant: str, seeds: Sequence[int], sizes: Sequence[int], jobs: int) -> Outcome | None:
    """The first seed that catches a planted bug, or None. Faults are those that concern it."""
    kinds = MUTANTS[mutant].kinds or GENERAL_FAULTS
    run = functools.partial(run_seed, sizes=sizes, kinds=kinds, mutant=mutant, engine="heartbeat")
    for outcome in outcomes(run, seeds, jobs):
        if outcome.violation:
            return outcome
    return None
