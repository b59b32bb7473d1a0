"""The input of each readiness rule: the facts about one service on two nodes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Literal

import msgspec

from quorate.model.readiness import ReadinessFact
from quorate.model.sentences import Sentence

Problems = Iterator[tuple[Literal["error", "warning"], Sentence]]


class ComparedService(msgspec.Struct, frozen=True, kw_only=True):
    """The facts about one service on `node` and on the `reference` node, which may be the same node."""

    node: str
    reference: str
    facts: Mapping[tuple[str, str], ReadinessFact]  # the facts of `node`, by (kind, name)
    facts_on_reference: Mapping[tuple[str, str], ReadinessFact]  # the facts of `reference`, by (kind, name)
    now: int
    is_active: bool  # the service runs on `node`
    packages: Mapping[str, str] = {}  # all packages installed on `node`; empty if unknown
    addresses: tuple[str, ...] = ()  # the own addresses of `node`
    address_owners: Mapping[str, str] = {}  # the node that has each address, except for virtual IPs

    def node_value(self, kind: str, name: str) -> str:
        fact = self.facts.get((kind, name))
        return "" if fact is None else fact.value

    def reference_value(self, kind: str, name: str) -> str:
        fact = self.facts_on_reference.get((kind, name))
        return "" if fact is None else fact.value

    def leads_to_same_disk(self, path: str) -> bool:
        """Return whether a link leads to the same cluster file system on both nodes. It dangles where that is unmounted."""
        disk = self.reference_value("leads-to-disk", path)
        return bool(disk) and disk == self.node_value("leads-to-disk", path)

    def reference_facts(self, kind: str) -> Iterator[ReadinessFact]:
        """Return the reference node's non-empty facts of one kind."""
        return (fact for (fact_kind, _), fact in self.facts_on_reference.items() if fact_kind == kind and fact.value)

    def node_facts(self, kind: str) -> Iterator[ReadinessFact]:
        return (fact for (fact_kind, _), fact in self.facts.items() if fact_kind == kind and fact.value)

    @property
    def is_reference(self) -> bool:
        return self.node == self.reference
