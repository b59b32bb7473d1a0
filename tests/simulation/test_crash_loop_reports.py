"""Test that the status and the incident agree about a crash loop that has moved to another node, or has ended."""

from __future__ import annotations

from quorate.analysis.incidents.present import format_blind_spots
from quorate.analysis.incidents.text import format_incident
from quorate.diagnosis.doctor import summarize_health
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.words import in_words

from .incident_stories import Story
from .incident_truth import wall


def start_loop(threshold: str) -> Story:
    story = Story()
    story.set("mail", "meta_attributes", "migration-threshold", threshold)
    for _ in range(4):
        story.crash()
    return story


def test_a_loop_that_has_moved_is_not_reported_as_a_loop_of_one_crash() -> None:
    story = start_loop("3")
    replies: list[protocol.StatusReply] = []
    story.cluster.ask("n1", protocol.StatusQuery(serial=7777, cib=True), replies.append)
    story.run(0.1)
    status, now = replies.pop(), wall(story.world.now) // SECOND
    (point,) = (point for point in summarize_health(Cib.parse(status.cib), now, status) if point.is_crash_loop)
    assert "(1 time, after 3 on n" in in_words(point.cause)
    assert not any(incident.is_ongoing for incident in story.agree())
    assert "mail keeps crashing on n" in format_blind_spots(status, now)


def test_a_loop_that_may_have_ended_says_when_it_counts_as_over() -> None:
    story = start_loop("INFINITY")
    story.repair_mail()
    (incident,) = story.agree()
    now = wall(story.world.now)
    assert "it counts as recovered at" in next(format_incident(incident, now=now))
    assert "keeps failing" not in next(format_incident(incident, now=now + 200 * SECOND))
