"""Builds the cluster status that the web console shows: a health summary, nodes, links, arbiters and resources.

The input is a snapshot that holds a status reply of the manager. The health summary is called the *verdict*. It is a
ranked list of statements (`HealthStatement`), such as that a node is lost, each with a reason and a next step for the
operator. An *arbiter* is a tie-breaker for quorum, which lends its votes as a lease (a *grant*).

A `Sentence` is a localized message, made of a code and fields.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from itertools import zip_longest
from typing import Any, Literal, get_args

import msgspec
from msgspec.structs import replace

from quorate.core.scheduler.cluster import Cluster
from quorate.core.scheduler.cluster import Node as ScheduledNode
from quorate.diagnosis import doctor
from quorate.diagnosis.doctor import (
    HealthStatement,
    NodeState,
    format_details,
    format_point,
    pending_fencings,
    state_of_node,
    state_of_remote_node,
)
from quorate.diagnosis.doctor.crash_points import is_pause_of_loop
from quorate.diagnosis.promise_summary import summarize_promises
from quorate.model.cib import Cib
from quorate.model.encoding.blake2 import blake2b
from quorate.model.masking.masks import HIDDEN, SecretMasker
from quorate.model.messages import protocol
from quorate.model.messages.protocol import StatusReply
from quorate.model.return_codes import OP_STATUS_PENDING
from quorate.model.sentences import LocalizedText, Sentence
from quorate.model.state.usage import NodeUsage
from quorate.model.store.won import WonKeysReport
from quorate.model.words import in_words
from quorate.tools.monitor.status import attributes_of, sorted_nodes

from ..values import Arbiter, Failover, Fencing, FencingState, Level, Link, Node, Outage, Status, Text
from .incidents import incident_records, questions
from .resources import top_level_resources, with_crash_loop
from .snapshot import ClusterSnapshot
from .texts import manager_text, mask_message, mask_secrets, message_text

_FENCING_STATES: Mapping[str, FencingState] = {state: state for state in get_args(FencingState)}
_encoder = msgspec.json.Encoder(order="deterministic")


def build_console_status(snapshot: ClusterSnapshot, console_urls: Mapping[str, str]) -> Status:
    """Return the cluster status for the pages and the API. Its `etag` is a digest of everything in it except the time."""
    reply = snapshot.reply
    points = snapshot.health
    services = tuple(with_crash_loop(resource, points) for resource in top_level_resources(snapshot))
    verdict, *other_verdict_texts = verdict_texts(snapshot, points)
    banners = zip_longest(snapshot.status.banners, reply.banner_messages)
    warnings = [
        manager_text(text, message, "warning")
        for text, message in banners
        if not is_covered_by_verdict(message, (verdict, *other_verdict_texts))
    ]
    result = Status(
        cluster=reply.cluster,
        node=reply.node,
        version=cib_version(snapshot),
        at=int(snapshot.now),
        etag="",
        verdict=verdict,
        is_quorate=reply.quorate,
        votes=reply.votes,
        expected_votes=reply.expected_votes,
        dc=reply.dc or "",
        is_idle=not _has_pending_operation(snapshot.cluster)
        and not any(fence.state == "pending" for fence in reply.fences),
        is_maintenance=snapshot.cluster.maintenance_mode,
        is_cut_off=bool(reply.dead_ports),
        notes=(*other_verdict_texts, *warnings),
        questions=tuple(questions(reply)),
        nodes=tuple(nodes(snapshot, console_urls)),
        links=tuple(links(reply)),
        arbiters=tuple(arbiters(reply)),
        resources=services,
        incidents=tuple(record.incident for record in incident_records(snapshot)),
        outage=_outage(snapshot, points[0], warnings) if verdict.level == "error" else None,
        failover=_failover(snapshot),
    )
    return msgspec.structs.replace(result, etag=digest(msgspec.structs.replace(result, at=0)))


def _failover(snapshot: ClusterSnapshot) -> Failover:
    summary = doctor.summarize_verdict(Cib(snapshot.status.cib), snapshot.now, snapshot.reply, snapshot.health)
    answer = summary.answer.value
    is_bad = answer == "not-ready" or summary.may_run_twice
    return Failover(
        answer=summary.answer.value,
        text=message_text(summary.message, "error" if is_bad else "ok" if answer == "ready" else "notice"),
        checked_at=summary.checked_at,
        may_run_twice=summary.may_run_twice,
    )


def cib_version(snapshot: ClusterSnapshot) -> str:
    root = snapshot.status.cib
    return ".".join(root.get(part, "0") for part in ("admin_epoch", "epoch", "num_updates"))


def digest(value: object) -> str:
    return blake2b(_encoder.encode(value), 12).hex()


def fencing_history(reply: StatusReply) -> tuple[Fencing, ...]:
    """Return the fencing history, newest first."""
    records = list(reply.fences)  # They are in the order of the log.
    for cancelled in reply.cancelled_fences:
        later_indexes = (index for index, record in enumerate(records) if record.began_at > cancelled.began_at)
        records.insert(next(later_indexes, len(records)), cancelled)
    return tuple(
        Fencing(
            id=record.id,
            target=record.target,
            action=record.action,
            state=_FENCING_STATES.get(record.state, "failed"),
            device=record.device,
            by=record.executor,
            asked_by=record.client,
            cause=mask_secrets(record.cause),
            reason=mask_secrets(record.reason),
            said_cause=mask_message(record.cause_message) if record.said_cause else None,
            said_reason=mask_message(record.failure_message) if record.said_reason else None,
            began_at=record.began_at,
            ended_at=record.ended_at or None,
        )
        for record in reversed(records)
    )


# The verdict on the cluster's state (`quorate.diagnosis.doctor.summary`), converted to the console's texts.


# For verdict points with these codes, the reason is not shown separately: the manager's own messages already give it.
_CODES_EXPLAINED_BY_MANAGER = ("no-quorum", "no-quorum-harmless", "stands-still", "waits-harmless", "warned")
# A point's next step is shown as a separate text only if its message code has such a prefix. Other next steps come from
# the manager, whose messages are shown anyway.
_OWN_CODE_PREFIXES = ("cluster.", "outage.")
# The command with which an operator answers whether to fail over. It is not shown, because it would suggest only one of
# the two possible answers.
_ANSWER_COMMAND = "quorate takeover"
# Maps the code of a manager's message to the code of the verdict point that says the same.
_EQUIVALENT_CODES = {
    "manager.thin-quorum": "cluster.next-quorum",
    "manager.being-fenced": "cluster.down-fencing",
    "manager.quorum-ignored": "cluster.quorum-ignored",
}


def verdict_texts(snapshot: ClusterSnapshot, points: Sequence[HealthStatement]) -> list[Text]:
    """Return the texts of the verdict, the most important first.

    The first text includes its age, cause and next step, which then follow as texts of their own.
    """
    first_point, *other_points = points
    full_text = mask_secrets(in_words(format_point(first_point, snapshot.now, with_seconds=False)))
    texts = [replace(_text_with_command(first_point), text=full_text)]
    if first_point.code not in _CODES_EXPLAINED_BY_MANAGER:
        other_messages = [point.message for point in other_points]
        details = format_details(first_point, snapshot.now)
        texts += [_text(detail, first_point.level) for detail in details if detail not in other_messages]
    if (
        isinstance(first_point.next_step, Sentence)
        and first_point.next_step.code.startswith(_OWN_CODE_PREFIXES)
        and not first_point.has_condition
    ):
        texts.append(_text(first_point.next_step, first_point.level))
    texts += _command_condition_texts(first_point)
    for point in other_points:
        texts += [_text_with_command(point), *_command_condition_texts(point)]
    return texts


def _outage(snapshot: ClusterSnapshot, point: HealthStatement, warnings: Sequence[Text]) -> Outage:
    """Sort the texts of a point. What keeps a service down matters more than what began the outage."""
    _, *texts = verdict_texts(snapshot, [point])
    pauses = {mask_secrets(wait.text) for wait in snapshot.reply.wait_reasons if is_pause_of_loop(wait, [point])}
    texts += [warning for warning in warnings if warning.text in pauses]

    def find_text(message: LocalizedText) -> Text | None:
        return next((text for text in texts if text.text == _text(message, point.level).text), None)

    cause, next_step = find_text(point.reason) or find_text(point.cause), find_text(point.next_step)
    advice = point.advice
    return Outage(
        services=point.services,
        cause=cause,
        next_step=next_step,
        # The advice is held back while the cluster is still trying.
        commands=advice.commands if advice and next_step and advice.text == point.next_step else (),
        details=tuple(text for text in texts if text not in (cause, next_step)),
    )


def _text_with_command(point: HealthStatement) -> Text:
    return replace(
        _text(point.message, point.level),
        command="" if point.command_line.startswith(_ANSWER_COMMAND) else point.command_line,
    )


def _command_condition_texts(point: HealthStatement) -> list[Text]:
    """Return the text that says when or where a command applies, if it has such a condition. It is shown before the
    command.
    """
    return [replace(_text(point.next_step, point.level), command=point.command_line)] if point.has_condition else []


def is_covered_by_verdict(message: Sentence | None, points: Sequence[Text]) -> bool:
    """Return whether one of `points` already says the same as this message from the manager."""
    if message is None:
        return False
    quoted_warnings = [
        point.localized_text.fields.get("first")
        for point in points
        if isinstance(point.localized_text, Sentence) and point.code == "cluster.warned"
    ]
    equivalent_code = _EQUIVALENT_CODES.get(message.code)
    return any(point.code == equivalent_code for point in points) or any(
        isinstance(warning, Sentence) and warning.code == message.code for warning in quoted_warnings
    )


def _text(message: LocalizedText, level: Level) -> Text:
    return manager_text(in_words(message), message if isinstance(message, Sentence) else None, level)


def _has_pending_operation(cluster: Cluster) -> bool:
    """Return whether an operation is pending on any node, not counting the first run of a recurring monitor."""
    return any(
        record.get("op-status") == str(OP_STATUS_PENDING) and record.get("interval", "0") == "0"
        for record in cluster.cib.iterfind("status/node_state/lrm/lrm_resources/lrm_resource/lrm_rsc_op")
    )


Health = Literal["green", "yellow", "red"]
_BAD_HEALTH_COLOURS: tuple[Health, ...] = ("red", "yellow")
# The answers with which an arbiter refuses. "held": another node holds its grant. "stale": it has recorded a newer
# configuration. "objects": it vetoes this partition.
_REFUSING_ANSWERS = ("held", "stale", "objects")
POSTPONING_KINDS = ("manual", "delay")  # Kinds of arbiter that only delay a failover.


def nodes(snapshot: ClusterSnapshot, console_urls: Mapping[str, str]) -> Iterator[Node]:
    """Yield the cluster nodes in order of id, then the remote and guest nodes. `console_urls` has the URL of each
    node's console by name.
    """
    reply = snapshot.reply
    fencings_in_progress = pending_fencings(reply)
    usage = {node_usage.node: node_usage for node_usage in reply.usage}
    # For each node, what its programs hold in quorate's key-value store: leader keys and claims (reserved names).
    store_holdings = dict(reply.leader_keys_by_node)
    # A promise is a node's guarantee to self-fence within a known time after it is cut off.
    promises = {promise_entry.node: promise_entry for promise_entry in reply.promises}
    for member in sorted(reply.nodes, key=lambda node: node.id):
        state = state_of_node(member, fencings_in_progress)
        scheduler_node = snapshot.cluster.node_by_name.get(member.name)
        promise_entry = promises.get(member.name)
        yield Node(
            name=member.name,
            id=member.id,
            state=state,
            since=_state_since(reply, member, state),
            is_dc=member.name == reply.dc,
            is_here=member.name == reply.node,
            is_standby=scheduler_node is not None and scheduler_node.standby,
            is_maintenance=scheduler_node is not None and scheduler_node.maintenance,
            votes=member.votes,
            health=_health(scheduler_node.attributes if scheduler_node is not None else {}),
            attributes=shown_attributes(scheduler_node),
            console=console_urls.get(member.name, ""),
            store_keys=store_holdings.get(member.name, WonKeysReport()).won_keys,
            has_claims=store_holdings.get(member.name, WonKeysReport()).claims > 0,
            promise=_text(summarize_promises([promise_entry])[0], "notice") if promise_entry is not None else None,
            self_fence_ms=promise_entry.promise.off_ms if promise_entry is not None else 0,
            **_memory_fields(usage.get(member.name)),
        )
    for node in sorted_nodes(snapshot.cluster):
        if node.is_remote_or_guest:
            yield _remote_node(node, state_of_remote_node(node, fencings_in_progress))


def _memory_fields(usage: NodeUsage | None) -> dict[str, Any]:
    if usage is None:
        return {}
    services = {service.name: service.memory_mib for service in usage.services if service.memory_mib}
    return {
        "memory_mib": usage.total_mib,
        "memory_needed_mib": usage.non_service_mib + sum(services.values()),
        "services_memory_mib": services,
    }


def _remote_node(node: ScheduledNode, state: NodeState) -> Node:
    """Convert a remote or guest node of the scheduler to the console's value."""
    return Node(
        name=node.name,
        id=0,
        state=state,
        is_standby=node.standby,
        is_maintenance=node.maintenance,
        votes=0,
        health=_health(node.attributes),
        attributes=shown_attributes(node),
        kind="guest" if node.is_guest else "remote",
    )


