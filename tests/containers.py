"""Measures every container that can be reached from an object, so that a test finds a growing table without naming it."""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterator

from lxml import etree


def measure_containers(root: object) -> Counter[str]:
    """Return the number of entries by the attribute that holds them, as "Class.attribute". XML counts by its tags."""
    sizes: Counter[str] = Counter()
    visited: dict[int, object] = {}
    pending: deque[tuple[str, object]] = deque([("", root)])
    while pending:
        name, value = pending.popleft()
        if id(value) in visited:
            continue
        visited[id(value)] = value
        if isinstance(value, (dict, list, set, frozenset, deque, tuple)):
            sizes[name] += len(value)
            pending += ((name, entry) for entry in (value.values() if isinstance(value, dict) else value))
        elif isinstance(value, bytearray):
            sizes[name] += len(value)
        elif etree.iselement(value):
            if value.tag == "cib":
                sizes.update(f"<{element.tag}>" for element in value.iter())
        elif type(value).__module__.startswith("quorate."):
            pending += ((f"{type(value).__name__}.{field}", getattr(value, field, None)) for field in _fields(value))
    return sizes


def find_growing(*samples: Counter[str]) -> dict[str, list[int]]:
    """Return the sizes of the containers that have grown from each sample to the next."""
    series = {name: [sample[name] for sample in samples] for name in samples[-1]}
    return {name: sizes for name, sizes in series.items() if sizes == sorted(set(sizes))}


def _fields(value: object) -> Iterator[str]:
    yield from getattr(value, "__dict__", ())
    for base in type(value).__mro__:
        yield from vars(base).get("__slots__", ())
