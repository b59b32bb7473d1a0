"""Tests the health summary against a matrix of cluster states. The most important point comes first."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from quorate.console.reading.snapshot import build_snapshot
from quorate.console.reading.status import build_console_status
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import ArbiterAnswers, Electorate, QuorumFacts, compute_rights
from quorate.core.scheduler import schedule, unpack
from quorate.diagnosis.doctor import HealthStatement, format_point, format_point_with_command, summarize_health
from quorate.diagnosis.doctor.findings import make_point
from quorate.diagnosis.doctor.next_loss import find_unfenceable_service_nodes
from quorate.model.cib import Cib, status
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.state.fencings import MANUAL_DEVICE
from quorate.model.words import in_words
from tests.messages import has_message
from tests.unit.core.manager.arbitration_inputs_helpers import GATE

from .states import (
    APP,
    AT,
    NOW,
    POWER,
    WEB,
    cluster,
    failed,
    history,
    ran,
    resource,
    up,
)
from .verdict_helpers import ALL_UP, EVERYWHERE, MATRIX, ONE, ONE_UP, SILENT


def points(name: str) -> tuple[HealthStatement, ...]:
    state, more, _ = MATRIX[name]
    return summarize_health(state.cib, NOW, state.reply(**more))


@pytest.mark.parametrize("name", MATRIX)
def test_the_most_important_point_comes_first(name: str) -> None:
    summary = points(name)
    assert " ".join(point.code for point in summary) == MATRIX[name][2], [in_words(point.message) for point in summary]
    assert [point.rank for point in summary] == sorted(point.rank for point in summary)


@pytest.mark.parametrize(
    ("name", "why"),
    [
        ("the server of a group starts nowhere", "start failed on n1, n2 and n3: exit code 1"),
        ("its program is installed nowhere", "monitor failed on n1, n2 and n3: something is not installed"),
        (
            "no instance of the database is promoted",
            "Its agent has given no node a promotion score; see the nodes' logs for the reason",
        ),
        (
            "the ticket is here, and nothing runs",
            "Nothing prevents it from running, and the cluster is about to start it on n1. If that does not begin within a "
            "minute, the log of n1 says why",
        ),
        ("its stop has failed", "stop failed on n1: exit code 1"),
        (
            "constraints keep it from every node",
            "These constraints ban it from every available node: no-n1, no-n2 and no-n3",
        ),
        ("all nodes are in standby", "No node can run services: all are in standby"),
        ("the scheduler fails", "The scheduler is failing on n1"),
    ],
)
def test_the_reason_is_given_with_the_point(name: str, why: str) -> None:
    assert in_words(points(name)[0].reason) == why


def test_with_several_services_the_first_gives_the_reason() -> None:
    state = cluster(up("power"), fails={"app": EVERYWHERE, "ip": EVERYWHERE}, resources=APP + WEB + POWER)
    (first_point, *_) = summarize_health(state.cib, NOW, state.reply())
    assert (
        in_words(first_point.message) == "app and web are down"
        and in_words(first_point.reason) == "app: start failed on n1, n2 and n3: exit code 1"
    )


def test_the_message_of_an_agent_ends_with_one_full_stop() -> None:
    state = cluster(
        up("power") + failed("app", reason="address already assigned."),
        standby=(2, 3),
        attributes={1: {"fail-count-app#start_0": "INFINITY"}},
        **ONE,
    )
    text = in_words(format_point(summarize_health(state.cib, AT + 120, state.reply())[0], AT + 120))
    assert (
        text
        == "app is down. Start failed on n1: address already assigned. Fix the cause, then run `crm resource cleanup app`"
    )


def test_a_node_in_maintenance_keeps_serving() -> None:
    """The summary therefore must not say that all services run on the other node."""
    rests = b'<instance_attributes id="m"><nvpair id="m-m" name="maintenance" value="true"/></instance_attributes>'
    state = cluster(ONE_UP, up("other"), size=2, resources=APP + resource("other") + POWER)
    node = b'<node id="2" uname="n2"'
    cib = Cib.parse(state.cib.serialize().replace(node + b"/>", node + b">" + rests + b"</node>"))
    assert [in_words(point.message) for point in summarize_health(cib, NOW, state.reply())] == [
        "app runs on n1 alone: n2 is in maintenance",
        "other is not managed: the cluster does not restart it after a failure",
    ]


def test_a_user_who_may_read_only_the_configuration_is_not_told_that_all_is_down() -> None:
    state = cluster(ONE_UP, **ONE)
    hidden = state.cib.root.find("status")
    assert hidden is not None
    state.cib.root.remove(hidden)
    assert [point.code for point in summarize_health(state.cib, NOW, state.reply())] == ["nodes-hidden"]


def test_managing_a_blocked_service_is_never_advised() -> None:
    state = cluster(ONE_UP, up("app"), resources=resource("app", multiple_active="block") + POWER)
    assert [point.code for point in summarize_health(state.cib, NOW, state.reply())] == ["found-twice"]


@pytest.mark.parametrize(
    ("meta", "step"),
    [
        (
            {},
            "The cluster now stops all instances and starts one. If the data matters, keep app stopped: `crm "
            "resource stop app`. Stop any remaining instance",
        ),
        ({"multiple_active": "stop_unexpected"}, "The cluster now stops all instances but one"),
        ({"multiple_active": "block"}, "The cluster takes no action (multiple-active): stop one instance by hand"),
        ({"is_managed": "false"}, "The cluster takes no action, because app is not managed: stop one instance by hand"),
    ],
)
def test_with_two_copies_the_summary_says_who_stops_them(meta: dict[str, str], step: str) -> None:
    state = cluster(ONE_UP, up("app"), resources=resource("app", **meta) + POWER)
    assert in_words(summarize_health(state.cib, NOW, state.reply())[0].next_step).startswith(step)


def test_a_service_that_may_be_running_twice_is_unknown() -> None:
    first = points("its agent has only failed on another node since that has booted")[0]
    assert in_words(first.message) == "It is unknown whether app also runs on n2: its monitor fails there (exit code 1)"


@pytest.mark.parametrize(
    ("dead", "said"),
    [
        (("n2 a",), "n2 is unreachable on link a. If link b fails too, n1 loses n2, and services may stop"),
        (
            ("n2 a", "n3 a"),
            "n2 and n3 are unreachable on link a. If link b fails too, n1 loses n2 and n3, and services may stop",
        ),
        (("n2 a", "n3 b"), "2 heartbeat links are down: n2 (a) and n3 (b)"),
        (("n2 a", "n2 b"), "2 heartbeat links are down: n2 (a) and n2 (b)"),
    ],
)
def test_silent_nodes_are_named(dead: tuple[str, ...], said: str) -> None:
    state = cluster(ALL_UP)
    links = tuple(
        protocol.LinkState(peer=peer, link=link, kind="udp", address="", up=f"{peer} {link}" not in dead)
        for peer in ("n2", "n3")
        for link in "ab"
    )
    assert (
        in_words(summarize_health(state.cib, NOW, state.reply(links=links))[0].message)
        == f"All services are running. {said}"
    )


def test_after_a_cleanup_a_service_may_move_at_once() -> None:
    """As the note beside the command says, it moves to a less loaded node if it has no stickiness."""

    def places(**more: Any) -> set[str]:
        state = cluster(up("power", "app", "disk"), resources=APP + resource("disk") + POWER, **more)
        cib = Cib.parse(
            state.cib.serialize().replace(
                b'name="resource-stickiness" value="100"', b'name="resource-stickiness" value="0"'
            )
        )
        assignments = schedule(cib.root, NOW).placement.assignments
        return {wanted.node.name for rsc, wanted in assignments.items() if rsc.id in ("app", "disk") and wanted.node}

    assert (places(fails={"app": (2, 3), "disk": (2, 3)}), len(places())) == ({"n1"}, 2)
    assert in_words(points("it has failed on the other nodes")[0].next_step).endswith(
        "; the service may then move at once"
    )


def test_remote_nodes_count_as_nodes() -> None:
    far = resource("far", "ocf:pacemaker:remote")
    state = cluster(ONE_UP, resources=APP + far + POWER)  # nobody is connected to it
    assert [in_words(point.message) for point in summarize_health(state.cib, NOW, state.reply())] == [
        "far is lost. All services are running"
    ]


@pytest.mark.parametrize(
    ("name", "said", "commands"),
    [
        (
            "a lost node served nothing",
            "n2 is lost. All services are running, but none can fail over until that is resolved",
            "stonith_admin --query power",
        ),
        (
            "a person must decide about the takeover",
            "web waits for your decision: n2 is lost, and it is unknown whether it still runs there",
            "quorate takeover now n2, quorate takeover no n2",
        ),
        (
            "a node is lost with its services",
            "n2 is lost, and fencing is failing. It is unknown whether web still runs there, so it is not started elsewhere",
            "stonith_admin --query power",
        ),
        (
            "the arbiter is silent",
            "All services are running. The arbiter lock does not answer. If a node is lost before it does, the cluster may lose "
            "quorum and stop all services",
            "quorate arbiters",
        ),
        (
            "it runs with what has failed on the others",
            "disk (which app needs) can run only on n1, because it has failed on n2 and n3",
            "quorate explain disk",
        ),
        (
            "two of two services must be apart",
            "app must not run on the same node as web, and no other node is free. If a node is lost, app may stop",
            "quorate explain app",
        ),
        ("a service is being started", "app is being started", ""),
    ],
)
def test_the_remedy_is_given_with_the_point(name: str, said: str, commands: str) -> None:
    first = points(name)[0]
    assert (in_words(first.message), ", ".join(first.commands)) == (said, commands)


@pytest.mark.parametrize(
    ("name", "step", "command"),
    [
        ("somebody has stopped the only service", "If the maintenance is finished:", "crm resource start app"),
        ("all nodes are in standby", "If the maintenance is finished:", "crm node online n1 n2 n3"),
        ("the other nodes are in standby", "If the maintenance is finished:", "crm node online n2 n3"),
        (
            "a former move keeps it on one node",
            "If that is no longer wanted (the service may then move at once):",
            "crm resource clear app",
        ),
        (
            "the ticket is at the other site",
            "On the other site, check whether it holds the ticket:",
            "crm_ticket --info",
        ),
    ],
)
def test_the_condition_for_a_command_comes_before_it(name: str, step: str, command: str) -> None:
    state, more, _ = MATRIX[name]
    first = points(name)[0]
    assert (in_words(first.next_step), first.command_line) == (step, command)
    assert in_words(format_point_with_command(first, NOW)).endswith(f"{step} `{command}`")
    shown = build_console_status(build_snapshot(state.reply(**more), LocalTime(NOW, UTC)), {})
    assert (shown.verdict.text.endswith(step), shown.verdict.command) == (True, command)  # as in the API
    assert (shown.notes[-1].text, shown.notes[-1].command) == (step, command)  # as on the web page


@pytest.mark.parametrize(
    ("name", "step"),
    [
        (
            "one of five nodes is off",
            "It has left the cluster and not rejoined. If the maintenance is finished, start it again. "
            "If a start has failed, `quorate doctor` there says why",
        ),
        (
            "one of two nodes is off",
            "If n2 is off, power it on. Otherwise `quorate doctor` there says why it does not join",
        ),
        (
            "no quorum, and the policy is to go on",
            "First check that the network of n1 works: a node that starts and does not see n1 may fence "
            "it. Then power on n2 and n3, or start quorate there",
        ),
        ("a lost node was fenced, and its service starts nowhere", "No failure is known on n2, which is off"),
    ],
)
def test_how_to_bring_nodes_back_depends_on_why_they_are_offline(name: str, step: str) -> None:
    assert in_words(points(name)[0].next_step) == step


def test_the_node_whose_loss_would_hurt_is_named() -> None:
    """Without the name, "it" could mean the fencing, and "this node" the one where the operator is logged in."""
    assert in_words(points("the last fencing has failed")[0].message).endswith(
        "If n1 is lost, its services may stay down"
    )
    assert in_words(say("cluster.next-untried", nodes=("n1", "n2"))).endswith(
        "If n1 or n2 is lost, its services may stay down"
    )
    assert "If one of them is lost" in in_words(say("cluster.next-untried", nodes=tuple(f"n{i}" for i in range(9))))


def test_a_node_that_lost_all_others_advises_checking_them_first() -> None:
    first = next(point for point in points("this partition has no quorum") if point.next_step)
    assert in_words(first.message) == "This partition has no quorum and starts nothing"
    assert in_words(first.next_step).startswith("n2 and n3 may be up and running services: check there first")


def test_of_nodes_that_failed_differently_the_last_gives_the_reason() -> None:
    reasons = (
        failed("app", reason="no route"),
        failed("app", at=AT + 9, reason="no disk"),
        failed("app", reason="no route"),
    )
    summary = summarize_health(cluster(*reasons, standby=EVERYWHERE, **ONE).cib, NOW, cluster(**ONE).reply())[0]
    assert in_words(summary.reason) == "start failed on n1, n2 and n3: last on n2, no disk"


def test_a_silent_arbiter_costs_nothing_where_the_nodes_have_votes_to_spare() -> None:
    state = cluster(ALL_UP, size=5)
    assert (
        in_words(summarize_health(state.cib, NOW, state.reply(**SILENT))[0].message)
        == "All services are running. The arbiter lock does not answer"
    )


@pytest.mark.parametrize("policy", ["stop", "ignore"])
def test_a_silent_arbiter_that_may_object_costs_all_services_when_a_node_is_lost(policy: str) -> None:
    state = cluster(ALL_UP, size=5, no_quorum_policy=policy)
    first = summarize_health(state.cib, NOW, state.reply(arbiter=GATE, silent=True))[0]
    assert in_words(first.message) == (
        "All services are running. The arbiter gate does not answer. If a node is lost before it does, the cluster may lose "
        "quorum and stop all services"
    )
    electorate = Electorate(votes=dict.fromkeys(("n1", "n2", "n3"), 1))
    here = {"n1": Presence.ONLINE, "n2": Presence.ONLINE, "n3": Presence.LOST}
    known = QuorumFacts(
        presences=here,
        has_seen_all_nodes=True,
        synced=True,
        writable=True,
        policy=policy,
        arbiter_answers=ArbiterAnswers(objections=("gate:silent",)),
    )
    assert not compute_rights(electorate, known).may_keep_services


@pytest.mark.parametrize(
    ("seconds", "told"),
    [
        (59, "down"),
        (60, "1 minute ago"),
        (7199, "119 minutes ago"),
        (7200, "2 hours ago"),
        (172_799, "47 hours ago"),
        (300_000, "3 days ago"),
    ],
)
def test_the_age_of_an_outage_is_shown_in_a_fitting_unit(seconds: int, told: str) -> None:
    point = replace(make_point("error", "down", names=("web",)), since=AT)
    assert in_words(format_point(point, AT + seconds)).endswith(told)


def test_a_failure_that_bans_a_service_from_a_node_says_so() -> None:
    (point,) = points("it has failed on one of the others")
    assert in_words(point.message).endswith(
        "app has failed before, on n2. Until that is cleaned up, no failover to n2 is possible"
    )


@pytest.mark.parametrize(("status", "is_advised"), [(2, True), (0, False)])
def test_a_start_that_timed_out_gets_the_advice_of_a_longer_timeout(status: int, is_advised: bool) -> None:
    failed = history("app", ran("app", "start", 1, status=status), ran("app", "stop", at=AT + 1))
    state = cluster(failed, failed, failed, **ONE)
    assert (
        has_message(
            in_words(format_point(summarize_health(state.cib, NOW, state.reply())[0], NOW)), "cluster.more-time"
        )
    ) is is_advised


def test_a_service_that_is_only_probed_is_not_said_to_be_started() -> None:
    assert in_words(points("a new service, which is looked for first")[0].message).startswith(
        "app is being probed on the nodes"
    )


def test_a_refused_confirmation_is_no_failed_fencing() -> None:
    state, more, _ = MATRIX["the last fencing has failed"]
    reply = state.reply(fences=(replace(more["fences"][0], device=MANUAL_DEVICE),))
    assert not list(find_unfenceable_service_nodes(state.cib, unpack(state.cib.root, NOW), reply))


def test_a_standby_after_a_failure_is_ended_by_a_cleanup() -> None:
    app = (
        '<primitive id="app" class="ocf" provider="heartbeat" type="Dummy"><operations>'
        '<op id="app-monitor" name="monitor" interval="1s" on-fail="standby"/></operations></primitive>'
    )
    failure = history("app", ran("app", "monitor", 7, interval_ms=1000), ran("app", "stop", at=AT + 1))
    state = cluster(up("power", "app"), failure, size=2, resources=app + POWER)
    status.set_attribute(state.cib, "n2", "fail-count-app#monitor_1000", "1")
    shown = build_console_status(build_snapshot(state.reply(), LocalTime(NOW, UTC)), {})
    assert shown.verdict.command == "crm resource cleanup app"
