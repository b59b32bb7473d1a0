"""The conditions for a takeover, each of them a fencing *method*.

Decided here: whether what an absent node may have held is free for certain. Not decided here: who may act (quorum), how
a condition is brought about (fencing), what is then started (scheduler).

An absent node is *settled* by exactly one method; anything else, silence above all, is "unknown", and unknown is never
"stopped". Arbiters join this table as methods of their own.
"""

from __future__ import annotations

import enum
from collections.abc import Iterator

from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.cib.holdings import held
from quorate.model.cib.nvpairs import ordered_sets, pair_value
from quorate.model.time import parse_interval_ms
from quorate.model.values import is_true


class Presence(enum.Enum):
    """What the replicated state knows of a node."""

    UNSEEN = "unseen"  # configured; no sign of it since this cluster started
    JOINING = "joining"  # its manager is a member that does not hold the view's state yet
    ONLINE = "online"  # a synced member
    GRACED = "graced"  # node up, manager gone, its grace has not run out
    LOST = "lost"  # gone without a word, or its grace ran out: owes fencing
    DOWN = "down"  # power off confirmed by a device, or by the operator's hand
    LEFT = "left"  # left after a committed shutdown, emptied
    HOLDING = "holding"  # left after a committed shutdown while something ran on: its history says what
    LAPSED = "lapsed"  # taken for off by the operator's standing word or by a lease that ran out


class Method(enum.Enum):
    """How an absent node was settled."""

    POWER = "power"
    CLEAN = "clean"
    LAPSE = "lapse"


_METHODS = {Presence.DOWN: Method.POWER, Presence.LEFT: Method.CLEAN, Presence.LAPSED: Method.LAPSE}


def settled_by(presence: Presence) -> Method | None:
    """The method by which a node of this presence is certainly without its resources; None while that is unknown."""
    return _METHODS.get(presence)


def is_present(presence: Presence) -> bool:
    """Counted as here: nothing of it may be taken over, and nothing needs to be."""
    return presence in (Presence.ONLINE, Presence.JOINING, Presence.GRACED)


def blocks_takeover(presence: Presence) -> bool:
    """Absent and not settled: whatever it held may still be in use. Of a node that left while something ran on it is known exactly
    what that is; the scheduler keeps that, and that alone, from being started elsewhere."""
    return not is_present(presence) and settled_by(presence) is None and presence is not Presence.HOLDING


def writes_no_more(presence: Presence) -> bool:
    """Whether an absent node's replica of the log certainly takes part in nothing until it has said hello again."""
    return settled_by(presence) is not None or presence is Presence.HOLDING


# How long the stops of a node may take by the configuration.

STOP_MS_DEFAULT = 20_000  # Pacemaker's default for an operation without a timeout


def operations_of(cib: Cib, primitive: Element) -> Iterator[Element]:
    """The `op` elements of a primitive, then those of its template."""
    template = cib.find_id(name) if (name := primitive.get("template")) else None
    for holder in (primitive, template):
        for operations in holder.iterchildren("operations") if holder is not None else ():
            reference = operations.get("id-ref")
            source = cib.find_id(reference) if reference else operations
            yield from source.iterchildren("op") if source is not None else ()


def stop_ms(cib: Cib, resource: str) -> int:
    """How long the stop of a primitive, or of an instance of it, may take."""
    primitive = cib.find_id(resource.partition(":")[0])
    defaults = cib.section("op_defaults")
    sets = ordered_sets(defaults, "meta_attributes") if defaults is not None else []
    default = parse_interval_ms(pair_value(sets, "timeout"), STOP_MS_DEFAULT) or STOP_MS_DEFAULT
    for operation in operations_of(cib, primitive) if primitive is not None else ():
        if operation.get("name") == "stop" and (texts := _timeouts(operation)):
            return max(parse_interval_ms(text, default) or default for text in texts)
    return default


def _timeouts(operation: Element) -> list[str]:
    """The time-outs of an operation: its own, and those in its meta attributes, whatever rules they stand under."""
    inside = operation.iterfind("meta_attributes/nvpair")
    found = [operation.get("timeout"), *(pair.get("value") for pair in inside if pair.get("name") == "timeout")]
    return [text for text in found if text]


def _services(cib: Cib) -> Iterator[str]:
    """Yield the ids of the primitives that are not fence devices."""
    resources = cib.section("resources")
    for primitive in resources.iter("primitive") if resources is not None else ():
        if primitive.get("class") != "stonith":
            yield primitive.get("id", "")


def longest_stop_ms(cib: Cib) -> int:
    """Return the longest time that one stop may take. The default counts only for a stop that has no other timeout."""
    return max((stop_ms(cib, resource) for resource in _services(cib)), default=0)


def stop_limit_ms(cib: Cib) -> int:
    """Return the longest timeout that is written for a stop or demotion, and at least the default.

    Releases without promises give a node this time for all of its stops."""
    longest = 0
    resources = cib.section("resources")
    for operation in resources.iter("op") if resources is not None else ():
        if operation.get("name") in ("stop", "demote"):
            longest = max([longest, *(parse_interval_ms(text, STOP_MS_DEFAULT) or 0 for text in _timeouts(operation))])
    defaults = cib.section("op_defaults")
    for pair in defaults.iter("nvpair") if defaults is not None else ():
        if pair.get("name") == "timeout":
            longest = max(longest, parse_interval_ms(pair.get("value"), STOP_MS_DEFAULT) or 0)
    return max(longest, STOP_MS_DEFAULT)


def clean_stop_ms(cib: Cib) -> int:
    """Return how long a node gets to stop its services: the sum of their stop timeouts, and at most `stop_limit_ms`."""
    limit_ms, total_ms = stop_limit_ms(cib), 0
    resources = cib.section("resources")
    if resources is None:
        return 0
    if _stops_in_several_steps(resources):
        return limit_ms
    for resource in _services(cib):
        total_ms += stop_ms(cib, resource)
        if total_ms >= limit_ms:
            return limit_ms
    return total_ms


def _stops_in_several_steps(resources: Element) -> bool:
    """Return whether a demotion, a notification or the end of a container may come on top of a resource's stop."""
    pairs = (pair for clone in resources.iter("clone") for pair in clone.iterfind("meta_attributes/nvpair"))
    has_steps = any(pair.get("name") in ("promotable", "notify") and is_true(pair.get("value")) for pair in pairs)
    return has_steps or next(resources.iter("master", "bundle"), None) is not None


def all_stops_ms(cib: Cib, node: str) -> int:
    """How long this node may take to stop what it holds: it stops one after the other."""
    return max(stop_limit_ms(cib), sum(stop_ms(cib, resource) for resource in held(cib, node)))
