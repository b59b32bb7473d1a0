"""Reads the manager's waits for the health summary: what holds up a failover, and what the operator can do."""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from quorate.model.messages.protocol import StatusReply, WaitReason
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.words import problem_and_remedy

from .cluster_states import (
    ClusterStates,
)
from .findings import HealthStatement, make_point

# These commands tell the cluster that a node is off, which is dangerous if it is not. They are never suggested
# without an explanation.
_ASSERTING_COMMANDS = (
    "stonith_admin --confirm",
    "quorate takeover",
)


def holds_harmless_services(wait: WaitReason) -> bool:
    """Return whether a wait holds up even harmless services, which need neither quorum nor fencing."""
    return wait.code in ("scheduler", "files", "takeover")


def is_ignoring_quorum(reply: StatusReply) -> bool:
    """Return whether this partition continues without quorum, because it is configured to."""
    return not reply.quorate and "fence" in reply.rights  # `rights` names the partition's permissions


def cluster_blocked_point(states: ClusterStates) -> HealthStatement:
    """Return the point that the cluster cannot act, with what the manager is waiting for."""
    reply = states.reply
    blocking_wait = next((wait for wait in reply.wait_reasons if wait.blocks_all_starts), None)
    if states.needs.exempt_ids and (blocking_wait is None or not holds_harmless_services(blocking_wait)):
        point = make_point("error", "waits-harmless" if reply.quorate else "no-quorum-harmless")
    else:
        point = make_point("error", "stands-still" if reply.quorate else "no-quorum")
    if blocking_wait is None:
        return point
    reason, step = (
        (blocking_wait.text, "")
        if blocking_wait.localized_text is None
        else problem_and_remedy(blocking_wait.localized_text)
    )
    if blocking_wait.code == "votes":  # `point` already says this
        reason = ""
    elif blocking_wait.code == "scheduler":
        reason = say("cluster.scheduler-fails", node=reply.dc or "")
    commands = (
        (blocking_wait.command,)
        if blocking_wait.command and not blocking_wait.command.startswith(_ASSERTING_COMMANDS)
        else ()
    )
    return replace(point, reason=reason, next_step=step, commands=commands)


def lost_node_step(reply: StatusReply, nodes: Collection[str]) -> LocalizedText:
    """Return the manager's advice for the first of these lost nodes."""
    messages = (
        wait.localized_text
        for wait in reply.wait_reasons
        if wait.localized_text is not None and wait.localized_text.fields.get("node") in nodes
    )
    return next((step for message in messages if (step := problem_and_remedy(message)[1])), "")


def lost_node_commands(reply: StatusReply, nodes: Collection[str]) -> tuple[str, ...]:
    """Return the commands to suggest for lost nodes.

    If a fence device of one of them is disabled, the command enables it. If a device failed to fence one of them, the
    command queries that device. Otherwise, if the operator is being asked
    whether to fail over from one of them, the commands give the two possible answers.
    """
    if hint := _find_fencing_hint(reply, nodes, "unknown.device-disabled"):
        return (str(hint.fields["command"]),)
    if device := _failing_device(reply, nodes):
        return (f"stonith_admin --query {device}",)
    undecided_node = next(
        (question.node for question in reply.pending_decisions if question.node in nodes and "now" in question.choices),
        None,
    )
    return (
        ()
        if undecided_node is None
        else (f"quorate takeover now {undecided_node}", f"quorate takeover no {undecided_node}")
    )


def failover_fields(reply: StatusReply, names: tuple[str, ...], nodes: Collection[str]) -> dict[str, LocalizedText]:
    """Return the message fields that say why the services of lost nodes are not started elsewhere.

    Without quorum, "waits" is left empty, because another partition may already have started the services.
    """
    failure_note: LocalizedText = say("cluster.and-fencing-fails") if _failing_device(reply, nodes) else ""
    if hint := _find_fencing_hint(reply, nodes, "unknown.device-disabled"):
        failure_note = say("outage.and-device-disabled", devices=hint.fields["devices"])
    return {"fails": failure_note, "waits": say("cluster.so-it-waits", names=names) if reply.quorate else ""}


def _failing_device(reply: StatusReply, nodes: Collection[str]) -> str:
    """Return the device that failed to fence one of the nodes, or "" if the manager names none."""
    hint = _find_fencing_hint(reply, nodes, "manager.fencing-fails")
    return "" if hint is None else str(hint.fields["device"])


def _find_fencing_hint(reply: StatusReply, nodes: Collection[str], code: str) -> Sentence | None:
    """Return the hint with this message code from the manager's waits for these nodes, or None."""
    for wait in reply.wait_reasons:
        # the field "look" holds a nested message that says where to look
        hint = (
            wait.localized_text.fields.get("look")
            if wait.localized_text is not None and wait.localized_text.fields.get("node") in nodes
            else None
        )
        while isinstance(hint, Sentence) and hint.code != code:
            hint = hint.fields.get("look")
        if isinstance(hint, Sentence):
            return hint
    return None
