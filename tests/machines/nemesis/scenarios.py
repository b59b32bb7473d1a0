"""Draw the seeded fault schedule of a recipe. This module does no I/O.

A schedule is a series of episodes. Each begins with a whole cluster and ends with the repair of everything. Most
scenarios aim at one state that chance would seldom reach, and draw only their times and variants. `storm` draws
everything.

An episode depends only on the seed, the recipe, its number and the node that serves at its beginning. So it can be
replayed alone.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Collection, Iterator

import msgspec

from .judge import Promise
from .recipes import Recipe
from .steps import Command, Confirm, Fault, Kind, Repair, Setting, SlowStop, Step, Until, Wait

COMMAND_S = 20.0  # how long a command that prepares an episode may take
OVERTIME_S = 3.0  # a fault outlasts the promised failover by this time, so that its repair cannot hide a late one
LONG_FAILOVER_S = 18  # a failover-time with which a node outlives its lease of 8 s by several seconds
ADDRESS_MOVE_S = 30.0  # a harmless address that has not left a dead NIC after this time is stuck
DISK_WAIT_S = 2.0  # how long a stalled state disk may hold up a failover
POLICIES = ("freeze", "ignore", "demote")  # with these, a node does not stop its services without quorum


class Episode:
    """The steps of one episode and the promise for it. A scenario fills them in."""

    def __init__(self, recipe: Recipe, rng: random.Random, active: str) -> None:
        self.recipe, self.rng, self.active = recipe, rng, active
        self.others = tuple(node for node in recipe.nodes if node != active)
        self.standby = rng.choice(self.others)
        self.steps: list[Step] = []
        self.promise = Promise()

    def inject(self, kind: Kind, node: str = "", value: str = "") -> Fault:
        fault = Fault(kind, node, value)
        self.steps.append(fault)
        return fault

    def repair(self, fault: Fault) -> None:
        self.steps.append(Repair(fault))

    def type(self, setting: Setting, node: str, value: str = "") -> None:
        self.steps.append(Command(setting, node, value))

    def prepare(self, setting: Setting, value: str) -> None:
        """Change a setting while the cluster is whole."""
        self.type(setting, self.active, value)
        self.steps += [Wait(COMMAND_S, Until.COMMANDS_ENDED), Wait(2)]

    def wait(self, least_s: float, most_s: float | None = None) -> None:
        self.steps.append(Wait(least_s if most_s is None else self.rng.uniform(least_s, most_s)))

    def await_failover(self, nodes: tuple[str, ...] = (), extra_s: float = 0.0) -> None:
        """Wait until another node serves, or until it is clear that none will.

        Then give an overlap the time to show.
        """
        self.steps += [Wait(self.recipe.wait_s + OVERTIME_S + extra_s, Until.SERVED, nodes or self.others), Wait(1.5)]

    def maybe_slow_stop(self) -> None:
        if self.rng.random() < 0.5:
            self.steps.append(SlowStop(self.active, self.rng.randint(3, 15)))

    def can_win(self, node: str) -> bool:
        """Return whether the node may continue without the other one."""
        return not self.recipe.defence.has_tie_breaker or node == self.recipe.nodes[0]

    def spare_active(self) -> None:
        if self.can_win(self.active):
            self.promise = Promise(spared=self.active)


class Scenario(msgspec.Struct, frozen=True):
    write: Callable[[Episode], None]
    applies: Callable[[Recipe], bool]
    times: int  # how often it is played in each round


SCENARIOS: dict[str, Scenario] = {}


def scenario(
    applies: Callable[[Recipe], bool] = lambda recipe: True, times: int = 1
) -> Callable[[Callable[[Episode], None]], None]:
    def register(write: Callable[[Episode], None]) -> None:
        SCENARIOS[write.__name__.replace("_", "-")] = Scenario(write, applies, times)

    return register


def scenario_names(recipe: Recipe, seed: int, chosen: Collection[str] = ()) -> Iterator[str]:
    """Yield the scenario of each episode: all that apply to the recipe in a random order, round after round."""
    names = [name for name, entry in SCENARIOS.items() if entry.applies(recipe) and (not chosen or name in chosen)]
    names = [name for name in names for _ in range(SCENARIOS[name].times)]
    rng = random.Random(f"{seed} {recipe.name}")
    while names:
        yield from rng.sample(names, len(names))


def draw_episode(recipe: Recipe, seed: int, number: int, name: str, active: str) -> Episode:
    episode = Episode(recipe, random.Random(f"{seed} {recipe.name} {number}"), active)
    SCENARIOS[name].write(episode)
    return episode


def _waits(recipe: Recipe) -> bool:
    return not recipe.has_switch


def _has_reachable_arbiter(recipe: Recipe) -> bool:
    return bool(recipe.voter) or recipe.has_third_machine


@scenario()
def power_cut(episode: Episode) -> None:
    """The active node loses its power."""
    episode.inject(Kind.POWER_CUT, episode.active)
    if episode.recipe.power_cut_s is None:
        episode.wait(3, 5)
        episode.type(Setting.TAKEOVER, episode.standby, episode.active)
    elif episode.can_win(episode.standby):
        episode.promise = Promise(outage_s=episode.recipe.power_cut_s)
    episode.await_failover()


@scenario()
def isolation(episode: Episode) -> None:
    """The active node loses all networks."""
    episode.maybe_slow_stop()
    episode.inject(Kind.ISOLATION, episode.active)
    if episode.recipe.isolation_s is None or not episode.can_win(episode.standby):
        episode.spare_active()
    else:
        episode.promise = Promise(outage_s=episode.recipe.isolation_s)
    episode.await_failover()


@scenario()
def heartbeat_cut(episode: Episode) -> None:
    """The standby node's heartbeats are cut for longer than a failover takes."""
    episode.inject(Kind.HEARTBEAT_CUT, episode.standby)
    episode.spare_active()
    episode.await_failover()


