"""Recognizes the changes with which agents keep their own records, such as the state of a replica.

A pair accepts them with one working disk (docs/decisions/0966-one-disk-stores-an-agents-attribute.md).
"""

from __future__ import annotations

from lxml import etree

from quorate.model import entries
from quorate.model.cib import Cib, CibError
from quorate.model.cib.document import parse_fragment
from quorate.model.options import CLUSTER_OPTIONS_BY_NAME

from .guard import INTERNAL_SET_IDS

# By section: the elements from the section down to a value.
_PATHS = {
    "nodes": ["nodes", "node", "instance_attributes", "nvpair"],
    "crm_config": ["crm_config", "cluster_property_set", "nvpair"],
}
_CLUSTER_NAMES = frozenset({"standby", "maintenance", "terminate", *CLUSTER_OPTIONS_BY_NAME})


def is_agent_attribute(cib: Cib, entry: entries.Entry) -> bool:
    """Return whether the entry sets or deletes one node attribute or property as `crm_attribute` does, and that is no
    option of the cluster.
    """
    if not isinstance(entry, entries.Change) or entry.kind not in ("modify", "delete") or entry.xpath is not None:
        return False
    if (path := _PATHS.get(entry.section or "")) is None:
        return False
    try:
        *parents, pair = parse_fragment(entry.xml or b"").iter()
    except CibError:
        return False  # The change is refused when it is applied.
    former_pair = cib.find_id(pair.get("id", ""))
    if former_pair is not None and not _is_agent_pair(former_pair):
        return False
    if entry.kind == "delete":
        return not parents and pair.tag == "nvpair" and former_pair is not None
    return (
        [element.tag for element in (*parents, pair)] == path
        and all(set(parent.keys()) <= {"id"} for parent in parents)
        and _is_agent_pair(pair)
    )


def _is_agent_pair(pair: etree._Element) -> bool:
    name = pair.get("name")
    is_internal = any(parent.get("id") in INTERNAL_SET_IDS for parent in pair.iterancestors())
    return pair.tag == "nvpair" and name is not None and name not in _CLUSTER_NAMES and not is_internal
