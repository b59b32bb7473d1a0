"""How much memory and processor time each service of a node needs, and how much memory the node has.

Each manager measures its own node (`host/services/usage`) and tells all by a private attribute, so a lost node's services can be judged by
what they needed when it was last seen well. A member of an earlier release tells nothing.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

ATTRIBUTE = "#usage"
SERVICES_MAX = 300  # that are told of, the largest first: an attribute is no place for more


class ServiceUsage(msgspec.Struct, frozen=True, kw_only=True):
    """What one service needs. `memory_mib` at present, `peak_mib` the most within the last day. `cpu_percent`: of one processor, in the
    last minute."""

    name: str
    memory_mib: int
    peak_mib: int
    cpu_percent: int = 0


class NodeUsage(msgspec.Struct, frozen=True, kw_only=True):
    """The memory and processors of a node, and what its services need. `others_mib`: what all else on the node needs. What the kernel could
    free at once is not counted anywhere."""

    node: str
    total_mib: int
    others_mib: int
    cpus: int = 1
    services: tuple[ServiceUsage, ...] = ()


def written(usage: NodeUsage) -> str:
    """The usage as an attribute's value."""
    largest = sorted(usage.services, key=lambda each: (-each.peak_mib, -each.cpu_percent, each.name))[:SERVICES_MAX]
    told = (f"{each.name}={each.memory_mib}/{each.peak_mib}/{each.cpu_percent}" for each in largest)
    return " ".join((f"{usage.total_mib}/{usage.others_mib}/{usage.cpus}", *told))


def read(node: str, text: str) -> NodeUsage | None:
    """The usage in an attribute's value; None if it says nothing that this release understands."""
    first, *rest = text.split() or [""]
    if (whole := _numbers(first)) is None:
        return None
    return NodeUsage(node=node, total_mib=whole[0], others_mib=whole[1], cpus=whole[2], services=tuple(_services(rest)))


def _services(words: Iterable[str]) -> Iterable[ServiceUsage]:
    for word in words[:SERVICES_MAX] if isinstance(words, list) else words:
        name, _, numbers = word.rpartition("=")
        if name and (found := _numbers(numbers)) is not None:
            yield ServiceUsage(name=name, memory_mib=found[0], peak_mib=found[1], cpu_percent=found[2])


def _numbers(text: str) -> tuple[int, int, int] | None:
    """The three numbers of `1/2/3`, or None. What a newer release may add behind them is passed over."""
    parts = text.split("/")
    if len(parts) < 3 or not all(part.isascii() and part.isdecimal() and len(part) < 16 for part in parts[:3]):
        return None
    one, two, three = map(int, parts[:3])
    return one, two, three