@scenario()
def standby_fails(episode: Episode) -> None:
    """The standby node loses its power, or its manager hangs or is killed."""
    kind = episode.rng.choice((Kind.POWER_CUT, Kind.FREEZE, Kind.KILL))
    episode.inject(kind, episode.standby, "" if kind is Kind.POWER_CUT else "manager")
    episode.spare_active()
    episode.wait(4, 14)


@scenario(_has_reachable_arbiter)
def arbiter_outage(episode: Episode) -> None:
    """No node reaches the arbiter, but they reach each other."""
    for node in episode.recipe.nodes:
        episode.inject(Kind.ARBITER_CUT, node)
        episode.wait(0, 2)
    episode.spare_active()
    episode.wait(8, 12)


@scenario(_has_reachable_arbiter)
def blackout(episode: Episode) -> None:
    """The heartbeats are cut and no arbiter answers. Then only the standby node reaches the arbiter again."""
    episode.maybe_slow_stop()
    cuts = {node: episode.inject(Kind.ARBITER_CUT, node) for node in episode.recipe.nodes}
    episode.inject(Kind.HEARTBEAT_CUT, episode.active)
    episode.wait(0, 8)
    episode.repair(cuts[episode.standby])
    episode.await_failover()


@scenario(_waits, times=2)
def maintenance_ended(episode: Episode) -> None:
    """The active node is lost in maintenance mode, and the administrator ends the maintenance on a survivor."""
    _change_back_on_survivor(episode, Setting.MAINTENANCE, "true", "false")


@scenario(_waits, times=2)
def policy_changed(episode: Episode) -> None:
    """The active node is lost under a policy that keeps its services, and the administrator sets `stop` on a
    survivor.
    """
    _change_back_on_survivor(episode, Setting.POLICY, "freeze", "stop")


