"""Corrects what a client's change has left of the cluster's nodes in the CIB.

The scheduler knows the nodes only from the CIB. It does not fence a lost node that is missing there, and takes an
element with another node's ID for that node.
"""

from __future__ import annotations

import copy

from lxml import etree

from quorate.core.quorum.conditions import Presence
from quorate.model.cib import Cib, status
from quorate.model.cib.document import Element
from quorate.model.node_names import canonical_name
from quorate.model.settings.agreed import is_configured_node

from .apply import write_node_state
from .state import ReplicatedState

_LISTED_PRESENCES = (Presence.ONLINE, Presence.IN_GRACE_PERIOD, Presence.LOST, Presence.LEFT_WITH_SERVICES)
_UNFENCED_PRESENCES = (Presence.LOST, Presence.PRESUMED_OFF)


def list_nodes(section: Element) -> list[tuple[str, str]]:
    """Return the name and the ID of each element of a `nodes` section."""
    return [(node.get("uname", ""), node.get("id", "")) for node in section.iterchildren("node")]


def correct_node_section(state: ReplicatedState, presences: tuple[Presence, ...] = _LISTED_PRESENCES) -> Element | None:
    """Return a `nodes` section that identifies every node with one of these presences, or None if the CIB's does."""
    section = state.cib.section("nodes")
    if section is None:
        section = etree.Element("nodes")
    listed_nodes = list_nodes(section)
    ids = {name: str(record.id) for name, record in sorted(state.nodes.items()) if record.id}
    known_ids = set(ids.values())
    if sorted([(name, id if id in known_ids else ids.get(name, id)) for name, id in listed_nodes]) == list(ids.items()):
        return None
    ids = {name: id for name, id in ids.items() if is_configured_node(state.cib, name)}
    section = copy.deepcopy(section)
    elements = _match_elements(section, ids)
    are_ids_mixed = any(ids[name] != node.get("id") in ids.values() for name, node in elements.items())
    for name, id in ids.items():
        if name in elements:
            elements[name].attrib.update({"id": id, "uname": name} if are_ids_mixed else {"uname": name})
        elif state.presence(name) in presences:
            etree.SubElement(section, "node", {"id": id, "uname": name})
    return None if list_nodes(section) == listed_nodes else section


def _match_elements(section: Element, ids: dict[str, str]) -> dict[str, Element]:
    """Return each node's element, and remove its duplicates. The exact name counts first, then any case, then the ID."""
    names_by_id = {id: name for name, id in ids.items()}
    matches = []
    for node in section.iterchildren("node"):
        name = canonical_name(node.get("uname", ""), ids)
        if node.get("type") == "remote":
            continue
        if name in ids:
            matches.append((0 if name == node.get("uname") else 1, name, node))
        elif (id := node.get("id", "")) in names_by_id:
            matches.append((2, names_by_id[id], node))
    elements: dict[str, Element] = {}
    for _, name, node in sorted(matches, key=lambda match: match[0]):
        if elements.setdefault(name, node) is not node:
            section.remove(node)
    return elements


def with_true_nodes(state: ReplicatedState) -> Cib:
    """Return the CIB for the scheduler, which may run before a correction is in the log, or where none may be written."""
    # After a restart of the cluster, nothing proves that a node which `crm_node --remove` has deleted is still off.
    section = correct_node_section(state, (*_LISTED_PRESENCES, Presence.UNSEEN))
    forgotten_names = [
        name
        for name, record in sorted(state.nodes.items())
        if record.id and record.presence in _UNFENCED_PRESENCES and status.find_node_state(state.cib, name) is None
    ]
    if section is None and not forgotten_names:
        return state.cib
    corrected = ReplicatedState(cib=state.cib.copy(), nodes=state.nodes)
    if section is not None and (former_section := corrected.cib.section("nodes")) is not None:
        corrected.cib.configuration.replace(former_section, section)
        corrected.cib.invalidate_caches()
    for name in forgotten_names:
        write_node_state(corrected, name)
    return corrected.cib
