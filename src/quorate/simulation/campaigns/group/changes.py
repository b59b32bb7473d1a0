"""Simulate changes of the cluster settings (nodes, links, token timeout) under running engines (the membership and
messaging layer), in virtual time.

One seed is one run with a few changes in sequence. Each node receives a change after its own delay of up to several
seconds, so the order varies. The links lose packets. Each engine has a stub in place of its manager (the main daemon),
which keeps submitting messages. The epoch of the settings is their version number.

In addition to the checks of the module `checkers`, a node that is in both the old and the new settings must be in every
view (agreed membership), and must not lose a submitted message.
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
NODES_MAX = 5
TOKENS_MS = (200, 500, 1000, 3000)
CHANGE_KINDS = ("add-node", "remove-node", "add-link", "remove-link", "move-link", "token")
SUBMIT_INTERVAL_NS = 97 * MILLISECOND


def make_settings(nodes: tuple[int, ...], links: dict[int, str], token_ms: int, epoch: int = 1) -> Agreed:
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

    def __init__(self, seed: int | str, initial_settings: Agreed, loss: float = 0.0) -> None:
        self.world = World(seed)
        self.network = Network(self.world, NETWORKS)
        for conditions in self.network.conditions.values():
            conditions.loss = loss
        self.agreed = initial_settings
        self.checker = GroupChecker(self.world, self.network, initial_settings.token_ms * MILLISECOND)
        self.nodes: dict[int, EngineNode] = {}
        self.managers: dict[int, StubManager] = {}
        self.events: dict[int, list[group.EngineEvent]] = {}
        self._machines: dict[int, tuple[EngineNode, StubManager]] = {}  # includes the machines that are off
        for number in range(1, NODES_MAX + 1):
            # no node listens at this address yet
            self.network.attach(number, lambda link, source, datagram: None)
        for node in initial_settings.nodes:
            self.start(node.id)

    def start(self, number: int) -> None:
        """Start a node with the newest settings."""
        configuration = configuration_of(self.agreed, NodeId(number))
        if number not in self._machines:
            self._machines[number] = self._make_node(number, configuration)
        node, manager = self._machines[number]
        self.nodes[number], self.managers[number] = node, manager
        node.configuration = configuration
        node.start()
        self.checker.on_started(number)
        manager.join()

    def _make_node(self, number: int, configuration: EngineConfiguration) -> tuple[EngineNode, StubManager]:
        node = EngineNode(self.world, self.network, configuration)
        manager = StubManager(node, self.checker)
        forward, events = node.listener, self.events.setdefault(number, [])

        def listen(event: group.EngineEvent) -> None:
            events.append(event)
            forward(event)

        node.listener = listen
        return node, manager

    def stop(self, number: int) -> None:
        self.managers.pop(number).kill()
        self.checker.on_crashed(number)
        self.nodes.pop(number).stop()

    def change(self, new_settings: Agreed, delays_ns: dict[int, int]) -> None:
        """Send the new settings to each running node after its delay in `delays_ns` (0 by default)."""
        self.agreed = new_settings
        request = group.Reconfigure(agreed=new_settings)
        for number, node in self.nodes.items():
            if new_settings.name_of(number) is None:
                self.checker.on_removed(number)
            else:
                self.world.after(delays_ns.get(number, 0) + 1, partial(node.request, request))

    def submit_periodically(self) -> None:
        """Make every manager submit a message periodically, for the rest of the run."""
        for manager in list(self.managers.values()):
            manager.submit(100)
        self.world.after(SUBMIT_INTERVAL_NS, self.submit_periodically)

    def run(self, seconds: float) -> None:
        self.world.run_until(self.world.now + int(seconds * SECOND))

    def members(self, number: int) -> tuple[int, ...]:
        views = [event.view for event in self.events[number] if isinstance(event, group.ViewChanged)]
        return tuple(views[-1].members) if views else ()

    def has_common_view(self) -> bool:
        all_nodes = tuple(sorted(self.nodes))
        return all(self.members(number) == all_nodes for number in all_nodes)

    def run_until_common_view(self, seconds: float) -> None:
        until = self.world.now + int(seconds * SECOND)
        while not self.has_common_view():
            if self.world.now >= until:
                raise Violation(f"at {self.world.now / SECOND:.3f} s: not together: {self.checker.format_divergence()}")
            self.run(0.01)

    def is_settled(self) -> bool:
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
    rng = random.Random(f"changes {seed}")
    nodes = tuple(range(1, rng.randint(2, 4) + 1))
    networks = list(NETWORKS)
    rng.shuffle(networks)
    links = {number: networks[number] for number in range(rng.randint(1, 2))}
    initial_settings = make_settings(nodes, links, rng.choice(TOKENS_MS))
    cluster = ChangingCluster(seed, initial_settings, rng.choice((0.0, 0.02, 0.1)))
    run = ChangesRun(seed)
    try:
        cluster.run_until_common_view(20)
        cluster.submit_periodically()
        for _ in range(changes):
            _run_change(cluster, run, rng)
        run.deliveries = cluster.checker.deliveries
        run.views = cluster.checker.views
    except Violation as violation:
        run.violation = str(violation)
        run.trace = tuple(cluster.world.trace)
    return run


def _run_change(cluster: ChangingCluster, run: ChangesRun, rng: random.Random) -> None:
    """Apply one random change of the settings, wait until it is complete, and check the nodes that stay."""
    former = cluster.agreed
    kinds = tuple(rng.sample(CHANGE_KINDS, rng.choice((1, 1, 2, 3))))
    new_settings = former
    for kind in kinds:
        new_settings = _draw_settings(kind, new_settings, rng)
    new_settings = msgspec.structs.replace(new_settings, epoch=former.epoch + 1)
    run.changes.append("+".join(kinds))
    cluster.world.note(
        "changes",
        f"{kinds}: nodes {[n.id for n in new_settings.nodes]} token {new_settings.token_ms} "
        f"links {[(link.number, _network(link)) for link in new_settings.links]}",
    )
    staying_nodes = tuple(node.id for node in new_settings.nodes if node.id in cluster.nodes)
    event_counts = {number: len(cluster.events[number]) for number in staying_nodes}
    max_delay_s = rng.choice((0.0, 0.3, 4.0))
    cluster.change(new_settings, {number: int(rng.uniform(0, max_delay_s) * SECOND) for number in staying_nodes})
    added_nodes = [node.id for node in new_settings.nodes if node.id not in cluster.nodes]
    removed_nodes = [number for number in cluster.nodes if new_settings.name_of(number) is None]
    for number in added_nodes:
        cluster.run(rng.uniform(0, max_delay_s) / len(added_nodes))
        cluster.start(number)
    cluster.run(max_delay_s + 5 * max(former.token_ms, new_settings.token_ms) / 1000 + 1)
    for number in removed_nodes:
        cluster.stop(number)
    cluster.run_until_common_view(60)
    while not cluster.is_settled():
        cluster.run(0.1)
        if cluster.world.now > 10_000 * SECOND:
            raise Violation("the settings are not settled")
    for number in staying_nodes:
        _check_staying_node(number, cluster.events[number][event_counts[number] :], staying_nodes)


def _draw_settings(kind: str, former: Agreed, rng: random.Random) -> Agreed:
    """Return settings with one random change of this kind, or unchanged settings if that kind is not possible."""
    nodes = tuple(node.id for node in former.nodes)
    links = {link.number: _network(link) for link in former.links}
    free_networks = [network for network in NETWORKS if network not in links.values()]
    token_ms = former.token_ms
    match kind:
        case "add-node" if len(nodes) < NODES_MAX:
            unused_ids = [number for number in range(1, NODES_MAX + 1) if number not in nodes]
            nodes += tuple(rng.sample(unused_ids, rng.randint(1, min(3, len(unused_ids)))))
        case "remove-node" if len(nodes) > 2:
            removed_node = rng.choice(nodes)
            nodes = tuple(number for number in nodes if number != removed_node)
        case "add-link" if free_networks:
            links[max(links) + 1] = free_networks[0]
        case "remove-link" if len(links) > 1:
            del links[rng.choice(sorted(links))]
        case "move-link" if free_networks:
            links[rng.choice(sorted(links))] = free_networks[0]
        case "token":
            token_ms = rng.choice(TOKENS_MS)
    return make_settings(nodes, links, token_ms, former.epoch)


def _network(link: Link) -> str:
    assert isinstance(link, UdpLink)
    return next(iter(link.addresses.values())).partition(":")[0]


def _check_staying_node(number: int, events: list[group.EngineEvent], staying_nodes: tuple[int, ...]) -> None:
    """Check that every view in `events` has all the nodes that stay, and that no submission was lost."""
    for event in events:
        if isinstance(event, group.ViewChanged) and not set(staying_nodes) <= set(event.view.members):
            raise Violation(
                f"node {number}: view {event.view.id} of {event.view.members} lacks some of {staying_nodes}, which stay"
            )
        if isinstance(event, group.SubmissionLost):
            raise Violation(f"node {number}: a submission is lost: {event.cause}")
