"""Tests for the split-brain detector's decision table, with every combination of observations of two nodes."""

from __future__ import annotations

import itertools

import pytest

from quorate.detector.core import (
    AddressObservation,
    ClusterObservation,
    DetectorFinding,
    ExpectedNodeRole,
    FindingDebouncer,
    NodeObservation,
    PluginState,
    ProbeAnswer,
    ProbeFailure,
    check_observation,
    worst_state,
)

VIP = "192.0.2.100"
YES, NO, UNKNOWN = ProbeAnswer.YES, ProbeAnswer.NO, ProbeAnswer.UNKNOWN
MAC1, MAC2, STRANGER = "52:54:00:00:00:01", "52:54:00:00:00:02", "52:54:00:00:00:99"


def node(
    name: str, role: ExpectedNodeRole, mac: str, *, alive: ProbeAnswer = YES, web: ProbeAnswer = YES, **more: object
) -> NodeObservation:
    return NodeObservation(name=name, role=role, alive=alive, macs=frozenset({mac}), services={"web": web}, **more)  # type: ignore[arg-type]


def codes(*macs: str, first: dict[str, object] | None = None, second: dict[str, object] | None = None) -> list[str]:
    seen = ClusterObservation(
        nodes=(
            node("n1", ExpectedNodeRole.PRIMARY, MAC1, **(first or {})),  # type: ignore[arg-type]
            node("n2", ExpectedNodeRole.STANDBY, MAC2, **(second or {})),  # type: ignore[arg-type]
        ),
        addresses=(AddressObservation(address=VIP, macs=frozenset(macs)),),
    )
    return [finding.code for finding in check_observation(seen)]


def test_a_healthy_pair_has_no_findings() -> None:
    assert codes(MAC1) == []


def test_a_standby_that_took_over_from_a_dead_primary_is_a_warning() -> None:
    assert codes(MAC2, first={"alive": NO, "web": NO}) == ["standby-holds", "node-silent"]
    assert codes(MAC2, first={"web": NO}) == ["standby-holds", "service-silent"]


def test_a_standby_beside_a_live_primary_is_a_split_brain() -> None:
    assert codes(MAC2) == ["split-brain"]


def test_unknown_observations_prove_no_split_brain() -> None:
    assert codes(MAC2, first={"alive": UNKNOWN}) == ["standby-holds"]
    assert codes(MAC2, first={"web": UNKNOWN}) == ["standby-holds"]


def test_two_interfaces_and_unknown_hosts() -> None:
    assert codes(MAC1, MAC2) == ["duplicate-address", "two-holders", "split-brain"]
    assert codes(MAC1, STRANGER) == ["duplicate-address", "stranger-holds"]
    assert codes(STRANGER) == ["stranger-holds"]


def test_a_virtual_mac_is_no_unknown_host_and_does_not_identify_the_holder() -> None:
    virtual, yes, no = "00:00:5e:00:01:33", {"held_addresses": {VIP: YES}}, {"held_addresses": {VIP: NO}}
    assert codes(virtual, first=yes, second=no) == []
    assert codes(virtual, first=yes, second=yes) == ["two-holders", "split-brain"]
    assert codes(virtual, first=yes) == codes(virtual) == ["look-failed"]
    assert codes(virtual, first=no, second=no) == ["stranger-holds"]


def test_two_interfaces_of_one_machine_are_no_duplicate() -> None:
    both = NodeObservation(name="n1", role=ExpectedNodeRole.PRIMARY, alive=YES, macs=frozenset({MAC1, MAC2}))
    seen = ClusterObservation(nodes=(both,), addresses=(AddressObservation(address=VIP, macs=frozenset({MAC1, MAC2})),))
    assert check_observation(seen) == ()


def test_nobody_holds_the_address_when_nobody_answers_or_all_deny_it() -> None:
    assert codes() == ["nobody-holds"]
    both = {"held_addresses": {VIP: NO}}
    unasked = AddressObservation(address=VIP, was_probed=False)
    all_say = ClusterObservation(
        nodes=(node("n1", ExpectedNodeRole.PRIMARY, MAC1, **both), node("n2", ExpectedNodeRole.STANDBY, MAC2, **both)),  # type: ignore[arg-type]
        addresses=(unasked,),
    )
    assert [finding.code for finding in check_observation(all_say)] == ["nobody-holds"]
    nobody_said = ClusterObservation(nodes=(node("n1", ExpectedNodeRole.PRIMARY, MAC1),), addresses=(unasked,))
    assert check_observation(nobody_said) == ()


