"""Tests of incident reports: which facts belong together, what was unavailable for how long, and what is over."""

from __future__ import annotations

from quorate.analysis.incidents.text import format_incident
from quorate.core.incidents.grouping import QUIET_PERIOD_NS, group_into_incidents
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind, Incident, IncidentCause, select_incident

from .told import begun, dies, done, fact, runs, typed


def told(one: Incident) -> str:
    return "\n".join(format_incident(one, "n1"))


def away(one: Incident) -> list[tuple[str, float, float | None]]:
    """Return (resource, noticed, until) of each interruption, with times in seconds."""
    return [
        (interruption.resource, interruption.detected_at / SECOND, interruption.until and interruption.until / SECOND)
        for interruption in one.interruptions
    ]


def test_each_interruption_counts_and_not_the_time_between_them() -> None:
    """A node is drained, and takes its service back eight seconds later."""
    moves = [*done(0.1, "stop", "n1", took_s=0.1), *done(0.2, "start", "n2", took_s=0.1)]
    home = [*done(8.1, "stop", "n2", took_s=0.1), *done(8.2, "start", "n1", took_s=0.1)]
    (one,) = group_into_incidents(
        [runs(("web", "n1")), typed(0, "crm node standby n1"), *moves, typed(8, "crm node online n1"), *home]
    )
    assert len(one.interruptions) == 2 and one.cause is IncidentCause.USER_REQUEST
    assert "Unavailable: web for 0.4 s in 2 parts" in told(one)


def test_a_clone_serves_as_long_as_one_instance_runs() -> None:
    known = runs(("c", "n1"), ("c", "n2"), ("c", "n3"), clones=("c",))
    (one,) = group_into_incidents([known, fact(0, FactKind.NODE_LOST, node="n1"), fact(1, FactKind.FENCED, node="n1")])
    assert one.interruptions == () and "Unavailable: no service\n" in told(one)


def test_services_of_a_node_fenced_before_its_loss_is_seen_were_unavailable() -> None:
    """A stop has failed and the fence device is fast.

    The node's loss triggers a new transition, so the old one's fencing request is never answered.
    """
    first = [
        runs(("fs", "n3"), ("pgsql", "n3")),
        dies(0, "n3", "pgsql"),
        begun(0.4, "stop", "n3", "pgsql"),
        fact(10.4, FactKind.ACTION_FAILED, node="n3", resource="pgsql", operation="stop", key="stop-n3-0.4"),
        fact(
            10.5,
            FactKind.FENCING_REQUESTED,
            node="n3",
            key="fence",
            operation="reboot",
            actor="n2",
            reason_text="pgsql could not be stopped there",
        ),
        fact(11.1, FactKind.FENCED, node="n3", key="fence"),
        *done(11.2, "start", "n2", "fs", took_s=0.5),
        fact(11.7, FactKind.ACTION_STARTED, node="n2", resource="pgsql", operation="start", key="old plan"),
        fact(11.8, FactKind.NODE_LOST, node="n3"),
        fact(11.9, FactKind.ACTION_STARTED, node="n2", resource="pgsql", operation="start", key="new plan"),
        fact(12.6, FactKind.ACTION_COMPLETED, node="n2", resource="pgsql", operation="start", key="new plan"),
        fact(15, FactKind.NODE_REJOINED, node="n3", has_rebooted=True),
    ]
    second = [
        fact(122, FactKind.NODE_LOST, node="n2"),
        fact(122.2, FactKind.FENCING_REQUESTED, node="n2", key="a"),
        fact(122.8, FactKind.FENCED, node="n2", key="a"),
    ]
    one, other = group_into_incidents(first + second)
    assert away(one) == [("pgsql", 0, 12.6), ("fs", 11.1, 11.7)]
    assert one.ended_at == 12.6 * SECOND and other.cause_fact.node == "n2"
    assert told(one).endswith("then n3 was fenced, then pgsql, fs run on n2")


def test_a_failure_of_an_operation_that_says_nothing_of_the_service_interrupts_nothing() -> None:
    odd = fact(
        1,
        FactKind.ACTION_FAILED,
        node="n1",
        resource="a",
        operation="monitr",
        interval_ns=10 * SECOND,
        rc=3,
        reason_text="unimplemented",
    )
    (one,) = group_into_incidents([runs(("a", "n1")), odd])
    assert one.interruptions == () and one.ended_at is not None and "down" not in told(one)


def test_the_last_answer_of_a_service_is_that_of_its_monitor() -> None:
    (one,) = group_into_incidents(
        [runs(("web", "n1")), dies(0, "n1"), *done(0, "stop", "n1"), *done(1, "start", "n1", took_s=2)]
    )
    (gone,) = one.interruptions
    assert (gone.since, gone.detected_at, gone.until) == (-10 * SECOND, 0, 3 * SECOND)
    assert "Unavailable: web for 3.0 to 13.0 s" in told(one)


