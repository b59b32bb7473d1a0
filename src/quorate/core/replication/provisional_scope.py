"""Decides whether two configurations differ only in what a partition may change provisionally.

Source: docs/decisions/0810-provisional-changes.md.
"""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from quorate.model.cib import Cib
from quorate.model.cib.document import Element, attributes_of
from quorate.model.cib.fencing_needs import is_free_of_data
from quorate.model.fencing.scope import find_fencing_elements

from .state import LOCAL_ATTRIBUTES

# The attributes of the root that every change of the configuration sets.
WRITE_ATTRIBUTES = ("epoch", "num_updates", "cib-last-written", "update-origin", "update-client", "update-user")
# The cluster options that only say whether and where services run. Any other option, also a future one, is protected.
_SERVICE_OPTIONS = frozenset(
    {
        "batch-limit",
        "cluster-recheck-interval",
        "last-lrm-refresh",
        "maintenance-mode",
        "node-health-base",
        "node-health-green",
        "node-health-red",
        "node-health-strategy",
        "node-health-yellow",
        "placement-strategy",
        "start-failure-is-fatal",
        "stop-all-resources",
        "symmetric-cluster",
    }
)


def changes_only_harmless_services(before: Cib, after: Cib) -> bool:
    """Return whether both configurations are free of data, and have the same nodes, fencing, quorum and ACLs."""
    return (
        is_free_of_data(before)
        and is_free_of_data(after)
        and list(_outline_protected_parts(before)) == list(_outline_protected_parts(after))
    )


def _outline_protected_parts(cib: Cib) -> Iterator[object]:
    """Yield a comparable row for each element that no provisional change may touch, and for what those refer to."""
    configuration = cib.configuration
    yield {name: value for name, value in attributes_of(cib.root) if name not in (*WRITE_ATTRIBUTES, *LOCAL_ATTRIBUTES)}
    yield sorted(sorted(attributes_of(node)) for node in configuration.iterfind("nodes/node"))
    stack = [
        *(options for options in configuration.iterfind("crm_config/*") if _has_protected_option(options)),
        *configuration.iterfind("acls/*"),
        *configuration.iterfind("nodes//nvpair[@name='terminate']"),  # This attribute asks for a fencing.
        *sorted(find_fencing_elements(cib), key=lambda element: element.get("id", "")),
    ]
    followed_ids: set[str] = set()
    while stack:
        element = stack.pop()
        children = _find_protected_children(element)
        yield element.tag, sorted(attributes_of(element)), len(children)
        stack += children
        if (id := element.get("id-ref")) and id not in followed_ids and (target := cib.find_id(id)) is not None:
            followed_ids.add(id)
            stack.append(target)


def _has_protected_option(options: Element) -> bool:
    return "id-ref" in options.attrib or any(child.tag == "nvpair" for child in _find_protected_children(options))


def _find_protected_children(element: Element) -> list[Element]:
    free_names = _SERVICE_OPTIONS if element.tag == "cluster_property_set" else ()
    return [child for child in element.iterchildren(etree.Element) if child.get("name") not in free_names]