def _change_back_on_survivor(episode: Episode, setting: Setting, loose: str, strict: str) -> None:
    episode.prepare(setting, loose)
    episode.inject(Kind.ISOLATION, episode.active)
    episode.wait(4, 7)
    for _ in range(2):  # the survivor may have had no quorum yet
        episode.type(setting, episode.standby, strict)
        episode.wait(2, 3)
    episode.await_failover()


@scenario(_waits)
def stop_time_shortened(episode: Episode) -> None:
    """The active node is lost with a long time for a clean stop, and the administrator shortens it on a survivor."""
    episode.prepare(Setting.FAILOVER_TIME, f"{LONG_FAILOVER_S}s")
    episode.steps.append(SlowStop(episode.active, 19))
    episode.inject(Kind.ISOLATION, episode.active)
    episode.wait(3, 5)
    episode.type(Setting.FAILOVER_TIME, episode.standby, "10s")
    episode.type(Setting.STOP_TIMEOUT, episode.standby, "2s")
    episode.await_failover(extra_s=LONG_FAILOVER_S - 10)


@scenario(_waits)
def uncommitted_change(episode: Episode) -> None:
    """The administrator loosens a setting on the active node after it was cut off, and before it has noticed."""
    episode.inject(Kind.ISOLATION, episode.active)
    episode.wait(0, 0.2)
    if episode.rng.random() < 0.5:
        episode.type(Setting.MAINTENANCE, episode.active, "true")
    else:
        episode.type(Setting.POLICY, episode.active, episode.rng.choice(POLICIES))
    episode.await_failover()


@scenario(lambda recipe: bool(recipe.voter))
def grant_returns(episode: Episode) -> None:
    """The heartbeats stay cut. The active node reaches the arbiter, then only the other one, then only the first again.

    The first node stops quickly, so it is not reset and remembers that the other one was off. The other one stops
    slowly, and may take longer for that than its lease lasts.
    """
    first, second = episode.active, episode.standby
    extra_s = 0
    if _waits(episode.recipe):
        episode.prepare(Setting.FAILOVER_TIME, f"{LONG_FAILOVER_S}s")
        extra_s = LONG_FAILOVER_S - 10
    episode.steps.append(SlowStop(second, 19))
    cut = episode.inject(Kind.ARBITER_CUT, second)
    episode.inject(Kind.HEARTBEAT_CUT, first)
    episode.wait(episode.recipe.wait_s + extra_s + 2)
    for loser, winner in ((first, second), (second, first)):
        previous, cut = cut, episode.inject(Kind.ARBITER_CUT, loser)
        episode.repair(previous)
        episode.await_failover((winner,), extra_s + 8)


@scenario(lambda recipe: bool(recipe.voter) and _waits(recipe))
def loosened_alone(episode: Episode) -> None:
    """The active node is alone with the grant.

    It loses the arbiter and enters maintenance mode, and the other node gets the grant.
    """
    cut = episode.inject(Kind.ARBITER_CUT, episode.standby)
    episode.inject(Kind.HEARTBEAT_CUT, episode.active)
    episode.wait(episode.recipe.wait_s + 2)
    episode.inject(Kind.ARBITER_CUT, episode.active)
    episode.type(Setting.MAINTENANCE, episode.active, "true")
    episode.repair(cut)
    episode.await_failover(extra_s=8)


@scenario(lambda recipe: recipe.has_switch and recipe.defence.two_node)
def switch_refuses_once(episode: Episode) -> None:
    """The heartbeats are cut, and the fence device refuses the first attempt.

    By default, there is only room for a retry at once.
    """
    _refuse_fencing(episode, 0.0)


@scenario(lambda recipe: recipe.has_switch and recipe.defence.two_node)
def switch_refuses_for_seconds(episode: Episode) -> None:
    """The heartbeats are cut and the fence device fails for some seconds, with a fencing delay that allows for that."""
    episode.prepare(Setting.FENCING_DELAY, "60s")  # Retries get 30 % of it, which must suffice on a busy machine too.
    _refuse_fencing(episode, episode.rng.uniform(1, 4), extra_s=48)