def test_a_deliberate_stop_is_not_an_incident() -> None:
    stopped = fact(0.5, FactKind.CONFIGURATION, configuration=runs(("a", "n1")).configuration)
    known = [runs(("a", "n1"), ("web", "n1")), typed(0, "crm resource stop web"), stopped]
    assert group_into_incidents([*known, *done(1, "stop", "n1")]) == []


def test_the_services_of_a_node_whose_manager_is_started_again_run_on() -> None:
    facts = [
        runs(("web", "n1")),
        fact(0, FactKind.NODE_LOST, node="n1", is_alive=True),
        fact(2, FactKind.NODE_REJOINED, node="n1"),
    ]
    assert group_into_incidents(facts) == []


def _attempts(*seconds: int) -> list[Fact]:
    """Return failed fencing attempts at the given times."""
    requests = [
        fact(
            at,
            FactKind.FENCING_REQUESTED,
            node="n2",
            key=f"f{at}",
            operation="reboot",
            actor="n1",
            reason_text="the node is gone",
        )
        for at in seconds
    ]
    failed = [fact(at + 5, FactKind.FENCING_FAILED, node="n2", key=f"f{at}", reason_text="no answer") for at in seconds]
    return sorted(requests + failed, key=lambda each: each.at)


def test_an_outage_is_not_over_and_further_attempts_belong_to_it() -> None:
    known = runs(("goods", "n2"))
    (one,) = group_into_incidents(
        [known, fact(0, FactKind.NODE_LOST, node="n2", last_healthy_at=-SECOND), *_attempts(1, 31, 61, 91, 121)]
    )
    assert one.ended_at is None and away(one) == [("goods", -1, None)]
    report = told(one)
    assert (
        "NOT OVER: goods is down since" in report
        and "n2 is lost and not fenced" in report
        and "over after" not in report
    )
    assert report.count(" s  fencing of n2 FAILED: no answer") == 2 and "(5 times until now)" in report
    assert report.endswith("then n2 could not be fenced, then goods is down")


def test_a_manual_confirmation_is_not_reported_as_a_fencing() -> None:
    """The confirmation comes after 70 s, and the wait belongs to the incident."""
    known = [runs(("goods", "n2")), fact(0, FactKind.NODE_LOST, node="n2"), *_attempts(1)]
    (one,) = group_into_incidents(
        [*known, fact(70, FactKind.CONFIRMED_OFF, node="n2", actor="manual"), *done(70.1, "start", "n1", "goods")]
    )
    assert away(one) == [("goods", 0, 71.1)] and one.ended_at == int(71.1 * SECOND)
    report = told(one)
    assert (
        "a person has confirmed that n2 is off" in report and "was fenced" not in report and "IS FENCED" not in report
    )


def test_the_wait_for_a_manual_decision_belongs_to_the_incident() -> None:
    word = fact(69, FactKind.FAILOVER_DECISION, node="n2", actor="anna", reason_text="now")
    lapsed = fact(69.1, FactKind.WAIT_EXPIRED, node="n2", reason_text="anna has said so")
    (one,) = group_into_incidents(
        [
            runs(("goods", "n2")),
            fact(0, FactKind.NODE_LOST, node="n2"),
            word,
            lapsed,
            *done(69.2, "start", "n1", "goods"),
        ]
    )
    assert away(one) == [("goods", 0, 70.2)] and "anna allowed the failover from n2" in told(one)


def test_without_a_time_the_outage_comes_before_what_is_newer_and_over() -> None:
    lost = [fact(0, FactKind.NODE_LOST, node="n2"), *_attempts(1)]
    later = [dies(300, "n1", "mail"), *done(300, "stop", "n1", "mail"), *done(301, "start", "n1", "mail")]
    incidents = group_into_incidents([runs(("goods", "n2"), ("mail", "n1")), *lost, *later])
    assert [one.ended_at is None for one in incidents] == [True, False]
    assert select_incident(incidents, None) is incidents[0] and select_incident(incidents, 301 * SECOND) is incidents[1]


def test_a_service_that_nobody_can_start_is_down_until_somebody_can() -> None:
    failed = [
        dies(0, "n1"),
        *done(0, "stop", "n1"),
        fact(2, FactKind.ACTION_FAILED, node="n2", resource="web", operation="start", key="s"),
    ]
    (one,) = group_into_incidents([runs(("web", "n1")), *failed])
    assert one.ended_at is None
    (one,) = group_into_incidents(
        [runs(("web", "n1")), *failed, typed(500, "crm configure edit"), *done(501, "start", "n1")]
    )
    assert away(one) == [("web", 0, 502)] and "root@n1 changed the configuration (crm configure edit)" in told(one)


