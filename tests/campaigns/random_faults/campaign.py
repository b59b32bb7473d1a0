"""Run simulations with random faults: turn a seed into a plan, execute the plan, and distribute many seeds over
processes.

Each seed uses a random subset of the faults (swarm testing). A run has three phases. First the cluster forms and is
configured. Then faults happen at random. Finally everything heals, and the cluster must converge within a time limit.

A plan may name a *recipe*: a preset protection against split brain, such as fencing or an arbiter (an external
tie-breaker). It also selects the *engine*, which is the membership layer: the built-in "heartbeat", "corosync", or
"views", a fast model of the first. A *mutant* is a deliberate bug that the simulation must catch.
"""

from __future__ import annotations

import functools
import random
import sys
import time
from collections.abc import Callable, Sequence

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings.options import TOKEN_MS_DEFAULT
from quorate.simulation.ground_truth import DISK_DELAY_RANGE_NS
from quorate.simulation.world import format_violation
from tests.campaigns.runner import run_seeds
from tests.campaigns.shipped import has_shipped_settings

from . import mutants_arbitration as mutants_arbitration  # registers its own
from . import mutants_promises as mutants_promises
from . import self_fencing
from .cluster import PlannedCluster
from .mutants import MUTANTS, mutant_applied
from .plan import RECIPES, DefenceRecipe, SeedOutcome, SeedPlan
from .scenarios import ALL_FAULTS, ARBITER_FAULTS, COROSYNC_FAULTS, GENERAL_FAULTS, inject_fault

CLUSTER_SIZES = (2, 3, 5)
ADAPTIVE_TOKEN_SHARE = (
    0.05  # the share of seeds with an adaptive token timeout; they send more heartbeats and take longer
)
ENGINES = ("both", "heartbeat", "corosync", "views")  # the choices of membership engine; see `engine_for`
SeedRunner = Callable[[int], SeedOutcome]  # runs one seed


def engine_for(seed: int, engine: str) -> str:
    """Return the engine for a seed. With "both", every third seed runs on the model of Corosync."""
    return engine if engine != "both" else "heartbeat" if seed % 3 else "corosync"


def plan_for(
    seed: int,
    sizes: Sequence[int] = CLUSTER_SIZES,
    kinds: Sequence[str] = ALL_FAULTS,
    fault_phase_s: int = 70,
    engine: str = "both",
    recipes: Sequence[str] | None = None,
) -> SeedPlan:
    """Return the plan of a seed. It depends only on the seed and the options.

    If `recipes` has names, the seeds use them in turn. If it is empty, no recipe is used. If it is None, the recipe is
    drawn at random.
    """
    rng = random.Random(f"plan/{seed}")
    engine = engine_for(seed, engine)
    requested_kinds, arbiter_kinds = kinds, [kind for kind in kinds if kind in ARBITER_FAULTS]
    kinds = [kind for kind in kinds if kind not in ARBITER_FAULTS] or list(GENERAL_FAULTS)
    if engine == "heartbeat":
        kinds = [kind for kind in kinds if kind not in COROSYNC_FAULTS] or list(GENERAL_FAULTS)
    # A replay passes a single size. A separate random stream keeps that from shifting the seed's other choices.
    size = random.Random(f"size/{seed}").choice(tuple(sizes))
    # use only some of the fault kinds: with many at once, one fault can hide the bug that another would expose
    density = rng.choice((0.15, 0.3, 0.6)) if len(kinds) > 4 else 1.0
    subset = [kind for kind in kinds if rng.random() < density] or [rng.choice(tuple(kinds))]
    policies = ("stop", "stop", "stop", "freeze", "freeze", "demote", "ignore")
    policy = rng.choice(policies if size == 2 else (*policies, "suicide", "suicide"))
    stonith = rng.random() < 0.9
    token_ms = rng.choice((1000, 2000, 3000))
    if token_ms == 3000 and engine == "heartbeat" and random.Random(f"patience/{seed}").random() < 0.7:
        token_ms = TOKEN_MS_DEFAULT
    recipe = _recipe_for(seed, size, engine)
    if recipes is not None:
        recipe = RECIPES[recipes[seed % len(recipes)]] if recipes else None
    if recipe is not None and (recipe.arbiters or recipe.watchdog_wait_s):
        arbiter_rng = random.Random(f"arbiters/{seed}")
        if len(arbiter_kinds) == len(requested_kinds):
            subset = []  # only arbiter faults were requested
        subset += [kind for kind in arbiter_kinds if density == 1.0 or arbiter_rng.random() < 0.5] or arbiter_kinds[:1]
    if recipe is not None:
        stonith, policy = recipe.stonith, policy if policy == "freeze" and recipe.stonith else "stop"
    return SeedPlan(
        recipe=recipe.name if recipe is not None else "",
        token_ms=token_ms,
        token_min_ms=token_ms // 4
        if engine == "heartbeat" and random.Random(f"adapts/{seed}").random() < ADAPTIVE_TOKEN_SHARE
        else 0,
        node_count=size,
        fault_phase_ns=fault_phase_s * SECOND,
        fault_kinds=tuple(subset),
        two_node=size == 2 if recipe is None else recipe.two_node,
        no_quorum_policy=policy,
        engine=engine,
        stonith=stonith,
    )


