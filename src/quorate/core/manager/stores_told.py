"""What the status says of a store of two nodes: what each node has won, and that it stays closed until somebody does something."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from quorate.core.quorum.conditions import Presence, settled_by
from quorate.model.cib import Cib
from quorate.model.cib.private import known_attribute
from quorate.model.sentences import Sentence, say
from quorate.model.store import won


def won_by(cib: Cib, presences: Mapping[str, Presence]) -> Iterator[tuple[str, won.Won]]:
    """What a lost node has won is still its own."""
    for name, presence in sorted(presences.items()):
        if settled_by(presence) is None and (told := won.read(known_attribute(cib, name, won.ATTRIBUTE))) != won.Won():
            yield name, told


def banners(cib: Cib, online: Collection[str]) -> Iterator[Sentence]:
    for name in online:
        told = won.read(known_attribute(cib, name, won.ATTRIBUTE))
        if told.why:
            yield say("manager.store-closed", node=name, why=say(f"store.{told.why}", node=told.other))