def test_attributes_written_by_agents_keep_no_incident_open_and_are_not_shown() -> None:
    """A service crashes twice, half a minute apart. Its agent writes an attribute every five seconds."""
    written = [
        fact(at + 0.5, FactKind.ATTRIBUTE, operation="data-status", node="n1", reason_text="data-status is LATEST")
        for at in range(-60, 60, 5)
    ]
    died = [each for at in (0, 32) for each in (dies(at, "n1"), *done(at, "stop", "n1"), *done(at + 1, "start", "n1"))]
    incidents = group_into_incidents(sorted([runs(("web", "n1")), *written, *died], key=lambda each: each.at))
    assert [one.cause for one in incidents] == [IncidentCause.SERVICE_FAILED, IncidentCause.SERVICE_FAILED]
    assert all("data-status" not in told(one) and "changed the configuration" not in told(one) for one in incidents)
    assert told(incidents[0]).endswith("In short: monitor of web failed on n1, then web runs on n1")


def test_an_attribute_that_moved_a_service_is_its_cause() -> None:
    written = fact(0, FactKind.ATTRIBUTE, operation="pingd", node="n1", reason_text="pingd is 0")
    (one,) = group_into_incidents([runs(("web", "n1")), written, *done(1, "stop", "n1"), *done(2, "start", "n2")])
    assert (
        one.cause is IncidentCause.ATTRIBUTE_CHANGED
        and "In short: attribute pingd is 0 on n1, then web runs on n2" in told(one)
    )


def test_a_service_that_runs_on_two_nodes_is_reported_as_such() -> None:
    results = [
        fact(at, FactKind.MONITOR_RESULT, node=node, resource="svc", operation="monitor", rc=0)
        for at, node in ((0, "n1"), (0.1, "n2"))
    ]
    known = runs(wanted=("svc",))
    stops = [*done(1, "stop", "n1", "svc"), *done(1, "stop", "n2", "svc")]
    (one,) = group_into_incidents([known, *results, *stops, *done(3, "start", "n1", "svc")])
    assert (
        one.cause is IncidentCause.MULTIPLE_ACTIVE
        and "svc WAS FOUND RUNNING on n1 and n2 at once" in told(one)
        and "FAILED" not in told(one)
    )
    assert told(one).endswith("In short: svc was found running on n1 and n2 at once, then svc runs on n1")


def test_the_summary_line_is_never_empty() -> None:
    """All cluster processes on n1 were killed and there is no fencing.

    The service keeps running there and is also started elsewhere.
    """
    lapsed = [
        fact(85, FactKind.WAIT_EXPIRED, node="n1", is_alive=True, reason_text="x"),
        fact(85.1, FactKind.WAIT_EXPIRED, node="n1", reason_text="stonith-disabled"),
    ]
    (one,) = group_into_incidents(
        [
            runs(("d", "n1")),
            fact(0, FactKind.NODE_LOST, node="n1", is_alive=True),
            *lapsed,
            *done(86, "start", "n2", "d"),
        ]
    )
    assert told(one).endswith("In short: n1 was lost, then d runs on n2") and one.started_at == 0


def test_a_node_that_was_off_names_those_that_know_more() -> None:
    off = fact(21, FactKind.RECORDING_GAP, node="n2", duration_ns=20 * SECOND, actor="n1, n3", last_healthy_at=SECOND)
    (one,) = group_into_incidents([runs(("web", "n2")), off, runs(("web", "n1"))])
    assert (
        "n2 has booted. It has no record of the last 20.0 s. To see what happened, run this command on n1, n3"
        in told(one)
    )
    assert one.started_at == SECOND and "while n2 was off" in told(one) and "over" not in told(one)


def test_a_move_that_a_person_wanted_names_the_command() -> None:
    (one,) = group_into_incidents(
        [runs(("web", "n1")), typed(0, "crm resource move web n2"), *done(1, "stop", "n1"), *done(2, "start", "n2")]
    )
    assert one.cause_fact.kind is FactKind.COMMAND and away(one) == [("web", 1, 3)]


def test_a_first_start_is_no_incident() -> None:
    assert group_into_incidents([typed(0, "crm configure primitive web"), *done(1, "start", "n2")]) == []


def test_a_pending_action_keeps_an_incident_open() -> None:
    """A stop runs for a minute until it times out."""
    stop = begun(1, "stop", "n1")
    facts = [
        dies(0, "n1"),
        stop,
        fact(61, FactKind.ACTION_FAILED, operation="stop", node="n1", resource="web", key=stop.key),
    ]
    (one,) = group_into_incidents([runs(("web", "n1")), *facts])
    assert one.facts == tuple(facts) and away(one) == [("web", 0, None)]


