"""Takes an engine from the settings that it works by to the next ones, without losing any node.

Nodes take a change at different moments, some of them seconds late. So each works by both, the former and the next, until all
whom it hears have the next and are heard by its links, and a token more:

* nodes and links that the next do not have are heard and used as before (`is_leaving`), new ones at once;
* heartbeats keep to the shorter token, silence is judged by the longer, which adapts only if both may;
* no view is formed that lacks a member who is heard (rounds.py): who does not know the new nodes yet is not left for them.

Any two nodes are one step apart at most, and each step gets on with the one before and the one after. A node that does not take
the change holds it up and is named in the log; it is not lost for it. A change that comes during another goes on from both.

A node that comes back with older settings needs none of this: each beat says its sender's token, and heartbeats keep to the
shortest that is heard.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable

import msgspec

from quorate.core.membership.configuration import EngineConfiguration, LinkConfiguration, NodeConfiguration
from quorate.model.ids import SECOND, NodeId

LATE_NS = 10 * SECOND  # then it is told who holds a change up


class Changeover:
    """`present` is what to work by; `target` the newest settings."""

    def __init__(self, configuration: EngineConfiguration) -> None:
        self.target = self.present = configuration
        self._former: EngineConfiguration | None = None
        self._departing: tuple[NodeConfiguration, ...] = ()  # without links, until no view has them
        self._heard_ms: tuple[int, ...] = ()
        self._began_at = 0
        self._ready_since: int | None = None
        self._told = False

    @property
    def is_over(self) -> bool:
        """Whether the former settings count for nothing any more."""
        return self._former is None

    @property
    def changes_nodes(self) -> bool:
        former = self._former
        return former is not None and _ids(former.nodes) != _ids(self.target.nodes)

    def begin(self, target: EngineConfiguration, now: int) -> None:
        former = self.present
        is_new = target.essentials != former.essentials
        self.target = target
        self._former = former if is_new else None
        self._departing = ()
        self._began_at = now
        self._ready_since = None
        self._told = False
        self._work_out()

    def keep_pace(self, tokens_ms: Iterable[int]) -> bool:
        """The tokens that the peers count by. Whether `present` is another now."""
        heard = tuple(sorted(set(tokens_ms)))
        if heard == self._heard_ms:
            return False
        self._heard_ms = heard
        return self._work_out()

    def proceed(self, late: Collection[NodeId], in_use: Collection[int], now: int) -> bool:
        """Whether something ended: `present` is to be taken anew. `late`: peers that are heard and hold the change up;
        `in_use`: members of the present view and of what may follow it."""
        if self._former is not None:
            if late:
                self._ready_since = None
                return False
            if self._ready_since is None:
                self._ready_since = now
            if now - self._ready_since < min(self.target.token_ns, self._former.token_ns):
                return False
            self._departing = tuple(node for node in self.present.nodes if node.id in self.present.leaving)
            self._former = None
            self._work_out()
            return True
        if self._departing and not any(node.id in in_use for node in self._departing):
            self._departing = ()
            return self._work_out()
        return False

    def is_late(self, now: int) -> bool:
        """Once for each change: it takes so long that it is worth a word."""
        if self._former is None or self._told or now - self._began_at < LATE_NS:
            return False
        self._told = True
        return True

    def _work_out(self) -> bool:
        tokens = [self.target.shortest_ms, *self._heard_ms]
        if self._former is not None:
            made = both(self._former, self.target)
            tokens.append(self._former.pace_ms or self._former.shortest_ms)
        else:
            made = msgspec.structs.replace(
                self.target,
                nodes=self.target.nodes + self._departing,
                leaving=tuple(node.id for node in self._departing),
            )
        pace = min(tokens)
        made = msgspec.structs.replace(made, pace_ms=pace if pace < made.shortest_ms else 0)
        is_other = made != self.present
        self.present = made
        return is_other


def both(former: EngineConfiguration, target: EngineConfiguration) -> EngineConfiguration:
    """All nodes and links of both, and the longer token. A link is known by its number."""
    staying = _ids(target.nodes)
    leaving = tuple(node for node in former.nodes if node.id not in staying)
    numbers = {link.number for link in target.links}
    names = {link.name for link in target.links}
    before = {link.number: link for link in former.links}
    return msgspec.structs.replace(
        target,
        nodes=target.nodes + leaving,
        leaving=tuple(node.id for node in leaving),
        links=(
            *(_with_peers_of(before.get(link.number), link) for link in target.links),
            *(_leaving(link, names) for link in former.links if link.number not in numbers),
        ),
        agreed=target.agreed.with_times_of(former.agreed),
    )


def _ids(nodes: Iterable[NodeConfiguration]) -> frozenset[NodeId]:
    return frozenset(node.id for node in nodes)


def _with_peers_of(former: LinkConfiguration | None, link: LinkConfiguration) -> LinkConfiguration:
    known = {peer for peer, _ in link.peers}
    more = tuple(pair for pair in former.peers if pair[0] not in known) if former is not None else ()
    return msgspec.structs.replace(link, peers=link.peers + more) if more else link


def _leaving(link: LinkConfiguration, taken: Collection[str]) -> LinkConfiguration:
    name = link.name
    while name in taken:
        name += " (former)"
    return msgspec.structs.replace(link, name=name, is_leaving=True)
