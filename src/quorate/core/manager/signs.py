"""Signs that a node outside the cluster is alive, and what keeps it out.

Each member notes what it sees of the absent nodes (`host/manager/absent_nodes`) and tells all by a private attribute of its own, so a
person's word is judged alike wherever it is typed. What arbiters have granted, every member knows from the log.

Decided here: what counts as a sign, and of what it tells the cause. A member of an earlier release tells nothing; then the others' signs
are all there is.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

import msgspec

from quorate.core.arbitration.machine import Arbitration
from quorate.core.quorum.conditions import Presence, is_present, settled_by
from quorate.model.arbiters import Verdict
from quorate.model.cib.private import known_attribute
from quorate.model.sentences import Sentence, say

from .cluster import KnownCluster

ATTRIBUTE = "#signs-of-life"
_WORDS = {  # what shows it, and what to do; what tells more of the cause stands first
    "key": ("manager.life-key", "manager.mend-key"),
    "engine": ("manager.life-engine", "manager.mend-engine"),
    "packets": ("manager.life-packets", "manager.mend-packets"),
    "heard": ("manager.life-heard", "manager.mend-heard"),
    "holds": ("manager.life-holds", "manager.mend-holds"),
    "refuses": ("manager.life-refuses", "manager.mend-refuses"),
    "answers": ("manager.life-answers", "manager.mend-answers"),
}
KINDS = tuple(_WORDS)
_SHUT_OUT = ("key", "engine", "packets")  # the cluster's software runs there, and cannot join
_KEYS = ("wrong-key", "key-epoch")


class Sign(msgspec.Struct, frozen=True, kw_only=True):
    """A sign that `node`, which is outside the cluster, is alive. `link` is where it was seen, or the name of the arbiter that has granted
    it its vote. `address` is the node's address there."""

    kind: str
    node: str
    link: str = ""
    address: str = ""

    @property
    def said(self) -> Sentence:
        return say(_WORDS[self.kind][0], link=self.link, address=self.address)

    @property
    def remedy(self) -> Sentence:
        return say(_WORDS[self.kind][1], node=self.node)


def kind_of(code: str) -> str:
    """The kind of sign for packets that the engine could not use, by the code of its diagnosis."""
    return "key" if code in _KEYS else "engine" if code == "other-engine" else "packets"


def written(signs: Iterable[Sign]) -> str | None:
    """The signs as the value of an attribute, or None if there is none. The first of each kind is enough."""
    found = {
        (each.node, KINDS.index(each.kind)): each for each in sorted(signs, key=lambda each: each.link, reverse=True)
    }
    return " ".join(f"{each.kind}|{each.node}|{each.link}|{each.address}" for _, each in sorted(found.items())) or None


def read(text: str) -> Iterator[Sign]:
    """What a newer release may add is passed over."""
    for word in text.split():
        kind, *rest = word.split("|")
        if kind in KINDS and len(rest) == 3:
            yield Sign(kind=kind, node=rest[0], link=rest[1], address=rest[2])


class Signs:
    def __init__(self, cluster: KnownCluster, arbitration: Arbitration) -> None:
        self._cluster = cluster
        self._arbitration = arbitration

    def of(self, name: str) -> Sign | None:
        """The one that tells most of why this node is not in the cluster; None while it is, or where nothing speaks against its being off.
        Of a node that is known to have stopped only its cluster software is one: its machine may well be on."""
        presence = self._cluster.state.presence(name)
        if name not in self._cluster.state.nodes or (is_present(presence) and presence is not Presence.GRACED):
            return None
        kinds: Collection[str] = KINDS if settled_by(presence) is None else _SHUT_OUT
        found = (each for each in self._seen() if each.node == name and each.kind in kinds)
        return min(found, key=lambda each: KINDS.index(each.kind), default=None)

    def is_seen(self, name: str) -> bool:
        """Whether anything shows that the machine of a node runs that no device, no person and no goodbye has declared off. One whose
        right has lapsed may run on."""
        presence = self._cluster.state.presence(name)
        return presence in (Presence.LOST, Presence.LAPSED) and any(each.node == name for each in self._seen())

    def _seen(self) -> Iterator[Sign]:
        situation, cib = self._cluster.situation, self._cluster.state.cib
        for member in dict.fromkeys((self._cluster.node, *situation.online)):
            yield from read(known_attribute(cib, member, ATTRIBUTE) or "")
        for line in self._arbitration.lines:
            if line.votes and line.heard is not None and line.heard.verdict is Verdict.HELD and line.heard.holder:
                yield Sign(kind="holds", node=line.heard.holder, link=line.arbiter.name)
