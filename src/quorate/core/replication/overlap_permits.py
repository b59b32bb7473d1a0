"""Keeps a node from relying on an uncommitted permission to overlap: `overlap=harmless`, or a relaxed `requires`.

The other nodes may never have received the change, or forget it in a reboot, and then count on a single owner. So a new
permission is *pending* until its commit. If the view or the manager ends first, it is *suspended*
(`model/cib/uncommitted_overlaps`) until a view may commit changes again.

Source: docs/decisions/0771-a-node-without-a-disk-stays.md.
"""

from __future__ import annotations

from lxml import etree

from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.overlap import cached_overlap_declarations, overlap_sections
from quorate.model.cib.resolved import resolved
from quorate.model.cib.start_requirements import (
    REQUIRES_NOTHING,
    find_relaxed_requirements,
    has_relaxed_start_requirement,
)
from quorate.model.cib.uncommitted_overlaps import MARK_TAG

from .apply import ORIGIN

OverlapPermits = frozenset[tuple[str, str]]  # Each names a resource, and a protection that it does without.


def find_permits(cib: Cib) -> OverlapPermits:
    return cib.derived(_read_permits, *overlap_sections(cib))


def find_newly_permitted_ids(cib: Cib, former_permits: OverlapPermits) -> list[str]:
    return sorted({resource for resource, _ in find_permits(cib) - former_permits})


def build_mark_deletion(node: str) -> entries.Change:
    xml = etree.tostring(etree.Element(MARK_TAG))
    return entries.Change(
        request_id="", origin=node, client=ORIGIN, user="root", kind="delete", section="status", xml=xml
    )


def _read_permits(cib: Cib) -> OverlapPermits:
    declarations = cached_overlap_declarations(cib)
    exempt_ids = declarations.harmless_ids - declarations.restricted_ids
    requirements = _read_relaxed_requirements(cib)
    ids_by_protection = {
        "fencing": declarations.harmless_ids,
        "quorum": exempt_ids,
        "fencing before a start": exempt_ids.union(requirements),
        "quorum for a start": exempt_ids.union(name for name in requirements if REQUIRES_NOTHING in requirements[name]),
    }
    return frozenset((resource, protection) for protection, ids in ids_by_protection.items() for resource in ids)


def _read_relaxed_requirements(cib: Cib) -> dict[str, frozenset[str]]:
    if not has_relaxed_start_requirement(cib):
        return {}
    elements = cib.configuration.iter("primitive", "group", "clone", "master", "bundle")
    return {
        resource.id: values
        for resource in map(resolved(cib).resource, elements)
        if not resource.is_fence_device and (values := find_relaxed_requirements(cib, resource.id))
    }
