"""The `history` level of the crm shell: a timeline of events on all nodes, and the scheduler's past transitions."""

from __future__ import annotations

from collections.abc import Iterable

from .. import completions
from ..session import Session
from . import Command, Level
from .history_timeline import show_failovers, show_timeline
from .history_transitions import complete_input_numbers, diff_inputs, list_transitions, replay_transition


def _failures(session: Session, args: list[str]) -> int:
    return session.run("crm_mon", "-1V", "-f", "--include=none,failures,failcounts,fencing")


def _complete_nodes_and_resources(session: Session, args: list[str]) -> Iterable[str]:
    return [*completions.nodes(session, args), *completions.resources(session, args)]


LEVEL = Level(
    name="history",
    summary="Past events on all nodes, and past transitions",
    commands=(
        Command(
            name="timeline",
            usage="[NODE|RESOURCE ...]",
            summary="Operations and fencing of all nodes in order of time",
            example="history timeline vip",
            run=show_timeline,
            complete=_complete_nodes_and_resources,
            aliases=("events",),
            details="The last operation of each kind on each node, the fencing history, and the steps of all recorded incidents.",
        ),
        Command(
            name="takeovers",
            usage="[NODE]",
            summary="Each failover step by step: lost, fenced, started, virtual IPs announced",
            example="history takeovers",
            run=show_failovers,
            complete=completions.nodes,
            details="Times are in whole seconds; the DC's log has a line for each failover (`Failover from NODE`) with milliseconds.",
        ),
        Command(
            name="failures",
            summary="Failed operations and fencing, with counts",
            example="history failures",
            run=_failures,
        ),
        Command(
            name="transitions",
            usage="[HOW-MANY]",
            summary="List the transitions that this node computed, oldest first",
            example="history transitions 5",
            run=list_transitions,
            aliases=("peinputs",),
        ),
        Command(
            name="transition",
            usage="[NUMBER]",
            summary="Replay a transition: what was to be done, and why",
            run=replay_transition,
            example="history transition 12",
            complete=complete_input_numbers,
        ),
        Command(
            name="diff",
            usage="NUMBER NUMBER",
            summary="The difference between the inputs of two transitions",
            example="history diff 11 12",
            run=diff_inputs,
            complete=complete_input_numbers,
        ),
    ),
)
