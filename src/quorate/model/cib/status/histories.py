"""Find and create the history of a resource on a node, which is an `lrm_resource`."""

from __future__ import annotations

from lxml import etree

from ..document import Cib, Element, detach
from ..status_marks import clear_possibly_running
from .elements import compile_query, set_if_changed
from .nodes import ensure_node_state, find_node_state

HISTORY_CACHE_SIZE_MAX = 20_000


# The first predicate finds an absence four times as fast as the second, and each first probe asks for several.
_resource_by_id = compile_query("lrm/lrm_resources[lrm_resource/@id=$id]/lrm_resource[@id=$id]")


def ensure_history(cib: Cib, node: str, resource: str, agent_class: str, provider: str | None, agent: str) -> Element:
    state = ensure_node_state(cib, node)
    history = _lookup_history(cib, state, node, resource)
    if history is not None:
        clear_possibly_running(history)
        set_if_changed(history, "type", agent)
        set_if_changed(history, "class", agent_class)
        set_if_changed(history, "provider", provider)
        return history
    history = etree.SubElement(_ensure_lrm_resources(state, node), "lrm_resource", id=resource, type=agent)
    history.set("class", agent_class)
    if provider:
        history.set("provider", provider)
    _cache_history(cib, node, resource, history)
    return history


def _ensure_lrm_resources(state: Element, node: str) -> Element:
    lrm = state.find("lrm")
    if lrm is None:
        lrm = etree.Element("lrm", id=state.get("id", node))
        state.insert(0, lrm)  # It comes before the transient attributes.
    resources = lrm.find("lrm_resources")
    return etree.SubElement(lrm, "lrm_resources") if resources is None else resources


def put_history(cib: Cib, node: str, history: Element) -> Element:
    """Replace a node's history of a resource with `history`, an `lrm_resource`."""
    state = ensure_node_state(cib, node)
    existing = _lookup_history(cib, state, node, history.get("id", ""))
    if existing is not None:
        detach(existing)
    _ensure_lrm_resources(state, node).append(history)
    return history


def find_history(cib: Cib, node: str, resource: str) -> Element | None:
    """Return a node's history of a resource, an `lrm_resource`, or None."""
    state = find_node_state(cib, node)
    return None if state is None else _lookup_history(cib, state, node, resource)


def _lookup_history(cib: Cib, state: Element, node: str, resource: str) -> Element | None:
    """Return a node's history of a resource from the cache if that is still valid, or else by searching the node's
    resources.
    """
    cached = cib.history_cache.get((node, resource))
    if cached is not None and cached.get("id") == resource:
        resources = cached.getparent()
        lrm = resources.getparent() if resources is not None else None
        if lrm is not None and lrm.getparent() is state:
            return cached
    matches = _resource_by_id(state, id=resource)
    if not matches:
        cib.history_cache.pop((node, resource), None)
        return None
    _cache_history(cib, node, resource, matches[0])
    return matches[0]


def _cache_history(cib: Cib, node: str, resource: str, found: Element) -> None:
    if len(cib.history_cache) >= HISTORY_CACHE_SIZE_MAX:
        cib.history_cache.clear()
    elif len(cib.history_cache).bit_count() == 1:  # Each doubling frees the XML of the histories that were deleted.
        cib.history_cache = {
            key: history for key, history in cib.history_cache.items() if cib.root in history.iterancestors()
        }
    cib.history_cache[(node, resource)] = found
