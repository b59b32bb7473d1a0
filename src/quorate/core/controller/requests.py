"""Translation of transition graph actions into entries of the replicated log, and timeouts for actions without a
result.

The controller uses this on the DC. The attributes of a graph action hold both the agent's parameters, under their plain
names, and the CRM_meta_* values. A log entry keeps the two apart.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.core import effects as fx
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.action_identity import identity_of
from quorate.model.cib.failures import describe_failure, failed_resource
from quorate.model.cib.healing import AWAITED_META
from quorate.model.cib.holdings import possibly_active_resources
from quorate.model.cib.overlap import HARMLESS_META
from quorate.model.cib.remotes import CONNECTION_AGENT, remote_names
from quorate.model.cib.start_requirements import START_REQUIRES_META
from quorate.model.graph import Action
from quorate.model.ids import MILLISECOND
from quorate.model.return_codes import OP_STATUS_COMPLETE
from quorate.model.sentences import LocalizedText, say
from quorate.model.words import in_words

from .transition import executor_of, parse_int, target_rc

META_PREFIX = "CRM_meta_"
TIMEOUT_MS_DEFAULT = 20_000
_INTERNAL_CLEANUP_PREFIX = "forgotten:"  # Starts the request id of a cleanup that the cluster itself makes.


def operation_identity(request: entries.ActionRequest) -> tuple[str, str, str, str, int]:
    """Return what makes two requests the same operation, regardless of who requested them."""
    return (request.executor, request.node, request.resource, request.operation, request.interval_ms)


def needs_failover_permission(action: Action) -> bool:
    """Return whether the action activates a resource that an absent node may still be running.

    Fence devices are exempt, and so are resources whose `requires` meta-attribute does not demand fencing.
    """
    return (
        action.operation in ("start", "promote", "migrate_from")
        and action.resource_class != "stonith"
        and not has_relaxed_requires(action)
    )


def has_relaxed_requires(action: Action) -> bool:
    """Return whether the resource's `requires` lets the action start before lost nodes are known to be stopped."""
    return f"{META_PREFIX}{START_REQUIRES_META}" in action.attributes


def is_harmless(action: Action) -> bool:
    """Return whether the action belongs to a harmless service that does not wait for fencing."""
    return f"{META_PREFIX}{HARMLESS_META}" in action.attributes


def is_harmless_start(action: Action) -> bool:
    return action.operation == "start" and is_harmless(action)


def is_awaited(action: Action) -> bool:
    """Return whether the action's success may let a harmless resource start or move."""
    return f"{META_PREFIX}{AWAITED_META}" in action.attributes


def is_remote_connect(action: Action) -> bool:
    """Return whether the action starts the connection to a remote node."""
    agent = (action.resource_class, action.resource_provider, action.resource_type)
    return needs_failover_permission(action) and agent == CONNECTION_AGENT


def is_cancel(action: Action) -> bool:
    return action.operation == "cancel"


def is_delete(action: Action) -> bool:
    return action.operation in ("delete", "lrm_delete")


def action_request(action: Action, key: str) -> entries.ActionRequest:
    meta = {
        name.removeprefix(META_PREFIX): value
        for name, value in action.attributes.items()
        if name.startswith(META_PREFIX)
    }
    parameters = {name: value for name, value in action.attributes.items() if not name.startswith(META_PREFIX)}
    return entries.ActionRequest(
        key=key,
        node=action.node or "",
        executor=executor_of(action),
        resource=action.resource or "",
        agent_class=action.resource_class or "",
        provider=action.resource_provider,
        agent=action.resource_type or "",
        operation=action.operation,
        interval_ms=parse_int(meta.get("interval"), 0),
        timeout_ms=parse_int(meta.get("timeout"), TIMEOUT_MS_DEFAULT),
        target_rc=target_rc(action),
        parameters=parameters,
        meta=meta,
        start_delay_ms=parse_int(meta.get("start_delay"), 0),
    )


def cancel_request(action: Action, key: str) -> entries.ActionCancel:
    return entries.ActionCancel(
        key=key,
        node=action.node or "",
        executor=executor_of(action),
        resource=action.resource or "",
        operation=action.attributes.get("CRM_meta_operation", "monitor"),
        interval_ms=parse_int(action.attributes.get("CRM_meta_interval"), 0),
    )


def history_cleanup_entry(action: Action, key: str) -> entries.HistoryCleared:
    """Return the log entry for a `delete` or a `clear_failcount` action.

    A `delete` forgets a resource that is no longer configured here. A `clear_failcount` forgets only its fail counts.

    The resource name must match exactly (`exact=True`). For example, if the running primitive `ip` is cloned, deleting
    the history of `ip` must not delete that of `ip:0`.
    """
    is_deletion = is_delete(action)
    return entries.HistoryCleared(
        request_id=key,
        node=action.node,
        resource=action.resource,
        failcounts=not is_deletion,
        history=is_deletion,
        exact=True,
    )


def is_orphaned_probe(result: entries.ActionResult, state: ReplicatedState) -> bool:
    """Return whether this is a probe that did not complete, on a remote node that no longer exists.

    That happens if the node is deleted before it was ever connected. The probe must be removed from the history, or a
    later node with the same name would be suspected of running services.
    """
    is_inconclusive = result.operation == "monitor" and not result.interval_ms and result.status != OP_STATUS_COMPLETE
    if not is_inconclusive or result.node == result.executor or result.node in state.boot_ids:
        return False
    return result.node not in remote_names(state.cib)