def test_facts_after_a_quiet_period_start_a_new_incident() -> None:
    pause = QUIET_PERIOD_NS / SECOND + 1
    first, second = group_into_incidents(
        [fact(0, FactKind.NODE_LOST, node="n1"), fact(pause, FactKind.NODE_LOST, node="n2")]
    )
    assert [one.facts[0].node for one in (first, second)] == ["n1", "n2"]
    assert select_incident([first, second], 1 * SECOND) is first
    assert select_incident([first, second], None) is second
    assert select_incident([], 1) is None


def test_a_node_that_is_lost_soon_after_a_change_is_an_incident_of_its_own() -> None:
    change = [
        typed(0, "crm configure group site web"),
        *done(0.2, "stop", "n2", took_s=0.1),
        *done(0.4, "start", "n2", took_s=0.1),
    ]
    fencing = fact(
        8.6,
        FactKind.FENCING_REQUESTED,
        node="n2",
        key="f",
        actor="n1",
        reason_text="it is lost",
        fencing_delay_ns=7 * SECOND,
    )
    silence = [fact(8, FactKind.LINK_SILENT, node="n2", reason_text="net0"), fact(8.5, FactKind.NODE_LOST, node="n2")]
    loss = [*silence, fencing, fact(16, FactKind.FENCED, node="n2", key="f")]
    *_, one = group_into_incidents([runs(("web", "n2")), *change, *loss, *done(17, "start", "n1")])
    assert (
        one.cause is IncidentCause.NODE_LOST
        and away(one) == [("web", 8.5, 18)]
        and "changed the configuration" not in told(one)
    )
    assert "n1 waits up to 7.0 s first, unless it finds n2 off: they must not fence each other" in told(one)


def test_a_failed_stop_follows_from_the_last_command_and_not_from_earlier_ones() -> None:
    """The last command may have made two changes."""
    failed = fact(5, FactKind.ACTION_FAILED, operation="stop", node="n1", resource="web")
    moves = [typed(at, "crm resource move web") for at in (4, 4.1)]
    (one,) = group_into_incidents([typed(0, "crm configure primitive web"), *moves, failed])
    assert [entry.reason_text for entry in one.facts] == ["crm resource move web", "crm resource move web", ""]
    assert told(one).count(" s  root@n1 changed the configuration (crm resource move web)") == 1


def test_a_service_that_fails_by_itself_is_a_first_cause() -> None:
    failed = dies(5, "n1")
    (one,) = group_into_incidents([runs(("web", "n1")), typed(0, "crm configure primitive other"), failed])
    assert one.facts == (failed,)


def test_a_long_command_is_cut() -> None:
    (one,) = group_into_incidents(
        [runs(("web", "n1")), typed(0, "cibadmin " + "x" * 1000), *done(1, "stop", "n1"), *done(2, "start", "n2")]
    )
    assert max(map(len, format_incident(one, "n1"))) < 300


def test_a_wait_that_ended_early_is_not_shown() -> None:
    fencing = fact(
        1,
        FactKind.FENCING_REQUESTED,
        node="n2",
        key="f",
        actor="n1",
        reason_text="it is lost",
        fencing_delay_ns=7 * SECOND,
    )
    loss = [fact(0.5, FactKind.NODE_LOST, node="n2"), fencing, fact(2, FactKind.FENCED, node="n2", key="f")]
    (one,) = group_into_incidents([runs(("web", "n2")), *loss, *done(3, "start", "n1")])
    assert "n2 is to be fenced" in told(one) and "waits" not in told(one)


def test_an_expired_promise_and_a_self_fence_are_named() -> None:
    def account(settled: Fact) -> str:
        (one,) = group_into_incidents(
            [runs(("web", "n2")), fact(0, FactKind.NODE_LOST, node="n2"), settled, *done(9, "start", "n1")]
        )
        return told(one)

    for settled in (
        fact(8, FactKind.WAIT_EXPIRED, node="n2", reason_text="lapse"),
        fact(8, FactKind.FENCED, node="n2", actor="(lapse)"),
    ):
        assert "THE PROMISE OF n2 HAS EXPIRED" in account(
            settled
        ) and "the promise of n2 to self-fence expired" in account(settled)
    assert "n2 HAS SELF-FENCED" in account(fact(8, FactKind.FENCED, node="n2", actor="watchdog"))
    assert "without proof" in account(fact(8, FactKind.WAIT_EXPIRED, node="n2", reason_text="stonith-disabled"))
