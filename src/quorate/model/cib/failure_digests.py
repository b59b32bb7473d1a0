"""Prepares the CIB of a running cluster for tools that explain why a failed service stays down."""

from __future__ import annotations

from collections.abc import Iterator

from .document import Cib, Element


def without_failure_digests(cib: Cib) -> Cib:
    """Return the CIB of a running cluster in a form in which no failure seems to be followed by a parameter change.

    The cluster clears a failure at once after a real change. But a parameter that ACLs hide looks like one for ever.
    """
    if not any(_failure_digests(cib)):
        return cib
    cib = cib.copy()
    for record, name in list(_failure_digests(cib)):
        del record.attrib[name]
    return cib


def _failure_digests(cib: Cib) -> Iterator[tuple[Element, str]]:
    for record in cib.root.iter("lrm_rsc_op"):
        if record.get("id", "").endswith("_last_failure_0"):
            yield from ((record, name) for name in ("op-digest", "op-restart-digest") if name in record.attrib)
