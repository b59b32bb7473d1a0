"""The former reading of priorities, which ignores templates, references and defaults."""

from __future__ import annotations

from quorate.model.cib import Cib
from quorate.model.values import parse_score


def former_priority(cib: Cib, instance: str) -> int:
    """Return the `priority` meta attribute of a primitive or of its enclosing group, clone or bundle; 0 if there is
    none.
    """
    element = cib.find_id(instance.partition(":")[0])
    while element is not None and element.tag in ("primitive", "group", "clone", "master", "bundle"):
        pair = element.find("meta_attributes/nvpair[@name='priority']")
        priority = parse_score(pair.get("value")) if pair is not None else None
        if priority is not None:
            return max(0, priority)
        element = element.getparent()
    return 0
