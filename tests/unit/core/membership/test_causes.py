"""Why a link is silent: every combination of what a look can show has one cause, and what was not seen proves nothing."""

from __future__ import annotations

import itertools

import msgspec
import pytest

from quorate.core.membership.causes import LinkCause, LinkEvidence, cause_of
from quorate.model.words.english.reports import SENTENCES

ONE, TWO = frozenset({"52:54:00:00:00:01"}), frozenset({"52:54:00:00:00:01", "52:54:00:00:00:02"})
NOBODY: frozenset[str] = frozenset()
SILENT = LinkEvidence(is_heard=False, carrier=True, peer_macs=NOBODY, answers_ping=False)


@pytest.mark.parametrize(
    ("seen", "cause"),
    [
        (msgspec.structs.replace(SILENT, carrier=False), LinkCause.OWN_PORT),
        (msgspec.structs.replace(SILENT, own_macs=ONE), LinkCause.OWN_ADDRESS_TWICE),
        (msgspec.structs.replace(SILENT, peer_macs=TWO, answers_ping=True), LinkCause.PEER_ADDRESS_TWICE),
        (
            msgspec.structs.replace(SILENT, peer_macs=TWO, nic_count=2, answers_ping=True),
            LinkCause.BLOCKED,
        ),  # two links over one switch
        (msgspec.structs.replace(SILENT, is_heard=True, peer_macs=ONE, answers_ping=True), LinkCause.ONE_WAY_BLOCKED),
        (msgspec.structs.replace(SILENT, is_heard=True, peer_macs=ONE), LinkCause.ONE_WAY_LOSS),
        (msgspec.structs.replace(SILENT, is_heard=True, answers_ping=None), LinkCause.UNKNOWN),
        (msgspec.structs.replace(SILENT, peer_macs=ONE), LinkCause.BLOCKED),  # it drops echoes as well
        (msgspec.structs.replace(SILENT, peer_macs=None, answers_ping=True), LinkCause.BLOCKED),  # behind a router
        (msgspec.structs.replace(SILENT, others_answer=True), LinkCause.PEER_MISSING),
        (msgspec.structs.replace(SILENT, others_answer=False), LinkCause.NETWORK_DEAD),
        (SILENT, LinkCause.NO_ANSWER),
        (msgspec.structs.replace(SILENT, peer_macs=None, answers_ping=None), LinkCause.UNKNOWN),
    ],
)
def test_the_cause_follows_from_what_was_seen(seen: LinkEvidence, cause: LinkCause) -> None:
    assert cause_of(seen) is cause


def test_every_sight_has_a_cause_and_every_cause_a_sentence() -> None:
    found = set()
    for heard, carrier, own, peer, echo, others in itertools.product(
        (True, False),
        (True, False, None),
        (NOBODY, ONE),
        (None, NOBODY, ONE, TWO),
        (True, False, None),
        (True, False, None),
    ):
        seen = LinkEvidence(
            is_heard=heard, carrier=carrier, own_macs=own, peer_macs=peer, answers_ping=echo, others_answer=others
        )
        cause = cause_of(seen)
        found.add(cause)
        if cause in (LinkCause.ONE_WAY_BLOCKED, LinkCause.ONE_WAY_LOSS):
            assert heard
        if cause in (LinkCause.BLOCKED, LinkCause.PEER_MISSING, LinkCause.NETWORK_DEAD, LinkCause.NO_ANSWER):
            assert not heard and carrier is not False and not own
        if cause is LinkCause.NETWORK_DEAD:
            assert others is False and not peer and not echo
    assert found == set(LinkCause)
    assert all(f"cause-{cause.value}" in SENTENCES for cause in found - {LinkCause.UNKNOWN})
