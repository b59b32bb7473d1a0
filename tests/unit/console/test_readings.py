"""Tests of the status that the console derives from a CIB and the manager's reply.

The code is pure, so each situation is given as data.
"""

from __future__ import annotations

from typing import Any

import pytest
from lxml import etree

from quorate.console.actions.plan import preview_event
from quorate.console.reading.resources import explain_placement
from quorate.console.reading.snapshot import build_snapshot, parse_cib
from quorate.diagnosis.prediction import CibChanges, LiveState
from quorate.model.dates.zones import UTC, LocalTime
from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words
from tests import REPO_ROOT
from tests.incident_samples import FAILOVER, record_of
from tests.messages import has_message
from tests.unit.diagnosis.doctor.states import NOW
from tests.unit.diagnosis.doctor.verdict_helpers import MATRIX

from .readings_helpers import (
    AT,
    FENCED,
    GONE,
    LOST,
    RESOURCES,
    TAKEN_OVER,
    history,
    node,
    read,
    recorded,
    reply,
)

RICH = REPO_ROOT / "tests" / "golden/cib/rich.xml"


def test_a_resolved_incident_leaves_the_verdict() -> None:
    status = read(reply(TAKEN_OVER, node(2, state=GONE), presences=("online", "down"), fences=(FENCED,)))
    assert (
        status.verdict.text.startswith("web runs on n1 alone: n2 is not in the cluster.")
        and status.nodes[1].since == AT + 2
    )
    back = read(reply(TAKEN_OVER, node(2), fences=(FENCED,), incidents=record_of(*FAILOVER)))
    assert back.verdict.code == "verdict.failover-unknown" and len(back.incidents) == 1


def test_a_service_on_a_lost_node_is_not_reported_as_down() -> None:
    lost = node(
        2, history("ip", recorded("ip", "start", AT)), history("server", recorded("server", "start", AT)), state=LOST
    )
    status = read(reply(node(1), lost, presences=("online", "lost")))
    assert status.resources[0].state == "unknown"
    assert (
        status.verdict.text == "n2 is lost. It is unknown whether web still runs there, so it is not started elsewhere"
    )


def test_a_group_that_is_being_started_is_not_called_partly_running() -> None:
    starting = node(
        1,
        history("ip", recorded("ip", "start", AT)),
        history("server", recorded("server", "start", AT, rc=193, status=-1)),
    )
    status = read(reply(starting, node(2)))
    assert (
        status.resources[0].state == "starting" and status.verdict.text == "web is being started" and not status.is_idle
    )


def test_a_failure_names_its_reason_and_hides_its_secrets() -> None:
    broken = node(
        1, history("ip", recorded("ip", "start", AT, rc=1, reason="&lt;img src=x onerror=alert(1)&gt; password=s3cret"))
    )
    status = read(reply(broken, node(2)))
    group = status.resources[0]
    assert status.verdict.level == "error" and "web" in status.verdict.text
    assert group.text is not None and "<img src=x" in group.text.text and "s3cret" not in str(status)


@pytest.mark.parametrize(
    "change, verdict",
    [
        (
            {"configuration_synced": False},
            "n1 has not joined the cluster: what it shows may be out of date. Ask another node",
        ),
        ({"quorate": False}, "This partition has no quorum and starts nothing"),
        (
            {"links": (protocol.LinkState(peer="n2", link="a", kind="udp", address="", up=False),)},
            "All services are running. n2 is unreachable on link a",
        ),
        (
            {"arbiters": (protocol.ArbiterState(name="lock", kind="lock", granted=True, last_verdict="silent"),)},
            "All services are running. The arbiter lock does not answer",
        ),
    ],
)
def test_the_verdict_is_the_worst_condition(change: dict[str, Any], verdict: str) -> None:
    assert read(reply(TAKEN_OVER, node(2), **change)).verdict.text == verdict


@pytest.mark.parametrize("name", MATRIX)
def test_the_console_ranks_headlines_like_the_other_tools(name: str) -> None:
    state, more, codes = MATRIX[name]
    status = read(state.reply(**more), NOW)
    first, *others = codes.split()
    note_codes = [note.code.partition(".")[2] for note in status.notes]
    assert status.verdict.code == f"cluster.{first}" and [code for code in note_codes if code in others] == others


def test_a_manager_warning_carries_its_code() -> None:
    sentence = say("manager.scheduler-fails", node="n1", error="passwd=hunter2")
    other = say("manager.vetoed")
    status = read(
        reply(TAKEN_OVER, banners=(in_words(sentence), in_words(other), "OLD WORDS"), banner_messages=(sentence, other))
    )
    assert status.verdict.code == "cluster.warned" and has_message(
        status.verdict.text, "manager.scheduler-fails", node="n1"
    )
    assert [(note.code, note.level) for note in status.notes] == [("manager.vetoed", "warning"), ("", "warning")]
    assert isinstance(status.notes[0].localized_text, Sentence) and status.notes[1].text == "OLD WORDS"
    assert "hunter2" not in str(status)


def test_the_etag_changes_with_what_is_shown_and_not_with_the_time() -> None:
    first = reply(TAKEN_OVER, node(2))
    assert read(first).etag == read(first, AT + 90).etag != read(reply(TAKEN_OVER, node(2), quorate=False)).etag


def test_a_fence_device_has_no_downtime() -> None:
    whole = parse_cib(reply(TAKEN_OVER, node(2)))
    (resting,) = whole.root.iterfind("configuration/nodes/node[@uname='n1']")
    resting.append(
        etree.fromstring('<instance_attributes id="s"><nvpair id="p" name="standby" value="on"/></instance_attributes>')
    )
    prediction = preview_event(LiveState(cib=whole, now=LocalTime(AT, UTC)), CibChanges(cib=whole))
    assert set(prediction.downtime_s) == {"ip", "server"} and any("power" in text.text for text in prediction.actions)


def test_a_document_with_everything_in_it_can_be_read() -> None:
    status_reply = protocol.StatusReply(
        serial=0, cib=RICH.read_bytes(), quorate=True, configuration_synced=True, node="n1"
    )
    assert read(status_reply).resources


def test_remote_nodes_are_nodes_without_a_vote() -> None:
    connection = '<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>'
    started = history("far", recorded("far", "start", AT), agent='type="remote" class="ocf" provider="pacemaker"')
    remote = '<node_state id="far" uname="far" remote_node="true" in_ccm="true"/>'
    status = read(reply(node(1, started), node(2), remote, resources=RESOURCES + connection))
    assert [(entry.name, entry.kind, entry.votes, entry.state) for entry in status.nodes] == [
        ("n1", "cluster", 1, "online"),
        ("n2", "cluster", 1, "online"),
        ("far", "remote", 0, "online"),
    ]


@pytest.mark.parametrize(
    ("name", "service", "said"),
    [
        (
            "a node is lost with its services",
            "web",
            "web was on n2, and it is unknown whether it still runs there. When that is resolved, it starts on n1",
        ),
        ("all is well", "web", "web runs on n1 and stays there"),
    ],
)
def test_no_service_is_reported_as_running_on_a_lost_node(name: str, service: str, said: str) -> None:
    state, more, _ = MATRIX[name]
    explanation = explain_placement(build_snapshot(state.reply(**more), LocalTime(NOW, UTC)), service)
    assert explanation is not None and explanation.text.text == said
