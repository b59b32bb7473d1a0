"""What a graph's action is in the log: the entry that asks for it.

Decided here: the translation, and when an action without an answer counts as timed out. The attributes of a graph's action hold the
agent's parameters by plain name and CRM_meta_* values; the log keeps the two apart.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.core import effects as fx
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.cib.failures import failed_resource, failure_on
from quorate.model.cib.holdings import held
from quorate.model.cib.remotes import CONNECTION, remote_names
from quorate.model.cib.start_rights import START_REQUIRES
from quorate.model.graph import Action
from quorate.model.ids import MILLISECOND
from quorate.model.sentences import Said, say
from quorate.model.words import in_words

from .transition import executor_of, integer, target_rc

META_PREFIX = "CRM_meta_"
TIMEOUT_MS_DEFAULT = 20_000
_FORGOTTEN = "forgotten:"


def operation_identity(request: entries.ActionRequest) -> tuple[str, str, str, str, int]:
    """What makes two requests the same operation, whoever asked."""
    return (request.executor, request.node, request.resource, request.operation, request.interval_ms)


def needs_takeover(action: Action) -> bool:
    """Whether it brings to life what an absent node may still hold; fence devices are free of that, and so is what requires less."""
    return (
        action.operation in ("start", "promote", "migrate_from")
        and action.resource_class != "stonith"
        and not requires_less(action)
    )


def requires_less(action: Action) -> bool:
    """Return whether the action may begin before lost nodes are settled, because its resource's `requires` says so."""
    return f"{META_PREFIX}{START_REQUIRES}" in action.attributes


def connects(action: Action) -> bool:
    """Whether it starts the connection to a remote node."""
    agent = (action.resource_class, action.resource_provider, action.resource_type)
    return needs_takeover(action) and agent == CONNECTION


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
        interval_ms=integer(meta.get("interval"), 0),
        timeout_ms=integer(meta.get("timeout"), TIMEOUT_MS_DEFAULT),
        target_rc=target_rc(action),
        parameters=parameters,
        meta=meta,
        start_delay_ms=integer(meta.get("start_delay"), 0),
    )


def cancel_request(action: Action, key: str) -> entries.ActionCancel:
    return entries.ActionCancel(
        key=key,
        node=action.node or "",
        executor=executor_of(action),
        resource=action.resource or "",
        operation=action.attributes.get("CRM_meta_operation", "monitor"),
        interval_ms=integer(action.attributes.get("CRM_meta_interval"), 0),
    )


def history_request(action: Action, key: str) -> entries.HistoryCleared:
    """`delete` forgets a resource that is no longer configured here, `clear_failcount` its fail counts only. Instances that bear
    its name with a number are others: a primitive was cloned while it ran."""
    delete = is_delete(action)
    return entries.HistoryCleared(
        request=key, node=action.node, resource=action.resource, failcounts=not delete, history=delete, exact=True
    )


def is_of_nobody(result: entries.ActionResult, state: ReplicatedState) -> bool:
    """Whether this is a probe without an answer, of a remote node that was deleted before it was ever connected. The record would say
    that services may run on the next node of that name."""
    tells_nothing = result.operation == "monitor" and not result.interval_ms and result.status != status.COMPLETE
    if not tells_nothing or result.node == result.executor or result.node in state.boot_ids:
        return False
    return result.node not in remote_names(state.cib)


def forgotten(result: entries.ActionResult) -> entries.HistoryCleared:
    return entries.HistoryCleared(
        request=f"{_FORGOTTEN}{result.key}", node=result.node, resource=result.resource, exact=True
    )


def is_forgotten(cleared: entries.HistoryCleared) -> bool:
    """Whether this is the cluster's own word (`forgotten`), and nobody's wish."""
    return cleared.request.startswith(_FORGOTTEN)


def lost_result(request: entries.ActionRequest, wall: int) -> entries.ActionResult:
    """The DC's word for an action whose executor never answered: a timeout, so that the scheduler recovers from it. A notification
    never fails."""
    is_notice, reason = request.operation == "notify", say("reasons.unanswered", node=request.executor)
    return entries.ActionResult(
        key=request.key,
        node=request.node,
        executor=request.executor,
        resource=request.resource,
        agent_class=request.agent_class,
        provider=request.provider,
        agent=request.agent,
        operation=request.operation,
        interval_ms=request.interval_ms,
        rc=0 if is_notice else 1,
        status=0 if is_notice else 2,
        call_id=-1,
        reason=in_words(reason),
        started_at=wall - request.timeout_ms // 1000,
        changed_at=wall,
        execution_ms=request.timeout_ms,
        migrate_source=request.meta.get("migrate_source"),
        migrate_target=request.meta.get("migrate_target"),
        said=reason,
    )


def fence_cause(action: Action, state: ReplicatedState) -> Said:
    """Why the graph fences this node, in words for the history."""
    node = action.node or ""
    if state.presence(node) is Presence.HOLDING:
        left = ", ".join(held(state.cib, node))
        return say("reasons.came-back", node=node, why=left)
    given = action.attributes.get("CRM_meta_reason") or action.attributes.get("reason")
    if given:
        return given
    presence, record = state.presence(node).value, state.nodes.get(node)
    is_remote = record is None or not record.id  # of its presence the log knows nothing
    if action.reason and (presence == "online" or is_remote):
        failed = failed_resource(action.reason)
        return failed and failure_on(state.cib, node, failed) or action.reason
    return say(_OF_PRESENCE.get(presence, "reasons.scheduler"))


_OF_PRESENCE = {
    "lost": "reasons.gone",
    "unseen": "reasons.unseen",
    "graced": "reasons.manager-gone",
    "joining": "reasons.not-joined",
    "online": "reasons.demanded",
}


# Actions whose executor gives no answer: they count as timed out. Absent nodes are left to fencing.


GUARD_TIMER = "controller-guard"


class ActionTimeouts:
    """Watches pending actions, and counts them as timed out if their executor gives no answer. `delay_ms` is the cluster's delay, in which
    a message goes to a node and back."""

    def __init__(self, out: fx.Effects) -> None:
        self._out = out
        self._watched: dict[str, int] = {}  # key of a pending action -> ns by which its end must be known
        self._at = 0  # ns for which the timer is set, 0: not set

    def watch(self, request: entries.ActionRequest, now: int, delay_ms: int) -> None:
        """Set the time by which an action's end must be known, though its executor keeps the action's own timeout."""
        at = self._watched[request.key] = now + (request.timeout_ms + request.start_delay_ms + delay_ms) * MILLISECOND
        if not self._at or at < self._at:
            self._at = at
            self._out.set_timer(GUARD_TIMER, at)

    def ended(self, key: str) -> None:
        self._watched.pop(key, None)

    def forget(self) -> None:
        self._watched.clear()
        self._at = 0

    def look(self, now: int, state: ReplicatedState, online: Collection[str], delay_ms: int, wall: int) -> None:
        for key in [key for key, at in self._watched.items() if at <= now]:
            request = state.pending.get(key)
            if request is None:
                del self._watched[key]
                continue
            self._watched[key] = now + delay_ms * MILLISECOND  # asked again if this is lost
            if request.executor in online:
                self._out.report(
                    "error",
                    "action-lost",
                    key=key,
                    resource=request.resource,
                    operation=request.operation,
                    node=request.node,
                    executor=request.executor,
                )
                self._out.log(lost_result(request, wall))
        self._at = min(self._watched.values(), default=0)
        if self._at:
            self._out.set_timer(GUARD_TIMER, self._at)
