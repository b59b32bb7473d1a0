"""The verdict of `make soak ONLY=differential` fails exactly those cases in which events did harm or nothing was proven."""

from __future__ import annotations

import subprocess
from typing import Any
from xml.etree import ElementTree

import pytest
from msgspec.structs import replace

from bench.differential import select
from bench.disturbances import DISTURBANCES, SERVICES, group_into_rounds
from bench.judge import REPORT_WITHIN_S, EndState, Harm, NotTried, Overlap, format_outcome, reports_twice, violations
from bench.trial import banned_nodes

N1, N2, BOTH, NONE = frozenset({"n1"}), frozenset({"n2"}), frozenset({"n1", "n2"}), frozenset[str]()
UNHARMED = EndState(home="n1", instances={"n1": 1, "n2": 0}, serving=N1, active=N1)
FAILED_OVER = replace(UNHARMED, instances={"n1": 0, "n2": 1}, serving=N2, active=N2, banned=N1)
DOWN = replace(UNHARMED, instances={"n1": 0, "n2": 0}, serving=NONE, active=NONE)
HARMS: dict[Harm, dict[str, Any]] = {
    Harm.TWICE: {"instances": {"n1": 1, "n2": 1}},  # the second instance need not answer yet
    Harm.DOWN: {"serving": NONE, "active": NONE},
    Harm.FENCED: {"fenced": N2},
    Harm.BLOCKED: {"is_blocked": True},
    Harm.DOUBLED: {"instances": {"n1": 2, "n2": 0}},
    Harm.MISREPORTED: {"active": NONE},
    Harm.BANNED: {"banned": N2},
    Harm.FAILED_OVER: {"home": "n2"},
}


@pytest.mark.parametrize("harm", [harm for harm in Harm if harm is not Harm.UNSETTLED])
def test_a_harm_fails_the_case_only_if_polling_avoids_it(harm: Harm) -> None:
    harmed = replace(UNHARMED, **HARMS[harm])
    assert harmed.harms == {harm}
    assert violations(harmed, UNHARMED, is_harmless=False) == [f"worse with events: {harm.value}"]
    assert violations(harmed, harmed, is_harmless=False) == []
    assert violations(UNHARMED, harmed, is_harmless=False) == []


def test_a_cluster_that_does_not_settle_fails_the_case_in_either_arm() -> None:
    unsettled = replace(UNHARMED, is_settled=False)
    assert violations(unsettled, UNHARMED, is_harmless=False) == ["worse with events: not settled"]
    assert violations(unsettled, unsettled, is_harmless=False) == ["not tried with polling: it reached no end state"]


def test_a_failover_is_better_than_an_outage() -> None:
    assert violations(FAILED_OVER, DOWN, is_harmless=False) == []
    assert violations(DOWN, FAILED_OVER, is_harmless=False) == ["worse with events: not served"]


def test_one_grave_harm_does_not_excuse_another() -> None:
    assert violations(replace(UNHARMED, fenced=N2), DOWN, is_harmless=False) == ["worse with events: node fenced"]


def test_a_ban_on_more_nodes_is_worse() -> None:
    assert violations(replace(FAILED_OVER, banned=BOTH), FAILED_OVER, is_harmless=False) == [
        "worse with events: banned"
    ]


@pytest.mark.parametrize("overlap", [{"ends_unreported": True}, {"unreported_s": REPORT_WITHIN_S + 1}])
def test_two_unreported_instances_fail_the_case_even_if_both_arms_have_them(overlap: dict[str, Any]) -> None:
    twice = replace(UNHARMED, **overlap)
    assert violations(twice, twice, is_harmless=False) == [
        "on two nodes unreported with events",
        "on two nodes unreported with polling",
    ]


def test_a_short_overlap_passes_and_is_shown() -> None:
    short = replace(UNHARMED, unreported_s=1.5)
    assert violations(short, UNHARMED, is_harmless=True) == []
    assert format_outcome(short) == "unharmed (on two nodes unreported for 1.5 s)"


def test_a_cluster_that_ignores_the_switch_for_events_does_not_pass() -> None:
    assert violations(FAILED_OVER, FAILED_OVER, is_harmless=True) == ["polling was harmed, with nothing to notice"]


def test_a_crash_must_be_counted_early_with_events_and_only_there() -> None:
    early = replace(FAILED_OVER, has_failed_early=True)
    assert violations(early, FAILED_OVER, is_harmless=False, is_fatal=True) == []
    for both in (early, FAILED_OVER):
        assert violations(both, both, is_harmless=False, is_fatal=True) == ["events made no difference"]


def test_a_case_that_was_not_tried_does_not_pass() -> None:
    assert violations(NotTried("no start"), DOWN, is_harmless=False) == ["not tried with events: no start"]
    assert violations(UNHARMED, NotTried("too slow"), is_harmless=False) == ["not tried with polling: too slow"]


def test_only_a_warning_of_a_second_instance_counts_as_a_report() -> None:
    status = (
        "!! web runs on n1 and n2 at once, but it must run only once: its data may be damaged\n"
        "!! Stopping mail on n1 left processes running that may serve others: postfix\n"
        "!! db can run only on n2, because it has failed on n1\n\n"
        "Polled:   cache; on this node, only the next monitor notices their end\n"
    )
    assert [name for name in ("web", "we", "mail", "db", "cache") if reports_twice(status, name)] == ["web", "mail"]


def test_the_longest_unreported_overlap_is_kept() -> None:
    overlap = Overlap()
    for now, is_unreported in ((0, True), (4, True), (5, False), (20, True), (21, True)):
        overlap.add_sample(now, is_unreported=is_unreported)
    assert (overlap.longest_s, overlap.is_open) == (4, True)
    overlap.add_sample(22, is_unreported=False)
    assert (overlap.longest_s, overlap.is_open) == (4, False)


@pytest.mark.parametrize(
    ("count", "threshold", "banned"), [("1", "1", N1), ("1", "1000000", NONE), ("INFINITY", "1000000", N1)]
)
def test_a_node_is_banned_when_the_fail_count_reaches_the_threshold(
    count: str, threshold: str, banned: frozenset[str]
) -> None:
    status = ElementTree.fromstring(
        f'<status><node_history><node name="n1"><resource_history id="web" migration-threshold="{threshold}" fail-count="{count}"/></node>'
        '<node name="n2"><resource_history id="web" migration-threshold="1"/>'
        '<resource_history id="db" migration-threshold="1" fail-count="1"/></node></node_history></status>'
    )
    assert banned_nodes(status, "web") == banned


def test_each_disturbance_is_in_one_round_and_shares_no_service_there() -> None:
    names = [service.name for service in SERVICES]
    rounds = group_into_rounds(DISTURBANCES, names)
    assert sorted(member.name for members in rounds for member in members) == sorted(
        disturbance.name for disturbance in DISTURBANCES
    )
    assert all(sum(member.applies_to(name) for member in members) <= 1 for members in rounds for name in names)


def test_only_selects_services_and_disturbances_and_refuses_unknown_words() -> None:
    services, disturbances = select(["nginx", "package", "crash"])
    assert [service.name for service in services] == ["nginx"]
    assert [disturbance.name for disturbance in disturbances] == ["package-0.5", "package-2", "package-10", "crash"]
    with pytest.raises(ValueError, match="no service or disturbance ngnix"):
        select(["ngnix"])


def test_each_script_is_valid_shell() -> None:
    scripts = "\n".join(script for disturbance in DISTURBANCES for script in disturbance.scripts.values())
    subprocess.run(["bash", "-n"], input=scripts, text=True, check=True)
