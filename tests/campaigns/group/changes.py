"""Simulate changes of the cluster settings (nodes, links, token timeout) while the cluster runs, in virtual time.

Only the *engine* is tested: the membership and messaging layer on each node, which corresponds to Corosync.

One seed is one run with a few changes in sequence. Each node receives a change after its own delay of up to several
seconds, so the order varies. The links lose packets. Each engine has a stub in place of its manager, which keeps
submitting messages. The epoch of the settings is their version number.

In addition to the checks of the module `checkers`, a node that is in both the old and the new settings must be in every
view (agreed membership), and must not lose a submitted message.
"""

from __future__ import annotations

import random
from functools import partial

import msgspec

from quorate.core.membership.configuration import EngineConfiguration, engine_configuration_for
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND, NodeId
from quorate.model.settings import ConfiguredNode, Link, Quorum, UdpLink
from quorate.model.settings.agreed import AgreedSettings
from quorate.simulation.network import Network
from quorate.simulation.world import Violation, World

from .checkers import GroupChecker
from .cluster import CLUSTER, EngineNode, StubManager

NETWORKS = ("blue", "green", "red")
NODES_MAX = 5
TOKEN_TIMEOUTS_MS = (200, 500, 1000, 3000)
CHANGE_KINDS = ("add-node", "remove-node", "add-link", "remove-link", "move-link", "token")
SUBMIT_INTERVAL_NS = 97 * MILLISECOND


