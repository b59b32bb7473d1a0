"""Who counts by the files, while the nodes have not agreed on settings yet.

Each node then counts by its own quorate.toml. Two that differ in the cluster's name, nodes, votes, quorum options or arbiters may both
find a majority, so together they have no right that rests on one. Links and times give no right, and may differ. Who has met such a node
remembers it, and tells whom it meets: the other may be acting by its own count, until it comes back with an equal file or is off.

Decided here: whether the files differ. Source of each node's word is its hello; a released version tells a digest only, and is not judged.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec

from quorate.core.arbitration.conditions import Presence, writes_no_more
from quorate.model.entries import Hello
from quorate.model.sentences import Sentence, say
from quorate.model.settings.agreed import Agreed, AgreedError, differences
from quorate.model.settings.options import OPTIONAL

Counts = tuple[tuple[str, str], ...]  # (node, what it counts by), sorted


def counted_by(file: Agreed) -> str:
    """What of it decides who has rights; one line, the same for equal values."""
    return msgspec.structs.replace(file.bare, links=(), engine="", token_ms=0, watchdog_ms=0, **OPTIONAL).text


def gathered(hellos: Mapping[str, Hello]) -> Counts:
    """What each member of a view counts votes by, and what the members heard of other nodes before. It is taken from the hellos, so it is
    equal on all members."""
    return tuple(
        sorted({pair for name, hello in hellos.items() for pair in hello.counts if pair[0] == name or pair[0] not in hellos})
    )


def differing(counts: Counts, members: Iterable[str], presences: Mapping[str, Presence]) -> Counts:
    """Every node's word, if they are not all the same; nothing when they are. Who is off counts by nothing."""
    here = set(members)
    acting = tuple(pair for pair in counts if pair[0] in here or not writes_no_more(presences.get(pair[0], Presence.UNSEEN)))
    return acting if len({text for _, text in acting}) > 1 else ()


def told_apart(counts: Counts, node: str) -> tuple[str, tuple[Sentence, ...]]:
    """The first node that counts otherwise than this one, and what it has otherwise, a few words for each."""
    own = next((text for name, text in counts if name == node), "")
    other, theirs = next(((name, text) for name, text in counts if text != own), ("", ""))
    try:
        return other, differences(Agreed.parse(own), Agreed.parse(theirs))
    except AgreedError:
        return other, (say("settings.unknown"),)
