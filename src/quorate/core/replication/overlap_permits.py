"""Keeps a node from relying on an uncommitted `overlap=harmless`, the permission to run beside another copy.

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
from quorate.model.cib.uncommitted_overlaps import MARK_TAG

from .apply import ORIGIN

OverlapPermits = frozenset[tuple[str, str]]  # Each names a primitive, and a protection that it does without.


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
    ids_by_protection = {
        "fencing": declarations.harmless_ids,
        "quorum": declarations.harmless_ids - declarations.restricted_ids,
    }
    return frozenset((resource, protection) for protection, ids in ids_by_protection.items() for resource in ids)
