"""The mark in the status section that suspends `overlap=harmless` and a relaxed `requires` for some resources.

It names those that got the attribute by a change which the other nodes may lack (`core/replication/overlap_permits`).
"""

from __future__ import annotations

from lxml import etree

from .document import Cib, Element, detach, element_xpath

MARK_TAG = "uncommitted_overlaps"  # docs/dev/stored-formats.md
_find_marks = element_xpath(f"status/{MARK_TAG}")


def read_suspended_ids(root: Element) -> frozenset[str]:
    marks = _find_marks(root)
    return frozenset(marks[0].get("resources", "").split() if marks else ())


def write_suspended_ids(cib: Cib, ids: frozenset[str] = frozenset()) -> None:
    """Replace the mark. Without `ids`, remove it."""
    if ids == read_suspended_ids(cib.root):
        return
    for mark in _find_marks(cib.root):
        detach(mark)
    if ids:
        etree.SubElement(cib.status, MARK_TAG, resources=" ".join(sorted(ids)))
    cib.note_configuration_change()  # The cached declarations depend on the mark.
