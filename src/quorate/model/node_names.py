"""Case-insensitive node names: NODE1 and node1 are the same node, as in Pacemaker.

Node names come from constraints, fence device host lists, Corosync's files and hypervisor output, in any case. The
cluster's own output always uses the spelling of the `nodes` section.

Source: Pacemaker, lib/common/nodes.c (pcmk__find_node_in_list) and daemons/fenced/fenced_commands.c.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TypeVar, overload

from quorate.model.text.patterns import lazy_pattern

# A valid node name. Cluster, link and arbiter names follow the same rule.
NAME_PATTERN = lazy_pattern(r"[A-Za-z0-9](?:[A-Za-z0-9_.-]{0,62}[A-Za-z0-9])?")
Value = TypeVar("Value")
Default = TypeVar("Default")


def is_same_name(first: str, second: str) -> bool:
    return first == second or first.lower() == second.lower()


def canonical_name(name: str, known_names: Iterable[str]) -> str:
    """Return the name as it is spelled among the known nodes, or unchanged if it is not one of them."""
    names = tuple(known_names)
    return name if name in names else next((candidate for candidate in names if is_same_name(candidate, name)), name)


class ByNodeName(dict[str, Value]):
    """A dict that is keyed by node name and ignores case on lookup.

    Keys keep their original spelling. If two keys differ only in case, each is found by its exact spelling.
    """

    def __init__(self, values: Mapping[str, Value] | Iterable[tuple[str, Value]] = ()) -> None:
        super().__init__()
        self._spellings: dict[str, str] = {}
        for name, value in dict(values).items():
            self[name] = value

    def __setitem__(self, name: str, value: Value) -> None:
        super().__setitem__(name, value)
        self._spellings.setdefault(name.lower(), name)

    def __reduce__(self) -> tuple[type[ByNodeName[Value]], tuple[dict[str, Value]]]:
        """Rebuild the dict from its items when it is copied or pickled, so that `_spellings` is rebuilt too."""
        return type(self), (dict(self),)

    def __missing__(self, name: str) -> Value:
        return super().__getitem__(self._spellings[name.lower()])

    def __contains__(self, name: object) -> bool:
        return super().__contains__(name) or (isinstance(name, str) and name.lower() in self._spellings)

    @overload
    def get(self, name: str, default: None = None, /) -> Value | None: ...
    @overload
    def get(self, name: str, default: Value, /) -> Value: ...
    @overload
    def get(self, name: str, default: Default, /) -> Value | Default: ...
    def get(self, name: str, default: object = None, /) -> object:
        return self[name] if name in self else default