def shown_attributes(node: ScheduledNode | None) -> dict[str, str]:
    """Return a node's attributes with secrets masked."""
    masks = SecretMasker()
    attributes = attributes_of(node) if node is not None else []
    return {name: HIDDEN if masks.is_secret(name) else masks.mask_parameter(name, value) for name, value in attributes}


def _state_since(reply: protocol.StatusReply, member: protocol.NodeInfo, state: NodeState) -> int | None:
    """Return when the node was fenced if its state is "off", and otherwise when it was lost. Return None if that is
    unknown.
    """
    if state == "off":
        fences = [fence for fence in reply.fences if fence.target == member.name and fence.action != "on"]
        end_times = [fence.ended_at for fence in fences if fence.state == "success"]
        return end_times[-1] if end_times and member.presence == "down" else None
    return member.lost_at or None


def _health(attributes: Mapping[str, str]) -> Health:
    colours = {value.lower() for name, value in attributes.items() if name.startswith("#health")}
    return next((colour for colour in _BAD_HEALTH_COLOURS if colour in colours), "green")


def links(reply: protocol.StatusReply) -> Iterator[Link]:
    for link in reply.links:
        yield Link(node=reply.node, peer=link.peer, name=link.link, kind=link.kind, address=link.address, is_up=link.up)


def arbiters(reply: protocol.StatusReply) -> Iterator[Arbiter]:
    for arbiter in reply.arbiters:
        yield Arbiter(
            name=arbiter.name,
            kind=arbiter.kind,
            state=_arbiter_state(arbiter),
            text=mask_secrets(arbiter.detail),
            localized_text=arbiter.localized_detail,
        )


def _arbiter_state(arbiter: protocol.ArbiterState) -> Literal["granted", "free", "refused", "silent", "unknown"]:
    """Return the state of an arbiter.

    An arbiter that does not answer is "silent" even if its grant is still valid, because the grant will expire.
    """
    if arbiter.kind in POSTPONING_KINDS:
        return "free" if arbiter.granted else "refused"
    if arbiter.is_silent:
        return "silent"
    if arbiter.granted:
        return "granted"
    return "refused" if arbiter.last_verdict in _REFUSING_ANSWERS else "free" if arbiter.last_verdict else "unknown"
