"""Simulate changes of the cluster settings (nodes, links, token timeout) under running engines, in virtual time.

One seed is one run with a few changes in sequence. Each node receives a change after its own delay of up to several
seconds, so the order varies. The links lose packets, and all managers keep submitting messages.

In addition to the checks of `group_checkers`, a node that is in both the old and the new settings must be in every
view, and must not lose a submission.
"""

from __future__ import annotations

import random
from functools import partial

import msgspec

from quorate.core.membership.configuration import EngineConfiguration, configuration_of
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.model.settings import ConfiguredNode, Link, Quorum, UdpLink
from quorate.model.settings.agreed import Agreed
from quorate.simulation.network import Network
from quorate.simulation.world import Violation, World

from .checkers import GroupChecker
from .cluster import CLUSTER, EngineNode, StubManager

NETWORKS = ("blue", "green", "red")
NODES = 5
TOKENS_MS = (200, 500, 1000, 3000)
KINDS = ("add-node", "remove-node", "add-link", "remove-link", "move-link", "token")
TALK_NS = 97 * MILLISECOND


def agreed(nodes: tuple[int, ...], links: dict[int, str], token_ms: int, epoch: int = 1) -> Agreed:
    """Build the cluster-wide settings. `links` maps each link number to its network."""
    return Agreed(
        cluster=CLUSTER,
        nodes=tuple(ConfiguredNode(name=f"node{node}", id=node) for node in sorted(nodes)),
        links=tuple(
            UdpLink(
                name=f"link{number}",
                number=number,
                port=5405 + number,
                addresses={f"node{node}": f"{network}:{node}" for node in nodes},
            )
            for number, network in sorted(links.items())
        ),
        engine="heartbeat",
        token_ms=token_ms,
        quorum=Quorum(),
        epoch=epoch,
    )


class ChangingCluster:
    """A cluster of engines that receive new settings through `change`."""

    def __init__(self, seed: int | str, first: Agreed, loss: float = 0.0) -> None:
        self.world = World(seed)
        self.network = Network(self.world, NETWORKS)
        for conditions in self.network.conditions.values():
            conditions.loss = loss
        self.agreed = first
        self.checker = GroupChecker(self.world, self.network, first.token_ms * MILLISECOND)
        self.nodes: dict[int, EngineNode] = {}
        self.managers: dict[int, StubManager] = {}
        self.events: dict[int, list[group.EngineEvent]] = {}
        self._machines: dict[int, tuple[EngineNode, StubManager]] = {}  # includes the machines that are off
        for number in range(1, NODES + 1):
            # no node listens at this address yet
            self.network.attach(number, lambda link, source, datagram: None)
        for node in first.nodes:
            self.start(node.id)

    def start(self, number: int) -> None:
        """Start a node with the newest settings."""
        chosen = configuration_of(self.agreed, NodeId(number))
        if number not in self._machines:
            self._machines[number] = self._make(number, chosen)
        node, manager = self._machines[number]
        self.nodes[number], self.managers[number] = node, manager
        node.configuration = chosen
        node.start()
        self.checker.started(number)
        manager.join()

    def _make(self, number: int, chosen: EngineConfiguration) -> tuple[EngineNode, StubManager]:
        node = EngineNode(self.world, self.network, chosen)
        manager = StubManager(node, self.checker)
        hears, events = node.listener, self.events.setdefault(number, [])

        def listen(event: group.EngineEvent) -> None:
            events.append(event)
            hears(event)

        node.listener = listen
        return node, manager

    def stop(self, number: int) -> None:
        self.managers.pop(number).kill()
        self.checker.crashed(number)
        self.nodes.pop(number).stop()

    def change(self, following: Agreed, delays_ns: dict[int, int]) -> None:
        """Send the new settings to each running node after its delay in `delays_ns` (0 by default)."""
        self.agreed = following
        asked = group.Reconfigure(agreed=following)
        for number, node in self.nodes.items():
            if following.name_of(number) is None:
                self.checker.removed(number)
            else:
                self.world.after(delays_ns.get(number, 0) + 1, partial(node.request, asked))

    def talk(self) -> None:
        """Make every manager submit a message periodically, for the rest of the run."""
        for manager in list(self.managers.values()):
            manager.submit(100)
        self.world.after(TALK_NS, self.talk)

    def run(self, seconds: float) -> None:
        self.world.run_until(self.world.now + int(seconds * SECOND))

    def members(self, number: int) -> tuple[int, ...]:
        views = [event.view for event in self.events[number] if isinstance(event, group.ViewChanged)]
        return tuple(views[-1].members) if views else ()

    def are_together(self) -> bool:
        everybody = tuple(sorted(self.nodes))
        return all(self.members(number) == everybody for number in everybody)

    def run_until_together(self, seconds: float) -> None:
        until = self.world.now + int(seconds * SECOND)
        while not self.are_together():
            if self.world.now >= until:
                raise Violation(f"at {self.world.now / SECOND:.3f} s: not together: {self.checker.divergence()}")
            self.run(0.01)

    def settled(self) -> bool:
        """Return whether all engines use the newest settings and no longer the old ones."""
        engines = [node.engine for node in self.nodes.values()]
        return all(
            engine is not None and engine.is_settled and engine.configuration.epoch == self.agreed.epoch
            for engine in engines
        )


