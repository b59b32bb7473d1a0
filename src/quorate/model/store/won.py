"""What a node's store tells the managers, as a private attribute of the node: what it has won, and why it is closed.

A key is *won* if a transaction created it that asked for its absence, and a lease goes with it: so a primary takes its key, as Patroni's
does. After a cut between the nodes, these keys count like promoted instances, and a claim of `quorate claim` like a started one: else the
node of the replica could fence that of the primary.
"""

from __future__ import annotations

import msgspec

ATTRIBUTE = "#store"
CAUSE_ATTRIBUTE = "#store-fault"  # the error that has disabled the store; it counts only while `why` is `DISABLED`
DISABLED = "disabled"
PART_MAX = 1000
_NAME_CHARACTERS_MAX = 255
LASTING = (  # until somebody does something
    "may-be-old",
    "missing-disk",
    "new-disk",
    "other-store",
    "held-for-off",
    "disk",
    "disk-full",
    "disk-slow",
    DISABLED,
)


class Won(msgspec.Struct, frozen=True):
    """What a node's store tells the managers. `keys`: of programs. `claims`: 1 if there are any; how many there are says nothing of how
    much they matter. `why`: nothing can be changed there, one of `LASTING`; `other`: the other node of the store."""

    keys: int = 0
    claims: int = 0
    why: str = ""
    other: str = ""


def text_of(won: Won) -> str:
    return f"{won.keys},{won.claims},{won.why},{won.other}"


def read(text: str | None) -> Won:
    """The value of the attribute. Any other text gives an empty one: a person may have set it."""
    parts = (text or "").split(",", 3)
    if len(parts) != 4 or not all(part.isascii() and part.isdecimal() and len(part) < 6 for part in parts[:2]):
        return Won()
    keys, claims = (min(int(part), PART_MAX) for part in parts[:2])
    return Won(keys, claims, parts[2] if parts[2] in LASTING else "", parts[3][:_NAME_CHARACTERS_MAX])
