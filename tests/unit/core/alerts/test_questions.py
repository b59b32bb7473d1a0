"""Tests for questions to the operators on duty (`core/alerts`): who is asked next, and what closes a question."""

from __future__ import annotations

import pytest

from quorate.core import events as ev
from quorate.core.alerts.queue import LANE_EVENTS_MAX
from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from tests.build import meta

from .rig import WALL, AlertsRig, restarted

DUTY = (
    '<alert id="duty" path="/bin/true">'
    + meta("duty", quorate_ask="true", quorate_escalate_after="5min")
    + '<recipient id="anna" value="anna@x"/><recipient id="bob" value="bob@x">'
    + meta("bob", quorate_escalate_after="1min")
    + '</recipient></alert><alert id="all" path="/bin/true"><recipient id="log" value="log"/></alert>'
)


@pytest.fixture
def node() -> AlertsRig:
    rig = AlertsRig(DUTY)
    rig.situate("n1", "n2")
    rig.lost("n3")
    return rig


def postpone(node: AlertsRig) -> None:
    node.report("takeover-postponed", target="n3", boot_id="b3", arbiter="night", until=str(WALL + 300))


def told(node: AlertsRig) -> list[tuple[str, str, bool]]:
    """Let all pending agent calls succeed, and return (recipient, task, whether it is a question) for each."""
    return [(c.recipient.value or "", c.event.values["task"], c.event.question is not None) for c in node.all_told()]


def word(node: AlertsRig, said: str = "no", by: str = "anna@x") -> None:
    entry = entries.FailoverDecisionMade(request_id="q", node="n3", boot_id="b3", decision=said, user=by)
    node.give(ev.EntryApplied(entry=entry, view_index=1, is_own=False))


def test_everybody_is_notified_and_the_first_on_duty_is_asked(node: AlertsRig):
    postpone(node)
    postpone(node)
    assert sorted(told(node)) == [("anna@x", "question", True), ("log", "postponed", False)]


def test_the_question_names_its_node_its_boot_and_its_end(node: AlertsRig):
    postpone(node)
    [asked] = [c.event.question for c in node.all_told() if c.event.question is not None]
    assert (asked.target, asked.boot_id, asked.fail_over_at) == ("n3", "b3", WALL + 300)


def test_a_question_does_not_wait_behind_other_alerts(node: AlertsRig):
    for number in range(3):
        node.result("start", uuid=str(number))
    postpone(node)
    tasks = [c.event.values["task"] for c in node.all_told() if c.recipient.value == "anna@x"]
    assert tasks == ["start", "question", "start", "start"], "but for the one that is being told"


@pytest.mark.parametrize("storm_first", [True, False])
def test_a_full_lane_drops_no_question(node: AlertsRig, storm_first: bool):
    node.result("start", uuid="running")
    if not storm_first:
        postpone(node)
    for number in range(LANE_EVENTS_MAX + 5):
        node.result("start", uuid=str(number))
    if storm_first:
        postpone(node)
    are_questions = [c.event.question is not None for c in node.all_told() if c.recipient.value == "anna@x"]
    assert are_questions.count(True) == 1 and len(are_questions) == LANE_EVENTS_MAX + 1, (
        "and one that tells how many were left out"
    )


def test_a_lane_full_of_questions_drops_the_oldest(node: AlertsRig):
    postpone(node)
    node.wait(seconds=(LANE_EVENTS_MAX + 5) * 360)  # anna's agent never exits, and it is her turn every six minutes
    [hers] = [lane for lane in node.alerts._queue._lanes.values() if lane.recipient == "anna"]
    assert len(hers.waiting_sequences) == LANE_EVENTS_MAX
    assert hers.waiting_sequences[1] > hers.waiting_sequences[-1] > hers.waiting_sequences[0], (
        "the one that is being told stays"
    )


def test_an_alert_that_asks_nobody_is_notified_like_the_others():
    node = AlertsRig('<alert id="duty" path="/bin/true">' + meta("duty", quorate_ask="true") + "</alert>")
    node.situate("n1", "n2")
    node.lost("n3")
    postpone(node)
    assert told(node) == [("", "postponed", False)]


def test_an_unanswered_question_goes_to_the_next_on_duty_and_wraps_around(node: AlertsRig):
    postpone(node)
    node.all_told()
    node.wait(seconds=299)
    assert told(node) == []
    node.wait(seconds=1)
    assert told(node) == [("bob@x", "question", True)]
    node.wait(seconds=59)
    assert told(node) == []
    node.wait(seconds=1)
    assert told(node) == [("anna@x", "question", True)]


def test_an_answer_closes_the_question_and_notifies_those_who_were_asked(node: AlertsRig):
    postpone(node)
    node.wait(seconds=300)
    node.all_told()
    word(node)
    assert sorted(told(node)) == [
        ("anna@x", "decided-no", False),
        ("bob@x", "decided-no", False),
        ("log", "decided-no", False),
    ]
    node.wait(seconds=3600)
    assert told(node) == []
    node.report("takeover-decided", target="n3", boot_id="b3", by="a person's word")
    assert told(node) == []


def test_a_recipient_that_was_not_asked_is_not_notified_of_the_end(node: AlertsRig):
    postpone(node)
    node.all_told()
    node.state.record("n3").presence = Presence.ONLINE
    node.situate("n1", "n2", "n3")
    assert sorted(told(node)) == [("anna@x", "ended", False), ("log", "ended", False)]
    node.wait(seconds=3600)
    assert told(node) == []


def test_a_restart_of_the_manager_asks_nobody_twice_and_forgets_nobody(node: AlertsRig):
    postpone(node)
    node.all_told()
    node.wait(seconds=200)
    after = restarted(node, DUTY, later=40)
    after.situate("n1", "n2")
    postpone(after)
    assert told(after) == []
    after.wait(seconds=59)
    assert told(after) == []
    after.wait(seconds=1)
    assert told(after) == [("bob@x", "question", True)]


def test_a_former_dc_asks_nobody(node: AlertsRig):
    postpone(node)
    node.all_told()
    node.situate("n1", "n2", dc="n2")
    node.wait(seconds=3600)
    word(node)
    assert told(node) == []


def test_another_boot_of_the_same_node_is_another_question(node: AlertsRig):
    postpone(node)
    node.all_told()
    word(node)
    node.all_told()
    node.report("takeover-postponed", target="n3", boot_id="b4", arbiter="night", until="")
    assert sorted(told(node)) == [("anna@x", "question", True), ("log", "postponed", False)]
