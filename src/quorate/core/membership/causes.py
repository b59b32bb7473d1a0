"""Why a peer is not heard on a link, or does not hear us: from what a look at the network shows to one cause. Pure.

| Cause | When |
|---|---|
| own-port | our own card has no carrier, is switched off, or has lost its address |
| own-address-twice | another machine answers for our address |
| peer-address-twice | two machines answer for the peer's address |
| one-way-blocked | the peer does not hear us, though it answers an echo: heartbeats are dropped in one direction |
| one-way-loss | the peer does not hear us, and answers no echo either |
| blocked | the peer's machine answers on the network, but its heartbeats do not arrive |
| peer-missing | the peer's machine does not answer; others on the link do |
| network-dead | nobody on the link answers, though our card has a carrier |
| no-answer | the only peer of the link does not answer: it, or what is between |
| unknown | the look could not be taken |

What could not be asked is None and proves nothing.
"""

from __future__ import annotations

import enum

import msgspec


class LinkCause(enum.Enum):
    OWN_PORT = "own-port"
    OWN_ADDRESS_TWICE = "own-address-twice"
    PEER_ADDRESS_TWICE = "peer-address-twice"
    ONE_WAY_BLOCKED = "one-way-blocked"
    ONE_WAY_LOSS = "one-way-loss"
    BLOCKED = "blocked"
    PEER_MISSING = "peer-missing"
    NETWORK_DEAD = "network-dead"
    NO_ANSWER = "no-answer"
    UNKNOWN = "unknown"


class LinkEvidence(msgspec.Struct, frozen=True, kw_only=True):
    """What a look showed. `is_heard`: the peer's heartbeats arrive here (then the trouble is that ours do not arrive there).
    `carrier`: of our own card. `own_macs`: of other machines that claim our address. `peer_macs`: that claim the peer's;
    None where nobody can be asked on the network itself. `cards`: of ours on that network (two links over one switch); the peer may
    answer by as many. `echo`: whether the peer's address answers. `others_answer`:
    whether any other peer of the link is heard or answers; None: there is none."""

    is_heard: bool
    carrier: bool | None
    own_macs: frozenset[str] = frozenset()
    peer_macs: frozenset[str] | None = None
    cards: int = 1
    echo: bool | None = None
    others_answer: bool | None = None


def cause_of(seen: LinkEvidence) -> LinkCause:
    if seen.carrier is False:
        return LinkCause.OWN_PORT
    if seen.own_macs:
        return LinkCause.OWN_ADDRESS_TWICE
    if seen.peer_macs is not None and len(seen.peer_macs) > seen.cards:
        return LinkCause.PEER_ADDRESS_TWICE
    if seen.is_heard:
        return (
            LinkCause.ONE_WAY_BLOCKED
            if seen.echo
            else LinkCause.ONE_WAY_LOSS
            if seen.echo is False
            else LinkCause.UNKNOWN
        )
    if seen.echo or seen.peer_macs:
        return LinkCause.BLOCKED
    if seen.echo is None and seen.peer_macs is None:
        return LinkCause.UNKNOWN
    if seen.others_answer is None:
        return LinkCause.NO_ANSWER
    return LinkCause.PEER_MISSING if seen.others_answer else LinkCause.NETWORK_DEAD
