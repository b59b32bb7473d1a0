"""The former priority of a resource, by which the loads of a fence race are counted."""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.values import parse_score


def resource_priority(cib: Cib, instance: str) -> int:
    """Return the priority as releases up to 0.2.0 read it: without templates, references and defaults."""
    element = cib.find_id(instance.partition(":")[0])
    while element is not None and element.tag in ("primitive", "group", "clone", "master", "bundle"):
        pair = element.find("meta_attributes/nvpair[@name='priority']")
        priority = parse_score(pair.get("value")) if pair is not None else None
        if priority is not None:
            return max(0, priority)
        element = element.getparent()
    return 0
