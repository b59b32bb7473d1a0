"""The memory and CPU time that each service on a node uses, and the node's capacity.

Each node's manager measures its own node (`host/services/usage`) and publishes the result in a private node attribute.
The needs of a lost node's services can then be estimated from its last report.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

ATTRIBUTE = "#usage"
SERVICES_MAX = 300  # only the largest are reported, to keep the attribute small


class ServiceUsage(msgspec.Struct, frozen=True, kw_only=True):
    """The resource usage of one service."""

    name: str
    memory_mib: int  # the current value
    peak_mib: int  # the maximum within the last day
    cpu_percent: int = 0  # percent of one CPU, over the last minute


class NodeUsage(msgspec.Struct, frozen=True, kw_only=True):
    """The memory and CPUs of a node, and the usage of its services. Memory that the kernel could free at once is not
    counted.
    """

    node: str
    total_mib: int
    non_service_mib: int = msgspec.field(name="others_mib")  # the memory used by everything except the services
    cpus: int = 1
    services: tuple[ServiceUsage, ...] = ()


def format_usage(usage: NodeUsage) -> str:
    """Return the usage as the value of the attribute."""
    largest_services = sorted(
        usage.services, key=lambda service: (-service.peak_mib, -service.cpu_percent, service.name)
    )[:SERVICES_MAX]
    entries = (
        f"{service.name}={service.memory_mib}/{service.peak_mib}/{service.cpu_percent}" for service in largest_services
    )
    return " ".join((f"{usage.total_mib}/{usage.non_service_mib}/{usage.cpus}", *entries))


def parse_usage(node: str, text: str) -> NodeUsage | None:
    """Return the usage in a value of the attribute, or None if this release cannot parse it."""
    totals_text, *service_entries = text.split() or [""]
    if (totals := _parse_triple(totals_text)) is None:
        return None
    return NodeUsage(
        node=node,
        total_mib=totals[0],
        non_service_mib=totals[1],
        cpus=totals[2],
        services=tuple(_parse_services(service_entries)),
    )


def _parse_services(entries: Iterable[str]) -> Iterable[ServiceUsage]:
    for entry in entries[:SERVICES_MAX] if isinstance(entries, list) else entries:
        name, _, numbers = entry.rpartition("=")
        if name and (values := _parse_triple(numbers)) is not None:
            yield ServiceUsage(name=name, memory_mib=values[0], peak_mib=values[1], cpu_percent=values[2])


def _parse_triple(text: str) -> tuple[int, int, int] | None:
    """Return the three numbers of `1/2/3`, or None. Further fields, which a newer release may add, are ignored."""
    parts = text.split("/")
    if len(parts) < 3 or not all(part.isascii() and part.isdecimal() and len(part) < 16 for part in parts[:3]):
        return None
    first, second, third = map(int, parts[:3])
    return first, second, third
