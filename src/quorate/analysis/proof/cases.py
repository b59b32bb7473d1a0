"""The fault cases of `quorate prove`: each single fault of nodes, networks, fence devices, arbiters and services, and
common double faults.

In a double fault, a node is lost, and so is the device that should fence it or the arbiter that should decide. The
faults come from `simulation/faults`. Faults of the user's own networks, devices and hosts are methods of
`ProvedCluster`.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Collection, Iterable, Iterator

import msgspec
from lxml import etree

from quorate.core import effects as fx
from quorate.core.doctor.fencing import CONTROLLERS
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
from quorate.simulation.services import plain

from .agents import FAILS, HANGS
from .places import ELSEWHERE, NetworkPlace
from .proved_cluster import ProvedCluster

Begin = Callable[[ProvedCluster], None]  # injects a fault into the cluster
RACES, ONE_WAY = 8, 4
MANY = 15  # with more services than this, the death of each is simulated only once
SLOW_NS = (SECOND, 4 * SECOND)  # for each write
HOUR_S = 3_600
PAUSE_NS = 30 * SECOND  # the longest pause between the two faults of a pair
PAIRS_MAX = 5  # with more nodes than this, one-way and pairwise cuts show nothing new


class Case(msgspec.Struct, frozen=True, kw_only=True):
    """One fault to simulate, which becomes one row of the result."""

    said: Sentence  # the localized description
    begin: Begin  # injects the fault, at once or soon after (`ServiceWatch.began`)
    id: str = ""
    key: str = ""  # identifies the same case under another configuration; "": use the text
    kind: str
    hits: tuple[str, ...] = ()  # the nodes that the fault itself takes down
    hides: str = ""  # a node that becomes unreachable
    service: str = ""  # the service that fails
    count: int = 1  # the number of independent faults
    seeds: int = 2  # how often it is simulated; more often if two partitions race

    @property
    def text(self) -> str:
        return in_words(self.said)


def cases(cluster: ProvedCluster) -> tuple[Case, ...]:
    """Return all cases for the cluster in its current state. What can fail depends on where the services run."""
    found = [
        *_of_nodes(cluster),
        *_of_remotes(cluster),
        *_of_networks(cluster),
        *_of_devices(cluster),
        *_of_arbiters(cluster),
        *_of_services(cluster),
    ]
    return tuple(
        msgspec.structs.replace(each, id=f"c{number}", key=each.key or each.text)
        for number, each in enumerate(found, start=1)
    )


def pairs(found: Iterable[Case], nodes: Collection[str]) -> tuple[Case, ...]:
    """Return the ordered pairs of single faults, except service faults, that leave at least one node.

    The second fault occurs while the cluster may still be handling the first.
    """
    single = [fault for fault in found if fault.count == 1 and not fault.service and fault.kind != "planned"]
    return tuple(
        Case(
            id=f"{first.id}-{second.id}",
            said=say("proving.then", first=first.said, second=second.said),
            key=f"{first.key}, then {second.key}",
            kind="pair",
            begin=_after(first, second),
            hits=tuple(dict.fromkeys((*first.hits, *second.hits))),
            count=2,
            seeds=1,
        )
        for first, second in itertools.permutations(single, 2)
        if set(nodes) - {*first.hits, *second.hits, first.hides, second.hides}
    )


def _after(first: Case, second: Case) -> Begin:
    def begin(cluster: ProvedCluster) -> None:
        first.begin(cluster)
        cluster.world.run_until(cluster.world.now + cluster.between(SECOND, PAUSE_NS))
        second.begin(cluster)

    return begin


def _injected(fault: Fault) -> Begin:
    return _at_once(fault.inject)


def _at_once(act: Begin) -> Begin:
    """Return an injector that marks the start of the fault and runs `action` at once."""

    def begin(cluster: ProvedCluster) -> None:
        cluster.watch.begin()
        act(cluster)

    return begin


def _of_nodes(cluster: ProvedCluster) -> Iterator[Case]:
    for name in cluster.nodes:
        yield Case(
            kind="node", said=say("proving.loses-power", node=name), hits=(name,), begin=_injected(_power_cut(name))
        )
    for name in cluster.nodes:
        yield Case(kind="node", said=say("proving.hangs", node=name), hits=(name,), begin=_freeze(name))
    for name in cluster.nodes:
        yield Case(
            kind="process", said=say("proving.manager-killed", node=name), begin=_injected(KillManager(node=name))
        )
    for name in cluster.nodes:
        yield Case(kind="process", said=say("proving.engine-killed", node=name), begin=_injected(KillEngine(node=name)))
    for name in cluster.nodes:
        yield Case(kind="disk", said=say("proving.disk-full", node=name), begin=_injected(DiskFull(node=name)), seeds=1)
        slow = SlowDisk(nodes=(name,), write_ns=SLOW_NS)
        yield Case(kind="disk", said=say("proving.disk-slow", node=name), begin=_injected(slow), seeds=1)
        yield Case(
            kind="clock",
            said=say("proving.clock", node=name),
            begin=_injected(ClockAhead(node=name, ahead_s=HOUR_S)),
            seeds=1,
        )
    for name in cluster.nodes if len(cluster.nodes) > 1 else ():
        yield Case(kind="planned", said=say("proving.standby", node=name), begin=_at_once(_standby(name)))


def _power_cut(name: str) -> PowerCut:
    """Return a power loss after which the machine is not switched on again."""
    return PowerCut(node=name, is_cord_out=True)


def _freeze(name: str) -> Begin:
    return _at_once(lambda cluster: cluster.freeze(name))


def _standby(name: str) -> Begin:
    def act(cluster: ProvedCluster) -> None:
        nodes = etree.Element("nodes")
        node = etree.SubElement(nodes, "node", id=str(cluster.nodes[name].id), uname=name)
        pairs = etree.SubElement(node, "instance_attributes", id=f"proof-{name}")
        etree.SubElement(pairs, "nvpair", id=f"proof-{name}-standby", name="standby", value="on")
        serial, request = cluster.new_request("standby")
        change = protocol.CibChange(
            serial=serial, request=request, kind="modify", section="nodes", xml=etree.tostring(nodes), allow_create=True
        )
        cluster.ask(name, change)

    return act


def _of_remotes(cluster: ProvedCluster) -> Iterator[Case]:
    """Yield the cases of remote and guest nodes. A guest loses power when its service dies, so that is no separate
    case.
    """
    for name in cluster.remotes:
        if name not in cluster.guest_names:
            yield Case(
                kind="node", said=say("proving.loses-power", node=name), hits=(name,), begin=_injected(_power_cut(name))
            )
        yield Case(kind="node", said=say("proving.hangs", node=name), hits=(name,), begin=_freeze(name))
        yield Case(
            kind="process",
            said=say("proving.remote-killed", node=name),
            begin=_injected(KillRemoteDaemon(node=name)),
            seeds=1,
        )
        if name not in cluster.guest_names:
            yield Case(kind="network", said=say("proving.cut", node=name), hides=name, begin=_at_once(_unplug(name)))


def _unplug(name: str) -> Begin:
    def act(cluster: ProvedCluster) -> None:
        RemoteCut(node=name).inject(cluster)
        cluster.watch.hide(name)

    return act


def _of_networks(cluster: ProvedCluster) -> Iterator[Case]:
    if len(cluster.nodes) < 2:
        return
    joined = [place for place in cluster.switches if place.links]
    others = [place for place in cluster.switches if not place.links and place.name != ELSEWHERE]
    beside = [place for place in others if place.hosts or len(_others(place)) > 1]
    for place in [*joined, *beside]:
        key = f"network of {place.links[0] if place.links else place.name}"
        seeds = RACES if joined == [place] else 2
        said = say("proving.place-fail" if len(place.links) > 1 else "proving.place-fails", place=_named(place))
        yield Case(kind="network", said=said, key=key, begin=_switch_off([place]), seeds=seeds)
    for host in dict.fromkeys(host for place in cluster.switches for host in place.hosts):
        yield Case(kind="outside", said=say("proving.silent", host=host), begin=_silence(host))
    for pair in itertools.combinations(joined, 2) if len(joined) > 2 else ():
        said = say("proving.both-fail", one=_named(pair[0]), other=_named(pair[1]))
        yield Case(kind="network", said=said, begin=_switch_off(pair), count=2)
    if len(joined) > 1:
        yield Case(
            kind="network", said=say("proving.links-fail"), begin=_switch_off(joined), seeds=RACES, count=len(joined)
        )
    if len(joined) < len(cluster.switches):
        yield Case(
            kind="network",
            said=say("proving.networks-fail"),
            begin=_switch_off(cluster.switches),
            count=len(cluster.switches),
        )
    names = list(cluster.nodes)
    for name in names:
        yield Case(kind="network", said=say("proving.cut", node=name), hides=name, begin=_isolate(name))
    if len(names) > 3:
        half = len(names) // 2
        sides = names[:half], names[half:]
        said = say("proving.halves", first=names[0], second=sides[0][-1], third=sides[1][0], last=names[-1])
        pairs = [pair for one, other in itertools.product(*sides) for pair in ((one, other), (other, one))]
        yield Case(kind="network", said=said, begin=_cut(pairs), seeds=ONE_WAY)
    if len(names) > PAIRS_MAX:
        return
    for one, other in itertools.permutations(names, 2):
        yield Case(
            kind="network", said=say("proving.deaf", node=one, other=other), begin=_cut([(one, other)]), seeds=ONE_WAY
        )
    for one, other in itertools.combinations(names, 2) if len(names) > 2 else ():
        said = say("proving.deaf-both", node=one, other=other)
        yield Case(kind="network", said=said, begin=_cut([(one, other), (other, one)]), seeds=ONE_WAY)


def _silence(host: str) -> Begin:
    return _at_once(lambda cluster: cluster.silence(host))


def _named(place: NetworkPlace) -> Sentence:
    """Return a description of a network for the user, including what else is lost with it."""
    others = tuple(_others(place))
    if not place.links:
        return say("proving.network-of", names=others)
    links = tuple(place.links)
    return say("proving.links-with", links=links, others=others) if others else say("proving.links", links=links)


def _others(place: NetworkPlace) -> list[str]:
    return [*place.arbiters, *place.devices, *place.hosts]


def _switch_off(places: Iterable[NetworkPlace]) -> Begin:
    chosen = list(places)

    def act(cluster: ProvedCluster) -> None:
        links = [link for place in chosen for link in place.links]
        CutLink.of(cluster, links).inject(cluster)
        cluster.darken([place.name for place in chosen])

    return _at_once(act)


def _isolate(name: str) -> Begin:
    def act(cluster: ProvedCluster) -> None:
        others = [other for other in cluster.nodes if other != name]
        OneWayCut(ways=tuple(way for other in others for way in ((name, other), (other, name)))).inject(cluster)
        cluster.darken([place.name for place in cluster.switches], [name])
        for hidden in (name, *cluster.guests.on(name)):
            cluster.watch.hide(hidden)

    return _at_once(act)


def _cut(pairs: list[tuple[str, str]]) -> Begin:
    return _injected(OneWayCut(ways=tuple(pairs)))


def _of_devices(cluster: ProvedCluster) -> Iterator[Case]:
    for device in cluster.power:
        yield Case(kind="device", said=say("proving.fails", device=device), begin=_break(device))
    for name in [each for each in cluster.places if each not in cluster.guest_names]:
        for device in [each.id for each in cluster.power.values() if _is_for(each, name)]:
            has_own = cluster.power[device].agent not in CONTROLLERS
            said = say("proving.power-and" if has_own else "proving.lose-power", node=name, device=device)
            yield Case(kind="device", said=said, hits=(name,), begin=_after_device(device, name), count=2)


def _break(device: str) -> Begin:
    return _at_once(lambda cluster: cluster.broken.add(device))


def _break_arbiter(name: str) -> Begin:
    return _at_once(lambda cluster: cluster.break_arbiter(name))


def _is_for(device: Device, name: str) -> bool:
    return not device.hosts or name in device.hosts


def _after_device(device: str, name: str) -> Begin:
    def act(cluster: ProvedCluster) -> None:
        cluster.broken.add(device)
        _power_cut(name).inject(cluster)

    return _at_once(act)


def _of_arbiters(cluster: ProvedCluster) -> Iterator[Case]:
    names = [name for name, model in cluster.arbiters.models.items() if model.arbiter.nature is not Nature.POSTPONE]
    for arbiter in names:
        yield Case(kind="arbiter", said=say("proving.fails", device=arbiter), begin=_break_arbiter(arbiter))
    for name in cluster.nodes:
        for arbiter in names:
            said = say("proving.power-and", node=name, device=arbiter)
            yield Case(kind="arbiter", said=said, hits=(name,), begin=_after_arbiter(arbiter, name), count=2)

    shared = [place for place in cluster.switches if len(place.arbiters) > 1]
    for name, place in itertools.product(cluster.nodes, shared):
        said = say("proving.power-and", node=name, device=_named(place))
        yield Case(kind="arbiter", said=said, hits=(name,), begin=_after_network(place, name), count=2)


def _after_network(place: NetworkPlace, name: str) -> Begin:
    def begin(cluster: ProvedCluster) -> None:
        _switch_off([place])(cluster)
        _power_cut(name).inject(cluster)

    return begin


def _after_arbiter(arbiter: str, name: str) -> Begin:
    def act(cluster: ProvedCluster) -> None:
        cluster.break_arbiter(arbiter)
        _power_cut(name).inject(cluster)

    return _at_once(act)


_TROUBLES = (
    ("proving.dies-fails", "start", FAILS),
    ("proving.dies-late", "start", HANGS),
    ("proving.dies-fails", "stop", FAILS),
    ("proving.dies-late", "stop", HANGS),
)


def _of_services(cluster: ProvedCluster) -> Iterator[Case]:
    """Yield the cases of each service, on the node where it runs. A service that does not run cannot fail."""
    for name, service in cluster.services.items():
        where = cluster.watch.where(name)
        if not where:
            continue
        seeds = 2 if len(cluster.services) <= MANY else 1
        yield Case(
            kind="service",
            said=say("proving.dies", service=name),
            service=name,
            begin=_ends(where[0], name),
            seeds=seeds,
        )
        for code, operation, how in _TROUBLES:
            said = say(code, service=name, operation=operation)
            yield Case(kind="service", said=said, service=name, begin=_ends(where[0], name, operation, how), seeds=1)
        others = [other for other in cluster.nodes if other != where[0]]
        if len(others) == 1 and service.top == name:
            said = say("proving.power-then", node=others[0], service=name)
            yield Case(
                kind="service",
                said=said,
                service=name,
                hits=(others[0],),
                begin=_ends(where[0], name, lost=others[0]),
                count=2,
            )


def _ends(node: str, service: str, operation: str = "", how: str = "", lost: str = "") -> Begin:
    """Return an injector that kills a service right after a successful monitor, so that it goes unnoticed for as long
    as possible.

    If `operation` is given, that action then fails or hangs as `fault` says. If `lost` is given, that node loses power
    first.
    """

    def begin(cluster: ProvedCluster) -> None:
        if lost:
            _power_cut(lost).inject(cluster)
            cluster.rests(60 * SECOND)
        if operation:
            cluster.doings.troubles[node, service, operation] = how
        if cluster.services[service].monitor_ms:
            cluster.observers.append(_AfterMonitor(cluster, node, service))
        else:
            cluster.watch.begin()
            cluster.ends(node, service)

    return begin


class _AfterMonitor(Observer):
    """Kills a service right after its next successful recurring monitor."""

    def __init__(self, cluster: ProvedCluster, node: str, service: str) -> None:
        self._cluster, self._node, self._service = cluster, node, service
        self._is_over = False
        longest_ns = 2 * cluster.services[service].monitor_ms * MILLISECOND + 60 * SECOND
        cluster.world.after(longest_ns, self._strike)  # in case the monitor never runs

    def ended(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        is_it = node == self._node and plain(effect.resource) == self._service and effect.operation == "monitor"
        if is_it and effect.interval_ms and rc in (0, 8):
            self._cluster.world.after(1, self._strike)

    def _strike(self) -> None:
        if self._is_over:
            return
        self._is_over = True
        self._cluster.observers.remove(self)
        self._cluster.watch.begin()
        self._cluster.ends(self._node, self._service)
