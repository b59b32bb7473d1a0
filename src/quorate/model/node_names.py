"""Names of nodes: NODE1 and node1 are one node, as in Pacemaker.

People write them in constraints, in lists of fence devices and in files of Corosync; hypervisors print them. What the cluster itself says
uses one spelling, that of the section `nodes`.
Source: Pacemaker, lib/common/nodes.c (pcmk__find_node_in_list) and daemons/fenced/fenced_commands.c.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TypeVar, overload

from quorate.model.patterns import lazy_pattern

NAME_PATTERN = lazy_pattern(r"[A-Za-z0-9](?:[A-Za-z0-9_.-]{0,62}[A-Za-z0-9])?")  # also of clusters, links and arbiters
Value = TypeVar("Value")
Default = TypeVar("Default")


def same(one: str, other: str) -> bool:
    return one == other or one.lower() == other.lower()


def as_known(name: str, known: Iterable[str]) -> str:
    """A node's name in the spelling of the known nodes; unchanged if it is not among them."""
    names = tuple(known)
    return name if name in names else next((each for each in names if same(each, name)), name)


class ByNodeName(dict[str, Value]):
    """Values by the name of a node, in whatever letters one asks. It keeps the names as they were given; of two that differ only in their
    letters each is found by its own."""

    def __init__(self, values: Mapping[str, Value] | Iterable[tuple[str, Value]] = ()) -> None:
        super().__init__()
        self._spelt: dict[str, str] = {}
        for name, value in dict(values).items():
            self[name] = value

    def __setitem__(self, name: str, value: Value) -> None:
        super().__setitem__(name, value)
        self._spelt.setdefault(name.lower(), name)

    def __reduce__(self) -> tuple[type[ByNodeName[Value]], tuple[dict[str, Value]]]:
        """Say how copies and recordings make it again: from its values."""
        return type(self), (dict(self),)

    def __missing__(self, name: str) -> Value:
        return super().__getitem__(self._spelt[name.lower()])

    def __contains__(self, name: object) -> bool:
        return super().__contains__(name) or (isinstance(name, str) and name.lower() in self._spelt)

    @overload
    def get(self, name: str, default: None = None, /) -> Value | None: ...
    @overload
    def get(self, name: str, default: Value, /) -> Value: ...
    @overload
    def get(self, name: str, default: Default, /) -> Value | Default: ...
    def get(self, name: str, default: object = None, /) -> object:
        return self[name] if name in self else default
