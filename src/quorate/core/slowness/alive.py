"""Whether a service is only slow: its clients have answers, and what its monitor waited for is no fault of the service.

A disk that has stopped is one, though the service may go on answering from its memory: another node can serve, this one cannot.
"""

from __future__ import annotations

from quorate.model.agents.waits import Look
from quorate.model.cib import Cib
from quorate.model.cib.nvpairs import ordered_sets, pair_value

from . import storage
from .cause import Cause

ANSWERED_MS = 5_000  # not longer ago
OPTION, TELL = "on-slow", "tell"
_SLOW = frozenset(
    {"no-processor", "busy", "no-memory", "no-memory-in-group", "swapped", "disk", "page", "sync", "lock", "database-lock", "name-server"}
)
_STOPPED_STORAGE = frozenset({"disk-silent", "disk-suspended", "file-system-frozen", "file-system", "server-of-files"})


def is_alive(look: Look, found: Cause) -> bool:
    if found.code not in _SLOW or not 0 <= look.answered_ms <= ANSWERED_MS:
        return False
    waiting = [storage.cause(each, look) for each in look.processes if each.states.strip("-") and set(each.states) <= {"D", "-"}]
    return not any(each is not None and each.code in _STOPPED_STORAGE for each in waiting)


def only_tells(cib: Cib, resource: str) -> bool:
    """Whether a resource has `on-slow=tell`: by its own configuration, its template, what it is in, or the defaults of all."""
    primitive = found if (found := cib.configured(resource)) is not None else cib.configured(resource.rpartition(":")[0])
    if primitive is None:
        return False
    around = [each for each in primitive.iterancestors() if each.tag in ("group", "clone", "master", "bundle")]
    for holder in (primitive, cib.find_id(primitive.get("template", "")), *around, cib.section("rsc_defaults")):
        value = pair_value(ordered_sets(holder, "meta_attributes"), OPTION) if holder is not None else None
        if value is not None:
            return value == TELL
    return False