def internal_cleanup(result: entries.ActionResult) -> entries.HistoryCleared:
    """Return the entry by which the cluster itself removes this result from the history."""
    return entries.HistoryCleared(
        request_id=f"{_INTERNAL_CLEANUP_PREFIX}{result.key}", node=result.node, resource=result.resource, exact=True
    )


def is_internal_cleanup(cleanup: entries.HistoryCleared) -> bool:
    """Return whether the entry comes from the cluster itself (`internal_cleanup`) and not from a user's request."""
    return cleanup.request_id.startswith(_INTERNAL_CLEANUP_PREFIX)


def unanswered_action_result(request: entries.ActionRequest, wall: int) -> entries.ActionResult:
    """Return the result that the DC logs for an action whose executor never answered.

    It is a timeout, so that the scheduler recovers from it. A notification never fails.
    """
    is_notification, reason = request.operation == "notify", say("reasons.unanswered", node=request.executor)
    return entries.ActionResult(
        **identity_of(request),
        rc=0 if is_notification else 1,
        status=0 if is_notification else 2,
        call_id=-1,
        reason=in_words(reason),
        started_at=wall - request.timeout_ms // 1000,
        changed_at=wall,
        execution_ms=request.timeout_ms,
        migrate_source=request.meta.get("migrate_source"),
        migrate_target=request.meta.get("migrate_target"),
        localized_reason=reason,  # the reason as a localized message
    )


def fence_cause(action: Action, state: ReplicatedState) -> LocalizedText:
    """Return the reason why the graph fences this node, as a message for the fencing history."""
    node = action.node or ""
    if state.presence(node) is Presence.LEFT_WITH_SERVICES:  # the node left the cluster with resources still running
        held_resources = ", ".join(possibly_active_resources(state.cib, node))
        return say("reasons.came-back", node=node, why=held_resources)
    stated_reason = action.attributes.get("CRM_meta_reason") or action.attributes.get("reason")
    if stated_reason:
        return stated_reason
    presence, record = state.presence(node).value, state.nodes.get(node)
    is_remote = record is None or not record.id  # the replicated state does not track a remote node's presence
    if action.reason and (presence == "online" or is_remote):
        failed_resource_id = failed_resource(action.reason)
        return failed_resource_id and describe_failure(state.cib, node, failed_resource_id) or action.reason
    return say(_REASON_BY_PRESENCE.get(presence, "reasons.scheduler"))


_REASON_BY_PRESENCE = {
    "lost": "reasons.lost",
    "unseen": "reasons.unseen",
    "graced": "reasons.manager-gone",  # the node is up, but its main cluster process is gone
    "joining": "reasons.not-joined",
    "online": "reasons.demanded",
}


# An action counts as timed out if its executor does not answer. Actions on absent nodes are left to fencing.


ACTION_TIMEOUT_TIMER = "controller-guard"


class ActionTimeouts:
    """The deadlines of pending actions. An action counts as timed out if its executor does not answer by then.

    A deadline includes `cluster-delay`, the time for a round trip to a node.
    """

    def __init__(self, effects: fx.Effects) -> None:
        self._effects = effects
        self._deadlines: dict[str, int] = {}  # key of a pending action -> deadline for its result, in ns
        self._timer_at = 0  # when the timer fires, in ns; 0 if it is not set

    def watch(self, request: entries.ActionRequest, now: int, cluster_delay_ms: int, state: ReplicatedState) -> None:
        """Set the deadline for an action's result. The executor enforces the action's own timeout."""
        deadline = self._deadlines[request.key] = (
            now
            + (_queue_time_ms(request, state) + request.timeout_ms + request.start_delay_ms + cluster_delay_ms)
            * MILLISECOND
        )
        if not self._timer_at or deadline < self._timer_at:
            self._timer_at = deadline
            self._effects.set_timer(ACTION_TIMEOUT_TIMER, deadline)

    def unwatch(self, key: str) -> None:
        self._deadlines.pop(key, None)

    def forget(self) -> None:
        self._deadlines.clear()
        self._timer_at = 0

    def check_deadlines(
        self, now: int, state: ReplicatedState, online: Collection[str], cluster_delay_ms: int, wall: int
    ) -> None:
        """Log a timeout for each overdue action whose executor is online, and set the timer for the next deadline."""
        for key in [key for key, deadline in self._deadlines.items() if deadline <= now]:
            request = state.pending_actions.get(key)
            if request is None:
                del self._deadlines[key]
                continue
            self._deadlines[key] = now + cluster_delay_ms * MILLISECOND  # try again if this entry is lost
            if request.executor in online:
                self._effects.report(
                    "error",
                    "action-lost",
                    key=key,
                    resource=request.resource,
                    operation=request.operation,
                    node=request.node,
                    executor=request.executor,
                )
                self._effects.log(unanswered_action_result(request, wall))
        self._timer_at = min(self._deadlines.values(), default=0)
        if self._timer_at:
            self._effects.set_timer(ACTION_TIMEOUT_TIMER, self._timer_at)


def _queue_time_ms(request: entries.ActionRequest, state: ReplicatedState) -> int:
    """Return how long the request may queue on its node behind those of an earlier plan, such as a notification."""
    return sum(
        other.timeout_ms
        for other in state.pending_actions.values()
        if other.resource == request.resource and other.node == request.node
        if other.key != request.key and not other.interval_ms
    )
