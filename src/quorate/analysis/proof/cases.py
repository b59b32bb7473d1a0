"""Generates the fault cases that `quorate prove` simulates: each single fault of nodes, networks, fence devices,
arbiters and services, and common double faults.

An *arbiter* is a third party, such as a quorum disk, that decides which partition may continue. In a typical double
fault, a node is lost together with its fence device or with an arbiter. The *manager* is a node's main cluster daemon,
and the *engine* is its membership and messaging process.

The generic faults come from `simulation/faults`. Faults of the user's own networks, devices and hosts are methods of
the simulated cluster. The texts for the message codes "proving.*" are in `model/words/english/proving`.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Collection, Iterable, Iterator

import msgspec
from lxml import etree

from quorate.core import effects as fx
from quorate.core.doctor.fencing import SINGLE_HOST_BMC_AGENTS
from quorate.model.arbiters import Nature
from quorate.model.fencing.devices import Device
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words
from quorate.simulation.faults import Fault
from quorate.simulation.faults.nodes import (
    ClockAhead,
    DiskFull,
    KillEngine,
    KillManager,
    KillRemoteDaemon,
    PowerCut,
    SlowDisk,
)
from quorate.simulation.faults.surroundings import CutLink, OneWayCut, RemoteCut
from quorate.simulation.observers import Observer
from quorate.simulation.services import primitive_id

from .agents import FAILS, HANGS
from .networks import UNKNOWN_NETWORK, NetworkSegment
from .proved_cluster import ProvedCluster

Injector = Callable[[ProvedCluster], None]  # injects a fault into the cluster
# the number of runs, each with its own seed, for a fencing race and for a one-way cut
RACE_SEEDS, ONE_WAY_SEEDS = 8, 4
MANY_SERVICES = 15  # with more services than this, the death of each is simulated only once
SLOW_WRITE_NS = (SECOND, 4 * SECOND)  # the range of the duration of each write to a slow disk
HOUR_S = 3_600
PAUSE_NS = 30 * SECOND  # the longest pause between the two faults of a pair
PAIRWISE_NODES_MAX = 5  # with more nodes than this, one-way and pairwise cuts show nothing new


class Case(msgspec.Struct, frozen=True, kw_only=True):
    """One fault to simulate, which becomes one row of the result."""

    description: Sentence  # the localized description
    inject: Injector  # injects the fault, at once or soon after (`ServiceWatch.fault_started_at`)
    id: str = ""  # "c1", "c2", ..., or "c1-c2" for a pair of faults; `quorate prove --show` takes it
    # A key that identifies the same case under another configuration. `all_cases` replaces "" with the text of the
    # description.
    key: str = ""
    # the category of the fault, such as "node", "network", "device", "service" or "planned" (standby)
    kind: str
    downed_nodes: tuple[str, ...] = ()  # the nodes that the fault itself takes down
    isolated_node: str = ""  # a node that becomes unreachable
    service: str = ""  # the service that fails
    fault_count: int = 1
    seeds: int = 2  # the number of runs; higher if two partitions race

    @property
    def text(self) -> str:
        return in_words(self.description)


def all_cases(cluster: ProvedCluster) -> tuple[Case, ...]:
    """Return all cases for the cluster in its current state. What can fail depends on where the services run."""
    generated = [
        *_node_cases(cluster),
        *_remote_cases(cluster),
        *_network_cases(cluster),
        *_device_cases(cluster),
        *_arbiter_cases(cluster),
        *_service_cases(cluster),
    ]
    return tuple(
        msgspec.structs.replace(case, id=f"c{number}", key=case.key or case.text)
        for number, case in enumerate(generated, start=1)
    )


def pair_cases(cases: Iterable[Case], nodes: Collection[str]) -> tuple[Case, ...]:
    """Return a case for each ordered pair of single faults after which at least one node is left.

    Service faults and planned standby are not paired. The second fault occurs while the cluster may still be handling
    the first.
    """
    single_faults = [
        fault for fault in cases if fault.fault_count == 1 and not fault.service and fault.kind != "planned"
    ]
    return tuple(
        Case(
            id=f"{first.id}-{second.id}",
            description=say("proving.then", first=first.description, second=second.description),
            key=f"{first.key}, then {second.key}",
            kind="pair",
            inject=_in_sequence(first, second),
            downed_nodes=tuple(dict.fromkeys((*first.downed_nodes, *second.downed_nodes))),
            fault_count=2,
            seeds=1,
        )
        for first, second in itertools.permutations(single_faults, 2)
        if set(nodes) - {*first.downed_nodes, *second.downed_nodes, first.isolated_node, second.isolated_node}
    )


def _in_sequence(first: Case, second: Case) -> Injector:
    def inject(cluster: ProvedCluster) -> None:
        first.inject(cluster)
        cluster.world.run_until(cluster.world.now + cluster.between(SECOND, PAUSE_NS))
        second.inject(cluster)

    return inject


def _injector_for(fault: Fault) -> Injector:
    return _immediate_injector(fault.inject)


def _immediate_injector(action: Injector) -> Injector:
    """Return an injector that starts the measurement of outages and runs `action` at once."""

    def inject(cluster: ProvedCluster) -> None:
        cluster.watch.begin()
        action(cluster)

    return inject


def _node_cases(cluster: ProvedCluster) -> Iterator[Case]:
    for name in cluster.nodes:
        yield Case(
            kind="node",
            description=say("proving.loses-power", node=name),
            downed_nodes=(name,),
            inject=_injector_for(_power_cut(name)),
        )
    for name in cluster.nodes:
        yield Case(kind="node", description=say("proving.hangs", node=name), downed_nodes=(name,), inject=_freeze(name))
    for name in cluster.nodes:
        yield Case(
            kind="process",
            description=say("proving.manager-killed", node=name),
            inject=_injector_for(KillManager(node=name)),
        )
    for name in cluster.nodes:
        yield Case(
            kind="process",
            description=say("proving.engine-killed", node=name),
            inject=_injector_for(KillEngine(node=name)),
        )
    for name in cluster.nodes:
        yield Case(
            kind="disk",
            description=say("proving.disk-full", node=name),
            inject=_injector_for(DiskFull(node=name)),
            seeds=1,
        )
        slow_disk = SlowDisk(nodes=(name,), write_ns=SLOW_WRITE_NS)
        yield Case(
            kind="disk", description=say("proving.disk-slow", node=name), inject=_injector_for(slow_disk), seeds=1
        )
        yield Case(
            kind="clock",
            description=say("proving.clock", node=name),
            inject=_injector_for(ClockAhead(node=name, ahead_s=HOUR_S)),
            seeds=1,
        )
    for name in cluster.nodes if len(cluster.nodes) > 1 else ():
        yield Case(
            kind="planned", description=say("proving.standby", node=name), inject=_immediate_injector(_standby(name))
        )


def _power_cut(name: str) -> PowerCut:
    """Return a power loss after which the machine is not switched on again."""
    return PowerCut(node=name, is_cord_out=True)


def _freeze(name: str) -> Injector:
    return _immediate_injector(lambda cluster: cluster.freeze(name))


def _standby(name: str) -> Injector:
    def inject(cluster: ProvedCluster) -> None:
        nodes = etree.Element("nodes")
        node = etree.SubElement(nodes, "node", id=str(cluster.nodes[name].id), uname=name)
        pairs = etree.SubElement(node, "instance_attributes", id=f"proof-{name}")
        etree.SubElement(pairs, "nvpair", id=f"proof-{name}-standby", name="standby", value="on")
        serial, request = cluster.new_request("standby")
        change = protocol.CibChange(
            serial=serial, request=request, kind="modify", section="nodes", xml=etree.tostring(nodes), allow_create=True
        )
        cluster.ask(name, change)

    return inject


def _remote_cases(cluster: ProvedCluster) -> Iterator[Case]:
    """Yield the cases of remote and guest nodes.

    A guest node loses power when the resource that provides it dies. The service cases cover that, so guests get no
    power-loss case here.
    """
    for name in cluster.remotes:
        if name not in cluster.guest_names:
            yield Case(
                kind="node",
                description=say("proving.loses-power", node=name),
                downed_nodes=(name,),
                inject=_injector_for(_power_cut(name)),
            )
        yield Case(kind="node", description=say("proving.hangs", node=name), downed_nodes=(name,), inject=_freeze(name))
        yield Case(
            kind="process",
            description=say("proving.remote-killed", node=name),
            inject=_injector_for(KillRemoteDaemon(node=name)),
            seeds=1,
        )
        if name not in cluster.guest_names:
            yield Case(
                kind="network",
                description=say("proving.cut", node=name),
                isolated_node=name,
                inject=_immediate_injector(_unplug(name)),
            )


def _unplug(name: str) -> Injector:
    def inject(cluster: ProvedCluster) -> None:
        RemoteCut(node=name).inject(cluster)
        cluster.watch.mark_unreachable(name)

    return inject


def _network_cases(cluster: ProvedCluster) -> Iterator[Case]:
    if len(cluster.nodes) < 2:
        return
    heartbeat_networks = [network for network in cluster.network_segments if network.links]
    other_networks = [
        network for network in cluster.network_segments if not network.links and network.name != UNKNOWN_NETWORK
    ]
    significant_networks = [network for network in other_networks if network.hosts or len(_attached_names(network)) > 1]
    for network in [*heartbeat_networks, *significant_networks]:
        key = f"network of {network.links[0] if network.links else network.name}"
        seeds = RACE_SEEDS if heartbeat_networks == [network] else 2
        description = say(
            "proving.place-fail" if len(network.links) > 1 else "proving.place-fails", place=_describe_network(network)
        )
        yield Case(kind="network", description=description, key=key, inject=_fail_networks([network]), seeds=seeds)
    for host in dict.fromkeys(host for network in cluster.network_segments for host in network.hosts):
        yield Case(kind="outside", description=say("proving.silent", host=host), inject=_silence_host(host))
    for pair in itertools.combinations(heartbeat_networks, 2) if len(heartbeat_networks) > 2 else ():
        description = say("proving.both-fail", one=_describe_network(pair[0]), other=_describe_network(pair[1]))
        yield Case(kind="network", description=description, inject=_fail_networks(pair), fault_count=2)
    if len(heartbeat_networks) > 1:
        yield Case(
            kind="network",
            description=say("proving.links-fail"),
            inject=_fail_networks(heartbeat_networks),
            seeds=RACE_SEEDS,
            fault_count=len(heartbeat_networks),
        )
    if len(heartbeat_networks) < len(cluster.network_segments):
        yield Case(
            kind="network",
            description=say("proving.networks-fail"),
            inject=_fail_networks(cluster.network_segments),
            fault_count=len(cluster.network_segments),
        )
    names = list(cluster.nodes)
    for name in names:
        yield Case(kind="network", description=say("proving.cut", node=name), isolated_node=name, inject=_isolate(name))
    if len(names) > 3:
        half = len(names) // 2
        partitions = names[:half], names[half:]
        description = say(
            "proving.halves", first=names[0], second=partitions[0][-1], third=partitions[1][0], last=names[-1]
        )
        pairs = [pair for node, other in itertools.product(*partitions) for pair in ((node, other), (other, node))]
        yield Case(kind="network", description=description, inject=_cut_paths(pairs), seeds=ONE_WAY_SEEDS)
    if len(names) > PAIRWISE_NODES_MAX:
        return
    for node, other in itertools.permutations(names, 2):
        yield Case(
            kind="network",
            description=say("proving.deaf", node=node, other=other),
            inject=_cut_paths([(node, other)]),
            seeds=ONE_WAY_SEEDS,
        )
    for node, other in itertools.combinations(names, 2) if len(names) > 2 else ():
        description = say("proving.deaf-both", node=node, other=other)
        yield Case(
            kind="network",
            description=description,
            inject=_cut_paths([(node, other), (other, node)]),
            seeds=ONE_WAY_SEEDS,
        )


def _silence_host(host: str) -> Injector:
    return _immediate_injector(lambda cluster: cluster.silence_host(host))


def _describe_network(network: NetworkSegment) -> Sentence:
    """Return a description of a network for the user, including what else is lost with it."""
    others = tuple(_attached_names(network))
    if not network.links:
        return say("proving.network-of", names=others)
    links = tuple(network.links)
    return say("proving.links-with", links=links, others=others) if others else say("proving.links", links=links)


def _attached_names(network: NetworkSegment) -> list[str]:
    return [*network.arbiters, *network.devices, *network.hosts]


def _fail_networks(networks: Iterable[NetworkSegment]) -> Injector:
    failing_networks = list(networks)

    def inject(cluster: ProvedCluster) -> None:
        links = [link for network in failing_networks for link in network.links]
        CutLink.between_all_nodes(cluster, links).inject(cluster)
        cluster.cut_networks([network.name for network in failing_networks])

    return _immediate_injector(inject)


def _isolate(name: str) -> Injector:
    def inject(cluster: ProvedCluster) -> None:
        others = [other for other in cluster.nodes if other != name]
        OneWayCut(ways=tuple(direction for other in others for direction in ((name, other), (other, name)))).inject(
            cluster
        )
        cluster.cut_networks([network.name for network in cluster.network_segments], [name])
        for hidden_node in (name, *cluster.guests.hosted_on(name)):
            cluster.watch.mark_unreachable(hidden_node)

    return _immediate_injector(inject)


def _cut_paths(pairs: list[tuple[str, str]]) -> Injector:
    """Return an injector that cuts the traffic in one direction for each pair of nodes."""
    return _injector_for(OneWayCut(ways=tuple(pairs)))


def _device_cases(cluster: ProvedCluster) -> Iterator[Case]:
    for device in cluster.fence_devices:
        yield Case(kind="device", description=say("proving.fails", device=device), inject=_break_device(device))
    for name in [node_name for node_name in cluster.all_nodes if node_name not in cluster.guest_names]:
        for device in [candidate.id for candidate in cluster.fence_devices.values() if _can_fence(candidate, name)]:
            has_own_power = cluster.fence_devices[device].agent not in SINGLE_HOST_BMC_AGENTS
            description = say("proving.power-and" if has_own_power else "proving.lose-power", node=name, device=device)
            yield Case(
                kind="device",
                description=description,
                downed_nodes=(name,),
                inject=_power_cut_with_device(device, name),
                fault_count=2,
            )


def _break_device(device: str) -> Injector:
    return _immediate_injector(lambda cluster: cluster.broken_devices.add(device))


def _break_arbiter(name: str) -> Injector:
    return _immediate_injector(lambda cluster: cluster.break_arbiter(name))


def _can_fence(device: Device, name: str) -> bool:
    return not device.hosts or name in device.hosts


def _power_cut_with_device(device: str, name: str) -> Injector:
    def inject(cluster: ProvedCluster) -> None:
        cluster.broken_devices.add(device)
        _power_cut(name).inject(cluster)

    return _immediate_injector(inject)


def _arbiter_cases(cluster: ProvedCluster) -> Iterator[Case]:
    # an arbiter that only delays failover is left out
    names = [name for name, model in cluster.arbiters.models.items() if model.arbiter.nature is not Nature.POSTPONE]
    for arbiter in names:
        yield Case(kind="arbiter", description=say("proving.fails", device=arbiter), inject=_break_arbiter(arbiter))
    for name in cluster.nodes:
        for arbiter in names:
            description = say("proving.power-and", node=name, device=arbiter)
            yield Case(
                kind="arbiter",
                description=description,
                downed_nodes=(name,),
                inject=_power_cut_with_arbiter(arbiter, name),
                fault_count=2,
            )

    shared_networks = [network for network in cluster.network_segments if len(network.arbiters) > 1]
    for name, network in itertools.product(cluster.nodes, shared_networks):
        description = say("proving.power-and", node=name, device=_describe_network(network))
        yield Case(
            kind="arbiter",
            description=description,
            downed_nodes=(name,),
            inject=_power_cut_with_network(network, name),
            fault_count=2,
        )


def _power_cut_with_network(network: NetworkSegment, name: str) -> Injector:
    def inject(cluster: ProvedCluster) -> None:
        _fail_networks([network])(cluster)
        _power_cut(name).inject(cluster)

    return inject


def _power_cut_with_arbiter(arbiter: str, name: str) -> Injector:
    def inject(cluster: ProvedCluster) -> None:
        cluster.break_arbiter(arbiter)
        _power_cut(name).inject(cluster)

    return _immediate_injector(inject)


_ACTION_FAULTS = (  # Actions that go wrong after a service dies: (message code, operation, fault).
    ("proving.dies-fails", "start", FAILS),
    ("proving.dies-late", "start", HANGS),
    ("proving.dies-fails", "stop", FAILS),
    ("proving.dies-late", "stop", HANGS),
)


def _service_cases(cluster: ProvedCluster) -> Iterator[Case]:
    """Yield the cases of each service, on the node where it runs. A service that does not run cannot fail."""
    for name, service in cluster.services.items():
        active_nodes = cluster.watch.serving_nodes(name)
        if not active_nodes:
            continue
        seeds = 2 if len(cluster.services) <= MANY_SERVICES else 1
        yield Case(
            kind="service",
            description=say("proving.dies", service=name),
            service=name,
            inject=_kill_service(active_nodes[0], name),
            seeds=seeds,
        )
        for code, operation, fault in _ACTION_FAULTS:
            description = say(code, service=name, operation=operation)
            yield Case(
                kind="service",
                description=description,
                service=name,
                inject=_kill_service(active_nodes[0], name, operation, fault),
                seeds=1,
            )
        others = [other for other in cluster.nodes if other != active_nodes[0]]
        if len(others) == 1 and service.top == name:
            description = say("proving.power-then", node=others[0], service=name)
            yield Case(
                kind="service",
                description=description,
                service=name,
                downed_nodes=(others[0],),
                inject=_kill_service(active_nodes[0], name, lost_node=others[0]),
                fault_count=2,
            )


def _kill_service(node: str, service: str, operation: str = "", fault: str = "", lost_node: str = "") -> Injector:
    """Return an injector that kills a service right after a successful monitor, so that it goes unnoticed for as long
    as possible.

    If `operation` is given, that action then fails or hangs as `fault` says. If `lost_node` is given, that node loses
    power first.
    """

    def inject(cluster: ProvedCluster) -> None:
        if lost_node:
            _power_cut(lost_node).inject(cluster)
            cluster.run_until_idle(60 * SECOND)
        if operation:
            cluster.configured_agents.injected_faults[node, service, operation] = fault
        if cluster.services[service].monitor_ms:
            cluster.observers.append(_KillAfterMonitor(cluster, node, service))
        else:
            cluster.watch.begin()
            cluster.kill_service(node, service)

    return inject


class _KillAfterMonitor(Observer):
    """Kills a service right after its next successful recurring monitor."""

    def __init__(self, cluster: ProvedCluster, node: str, service: str) -> None:
        self._cluster, self._node, self._service = cluster, node, service
        self._has_killed = False
        longest_ns = 2 * cluster.services[service].monitor_ms * MILLISECOND + 60 * SECOND
        cluster.world.after(longest_ns, self._kill)  # in case the monitor never runs

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        is_monitor = (
            node == self._node and primitive_id(effect.resource) == self._service and effect.operation == "monitor"
        )
        if is_monitor and effect.interval_ms and rc in (0, 8):  # OCF_SUCCESS or OCF_RUNNING_PROMOTED
            self._cluster.world.after(1, self._kill)

    def _kill(self) -> None:
        if self._has_killed:
            return
        self._has_killed = True
        self._cluster.observers.remove(self)
        self._cluster.watch.begin()
        self._cluster.kill_service(self._node, self._service)
