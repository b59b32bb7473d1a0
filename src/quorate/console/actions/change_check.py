"""Applies the check of `quorate.tools.commands.change_check` to a staged change, in a worker process.

The console may not run agents. So the first call may return questions for the nodes, and the second takes the answers.
"""

from __future__ import annotations

import msgspec

from quorate.core.replication.stored import apply_stored_change
from quorate.model.boot import BootAnswers
from quorate.model.readiness import AgentVerdict, ParameterProposal
from quorate.model.reports import ExitCode
from quorate.model.sentences import say
from quorate.tools.commands.boot_check import find_new_units, judge_new_units
from quorate.tools.commands.change_check import find_objections, find_proposals

from ..cluster import CommandRefused
from ..reading.snapshot import parse_cib
from ..reading.texts import message_text
from .changes import StagedChange
from .plan import PlanContext
from .trial import patch_log_entry


class Questions(msgspec.Struct, frozen=True, kw_only=True):
    """What the nodes must be asked about a change."""

    proposals: tuple[ParameterProposal, ...]
    has_new_units: bool


def check_staged_change(
    context: PlanContext, change: StagedChange, verdicts: tuple[AgentVerdict, ...] | None, boot: BootAnswers
) -> StagedChange | Questions:
    """Return the change with its warnings, or the open questions if `verdicts` is None. Raises CommandRefused."""
    current = parse_cib(context.full_status)
    target = current.copy()
    if refusal := apply_stored_change(target, patch_log_entry(change.patch, context.now), is_new=True):
        raise CommandRefused(ExitCode.CONFIG, refusal)
    unit_ids = find_new_units(current, target, context.now)
    if verdicts is None and ((proposals := find_proposals(current, target, context.now)) or unit_ids):
        return Questions(proposals=proposals, has_new_units=bool(unit_ids))
    hidden_names, notes = context.hidden_names(), []
    for objection in find_objections(current, target, context.now, context.settings, verdicts or ()):
        is_hidden = not hidden_names.isdisjoint(
            (objection.resource, *map(objection.message.fields.get, ("node", "owner")))
        )
        if objection.is_refusal:
            problem = say("commit.hidden") if is_hidden else objection.message
            raise CommandRefused(ExitCode.CONFIG, say("commit.refused-in-console", problem=problem))
        if not is_hidden:
            notes.append(message_text(objection.message, "warning"))
    if visible_ids := [name for name in unit_ids if name not in hidden_names]:
        notes += (
            message_text(warning, "warning") for warning in judge_new_units(visible_ids, target, context.now, boot)
        )
    effects = change.staged_effects
    assert effects is not None
    effects = msgspec.structs.replace(effects, findings=(*effects.findings, *notes))
    return msgspec.structs.replace(change, notes=(*change.notes, *notes), staged_effects=effects)