def _recipe_for(seed: int, size: int, engine: str) -> DefenceRecipe | None:
    """Draw a recipe for half of the clusters that can have one. Like the size, it comes from its own random stream."""
    rng = random.Random(f"recipe/{seed}")
    candidates = [recipe for recipe in RECIPES.values() if size in recipe.sizes]
    if engine != "heartbeat" or not candidates or rng.random() < 0.5:
        return None
    return rng.choice(candidates)


def run_seed(
    seed: int,
    sizes: Sequence[int] = CLUSTER_SIZES,
    kinds: Sequence[str] = ALL_FAULTS,
    mutant: str = "",
    engine: str = "both",
    recipes: Sequence[str] | None = None,
    is_self_fencing: bool = False,
) -> SeedOutcome:
    recipes = MUTANTS[mutant].recipes if mutant else recipes
    if is_self_fencing:
        plan = self_fencing.draw_seed_plan(seed, sizes, kinds, engine, recipes or ())
    else:
        plan = plan_for(seed, sizes, kinds, engine=engine, recipes=recipes)
        if has_shipped_settings(seed) and not mutant:  # A long token would outlast the faults that expose a mutant.
            plan = msgspec.structs.replace(plan, token_ms=TOKEN_MS_DEFAULT, token_min_ms=0)
    if not mutant:
        return run_plan(PlannedCluster(seed, plan))
    if MUTANTS[mutant].needs_calm:
        plan = msgspec.structs.replace(plan, injects_in_order=True)
    with mutant_applied(mutant):
        return run_plan(PlannedCluster(seed, plan))


def find_failing_seed(mutant: str, seeds: Sequence[int], sizes: Sequence[int], jobs: int) -> SeedOutcome | None:
    """Return the outcome of the first seed that catches a mutant, or None. Only faults that concern the mutant are
    used.
    """
    kinds, is_self_fencing = MUTANTS[mutant].fault_kinds or GENERAL_FAULTS, MUTANTS[mutant].needs_self_fencing
    engine = "views" if is_self_fencing else "heartbeat"
    run = functools.partial(
        run_seed, sizes=sizes, kinds=kinds, mutant=mutant, engine=engine, is_self_fencing=is_self_fencing
    )
    for outcome in run_seeds(run, seeds, jobs, chunk_size=1):
        if outcome.violation:
            return outcome
    return None


CONVERGENCE_TIMEOUT_NS = 240 * SECOND


def run_plan(cluster: PlannedCluster) -> SeedOutcome:
    """Run all phases of a seed. A violation is returned in the outcome, not raised."""
    try:
        cluster.form()
        (self_fencing.run_rounds if cluster.plan.self_fencing_rounds else _inject_faults)(cluster)
        _heal_and_converge(cluster)
    except Exception as error:
        cluster.outcome.violation = format_violation(error)
    cluster.outcome.virtual_s = cluster.world.now / SECOND
    cluster.outcome.steps = cluster.world.step_count
    cluster.outcome.digest = cluster.world.digest
    if cluster.outcome.violation:
        cluster.outcome.trace = tuple(cluster.world.trace)[-400:]
    return cluster.outcome


def _inject_faults(cluster: PlannedCluster) -> None:
    """Run the fault phase: inject the plan's faults, in order or at random, mixed with configuration changes."""
    cluster.in_fault_phase = True
    fault_phase_end = cluster.world.now + cluster.plan.fault_phase_ns
    for kind in cluster.plan.fault_kinds if cluster.plan.injects_in_order else ():
        inject_fault(cluster, kind)
        cluster.world.run_until(cluster.world.now + cluster.rng.randint(300, 8_000) * MILLISECOND)
    if cluster.plan.injects_in_order:
        cluster.world.run_until(fault_phase_end)
    while cluster.world.now < fault_phase_end:
        pause = int(cluster.rng.expovariate(1 / 1.5) * SECOND)
        cluster.world.run_until(min(fault_phase_end, cluster.world.now + pause))
        if cluster.world.now >= fault_phase_end:
            break
        if cluster.rng.random() < 0.4:
            cluster.request_new_option(cluster.rng.choice(sorted(cluster.nodes)))
            continue
        kind = cluster.rng.choice(cluster.plan.fault_kinds)
        inject_fault(cluster, kind)
    cluster.in_fault_phase = False