def make_settings(nodes: tuple[int, ...], links: dict[int, str], token_ms: int, epoch: int = 1) -> AgreedSettings:
    """Build the cluster-wide settings. `links` maps each link number to its network."""
    return AgreedSettings(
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


class ReconfigurableCluster:
    """A cluster of engines that receive new settings through `change_settings`."""

    def __init__(self, seed: int | str, initial_settings: AgreedSettings, loss_probability: float = 0.0) -> None:
        self.world = World(seed)
        self.network = Network(self.world, NETWORKS)
        for conditions in self.network.conditions.values():
            conditions.loss = loss_probability
        self.newest_settings = initial_settings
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

    def start(self, node_id: int) -> None:
        """Start a node with the newest settings."""
        configuration = engine_configuration_for(self.newest_settings, NodeId(node_id))
        if node_id not in self._machines:
            self._machines[node_id] = self._make_node(node_id, configuration)
        node, manager = self._machines[node_id]
        self.nodes[node_id], self.managers[node_id] = node, manager
        node.configuration = configuration
        node.start()
        self.checker.on_started(node_id)
        manager.join()

    def _make_node(self, node_id: int, configuration: EngineConfiguration) -> tuple[EngineNode, StubManager]:
        node = EngineNode(self.world, self.network, configuration)
        manager = StubManager(node, self.checker)
        forward, events = node.listener, self.events.setdefault(node_id, [])

        def listen(event: group.EngineEvent) -> None:
            events.append(event)
            forward(event)

        node.listener = listen
        return node, manager

    def stop(self, node_id: int) -> None:
        self.managers.pop(node_id).kill()
        self.checker.on_crashed(node_id)
        self.nodes.pop(node_id).stop()

    def change_settings(self, new_settings: AgreedSettings, delays_ns: dict[int, int]) -> None:
        """Send the new settings to each running node after its delay in `delays_ns` (0 by default)."""
        self.newest_settings = new_settings
        request = group.ReconfigureRequest(settings=new_settings)
        for node_id, node in self.nodes.items():
            if new_settings.name_of(node_id) is None:
                self.checker.on_removed(node_id)
            else:
                self.world.after(delays_ns.get(node_id, 0) + 1, partial(node.send_request, request))

    def submit_periodically(self) -> None:
        """Make every manager submit a message periodically, for the rest of the run."""
        for manager in list(self.managers.values()):
            manager.submit(100)
        self.world.after(SUBMIT_INTERVAL_NS, self.submit_periodically)

    def run(self, seconds: float) -> None:
        self.world.run_until(self.world.now + int(seconds * SECOND))

    def members(self, node_id: int) -> tuple[int, ...]:
        views = [event.view for event in self.events[node_id] if isinstance(event, group.ViewChanged)]
        return tuple(views[-1].members) if views else ()

    def has_common_view(self) -> bool:
        all_nodes = tuple(sorted(self.nodes))
        return all(self.members(number) == all_nodes for number in all_nodes)

    def run_until_common_view(self, seconds: float) -> None:
        deadline = self.world.now + int(seconds * SECOND)
        while not self.has_common_view():
            if self.world.now >= deadline:
                raise Violation(f"at {self.world.now / SECOND:.3f} s: not together: {self.checker.format_divergence()}")
            self.run(0.01)

    def is_change_complete(self) -> bool:
        """Return whether all engines use the newest settings and no longer the old ones."""
        engines = [node.engine for node in self.nodes.values()]
        return all(
            engine is not None
            and engine.is_changeover_finished
            and engine.configuration.epoch == self.newest_settings.epoch
            for engine in engines
        )


class SettingsChangeResult(msgspec.Struct):
    """The result of one seed."""

    seed: int
    violation: str | None = None
    changes: list[str] = msgspec.field(default_factory=list)
    view_count: int = 0
    delivery_count: int = 0
    trace: tuple[str, ...] = ()


def run_settings_changes(seed: int, change_count: int = 4) -> SettingsChangeResult:
    """Run one seed with this number of settings changes."""
    rng = random.Random(f"changes {seed}")
    nodes = tuple(range(1, rng.randint(2, 4) + 1))
    networks = list(NETWORKS)
    rng.shuffle(networks)
    links = {number: networks[number] for number in range(rng.randint(1, 2))}
    initial_settings = make_settings(nodes, links, rng.choice(TOKEN_TIMEOUTS_MS))
    cluster = ReconfigurableCluster(seed, initial_settings, rng.choice((0.0, 0.02, 0.1)))
    result = SettingsChangeResult(seed)
    try:
        cluster.run_until_common_view(20)
        cluster.submit_periodically()
        for _ in range(change_count):
            _run_change(cluster, result, rng)
        result.delivery_count = cluster.checker.delivery_count
        result.view_count = cluster.checker.view_count
    except Violation as violation:
        result.violation = str(violation)
        result.trace = tuple(cluster.world.trace)
    return result


def _run_change(cluster: ReconfigurableCluster, result: SettingsChangeResult, rng: random.Random) -> None:
    """Apply one random change of the settings, wait until it is complete, and check the nodes that stay."""
    old_settings = cluster.newest_settings
    kinds = tuple(rng.sample(CHANGE_KINDS, rng.choice((1, 1, 2, 3))))
    new_settings = old_settings
    for kind in kinds:
        new_settings = _draw_settings(kind, new_settings, rng)
    new_settings = msgspec.structs.replace(new_settings, epoch=old_settings.epoch + 1)
    result.changes.append("+".join(kinds))
    cluster.world.note(
        "changes",
        f"{kinds}: nodes {[n.id for n in new_settings.nodes]} token {new_settings.token_ms} "
        f"links {[(link.number, _network(link)) for link in new_settings.links]}",
    )
    staying_nodes = tuple(node.id for node in new_settings.nodes if node.id in cluster.nodes)
    event_counts = {node_id: len(cluster.events[node_id]) for node_id in staying_nodes}
    max_delay_s = rng.choice((0.0, 0.3, 4.0))
    cluster.change_settings(
        new_settings, {node_id: int(rng.uniform(0, max_delay_s) * SECOND) for node_id in staying_nodes}
    )
    added_nodes = [node.id for node in new_settings.nodes if node.id not in cluster.nodes]
    removed_nodes = [node_id for node_id in cluster.nodes if new_settings.name_of(node_id) is None]
    for node_id in added_nodes:
        cluster.run(rng.uniform(0, max_delay_s) / len(added_nodes))
        cluster.start(node_id)
    cluster.run(max_delay_s + 5 * max(old_settings.token_ms, new_settings.token_ms) / 1000 + 1)
    for node_id in removed_nodes:
        cluster.stop(node_id)
    cluster.run_until_common_view(60)
    while not cluster.is_change_complete():
        cluster.run(0.1)
        if cluster.world.now > 10_000 * SECOND:
            raise Violation("the settings are not settled")
    for node_id in staying_nodes:
        _check_staying_node(node_id, cluster.events[node_id][event_counts[node_id] :], staying_nodes)


def _draw_settings(kind: str, old_settings: AgreedSettings, rng: random.Random) -> AgreedSettings:
    """Return settings with one random change of this kind, or unchanged settings if that kind is not possible."""
    nodes = tuple(node.id for node in old_settings.nodes)
    links = {link.number: _network(link) for link in old_settings.links}
    free_networks = [network for network in NETWORKS if network not in links.values()]
    token_ms = old_settings.token_ms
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
            token_ms = rng.choice(TOKEN_TIMEOUTS_MS)
    return make_settings(nodes, links, token_ms, old_settings.epoch)


def _network(link: Link) -> str:
    assert isinstance(link, UdpLink)
    return next(iter(link.addresses.values())).partition(":")[0]


def _check_staying_node(node_id: int, events: list[group.EngineEvent], staying_nodes: tuple[int, ...]) -> None:
    """Check that every view in `events` has all the nodes that stay, and that no submission was lost."""
    for event in events:
        if isinstance(event, group.ViewChanged) and not set(staying_nodes) <= set(event.view.members):
            raise Violation(
                f"node {node_id}: view {event.view.id} of {event.view.members} lacks some of {staying_nodes}, which stay"
            )
        if isinstance(event, group.SubmissionLost):
            raise Violation(f"node {node_id}: a submission is lost: {event.cause}")