class ChangesRun(msgspec.Struct):
    """The result of one seed."""

    seed: int
    violation: str | None = None
    changes: list[str] = msgspec.field(default_factory=list)
    views: int = 0
    deliveries: int = 0
    trace: tuple[str, ...] = ()


def run_changes(seed: int, changes: int = 4) -> ChangesRun:
    """Run one seed with this number of settings changes."""
    chance = random.Random(f"changes {seed}")
    nodes = tuple(range(1, chance.randint(2, 4) + 1))
    networks = list(NETWORKS)
    chance.shuffle(networks)
    links = {number: networks[number] for number in range(chance.randint(1, 2))}
    first = agreed(nodes, links, chance.choice(TOKENS_MS))
    cluster = ChangingCluster(seed, first, chance.choice((0.0, 0.02, 0.1)))
    run = ChangesRun(seed)
    try:
        cluster.run_until_together(20)
        cluster.talk()
        for _ in range(changes):
            _one_change(cluster, run, chance)
        run.deliveries = cluster.checker.deliveries
        run.views = cluster.checker.views
    except Violation as violation:
        run.violation = str(violation)
        run.trace = tuple(cluster.world.trace)
    return run


def _one_change(cluster: ChangingCluster, run: ChangesRun, chance: random.Random) -> None:
    """Apply one random change of the settings, wait until it is complete, and check the nodes that stay."""
    former = cluster.agreed
    kinds = tuple(chance.sample(KINDS, chance.choice((1, 1, 2, 3))))
    following = former
    for kind in kinds:
        following = _drawn(kind, following, chance)
    following = msgspec.structs.replace(following, epoch=former.epoch + 1)
    run.changes.append("+".join(kinds))
    cluster.world.note(
        "changes",
        f"{kinds}: nodes {[n.id for n in following.nodes]} token {following.token_ms} "
        f"links {[(link.number, _network(link)) for link in following.links]}",
    )
    stay = tuple(node.id for node in following.nodes if node.id in cluster.nodes)
    marks = {number: len(cluster.events[number]) for number in stay}
    slowest = chance.choice((0.0, 0.3, 4.0))
    cluster.change(following, {number: int(chance.uniform(0, slowest) * SECOND) for number in stay})
    added = [node.id for node in following.nodes if node.id not in cluster.nodes]
    gone = [number for number in cluster.nodes if following.name_of(number) is None]
    for number in added:
        cluster.run(chance.uniform(0, slowest) / len(added))
        cluster.start(number)
    cluster.run(slowest + 5 * max(former.token_ms, following.token_ms) / 1000 + 1)
    for number in gone:
        cluster.stop(number)
    cluster.run_until_together(60)
    while not cluster.settled():
        cluster.run(0.1)
        if cluster.world.now > 10_000 * SECOND:
            raise Violation("the settings are not settled")
    for number in stay:
        _check_stayed(number, cluster.events[number][marks[number] :], stay)


def _drawn(kind: str, former: Agreed, chance: random.Random) -> Agreed:
    """Return settings with one random change of this kind, or unchanged settings if that kind is not possible."""
    nodes = tuple(node.id for node in former.nodes)
    links = {link.number: _network(link) for link in former.links}
    free = [network for network in NETWORKS if network not in links.values()]
    token_ms = former.token_ms
    match kind:
        case "add-node" if len(nodes) < NODES:
            away = [number for number in range(1, NODES + 1) if number not in nodes]
            nodes += tuple(chance.sample(away, chance.randint(1, min(3, len(away)))))
        case "remove-node" if len(nodes) > 2:
            gone = chance.choice(nodes)
            nodes = tuple(number for number in nodes if number != gone)
        case "add-link" if free:
            links[max(links) + 1] = free[0]
        case "remove-link" if len(links) > 1:
            del links[chance.choice(sorted(links))]
        case "move-link" if free:
            links[chance.choice(sorted(links))] = free[0]
        case "token":
            token_ms = chance.choice(TOKENS_MS)
    return agreed(nodes, links, token_ms, former.epoch)


def _network(link: Link) -> str:
    assert isinstance(link, UdpLink)
    return next(iter(link.addresses.values())).partition(":")[0]


def _check_stayed(number: int, events: list[group.EngineEvent], stay: tuple[int, ...]) -> None:
    """Check that every view in `events` has all the nodes that stay, and that no submission was lost."""
    for event in events:
        if isinstance(event, group.ViewChanged) and not set(stay) <= set(event.view.members):
            raise Violation(
                f"node {number}: view {event.view.id} of {event.view.members} lacks some of {stay}, who stay"
            )
        if isinstance(event, group.SubmissionLost):
            raise Violation(f"node {number}: a submission is lost: {event.cause}")