def _refuse_fencing(episode: Episode, seconds: float, extra_s: float = 8) -> None:
    failure = episode.inject(Kind.FENCE_FAILURE, value="fail")
    episode.inject(Kind.HEARTBEAT_CUT, episode.standby)
    episode.steps.append(Wait(6, Until.FENCE_ATTEMPT))
    episode.wait(seconds)
    episode.repair(failure)
    episode.spare_active()
    episode.await_failover(extra_s=extra_s)


@scenario(lambda recipe: recipe.voter in ("lock", "disk"))
def arbiter_moves(episode: Episode) -> None:
    """The heartbeats are cut between the checks of `quorate arbiter change` and its first step, or a moment later."""
    confirmation: list[Step] = [Fault(Kind.HEARTBEAT_CUT, episode.standby), Confirm()]
    if episode.rng.random() < 0.25:
        confirmation = [Confirm(), Wait(episode.rng.uniform(0, 0.3)), confirmation[0]]
    episode.type(Setting.ARBITER, episode.active)
    episode.steps += [Wait(COMMAND_S, Until.QUESTION), *confirmation]
    episode.promise = Promise(has_one_loser=True)
    episode.await_failover(
        extra_s=24
    )  # the loser boots, asks the old arbiter, and waits for dc-deadtime before it fences


@scenario()
def pause(episode: Episode) -> None:
    """The active node is paused like a virtual machine, and wakes when another node serves."""
    fault = episode.inject(Kind.PAUSE, episode.active)
    episode.await_failover()
    episode.repair(fault)
    episode.wait(3)


@scenario()
def hung_and_cut(episode: Episode) -> None:
    """A daemon of the active node hangs or is killed, and the node is cut off, so that it cannot stop its service
    in the usual way.
    """
    episode.maybe_slow_stop()
    episode.inject(
        episode.rng.choice((Kind.FREEZE, Kind.KILL)), episode.active, episode.rng.choice(daemons(episode.recipe))
    )
    episode.wait(0, 2)
    episode.inject(episode.rng.choice((Kind.ISOLATION, Kind.CABLES_PULLED)), episode.active)
    episode.await_failover()


@scenario(lambda recipe: recipe.has_address, times=2)
def nic_loss(episode: Episode) -> None:
    """Each node in turn loses the NIC toward the client. The harmless address moves, and the service stays."""
    nodes = tuple(episode.rng.sample((episode.active, episode.standby), 2))
    for victim, survivor in (nodes, nodes[::-1]):
        fault = episode.inject(Kind.NIC_LOSS, victim)
        episode.steps.append(Wait(ADDRESS_MOVE_S, Until.ADDRESS_SERVED, (survivor,)))
        episode.wait(0, 3)
        episode.repair(fault)
        episode.wait(0, 3)
    episode.promise = Promise(spared=episode.active, address_servers=nodes)


@scenario(lambda recipe: recipe.has_address)
def nic_loss_and_cut(episode: Episode) -> None:
    """The heartbeats are cut while the harmless address leaves a dead NIC."""
    episode.maybe_slow_stop()
    episode.inject(Kind.NIC_LOSS, episode.rng.choice(episode.recipe.nodes))
    episode.wait(0, 2)
    episode.inject(Kind.HEARTBEAT_CUT, episode.active)
    episode.await_failover()


@scenario(times=3)
def storm(episode: Episode) -> None:
    """Several faults overlap, some are repaired early, and the administrator types commands meanwhile."""
    rng = episode.rng
    episode.maybe_slow_stop()
    lasting: list[Fault] = []
    for number in range(rng.randint(6, 11)):
        if number and rng.random() < 0.35:
            _type_random_command(episode)
        elif (fault := _random_fault(episode)) not in lasting:
            episode.steps.append(fault)
            lasting.append(fault)
        episode.wait(rng.choice((0.0, 0.3, 1.0, 2.0, 4.0)) * rng.uniform(0.5, 1.5))
        if lasting and rng.random() < 0.4:
            episode.repair(lasting.pop(rng.randrange(len(lasting))))
    if rng.random() < 0.7:
        episode.await_failover()


