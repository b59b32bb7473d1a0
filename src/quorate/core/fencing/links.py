"""What a node knows of its own links, and lets the others know while a path is left.

A node whose card has no carrier may be the one that is cut off. Of two that may fence each other it waits longer (`race`). Where it has
told that in time, the other one need not wait at all: as a rule somebody pulls one cable after the other.

Decided here: when a fault is told and taken back. The other one may have missed that it was taken back, so this node counts as faulty for
longer than that can last, and takes nothing back while the two do not hear each other.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.quorum.conditions import blocks_takeover
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.private import known_attribute
from quorate.model.ids import MILLISECOND, SECOND

TOLD = "#faulty-links"  # private attribute of the node that has them
TIMER = "fencing-links"
FAULT_NS = 15 * SECOND  # for so long a link that could not send counts as faulty (the engine tells it every 10 s)
AGAIN_NS = 2 * SECOND  # before something is said again that the log may have lost
DOUBT_TOKENS = 5


def has_told(cib: Cib, node: str) -> bool:
    return known_attribute(cib, node, TOLD) is not None


class OwnLinks:
    def __init__(self, node: str, token_ms: int) -> None:
        self._node = node
        self._doubt_ns = max(FAULT_NS, DOUBT_TOKENS * token_ms * MILLISECOND)
        self._faults: dict[str, int] = {}  # link -> ns when it last could not send
        self._doubted_until = 0
        self._said_at = -AGAIN_NS
        self._number = 0

    def could_not_send(self, link: str, now: int) -> None:
        self._faults[link] = now

    def works(self, link: str) -> None:
        self._faults.pop(link, None)

    def faulty(self, now: int, state: ReplicatedState) -> int:
        """How many could not send a moment ago; at least one while the others may believe so."""
        found = sum(now - at <= FAULT_NS for at in self._faults.values())
        return found or int(now < self._doubted_until or has_told(state.cib, self._node))

    def applied(self, entry: entries.AttributeUpdate, now: int) -> None:
        if (entry.node, entry.name, entry.value) == (self._node, TOLD, None):
            self._doubted_until = now + self._doubt_ns

    def settle(self, situation: ev.Situation | None, now: int, state: ReplicatedState) -> list[fx.Effect]:
        """Tell what is news."""
        is_told = has_told(state.cib, self._node)
        if situation is None or not situation.synced or not (self._faults or is_told):
            return []
        self._faults = {link: at for link, at in self._faults.items() if now - at <= FAULT_NS}
        timer = fx.SetTimer(name=TIMER, at=now + AGAIN_NS)
        is_parted = any(blocks_takeover(state.presence(name)) for name in situation.absent)
        if bool(self._faults) is is_told or (is_told and is_parted) or now < self._said_at + AGAIN_NS:
            return [timer]
        self._said_at = now
        self._number += 1
        request = f"{TOLD.lstrip('#')}:{self._node}:{situation.incarnation}:{self._number}"
        value = " ".join(sorted(self._faults)) or None
        return [fx.Log(entry=entries.AttributeUpdate(request=request, node=self._node, name=TOLD, value=value, private=True)), timer]
