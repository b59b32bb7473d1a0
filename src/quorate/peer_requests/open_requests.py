"""Who is asked, and when an answer is complete: the courier's book, without sockets and files.

Each errand waits for a piece that is the last from each node that it names; a node that leaves the group, or was never in
it, has a problem instead. Bounded: errands at once, bytes of one answer.
"""

from __future__ import annotations

import msgspec

from quorate.model.messages import courier
from quorate.model.sentences import say

ERRANDS_MAX = 16


class _Open(msgspec.Struct):
    waiting: set[str]
    pieces: dict[str, list[bytes]] = msgspec.field(default_factory=dict)
    answers: dict[str, courier.NodeAnswer] = msgspec.field(default_factory=dict)


class OpenPeerRequests:
    """The requests that are open on this node, and the answers that have come for them. `nodes`: all of the cluster, as the settings name
    them."""

    def __init__(self, nodes: tuple[str, ...]) -> None:
        self._nodes = nodes
        self._open: dict[str, _Open] = {}
        self.members: tuple[str, ...] = ()

    def begin(self, key: str, nodes: tuple[str, ...] | None) -> tuple[str, ...]:
        """The members to ask. Raises ValueError when there is too much to do, or no such node."""
        if len(self._open) >= ERRANDS_MAX:
            raise ValueError(f"{ERRANDS_MAX} errands are under way; try again")
        wanted = tuple(dict.fromkeys(nodes)) if nodes is not None else tuple(sorted({*self._nodes, *self.members}))
        if unknown := [name for name in wanted if name not in self._nodes and name not in self.members]:
            raise ValueError(f"{', '.join(unknown)}: no such node; the cluster has {', '.join(self._nodes)}")
        asked = tuple(name for name in wanted if name in self.members)
        book = self._open[key] = _Open(set(asked))
        for name in wanted:
            if name not in self.members:
                book.answers[name] = courier.refusal(courier.NOT_UP)
        return asked

    def arrived(self, sender: str, piece: courier.Piece) -> None:
        book = self._open.get(piece.id)
        if book is None or sender not in book.waiting:
            return
        pieces = book.pieces.setdefault(sender, [])
        pieces.append(piece.data)
        if sum(map(len, pieces)) > courier.ANSWER_BYTES_MAX:
            self._settle(book, sender, courier.refusal(say("errands.too-long")))
        elif piece.is_last:
            self._settle(book, sender, courier.NodeAnswer(problem=piece.problem, said=piece.said, data=b"".join(pieces)))

    def view(self, members: tuple[str, ...]) -> None:
        self.members = members
        for book in self._open.values():
            for name in sorted(book.waiting - set(members)):
                self._settle(book, name, courier.refusal(courier.WENT_AWAY))

    def _settle(self, book: _Open, sender: str, answer: courier.NodeAnswer) -> None:
        book.waiting.discard(sender)
        book.pieces.pop(sender, None)
        book.answers[sender] = answer

    def is_complete(self, key: str) -> bool:
        return not self._open[key].waiting

    def close(self, key: str) -> dict[str, courier.NodeAnswer]:
        """The answers by node, sorted; whoever has not answered has a problem."""
        book = self._open.pop(key)
        late = {name: courier.refusal(say("errands.late")) for name in book.waiting}
        return dict(sorted({**book.answers, **late}.items()))


def pieces_of(key: str, answer: courier.NodeAnswer) -> list[courier.Piece]:
    step = courier.PIECE_BYTES
    parts = [answer.data[at : at + step] for at in range(0, len(answer.data), step)] or [b""]
    *others, last = parts
    return [
        *(courier.Piece(id=key, is_last=False, data=part) for part in others),
        courier.Piece(id=key, is_last=True, problem=answer.problem, said=answer.said, data=last),
    ]
