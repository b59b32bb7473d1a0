"""The faults for which a node skips a turn, by the rules of releases up to 0.3.0."""

from __future__ import annotations

from quorate.core.arbitration.own_carrier import CarrierView
from quorate.model.cib import Cib
from quorate.model.cib.private import get_any_attribute

# A node of 0.3.0 or earlier sets this private attribute while a link is down. Its peer then expects it to skip a turn.
FAULTY_LINKS_ATTRIBUTE = "#faulty-links"


def has_reported_fault(cib: Cib, node: str) -> bool:
    return get_any_attribute(cib, node, FAULTY_LINKS_ATTRIBUTE) is not None


def has_own_fault(node: str, carrier: CarrierView, cib: Cib, now: int) -> bool:
    """Return whether any heartbeat link is dead. The peer counts the same, or the passive node would overtake the active one."""
    return carrier.has_faulty_link(now) or has_reported_fault(cib, node)
