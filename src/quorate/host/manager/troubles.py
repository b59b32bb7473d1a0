"""What the manager has noticed on the network lately, for `quorate doctor`: the newest of each kind, peer and link.

A diagnosis of the engine (`wire-...`) is repeated every ten seconds as long as its cause lasts, so an old one is over. The
cause of a silent link (`cause-...`) is told once, and holds until the link is up or another cause is found.
"""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.ids import SECOND
from quorate.model.messages.protocol import Trouble
from quorate.model.words.reports import sentence

WIRE_NS = 25 * SECOND  # told twice, and no more
KEPT_MAX = 64

_Key = tuple[str, str, str]  # what it is about, peer, link


class Troubles:
    def __init__(self) -> None:
        self._kept: dict[_Key, tuple[int, Trouble]] = {}

    def heard(self, code: str, fields: Mapping[str, str], now: int, wall: int) -> None:
        """Note a trouble of a link, or its end. Called with every report; most are about something else."""
        peer, link = fields.get("peer", ""), fields.get("link", "")
        if code == "link-up":
            self._kept.pop(("cause", peer, link), None)
        elif code == "address-single":
            self._kept.pop(("own", "", link), None)
        elif code.startswith(("wire-", "cause-")):
            about = "own" if code == "cause-own-address-twice" else "cause" if code.startswith("cause-") else code
            key = (about, "" if about == "own" else peer, link)
            self._kept.pop(key, None)
            self._kept[key] = (
                now,
                Trouble(code=code, text=sentence(code, fields, whole=False), at=wall, peer=peer, link=link),
            )
            if len(self._kept) > KEPT_MAX:
                del self._kept[next(iter(self._kept))]

    def present(self, now: int) -> tuple[Trouble, ...]:
        """The oldest first."""
        return tuple(
            trouble
            for (about, _, _), (at, trouble) in self._kept.items()
            if about in ("own", "cause") or now - at <= WIRE_NS
        )
