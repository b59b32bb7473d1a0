"""Says how a change has ended: where each service that it touched runs, or why it does not.

The reasons are those of the status, so that both agree.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
from lxml import etree

from quorate.core.scheduler import Cluster, unpack
from quorate.core.scheduler.cluster import Resource, Role
from quorate.core.scheduler.outcome import primitives
from quorate.diagnosis.doctor import format_point_with_command, summarize_health
from quorate.model.cib import Cib
from quorate.model.cib.crash_loops import find_crash_loops
from quorate.model.sentences import Sentence, say

from ..backends import Backend
from ..failure import CommandFailed
from .awaited_change import AwaitedChange


class Outcome(msgspec.Struct, frozen=True, kw_only=True):
    """The messages with which a waiting command ends."""

    places: tuple[Sentence, ...] = ()
    problems: tuple[Sentence, ...] = ()


class _Place(msgspec.Struct, frozen=True):
    nodes: tuple[str, ...]
    promoted_nodes: tuple[str, ...]
    is_managed: bool


def service_by_name(cluster: Cluster) -> dict[str, str]:
    """Return the id of the top-level resource for the configured id of each resource."""
    return {_name_of(rsc): rsc.top_with_bundle.id for rsc in cluster.all_resources}


def changed_services(change: AwaitedChange, cib: Cib, now: int) -> set[str]:
    """Return the services that the command has named, or whose definitions or constraints it has changed."""
    names = set(change.names)
    if change.before is not None:
        old, new = _definitions(change.before), _definitions(cib)
        for xml in old.keys() ^ new.keys():
            elements = (old[xml] if xml in old else new[xml]).iter()
            names |= {element.get(key, "") for element in elements for key in ("id", "rsc", "first", "then")}
    services = service_by_name(unpack(cib.root, now))
    return {services[name] for name in names if name in services}


def read_outcome(backend: Backend, change: AwaitedChange, now: int) -> Outcome:
    """Return how the services that a change touched are now."""
    try:
        status, cib = backend.status(cib=False), backend.cib()
    except CommandFailed as failure:
        return Outcome(places=(say("result.unknown", why=failure.message),))
    if cib.root.find("status/node_state") is None:  # ACLs hide it, and unknown is not stopped.
        return Outcome(places=(say("result.hidden"),))
    cluster = unpack(cib.root, now)
    services, places = service_by_name(cluster), _places(cluster)
    old_places = {} if change.before is None else _places(unpack(change.before.root, now))
    named_ids = {services[name] for name in change.names if name in services}
    changed_ids = changed_services(change, cib, now)
    touched_ids = changed_ids | {
        id
        for id in places
        if places[id] != old_places.get(id) or (not named_ids and _runs_on(places[id], change.emptied_nodes))
    }
    looping_ids = {services.get(loop.resource.partition(":")[0], "") for loop in find_crash_loops(cib.root, now)}
    problems: list[Sentence] = []
    for point in summarize_health(cib, now, status):
        ids = {services.get(name.partition(":")[0], name) for name in point.services} or touched_ids
        # A change of a node or of a cluster option concerns every service.
        is_concerned = not changed_ids or bool(ids & (touched_ids | looping_ids))
        if (point.is_service_down or point.is_crash_loop) and is_concerned:
            problems.append(format_point_with_command(point, now))
            for id in ids:  # What the CIB records of a service that is down may be out of date.
                places.pop(id, None)
    places = {id: place for id, place in places.items() if id in touched_ids}
    for id in places:
        if id in named_ids or not named_ids:
            problems += _unmet_requests(id, places[id], change)
    return Outcome(places=tuple(_format_places(places)), problems=tuple(problems))


def _name_of(rsc: Resource) -> str:
    return rsc.id.partition(":")[0]


def _definitions(cib: Cib) -> dict[bytes, etree._Element]:
    sections = (cib.configuration.iterfind(f"{name}/*") for name in ("resources", "constraints"))
    return {etree.tostring(element, with_tail=False): element for section in sections for element in section}


def _places(cluster: Cluster) -> dict[str, dict[str, _Place]]:
    """Return where each primitive of each service runs. For a bundle, these are the hosts of its containers."""
    places: dict[str, dict[str, _Place]] = {}
    for top in cluster.resources:
        instances: dict[str, list[Resource]] = {}
        if top.bundle is not None:
            instances[top.id] = [replica.container for replica in top.bundle.replicas]
        for part in primitives(top) if top.bundle is None else ():
            instances.setdefault(_name_of(part), []).append(part)
        if not top.removed:
            places[top.id] = {
                name: _Place(
                    _nodes_of(parts),
                    _nodes_of([part for part in parts if part.role is Role.PROMOTED]),
                    all(part.managed for part in parts),
                )
                for name, parts in instances.items()
            }
    return places


def _nodes_of(parts: list[Resource]) -> tuple[str, ...]:
    return tuple(sorted({node.name for part in parts for node in part.running_on}))


def _runs_on(members: dict[str, _Place], nodes: tuple[str, ...]) -> tuple[str, ...]:
    """Return those of the nodes on which a member runs. Node names ignore case."""
    names = {name.lower() for name in nodes}
    return tuple(sorted({node for place in members.values() for node in place.nodes if node.lower() in names}))


def _unmet_requests(id: str, members: dict[str, _Place], change: AwaitedChange) -> Iterator[Sentence]:
    if change.target_node and not _runs_on(members, (change.target_node,)):
        yield say("result.not-there", name=id, node=change.target_node)
    if nodes := _runs_on(members, change.emptied_nodes):
        yield say("result.still-there", name=id, nodes=nodes)


def _format_places(places: dict[str, dict[str, _Place]]) -> Iterator[Sentence]:
    """Yield one message for each place. A service whose members are all in one place is named instead of them."""
    names_by_place: dict[_Place, list[str]] = {}
    for id, members in places.items():
        is_whole = len(set(members.values())) == 1
        for name, place in members.items():
            names_by_place.setdefault(place, []).append(id if is_whole else name)
    for place, all_names in names_by_place.items():
        names = tuple(dict.fromkeys(all_names))
        if place.promoted_nodes:
            message = say("result.promoted", names=names, nodes=place.nodes, promoted=place.promoted_nodes)
        elif place.nodes:
            message = say("result.runs", names=names, nodes=place.nodes)
        else:
            message = say("result.stopped", names=names)
        yield message if place.is_managed else say("result.unmanaged", place=message)
