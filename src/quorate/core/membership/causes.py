"""Diagnoses why heartbeats from or to a peer do not arrive on a link. It maps the results of network checks to one
cause, without I/O.

| Cause | When |
|---|---|
| own-port | our NIC has no carrier, is switched off, or has lost its address |
| own-address-twice | another machine answers for our address |
| peer-address-twice | two machines answer for the peer's address |
| one-way-blocked | the peer does not hear us but answers a ping: heartbeats are dropped in one direction |
| one-way-loss | the peer does not hear us and does not answer a ping either |
| blocked | the peer's machine answers on the network, but its heartbeats do not arrive |
| peer-missing | the peer's machine does not answer, but others on the link do |
| network-dead | no machine on the link answers, although our NIC has a carrier |
| no-answer | the link's only peer does not answer: either it or the network in between has failed |
| unknown | the checks could not be run |

A check that could not be run has the result None and proves nothing.
"""

from __future__ import annotations

import enum

import msgspec


class LinkFailureCause(enum.Enum):
    OWN_NIC_DOWN = "own-port"
    OWN_ADDRESS_DUPLICATED = "own-address-twice"
    PEER_ADDRESS_DUPLICATED = "peer-address-twice"
    ONE_WAY_BLOCKED = "one-way-blocked"
    ONE_WAY_LOSS = "one-way-loss"
    BLOCKED = "blocked"
    PEER_MISSING = "peer-missing"
    NETWORK_DEAD = "network-dead"
    NO_ANSWER = "no-answer"
    UNKNOWN = "unknown"


class LinkEvidence(msgspec.Struct, frozen=True, kw_only=True):
    """The results of the network checks for one peer on one link."""

    is_heard: bool  # the peer's heartbeats arrive here, so the problem is that ours do not arrive there
    has_carrier: bool | None  # whether our NIC has a carrier
    macs_claiming_own_address: frozenset[str] = frozenset()  # MAC addresses of other machines that claim our address
    # MAC addresses that claim the peer's address; None if the network cannot be queried directly
    peer_macs: frozenset[str] | None = None
    # The number of our NICs on that network (two links may share a switch). The peer may have as many MAC addresses.
    nic_count: int = 1
    answers_ping: bool | None = None  # whether the peer's address answers a ping
    # whether any other peer on the link is heard or answers; None if there is none
    others_answer: bool | None = None


def diagnose_link_failure(evidence: LinkEvidence) -> LinkFailureCause:
    if evidence.has_carrier is False:
        return LinkFailureCause.OWN_NIC_DOWN
    if evidence.macs_claiming_own_address:
        return LinkFailureCause.OWN_ADDRESS_DUPLICATED
    if evidence.peer_macs is not None and len(evidence.peer_macs) > evidence.nic_count:
        return LinkFailureCause.PEER_ADDRESS_DUPLICATED
    if evidence.is_heard:
        return (
            LinkFailureCause.ONE_WAY_BLOCKED
            if evidence.answers_ping
            else LinkFailureCause.ONE_WAY_LOSS
            if evidence.answers_ping is False
            else LinkFailureCause.UNKNOWN
        )
    if evidence.answers_ping or evidence.peer_macs:
        return LinkFailureCause.BLOCKED
    if evidence.answers_ping is None and evidence.peer_macs is None:
        return LinkFailureCause.UNKNOWN
    if evidence.others_answer is None:
        return LinkFailureCause.NO_ANSWER
    return LinkFailureCause.PEER_MISSING if evidence.others_answer else LinkFailureCause.NETWORK_DEAD
