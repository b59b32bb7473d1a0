"""Tests for diagnosing a silent link: every combination of check results has one cause, and a missing result proves
nothing.
"""

from __future__ import annotations

import itertools

import msgspec
import pytest

from quorate.core.membership.causes import LinkEvidence, LinkFailureCause, diagnose_link_failure
from quorate.model.words.english.reports import SENTENCES

ONE, TWO = frozenset({"52:54:00:00:00:01"}), frozenset({"52:54:00:00:00:01", "52:54:00:00:00:02"})
NOBODY: frozenset[str] = frozenset()
SILENT = LinkEvidence(is_heard=False, has_carrier=True, peer_macs=NOBODY, answers_ping=False)


@pytest.mark.parametrize(
    ("seen", "cause"),
    [
        (msgspec.structs.replace(SILENT, has_carrier=False), LinkFailureCause.OWN_NIC_DOWN),
        (msgspec.structs.replace(SILENT, macs_claiming_own_address=ONE), LinkFailureCause.OWN_ADDRESS_DUPLICATED),
        (msgspec.structs.replace(SILENT, peer_macs=TWO, answers_ping=True), LinkFailureCause.PEER_ADDRESS_DUPLICATED),
        (
            msgspec.structs.replace(SILENT, peer_macs=TWO, nic_count=2, answers_ping=True),
            LinkFailureCause.BLOCKED,
        ),  # two links over one switch
        (
            msgspec.structs.replace(SILENT, is_heard=True, peer_macs=ONE, answers_ping=True),
            LinkFailureCause.ONE_WAY_BLOCKED,
        ),
        (msgspec.structs.replace(SILENT, is_heard=True, peer_macs=ONE), LinkFailureCause.ONE_WAY_LOSS),
        (msgspec.structs.replace(SILENT, is_heard=True, answers_ping=None), LinkFailureCause.UNKNOWN),
        (msgspec.structs.replace(SILENT, peer_macs=ONE), LinkFailureCause.BLOCKED),  # it drops echoes as well
        (
            msgspec.structs.replace(SILENT, peer_macs=None, answers_ping=True),
            LinkFailureCause.BLOCKED,
        ),  # behind a router
        (msgspec.structs.replace(SILENT, others_answer=True), LinkFailureCause.PEER_MISSING),
        (msgspec.structs.replace(SILENT, others_answer=False), LinkFailureCause.NETWORK_DEAD),
        (SILENT, LinkFailureCause.NO_ANSWER),
        (msgspec.structs.replace(SILENT, peer_macs=None, answers_ping=None), LinkFailureCause.UNKNOWN),
    ],
)
def test_the_cause_follows_from_what_was_seen(seen: LinkEvidence, cause: LinkFailureCause) -> None:
    assert diagnose_link_failure(seen) is cause


def test_every_sight_has_a_cause_and_every_cause_a_sentence() -> None:
    seen_causes = set()
    for heard, carrier, own, peer, echo, others in itertools.product(
        (True, False),
        (True, False, None),
        (NOBODY, ONE),
        (None, NOBODY, ONE, TWO),
        (True, False, None),
        (True, False, None),
    ):
        seen = LinkEvidence(
            is_heard=heard,
            has_carrier=carrier,
            macs_claiming_own_address=own,
            peer_macs=peer,
            answers_ping=echo,
            others_answer=others,
        )
        cause = diagnose_link_failure(seen)
        seen_causes.add(cause)
        if cause in (LinkFailureCause.ONE_WAY_BLOCKED, LinkFailureCause.ONE_WAY_LOSS):
            assert heard
        if cause in (
            LinkFailureCause.BLOCKED,
            LinkFailureCause.PEER_MISSING,
            LinkFailureCause.NETWORK_DEAD,
            LinkFailureCause.NO_ANSWER,
        ):
            assert not heard and carrier is not False and not own
        if cause is LinkFailureCause.NETWORK_DEAD:
            assert others is False and not peer and not echo
    assert seen_causes == set(LinkFailureCause)
    assert all(f"cause-{cause.value}" in SENTENCES for cause in seen_causes - {LinkFailureCause.UNKNOWN})
