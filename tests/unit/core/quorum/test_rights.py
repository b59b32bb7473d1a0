"""Tests `core/quorum/rights` and `core/arbitration` with every combination of a small electorate."""

from __future__ import annotations

import itertools

import msgspec
import pytest

from quorate.core.quorum.conditions import Presence, StopEvidence, blocks_failover, is_present, stop_evidence
from quorate.core.quorum.rights import POLICIES, ArbiterAnswers, Electorate, QuorumFacts, compute_rights

PRESENT = (Presence.ONLINE, Presence.IN_GRACE_PERIOD)


def known(
    presences: dict[str, Presence], *, policy: str = "stop", seen_all: bool = True, synced: bool = True
) -> QuorumFacts:
    return QuorumFacts(presences=presences, has_seen_all_nodes=seen_all, synced=synced, writable=True, policy=policy)


def electorate(count: int, **options: bool) -> Electorate:
    return Electorate(votes={f"n{i}": 1 for i in range(count)}, **options)


def test_every_presence_is_settled_present_or_blocks():
    for presence in Presence:
        if presence is Presence.LEFT_WITH_SERVICES:
            continue  # none of the three: its services are known, and the scheduler holds back only those
        assert [is_present(presence), stop_evidence(presence) is not None, blocks_failover(presence)].count(True) == 1


def test_methods_are_told_apart():
    assert stop_evidence(Presence.DOWN) is StopEvidence.POWERED_OFF
    assert stop_evidence(Presence.LEFT) is StopEvidence.CLEAN_SHUTDOWN
    assert stop_evidence(Presence.PRESUMED_OFF) is StopEvidence.PRESUMED_OFF
    assert stop_evidence(Presence.LOST) is None


@pytest.mark.parametrize("size", [3, 4, 5])
@pytest.mark.parametrize("policy", [policy for policy in POLICIES if policy != "ignore"])
def test_two_sides_never_both_act_by_majority(size: int, policy: str):
    voters = electorate(size)
    names = list(voters.votes)
    for count in range(size + 1):
        for partition in itertools.combinations(names, count):
            presences = {name: Presence.ONLINE if name in partition else Presence.LOST for name in names}
            other = {name: Presence.LOST if name in partition else Presence.ONLINE for name in names}
            first, second = (
                compute_rights(voters, known(presences, policy=policy)),
                compute_rights(voters, known(other, policy=policy)),
            )
            assert not (first.quorate and second.quorate)
            assert not (first.may_fence and second.may_fence)
            assert not (first.may_write and second.may_write)
            assert not (first.may_take_over and second.may_take_over)


@pytest.mark.parametrize("options", [{}, {"two_node": True}, {"two_node": True, "wait_for_all": True}])
def test_every_combination_of_two_nodes(options: dict[str, bool]):
    """A failover always needs the other node to be settled, and there are no rights before the state is
    synchronized.
    """
    voters = electorate(2, **options)
    for mine, other in itertools.product(Presence, repeat=2):
        for policy, seen_all, synced in itertools.product(POLICIES, (True, False), (True, False)):
            granted = compute_rights(
                voters, known({"n0": mine, "n1": other}, policy=policy, seen_all=seen_all, synced=synced)
            )
            if not synced:
                assert not (
                    granted.may_keep_services or granted.may_fence or granted.may_write or granted.may_take_over
                )
                continue
            if granted.may_take_over:
                assert granted.may_fence
                assert not blocks_failover(other) and not blocks_failover(mine)
            if options.get("wait_for_all") and not seen_all:
                assert not granted.quorate and not granted.may_fence and not granted.may_take_over
            if granted.may_write:
                assert granted.quorate or policy == "ignore"
            held = {
                "keep": granted.may_keep_services,
                "fence": granted.may_fence,
                "write": granted.may_write,
                "take-over": granted.may_take_over,
            }
            assert {name for name, has in held.items() if not has} == {name for name, _ in granted.denial_reasons}


def test_a_node_in_its_grace_period_counts_for_quorum_and_blocks_nothing():
    voters = electorate(3)
    granted = compute_rights(
        voters, known({"n0": Presence.ONLINE, "n1": Presence.IN_GRACE_PERIOD, "n2": Presence.DOWN})
    )
    assert granted.quorate and granted.may_take_over


@pytest.mark.parametrize("size", [2, 3, 4, 5])
@pytest.mark.parametrize(
    "options", [{}, {"two_node": True}, {"arbiter_votes": 1}, {"arbiter_votes": 2}, {"tie_breakers": ("n1",)}]
)
def test_a_partition_that_claims_to_deny_the_others_quorum_is_right(size: int, options: dict[str, object]):
    """Whenever a partition claims this, the rest has no quorum even with the grants of all arbiters."""
    voters = Electorate(votes={f"n{i}": 1 for i in range(size)}, **options)  # type: ignore[arg-type]
    says = 0
    for count in range(1, size + 1):
        for partition in itertools.combinations(voters.votes, count):
            rest = {name: Presence.LOST if name in partition else Presence.ONLINE for name in voters.votes}
            all_grants = ArbiterAnswers(granted_votes=voters.arbiter_votes)
            others = msgspec.structs.replace(known(rest), arbiter_answers=all_grants)
            if voters.denies_others_quorum(partition):
                says += 1
                assert count == size or not compute_rights(voters, others).quorate
    assert says


def test_half_is_no_majority():
    voters = electorate(4)
    assert voters.majority == 3
    granted = compute_rights(voters, known({"n0": Presence.ONLINE, "n1": Presence.ONLINE}))
    assert not granted.quorate and ("fence", "votes") in granted.denial_reasons


def test_votes_are_weighed():
    voters = Electorate(votes={"big": 3, "a": 1, "b": 1})
    assert compute_rights(voters, known({"big": Presence.ONLINE})).quorate
    assert not compute_rights(voters, known({"a": Presence.ONLINE, "b": Presence.ONLINE})).quorate


def test_unknown_policy_is_the_safe_one():
    assert compute_rights(electorate(3), known({"n0": Presence.ONLINE}, policy="whatever")).policy == "stop"


def test_an_engines_own_quorum_may_veto_only():
    voters = electorate(3)
    all_there = {name: Presence.ONLINE for name in voters.votes}
    vetoed = compute_rights(
        voters,
        QuorumFacts(
            presences=all_there,
            has_seen_all_nodes=True,
            synced=True,
            writable=True,
            policy="stop",
            is_vetoed_by_engine=True,
        ),
    )
    assert not (
        vetoed.quorate or vetoed.may_keep_services or vetoed.may_fence or vetoed.may_write or vetoed.may_take_over
    )
    assert ("keep", "vetoed") in vetoed.denial_reasons
    alone = {name: Presence.ONLINE if name == "n0" else Presence.LOST for name in voters.votes}
    assert not compute_rights(voters, known(alone)).quorate  # its yes counts for nothing


def test_neither_node_of_a_pair_is_a_majority_for_the_log_alone() -> None:
    """Otherwise a change made by one node while the other is off is lost if the other, with more votes, comes back
    alone first.
    """
    pair = Electorate(votes={"n1": 1, "n2": 3}, two_node=True)
    assert not pair.has_majority(("n2",)) and pair.has_majority(("n1", "n2"))
    assert pair.voter_sets == (({"n1": 1, "n2": 3}, 4),) and pair.needed_votes == 1
