"""Applies the check of `quorate.tools.commands.change_check` to a staged change, in a worker process.

The console may not run agents or DRBD's tools. So the first call may return questions for the nodes, and the second
takes the answers.
"""

from __future__ import annotations

import msgspec

from quorate.model.readiness import AgentVerdict, ParameterProposal
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.model.storage.drbd import DrbdReport
from quorate.tools.commands.change_check import Objection, find_failover_objections, find_objections, find_proposals
from quorate.tools.commands.drbd_check import UNSAFE_CODE, find_new_drbd_resources, judge_drbd_setup, list_node_names

from ..cluster import CommandRefused
from ..reading.snapshot import parse_cib
from ..reading.texts import message_text
from .changes import StagedChange
from .plan import PlanContext
from .trial import apply_patch


class NodeQuestions(msgspec.Struct, frozen=True, kw_only=True):
    """What only root can find out about a change."""

    proposals: tuple[ParameterProposal, ...]
    drbd_resources: tuple[tuple[str, str], ...]  # The name and the configuration file of each new one.


class NodeAnswers(msgspec.Struct, frozen=True, kw_only=True):
    """The answers to `NodeQuestions`, in the same order."""

    verdicts: tuple[AgentVerdict, ...] = ()
    drbd_reports: tuple[DrbdReport, ...] = ()


def check_staged_change(
    context: PlanContext, change: StagedChange, answers: NodeAnswers | None
) -> StagedChange | NodeQuestions:
    """Return the change with its warnings, or what to ask the nodes if `answers` is None.

    Raises CommandRefused.
    """
    current = parse_cib(context.full_status)
    target = current.copy()
    apply_patch(target, change.patch, context.now)
    drbd_resources, nodes = find_new_drbd_resources(current, target), list_node_names(current)
    if answers is None:
        proposals, answers = find_proposals(current, target, context.now), NodeAnswers()
        if proposals or drbd_resources:
            names_and_files = tuple((resource.name, resource.config_file) for resource in drbd_resources)
            return NodeQuestions(proposals=proposals, drbd_resources=names_and_files)
    hidden_names, notes = context.hidden_names(), []
    objections = list(find_objections(current, target, context.now, context.settings, answers.verdicts))
    for resource, report in zip(drbd_resources, answers.drbd_reports, strict=True):
        objections += (
            Objection(concern, concern.code == UNSAFE_CODE) for concern in judge_drbd_setup(resource, report, nodes)
        )
    failover_objections = find_failover_objections(context.live_state(), target)
    for objection in (*objections, *failover_objections):
        named_nodes = nodes if objection.message.code == UNSAFE_CODE else ()
        is_hidden = not hidden_names.isdisjoint(
            (objection.resource, *named_nodes, *map(objection.message.fields.get, ("node", "owner")))
        )
        is_hidden |= objection in failover_objections and not context.can_read_all  # It may name any object.
        if objection.is_refusal:
            problem = say("commit.hidden") if is_hidden else objection.message
            raise CommandRefused(ExitCode.CONFIG, say("commit.refused-in-console", problem=problem))
        if not is_hidden:
            notes.append(message_text(objection.message, "warning"))
    effects = change.staged_effects
    assert effects is not None
    effects = msgspec.structs.replace(effects, findings=(*effects.findings, *notes))
    return msgspec.structs.replace(change, notes=(*change.notes, *notes), staged_effects=effects)
