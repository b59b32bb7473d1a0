"""The account of an incident agrees with what really happened: its cause, its beginning and end, and what was not served.

`QUORATE_INCIDENTS=200` plays so many.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from quorate.analysis.incidents.facts import FactReader
from quorate.analysis.replay.sources import find_recordings
from quorate.cli.explain import format_incident
from quorate.model.ids import SECOND
from quorate.tools.history.incidents.grouping import Incident, IncidentCause, group_into_incidents

from .incident_truth import MONITOR_S, Play, Told, played, wall

SEEDS = int(os.environ.get("QUORATE_INCIDENTS", "20"))
NEAR_NS = SECOND // 5


def account_of(directory: Path, teller: str) -> list[Incident]:
    reader = FactReader()
    return group_into_incidents(
        fact for film in find_recordings(directory).segments_by_node[teller] for fact in reader.read_segment(film)
    )


def is_near(one: int | None, other: int | None) -> bool:
    return one is other if one is None or other is None else abs(one - other) <= NEAR_NS


def differences(one: Incident, truth: Told) -> list[str]:
    """In words. A service that dies is noticed by its monitor: before that the account names the last answer, and not the death."""
    found = []
    if one.cause is not truth.cause or truth.about not in (
        one.cause_fact.node,
        one.cause_fact.resource,
        *one.cause_fact.reason_text.split(),
    ):
        found.append(f"the cause is {truth.cause} of {truth.about}, not {one.cause} of {one.cause_fact}")
    earliest = min((each.since for each in one.interruptions), default=one.started_at - (MONITOR_S + 1) * SECOND)
    if not min(earliest, one.started_at) - NEAR_NS <= wall(truth.begins) <= one.started_at + NEAR_NS:
        found.append(f"it began {(one.started_at - wall(truth.begins)) / SECOND:.2f} s before it is said to")
    if not is_near(one.ended_at, None if truth.ends is None else wall(truth.ends)):
        found.append(f"it ended at {truth.ends}, not {one.ended_at and one.ended_at - wall(0)}")
    told = sorted((each.resource, each.is_promoted, each.since, each.noticed, each.until) for each in one.interruptions)
    true = sorted(
        (*service, wall(since), until and wall(until), truth.last_answer[service, since])
        for service, since, until in truth.away
    )
    if [each[:2] for each in told] != [each[:2] for each in true]:
        return [*found, f"away were {[each[0] for each in true]}, not {[each[0] for each in told]}"]
    for (name, _, since, noticed, until), (_, _, began, ended, answered) in zip(told, true, strict=True):
        if not (
            since - NEAR_NS <= began <= noticed + NEAR_NS and is_near(until, ended) and is_near(since, wall(answered))
        ):
            figures = [round((at - wall(0)) / SECOND, 2) for at in (since, noticed, until or wall(0))]
            truth_s = [round((at - wall(0)) / SECOND, 2) for at in (wall(answered), began, ended or wall(0))]
            found.append(f"{name} was away {truth_s}, not {figures}")
    return found


@pytest.mark.parametrize("seed", range(SEEDS))
def test_the_account_agrees_with_the_truth(seed: int, tmp_path: Path) -> None:
    fault, teller, truth = played(seed, tmp_path)
    found = account_of(tmp_path, teller)
    assert len(found) == 1, f"{fault}: {[(one.cause, one.cause_fact) for one in found]}"
    assert differences(found[0], truth) == [], fault


def test_two_failures_are_two_incidents_and_a_restart_of_quorate_is_none(tmp_path: Path) -> None:
    play = Play(1)
    for _ in range(2):
        play.cluster.crash_service(play.served_by("mail"), "mail")
        play.run(40)
    play.cluster.nodes["n3"].replace_manager()
    play.run(10)
    play.cluster.nodes["n3"].replace_engine()
    play.run(30)
    play.tapes.write(tmp_path)
    assert [one.cause_fact.resource for one in account_of(tmp_path, "n1")] == ["mail", "mail"]


def test_a_node_that_was_off_says_so_and_a_report_lets_another_one_tell(tmp_path: Path) -> None:
    play = Play(2)
    node = play.served_by("mail")
    play.cluster.nodes[node].power_off()
    play.run(60)
    play.tapes.write(tmp_path)
    (own,) = account_of(tmp_path, node)
    assert own.cause is IncidentCause.RECORDING_GAP and set(own.cause_fact.actor.split(", ")) == {"n1", "n2", "n3"} - {
        node
    }
    told = "\n".join(format_incident(tmp_path, "last", None, None))
    assert f"{node} IS LOST" in told and "Unavailable: mail for" in told
