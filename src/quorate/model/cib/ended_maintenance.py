"""The configuration as it will be once all maintenance has ended, for predictions that must look beyond it."""

from __future__ import annotations

import copy

from lxml import etree

from quorate.model.values import is_true

from .document import Cib

_NORMAL_VALUES = {"maintenance": False, "maintenance-mode": False, "is-managed": True}


def cib_without_maintenance(cib: Cib) -> etree._Element | None:
    """Return a copy of the CIB in which everything is managed, or None if it already is."""
    root, is_changed = copy.deepcopy(cib.root), False
    for pair in root.iter("nvpair"):
        normal = _NORMAL_VALUES.get(pair.get("name", ""))
        if normal is not None and is_true(pair.get("value") or "", normal) != normal:
            pair.set("value", str(normal).lower())
            is_changed = True
    return root if is_changed else None
