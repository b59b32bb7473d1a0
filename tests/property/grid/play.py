"""Plays a cell with one scheduler: the cluster starts, the resource a enters its state, and the event happens."""

from __future__ import annotations

from collections import Counter
from functools import lru_cache

from lxml import etree

from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from tests.property.drawn.cluster import NOT_RUNNING, PROMOTED
from tests.property.grid.cluster import Fact, GridCluster, Scheduler
from tests.property.grid.configuration import PREFERENCES, build_configuration, name_primitive
from tests.property.grid.table import KINDS, OPTIONS, Cell

STAGES = ("start", "state", "event")
Outcome = tuple[Counter[Fact], ...]  # by stage


def _find(cluster: GridCluster, name: str) -> etree._Element:
    return cluster.root.find(f"configuration/resources//*[@id='{name}']")


def _set_pair(cluster: GridCluster, owner: etree._Element, tag: str, name: str, value: str) -> None:
    """Add a set of its own, which outranks the others."""
    set_id = f"set-{len(cluster.root.xpath('configuration//nvpair'))}"
    owner.insert(0, etree.Element(tag, id=set_id, score=set_id.removeprefix("set-")))
    etree.SubElement(owner[0], "nvpair", id=f"{set_id}-value", name=name, value=value)
    cluster.state.cib.invalidate_caches()


def _remove(cluster: GridCluster, path: str) -> None:
    for element in cluster.root.xpath(path):
        element.getparent().remove(element)
    cluster.state.cib.invalidate_caches()


def _set_node(cluster: GridCluster, node: str, name: str) -> None:
    _set_pair(
        cluster, cluster.root.find(f"configuration/nodes/*[@uname='{node}']"), "instance_attributes", name, "true"
    )


def _find_instance(cluster: GridCluster, primitive: str) -> tuple[str, str] | None:
    """Return the node and the ID of the promoted instance, or else of the first."""
    places = [
        (rc != PROMOTED, place)
        for place, rc in cluster.agent_states.items()
        if place[1].partition(":")[0] == primitive and rc != NOT_RUNNING
    ]
    return min(places)[1] if places else None


def _find_host(cluster: GridCluster, primitive: str) -> str:
    """Return the cluster node on which a primitive or its container runs, or else n1."""
    node, _ = _find_instance(cluster, primitive) or ("n1", "")
    return node if node in PREFERENCES else _find_host(cluster, cluster.containers.get(node, node))


def _enter_state(cluster: GridCluster, cell: Cell) -> None:
    primitive = name_primitive("a", cell.a)
    if cell.state in OPTIONS:
        tag = KINDS[cell.a][0] if cell.place == "outermost" else cell.place
        owner = (
            cluster.root.find("configuration/rsc_defaults")
            if tag == "defaults"
            else next(_find(cluster, "a").iter(tag))
        )
        _set_pair(cluster, owner, "meta_attributes", *OPTIONS[cell.state])
        return
    if cell.state == "blocked":
        stop = {"id": "blocking-stop", "name": "stop", "interval": "0", "on-fail": "block"}
        etree.SubElement(_find(cluster, primitive).find("operations"), "op", stop)
        cluster.state.cib.invalidate_caches()
    cluster.failing.add((primitive, "stop" if cell.state == "blocked" else "start"))
    _apply_event(cluster, cell, "crash-a")


def _undo_state(cluster: GridCluster, cell: Cell) -> None:
    _remove(cluster, "configuration//*[starts-with(@id, 'set-')][nvpair]")
    if cluster.failing:
        cluster.failing.clear()
        cluster._log(entries.HistoryCleared(request_id="cleanup", node=None, resource=name_primitive("a", cell.a)))


def _apply_event(cluster: GridCluster, cell: Cell, event: str) -> None:
    verb, _, name = event.partition("-")
    primitive = name_primitive(name, cell.kinds[name]) if name in cell.kinds else name_primitive("a", cell.a)
    host = _find_host(cluster, primitive)
    if verb == "crash":
        if instance := _find_instance(cluster, primitive):
            cluster.crash(*instance)
    elif verb == "ban":
        ban = {"id": "ban", "rsc": name, "node": host, "score": "-INFINITY"}
        etree.SubElement(cluster.root.find("configuration/constraints"), "rsc_location", ban)
        cluster.state.cib.invalidate_caches()
    elif verb == "unban":
        _remove(cluster, "configuration/constraints/*[@id='ban']")
    elif verb == "disable":
        _set_pair(cluster, _find(cluster, name), "meta_attributes", "target-role", "Stopped")
    elif verb == "change":
        _set_pair(cluster, _find(cluster, primitive), "instance_attributes", "setting", "changed")
    elif verb == "standby":
        _set_node(cluster, host, "standby")
    elif event == "node-loss":
        cluster.set_presence(host, Presence.LOST)
    elif event == "node-maintenance":  # On its own, maintenance asks for nothing.
        _set_node(cluster, host, "maintenance")
        _apply_event(cluster, cell, "disable-b")
    elif verb == "undo":
        _undo_state(cluster, cell)
    else:
        assert event == "revoke", event
        cluster.root.find("status/tickets/ticket_state").set("granted", "false")


def _disturb_migration(cluster: GridCluster, cell: Cell) -> None:
    """If the constraints allow no migration, only the ban happens."""
    step, _, event = cell.event.partition(":")
    _apply_event(cluster, cell, "ban-a")
    cluster.settle(held_operation=step)
    for request in [each for each in cluster.state.pending_actions.values() if each.resource == "a"][:1]:
        end, _, trouble = event.partition("-")
        if trouble == "loss":
            cluster.set_presence(request.meta[f"migrate_{end}"], Presence.LOST)
        elif trouble == "maintenance":
            _set_node(cluster, request.meta[f"migrate_{end}"], "maintenance")
        else:
            _apply_event(cluster, cell, event)


@lru_cache(maxsize=8)
def _start(cell: Cell, scheduler: Scheduler) -> tuple[GridCluster, Outcome]:
    cluster = GridCluster(build_configuration(cell), scheduler)
    cluster.settle()
    return cluster, (cluster.take_facts(),)


@lru_cache(maxsize=8)
def _prepare(cell: Cell, scheduler: Scheduler) -> tuple[GridCluster, Outcome]:
    started, outcome = _start(cell._replace(state="managed", place="outermost"), scheduler)
    cluster = started.copy()
    if cell.state != "managed":
        _enter_state(cluster, cell)
        cluster.settle()
    return cluster, (*outcome, cluster.take_facts())


def play(cell: Cell, scheduler: Scheduler) -> Outcome:
    """Neighbouring cells share their first stages, which are played only once."""
    prepared, outcome = _prepare(cell._replace(event=""), scheduler)
    cluster = prepared.copy()
    if ":" in cell.event:
        _disturb_migration(cluster, cell)
    else:
        _apply_event(cluster, cell, cell.event)
    cluster.settle()
    return (*outcome, cluster.take_facts())
