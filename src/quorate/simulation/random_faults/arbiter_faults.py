"""Faults of arbiters: down, slow, out of reach for one side, restarted, lying (those that object); and an operator's word."""

from __future__ import annotations

import random

from quorate.model.arbiters import Nature, Verdict
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.arbiters import ArbiterModel

from .cluster import PlannedCluster
from .scenarios import Fault


def _one(cluster: PlannedCluster, luck: random.Random) -> ArbiterModel | None:
    models = list(cluster.arbiters.models.values())
    return luck.choice(models) if models else None


def arbiter_down(cluster: PlannedCluster, luck: random.Random) -> str:
    model = _one(cluster, luck)
    if model is None:
        return ""
    cluster.excuse()
    model.is_down = True
    duration = luck.randint(1, 60) * SECOND

    def back() -> None:
        cluster.excuse()
        model.restart(cluster.world.now)

    cluster.world.after(duration, back)
    return f"{model.arbiter.name} is down for {duration // SECOND} s"


def arbiter_restart(cluster: PlannedCluster, luck: random.Random) -> str:
    model = _one(cluster, luck)
    if model is None:
        return ""
    cluster.excuse()
    model.restart(cluster.world.now)
    return f"{model.arbiter.name} is restarted"


def arbiter_slow(cluster: PlannedCluster, luck: random.Random) -> str:
    model = _one(cluster, luck)
    if model is None:
        return ""
    cluster.excuse()
    model.slow_ns = luck.choice((300, 1_500, 1_990, 2_500, 7_000)) * MILLISECOND
    duration = luck.randint(3, 40) * SECOND

    def calm() -> None:
        cluster.excuse()
        model.slow_ns = 0

    cluster.world.after(duration, calm)
    return f"{model.arbiter.name} takes {model.slow_ns // MILLISECOND} ms for {duration // SECOND} s"


def arbiter_cut(cluster: PlannedCluster, luck: random.Random) -> str:
    """One node does not reach it, as behind another switch."""
    model = _one(cluster, luck)
    if model is None:
        return ""
    cluster.excuse()
    name = luck.choice(sorted(cluster.nodes))
    model.cut.add(name)
    duration = luck.randint(3, 40) * SECOND

    def mend() -> None:
        cluster.excuse()
        model.cut.discard(name)

    cluster.world.after(duration, mend)
    return f"{name} does not reach {model.arbiter.name} for {duration // SECOND} s"


def arbiter_lies(cluster: PlannedCluster, luck: random.Random) -> str:
    """One that may object does so to a node without a reason."""
    vetoing = [model for model in cluster.arbiters.models.values() if model.arbiter.nature is Nature.VETO]
    if not vetoing:
        return ""
    cluster.excuse()
    model, name = luck.choice(vetoing), luck.choice(sorted(cluster.nodes))
    model.says[name] = luck.choice((Verdict.OBJECTS, Verdict.OBJECTS, Verdict.SILENT))
    duration = luck.randint(3, 40) * SECOND

    def calm() -> None:
        cluster.excuse()
        model.says.pop(name, None)

    cluster.world.after(duration, calm)
    return f"{model.arbiter.name} says {model.says[name].value} to {name} for {duration // SECOND} s"


def parted_with_arbiter(cluster: PlannedCluster, luck: random.Random) -> str:
    """The wires are cut, and a moment later an arbiter is out of reach for one side, that which has its grant if there is
    one: its lease must end before the other begins."""
    model = _one(cluster, luck)
    if model is None:
        return ""
    names = sorted(cluster.nodes)
    cluster.network.partition(*([cluster.nodes[name].machine.id] for name in names))
    cluster.excuse()

    def strike() -> None:
        model.cut.add(model.holder if model.holder in names else luck.choice(names))

    cluster.world.after(luck.randint(1_000, 9_000) * MILLISECOND, strike)
    duration = luck.randint(15, 45) * SECOND

    def heal() -> None:
        cluster.excuse()
        model.cut.clear()
        cluster.network.heal()

    cluster.world.after(duration, heal)
    return f"all are parted for {duration // SECOND} s, and the holder is cut from {model.arbiter.name}"


def parted_and_stuck(cluster: PlannedCluster, luck: random.Random) -> str:
    """The wires are cut, and for most of that time nothing can be stopped or started anywhere."""
    names = sorted(cluster.nodes)
    cluster.network.partition(*([cluster.nodes[name].machine.id] for name in names))
    cluster.excuse()
    cluster.agent_faults.fail = 1.0
    duration = luck.randint(70, 90) * SECOND

    def calm() -> None:
        cluster.agent_faults.fail = 0.0

    def heal() -> None:
        cluster.excuse()
        cluster.network.heal()

    cluster.world.after(duration - 10 * SECOND, calm)
    cluster.world.after(duration, heal)
    return f"all are parted for {duration // SECOND} s, and no agent works"


def cut_off(cluster: PlannedCluster, luck: random.Random) -> str:
    """A node that serves, if there is one, loses every wire for longer than the others wait for its end, and its manager is
    killed soon after."""
    names = sorted(cluster.nodes)
    serving = [name for name in names if cluster.nodes[name].machine.services]
    name = luck.choice(serving or names)
    alone = cluster.nodes[name]
    others = [cluster.nodes[other].machine.id for other in names if other != name]
    cluster.network.partition([alone.machine.id], others)
    cluster.excuse()
    if luck.random() < 0.7:
        cluster.world.after(luck.randint(500, 15_000) * MILLISECOND, alone.kill_manager)
    duration = luck.randint(50, 70) * SECOND

    def heal() -> None:
        cluster.excuse()
        cluster.network.heal()

    cluster.world.after(duration, heal)
    return f"{name} is alone for {duration // SECOND} s"


def takeover_word(cluster: PlannedCluster, luck: random.Random) -> str:
    """An operator says now or no, through some node, about another."""
    if not any(arbiter.nature is Nature.POSTPONE for arbiter in cluster.plan.defence.arbiters):
        return ""
    by, target = luck.sample(sorted(cluster.nodes), 2)
    word = luck.choice(("now", "now", "no"))
    cluster.say_takeover(by, target, word)
    return f"an operator says {word} to the takeover of {target} through {by}"


ARBITER_FAULTS: dict[str, Fault] = {
    "arbiter-down": arbiter_down,
    "arbiter-restart": arbiter_restart,
    "arbiter-slow": arbiter_slow,
    "arbiter-cut": arbiter_cut,
    "arbiter-lies": arbiter_lies,
    "parted-with-arbiter": parted_with_arbiter,
    "parted-and-stuck": parted_and_stuck,
    "takeover-word": takeover_word,
    "cut-off": cut_off,
}