def _heal_and_converge(cluster: PlannedCluster) -> None:
    """Heal the network, the devices and the agents, and wait until the cluster converges.

    An operator powers on the machines that are off, and cleans up failures.
    """
    cluster.world.note("peace", "everything heals")
    cluster.world.drop_fault_steps()
    cluster.network.heal()
    if cluster.plan.engine == "views":
        cluster.on_network_changed()
    cluster.agent_faults.fail_probability = cluster.agent_faults.hang_probability = 0.0
    cluster.agent_faults.has_slow_starts = cluster.is_device_dead = False
    cluster.agent_faults.stop_ns = 0
    cluster.fence_device.fail_probability = cluster.fence_device.hang_probability = (
        cluster.fence_device.lie_probability
    ) = 0.0
    cluster.arbiters.heal()
    for node in cluster.nodes.values():
        node.is_unplugged = node.feeder.is_watchdog_missing = False
        node.before_start = None
        node.machine.disk.is_full = False
        node.machine.disk.delay_range_ns = DISK_DELAY_RANGE_NS
        for process in node.processes.values():
            if process.stopped_until > cluster.world.now and not node.is_paused:
                process.stopped_until = cluster.world.now
                node.resume_process(process)
    cluster.world.after(15 * SECOND, lambda: _power_on_all(cluster))
    cluster.world.after(30 * SECOND, lambda: _clean_up(cluster))
    cluster.world.after(45 * SECOND, lambda: _power_on_all(cluster))
    cluster.wait_until(
        lambda: not cluster.unsettled_reason(),
        cluster.world.now + CONVERGENCE_TIMEOUT_NS,
        "the cluster does not converge",
    )
    cluster.check_idle()


def _power_on_all(cluster: PlannedCluster) -> None:
    for node in cluster.nodes.values():
        if not node.machine.is_on or node.has_departed or node.has_given_up:
            if node.machine.is_on:
                node.power_off()
            node.boot()


def _clean_up(cluster: PlannedCluster) -> None:
    """Undo standby and maintenance and clean up failures, as an operator would. Repeat until the cluster has settled."""
    node = next(
        (n for _, n in sorted(cluster.nodes.items()) if n.manager is not None and n.manager.situation.synced), None
    )
    if node is not None:
        for name in sorted(cluster.nodes):
            cluster.set_standby(node.name, name, "off")
            if "upgrade" in cluster.plan.fault_kinds:
                cluster.set_maintenance(node.name, name, "false")
        if cluster.plan.self_fencing_rounds:
            self_fencing.restore_options(cluster, node.name)
        cluster.clean_up(node.name)
    if cluster.unsettled_reason():
        cluster.world.after(40 * SECOND, lambda: _clean_up(cluster))


# A long run shows its progress on standard error: in place on a terminal, otherwise as one line a minute, which suits a
# log.


TERMINAL_INTERVAL_NS = SECOND // 2
LOG_INTERVAL_NS = 60 * SECOND


def _now() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


class ProgressDisplay:
    """A progress display that counts `unit` up to `total`. The first line appears after one interval, so short runs
    print nothing.
    """

    def __init__(self, total: int, unit: str, clock: Callable[[], int] = _now) -> None:
        self._total = total
        self._unit = unit
        self._clock = clock
        self._done_count = 0
        self._printed_at = clock()

    def step(self, summary: str = "") -> None:
        """Count one more finished item. `summary` describes the results so far."""
        self._done_count += 1
        now, is_terminal = self._clock(), sys.stderr.isatty()
        if now - self._printed_at < (TERMINAL_INTERVAL_NS if is_terminal else LOG_INTERVAL_NS):
            return
        self._printed_at = now
        line = f"{self._done_count} of {self._total} {self._unit}{', ' if summary else ''}{summary}"
        if is_terminal:  # overwrite the previous line; this needs the binary stream
            sys.stderr.buffer.write(f"\r{line}".encode())
            sys.stderr.flush()
        else:
            print(line, file=sys.stderr, flush=True)