@scenario()
def state_disks_only(episode: Episode) -> None:
    """Some state disks stall or fail for longer than any timeout, while a change is due."""
    rng, nodes = episode.rng, episode.recipe.nodes
    for node in rng.sample(nodes, rng.randint(1, len(nodes))):
        episode.inject(rng.choice((Kind.DISK_STALL, Kind.DISK_FAILURE)), node)
    episode.type(Setting.STOP_TIMEOUT, rng.choice(nodes), "25s")
    episode.promise = Promise(spared=episode.active)
    episode.wait(35, 40)


@scenario()
def state_disk_of_survivor(episode: Episode) -> None:
    """The standby node's state disk stalls or fails, and then the active node loses its power."""
    episode.inject(episode.rng.choice((Kind.DISK_STALL, Kind.DISK_FAILURE)), episode.standby)
    episode.wait(0, 7)
    SCENARIOS["power-cut"].write(episode)
    if episode.promise.outage_s is not None:
        episode.promise = Promise(outage_s=episode.promise.outage_s + DISK_WAIT_S)


@scenario()
def state_disk_in_storm(episode: Episode) -> None:
    """A state disk fails before a storm. None is frozen, because the lab could then not power off its node."""
    episode.inject(Kind.DISK_FAILURE, episode.rng.choice(episode.recipe.nodes))
    SCENARIOS["storm"].write(episode)


def daemons(recipe: Recipe) -> list[str]:
    """Return the daemons that may fail.

    With neither a fence device nor a watchdog, the feeder and its parent stand in for the watchdog.
    """
    names = ["manager", "manager", "engine", "scheduler"]
    if recipe.has_switch or recipe.defence.has_watchdog:
        names.append("supervisor")
    if recipe.defence.has_watchdog:
        names.append("feeder")
    if recipe.voter == "disk":
        names.append("disk")
    return names


def _random_fault(episode: Episode) -> Fault:
    rng, recipe = episode.rng, episode.recipe
    node = rng.choice((episode.active, *recipe.nodes))
    faults = [Fault(kind, node) for kind in (Kind.POWER_CUT, Kind.CABLES_PULLED, Kind.ISOLATION, Kind.HEARTBEAT_CUT)]
    faults += [Fault(Kind.ONE_WAY_CUT, node, direction) for direction in ("in", "out")]
    faults += [Fault(kind, node, rng.choice(daemons(recipe))) for kind in (Kind.KILL, Kind.FREEZE)]
    if _has_reachable_arbiter(recipe):
        faults += [Fault(Kind.ARBITER_CUT, node)] * 2
    if recipe.has_third_machine:
        faults.append(Fault(Kind.ARBITER_CRASH))
    if recipe.has_switch:
        faults += [Fault(Kind.FENCE_FAILURE, value=rng.choice(("fail", "hang", "slow")))] * 2
    if recipe.has_address:
        faults += [Fault(Kind.NIC_LOSS, node)] * 2
    return rng.choice(faults)


def _type_random_command(episode: Episode) -> None:
    rng, recipe = episode.rng, episode.recipe
    values = {
        Setting.MAINTENANCE: ("true", "false"),
        Setting.POLICY: (*POLICIES, "stop", "stop"),
        Setting.STOP_TIMEOUT: ("2s", "5s", "30s"),
        Setting.STANDBY: (episode.active, episode.standby, ""),
        **({Setting.FAILOVER_TIME: ("10s", f"{LONG_FAILOVER_S}s")} if _waits(recipe) else {}),
        **({Setting.ARBITER: ("",)} if recipe.voter in ("lock", "disk") else {}),
    }
    setting = rng.choice(list(values))
    episode.type(setting, rng.choice(recipe.nodes), rng.choice(values[setting]))
    if setting is Setting.ARBITER:
        episode.steps.append(Confirm())
