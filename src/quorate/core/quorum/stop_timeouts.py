"""Computes how long a node's resources may take to stop, according to their configured timeouts.

A node that loses quorum stops its services. These times say how long it must be given for that before it self-fences,
or before the other nodes assume that it has finished.
"""

from __future__ import annotations

from collections.abc import Iterator

from quorate.model.cib import Cib
from quorate.model.cib.document import Element
from quorate.model.cib.holdings import possibly_active_resources
from quorate.model.cib.nvpairs import ordered_sets, pair_value
from quorate.model.time import parse_interval_ms
from quorate.model.values import is_true

STOP_MS_DEFAULT = 20_000  # Pacemaker's default for an operation without a timeout


def operations_of(cib: Cib, primitive: Element) -> Iterator[Element]:
    """Yield the `op` elements of a primitive, then those of its template."""
    template = cib.find_id(name) if (name := primitive.get("template")) else None
    for element in (primitive, template):
        for operations in element.iterchildren("operations") if element is not None else ():
            reference = operations.get("id-ref")
            source = cib.find_id(reference) if reference else operations
            yield from source.iterchildren("op") if source is not None else ()


def stop_timeout_ms(cib: Cib, resource: str) -> int:
    """Return how long the stop of a primitive, or of one of its instances, may take."""
    primitive = cib.find_id(resource.partition(":")[0])
    defaults = cib.section("op_defaults")
    sets = ordered_sets(defaults, "meta_attributes") if defaults is not None else []
    default_ms = parse_interval_ms(pair_value(sets, "timeout"), STOP_MS_DEFAULT) or STOP_MS_DEFAULT
    for operation in operations_of(cib, primitive) if primitive is not None else ():
        if operation.get("name") == "stop" and (texts := _timeouts(operation)):
            return max(parse_interval_ms(text, default_ms) or default_ms for text in texts)
    return default_ms


def _timeouts(operation: Element) -> list[str]:
    """Return an operation's timeouts: its own, and those in its meta attributes, regardless of any rules."""
    pairs = operation.iterfind("meta_attributes/nvpair")
    values = [operation.get("timeout"), *(pair.get("value") for pair in pairs if pair.get("name") == "timeout")]
    return [text for text in values if text]


def _service_ids(cib: Cib) -> Iterator[str]:
    """Yield the ids of the primitives that are not fence devices."""
    resources = cib.section("resources")
    for primitive in resources.iter("primitive") if resources is not None else ():
        if primitive.get("class") != "stonith":
            yield primitive.get("id", "")


def longest_stop_ms(cib: Cib) -> int:
    """Return the longest time that one stop may take. The default counts only for a stop that has no other timeout."""
    return max((stop_timeout_ms(cib, resource) for resource in _service_ids(cib)), default=0)


def longest_configured_stop_ms(cib: Cib) -> int:
    """Return the longest timeout that is configured for a stop or a demotion, and at least the default.

    Older quorate versions allow a node this much time for all of its stops together.
    """
    longest_ms = 0
    resources = cib.section("resources")
    for operation in resources.iter("op") if resources is not None else ():
        if operation.get("name") in ("stop", "demote"):
            longest_ms = max(
                [longest_ms, *(parse_interval_ms(text, STOP_MS_DEFAULT) or 0 for text in _timeouts(operation))]
            )
    defaults = cib.section("op_defaults")
    for pair in defaults.iter("nvpair") if defaults is not None else ():
        if pair.get("name") == "timeout":
            longest_ms = max(longest_ms, parse_interval_ms(pair.get("value"), STOP_MS_DEFAULT) or 0)
    return max(longest_ms, STOP_MS_DEFAULT)


def clean_stop_ms(cib: Cib) -> int:
    """Return how long a node gets to stop its services: the sum of their stop timeouts, and at most
    `longest_configured_stop_ms`.
    """
    limit_ms, total_ms = longest_configured_stop_ms(cib), 0
    resources = cib.section("resources")
    if resources is None:
        return 0
    if _stops_in_several_steps(resources):
        return limit_ms
    for resource in _service_ids(cib):
        total_ms += stop_timeout_ms(cib, resource)
        if total_ms >= limit_ms:
            return limit_ms
    return total_ms


def _stops_in_several_steps(resources: Element) -> bool:
    """Return whether stopping a resource may also involve a demotion, a notification or the stop of a container."""
    pairs = (pair for clone in resources.iter("clone") for pair in clone.iterfind("meta_attributes/nvpair"))
    has_steps = any(pair.get("name") in ("promotable", "notify") and is_true(pair.get("value")) for pair in pairs)
    return has_steps or next(resources.iter("master", "bundle"), None) is not None


def sequential_stop_ms(cib: Cib, node: str) -> int:
    """Return how long a node may take to stop all its resources, one after another."""
    return max(
        longest_configured_stop_ms(cib),
        sum(stop_timeout_ms(cib, resource) for resource in possibly_active_resources(cib, node)),
    )