def test_two_dcs_and_two_holders_of_a_lock() -> None:
    assert codes(MAC1, first={"dc": "n1"}, second={"dc": "n2"}) == ["two-dcs"]
    assert codes(MAC1, first={"dc": "n2"}, second={"dc": "n1"}) == ["dc-unclear"]
    assert codes(MAC1, first={"dc": "n1"}, second={"dc": "n1"}) == []
    assert codes(MAC1, first={"dc": "n1"}, second={"dc": ""}) == []
    assert codes(MAC1, first={"locks": {"web": YES}}, second={"locks": {"web": YES}}) == ["two-lock-holders"]
    assert codes(MAC1, first={"locks": {"web": YES}}, second={"locks": {"web": UNKNOWN}}) == []


def test_a_failed_probe_is_never_ok() -> None:
    seen = ClusterObservation(nodes=(), addresses=(), failures=(ProbeFailure(subject="n1", problem="no"),))
    assert worst_state(check_observation(seen)) is PluginState.UNKNOWN


def test_an_address_may_have_its_own_primary() -> None:
    nodes = (node("n1", ExpectedNodeRole.ANY, MAC1), node("n2", ExpectedNodeRole.ANY, MAC2))
    there = AddressObservation(address=VIP, macs=frozenset({MAC2}), primary="n1")
    assert [f.code for f in check_observation(ClusterObservation(nodes=nodes, addresses=(there,)))] == ["split-brain"]
    free = AddressObservation(address=VIP, macs=frozenset({MAC2}))
    assert check_observation(ClusterObservation(nodes=nodes, addresses=(free,))) == ()


def test_every_combination_of_two_nodes() -> None:
    """There is a split brain exactly when it is proven that both nodes hold the address, or that the standby holds it
    while the primary is serving.
    """
    truths = (YES, NO, UNKNOWN)
    count = 0
    for alive, web, mine, theirs, other_alive in itertools.product(truths, repeat=5):
        for macs in ((), (MAC1,), (MAC2,), (MAC1, MAC2)):
            first = {"alive": alive, "web": web, "held_addresses": {VIP: mine}}
            finding_codes = codes(*macs, first=first, second={"alive": other_alive, "held_addresses": {VIP: theirs}})
            n1_has, n2_has = mine is YES or MAC1 in macs, theirs is YES or MAC2 in macs
            expected = (n1_has and n2_has) or (n2_has and alive is YES and web is YES)
            is_split = bool({"split-brain", "two-holders", "duplicate-address"} & set(finding_codes))
            assert is_split == expected, (alive, web, mine, theirs, macs, finding_codes)
            assert ("standby-holds" in finding_codes) == (n2_has and not (alive is YES and web is YES))
            count += 1
    assert count == 3**5 * 4


SPLIT = DetectorFinding(state=PluginState.SPLIT_BRAIN, code="split-brain", subject=VIP, problem="x")
NOBODY = DetectorFinding(state=PluginState.WARNING, code="nobody-holds", subject=VIP, problem="y")


@pytest.mark.parametrize(
    ("looks", "told", "is_waiting"),
    [
        ([[SPLIT]], [], True),
        ([[SPLIT], []], [], True),
        ([[SPLIT], [], []], [], False),  # a failover was in progress
        ([[SPLIT], [SPLIT]], [SPLIT], False),
        ([[SPLIT], [SPLIT], []], [SPLIT], True),
        ([[SPLIT], [SPLIT], [], []], [], False),
        ([[SPLIT], [SPLIT], [NOBODY]], [SPLIT], True),
        ([[SPLIT], [SPLIT], [NOBODY], [NOBODY]], [NOBODY], False),  # never OK between two problems
        ([[NOBODY], [SPLIT], [NOBODY], [SPLIT]], [SPLIT, NOBODY], True),  # a service that answers every other time
    ],
)
def test_the_reported_state_changes_only_when_it_is_confirmed(
    looks: list[list[DetectorFinding]], told: list[DetectorFinding], is_waiting: bool
) -> None:
    confirmation = FindingDebouncer(2)
    for findings in looks:
        confirmation.add_round(findings)
    assert (list(confirmation.confirmed_findings), confirmation.needs_another_round) == (told, is_waiting)


@pytest.mark.parametrize(
    ("states", "expected"),
    [
        ([], PluginState.OK),
        ([PluginState.WARNING, PluginState.UNKNOWN], PluginState.WARNING),
        ([PluginState.UNKNOWN], PluginState.UNKNOWN),
        ([PluginState.UNKNOWN, PluginState.SPLIT_BRAIN, PluginState.WARNING], PluginState.SPLIT_BRAIN),
    ],
)
def test_the_worst_state_of_all_judgements_counts(states: list[PluginState], expected: PluginState) -> None:
    assert worst_state([DetectorFinding(state=state, code="x", subject="", problem="") for state in states]) is expected
