"""An incident says why a node left, and which action it was running."""

from __future__ import annotations

import pytest

from quorate.core.incidents.entries import facts_of_entry
from quorate.model.entries import ShutdownAsked, StopSignal
from quorate.model.ids import SECOND
from quorate.model.incidents import FactKind, Incident, IncidentCause, select_incident

from .onset_helpers import account
from .told import begun, done, fact, runs

AGENT = StopSignal(name="SIGTERM", pid=812, process="Filesystem")


@pytest.mark.parametrize(
    ("fields", "how"),
    [
        ({"signal": AGENT}, " by a signal, SIGTERM from Filesystem (PID 812)"),
        ({"signal": StopSignal(name="SIGTERM", pid=812)}, " by a signal, SIGTERM from PID 812"),
        ({"signal": StopSignal(name="SIGINT")}, " by a signal, SIGINT"),
        ({"user": "root"}, " by a person (root)"),
        ({}, ""),
    ],
)
def test_only_a_command_is_attributed_to_a_person(fields: dict[str, object], how: str) -> None:
    leaves = facts_of_entry(10 * SECOND, ShutdownAsked(node="n1", at=10, **fields))
    lines = account(runs(("web", "n1")), *leaves, *done(11, "stop", "n1"), *done(12, "start", "n2"))
    assert lines[2].endswith(f"n1 is to be stopped{how}")


def test_only_the_unfinished_actions_of_the_node_are_named() -> None:
    leaves = facts_of_entry(12 * SECOND, ShutdownAsked(node="n1", at=12, signal=AGENT))
    running = runs(("web", "n1"), ("data", "n1"), ("db", "n2"))
    lines = account(
        running, *done(9, "stop", "n1"), begun(11, "stop", "n1", "data"), begun(11, "stop", "n2", "db"), *leaves
    )
    assert any(line.endswith("(PID 812), during the stop of data") for line in lines[:-1])
    assert "n1 was stopped by a signal, SIGTERM from Filesystem (PID 812), during the stop of data" in lines[-1]


def test_a_node_that_is_lost_during_an_action_names_it() -> None:
    lines = account(runs(("data", "n1")), begun(11, "stop", "n1", "data"), fact(12, FactKind.NODE_LOST, node="n1"))
    assert any(line.endswith("n1 IS LOST, during the stop of data") for line in lines)


@pytest.mark.parametrize(("signal", "shown_id"), [(AGENT, "move"), (StopSignal(name="SIGTERM", pid=1), "failure")])
def test_a_move_in_which_an_agent_stopped_the_node_is_not_passed_over(signal, shown_id):
    def make_incident(name, *facts, **fields):
        times = {"started_at": facts[0].at, "ended_at": facts[-1].at}
        return Incident(id=name, cause=IncidentCause.USER_REQUEST, facts=facts, **times, **fields)

    leaves = facts_of_entry(12 * SECOND, ShutdownAsked(node="n1", at=12, signal=signal))
    failure = make_incident("failure", fact(1, FactKind.NODE_LOST, node="n2"))
    move = make_incident("move", fact(10, FactKind.COMMAND), begun(11, "stop", "n1", "data"), *leaves, is_planned=True)
    assert select_incident([failure, move], None).id == shown_id
