"""Tracks the clone notifications that are still owed, so that none is lost when the DC fails or computes a new
transition.

With `notify=true`, every instance of a clone is notified after one of them has been started, stopped, promoted or
demoted. The DC requests these notifications when the operation has finished. If the DC fails in between, or computes a
new transition, the next transition knows nothing of them. So the replicated state keeps a *notice*: a record of an
instance's last operation and of the instances that have not been notified of it yet. Every member derives the notices
from the same requests and results.

An instance that starts while a notice is open gets the notification too. Its start was planned before the roles
changed, so it would otherwise not know which instance is now promoted.

A healed split brain also needs a notice. Suppose that two partitions have promoted A and B, and B is demoted when they
merge. No operation runs on A, so B's replicas would never hear of A. They are therefore sent a promote notification
about A.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, MutableMapping

import msgspec

from quorate.model.cib.status import is_failed_result
from quorate.model.entries import ActionRequest, ActionResult
from quorate.model.return_codes import OCF_NOT_RUNNING, OCF_OK, OCF_PROMOTED, OP_STATUS_COMPLETE

NOTIFIED_OPERATIONS = ("demote", "stop", "start", "promote")  # in the order of their notifications
CloneInstanceKey = tuple[str, str]  # (node, resource id as it appears in that node's history)


class OwedNotice(msgspec.Struct, frozen=True, array_like=True):
    """A notification that is still owed to instances of a clone."""

    request: ActionRequest  # the operation to notify them of
    recipients: tuple[CloneInstanceKey, ...] = msgspec.field(name="to")  # the instances that have not been notified yet


# The owed notifications, by the instance that the operation was executed on.
OwedNotices = MutableMapping[CloneInstanceKey, OwedNotice]


def on_action_requested(owed_notices: OwedNotices, request: ActionRequest) -> None:
    """Add a starting instance to the recipients of open promote and demote notices.

    A notice is skipped if the start request's `notify_promoted_uname` already shows the new role.
    """
    meta = request.meta
    if request.operation != "start" or meta.get("notify") != "true":
        return
    promoted_nodes, instance = meta.get("notify_promoted_uname", "").split(), (request.node, request.resource)
    for changed_instance, notice in list(owed_notices.items()):
        role_change = notice.request
        is_missing_from_request = role_change.operation in ("promote", "demote") and (
            role_change.operation == "promote"
        ) != (role_change.node in promoted_nodes)
        if (
            is_missing_from_request
            and changed_instance != instance
            and base_resource_id(role_change.resource) == base_resource_id(request.resource)
        ):
            owed_notices[changed_instance] = OwedNotice(role_change, tuple(sorted({*notice.recipients, instance})))


def on_action_finished(
    owed_notices: OwedNotices, pending_requests: Iterable[ActionRequest], request: ActionRequest, result: ActionResult
) -> None:
    """Update the notices after an operation has finished.

    A successful start, stop, promote or demote opens a notice. A post-notification removes its recipient from the
    matching notice.

    `pending_requests` has the other operations that are in flight.
    """
    meta, operation = request.meta, request.operation
    if operation == "notify":
        if meta.get("notify_type") == "post":
            _mark_notified(owed_notices, request, meta.get("notify_operation", ""))
        return
    if (
        operation not in NOTIFIED_OPERATIONS
        or meta.get("notify") != "true"
        or is_failed_result(result.rc, result.status, result.key)
    ):
        return
    instance = (request.node, request.resource)
    if operation == "stop":
        _remove_from_all_notices(owed_notices, instance)
    owed_notices.pop(instance, None)
    if recipients := _recipients_after_transition(request) | _newly_started_instances(
        owed_notices, pending_requests, request
    ):
        owed_notices[instance] = OwedNotice(request, tuple(sorted(recipients)))
    if operation == "demote" and not _listed_instances(request, "promote"):
        for promoted_instance in sorted(
            _listed_instances(request, "promoted")
            - _listed_instances(request, "demote")
            - _listed_instances(request, "stop")
            - {instance}
        ):
            owed_notices[promoted_instance] = OwedNotice(
                _synthetic_promote(request, promoted_instance), tuple(sorted(recipients))
            )


def drop_notices_of_node(owed_notices: OwedNotices, node: str) -> None:
    """Drop the notifications to and about the instances on a node where nothing runs any more."""
    for instance in sorted(
        {instance for notice in owed_notices.values() for instance in notice.recipients if instance[0] == node}
    ):
        _remove_from_all_notices(owed_notices, instance)
    for instance in [instance for instance in owed_notices if instance[0] == node]:
        del owed_notices[instance]


def is_post_notification_for(notify_request: ActionRequest, request: ActionRequest) -> bool:
    """Return whether `notify_request` is a post-notification for the operation `request`."""
    operation = request.operation
    return (
        (notify_request.meta.get("notify_type"), notify_request.meta.get("notify_operation")) == ("post", operation)
        and base_resource_id(notify_request.resource) == base_resource_id(request.resource)
        and request.node in notify_request.meta.get(f"notify_{operation}_uname", "").split()
    )


def base_resource_id(resource: str) -> str:
    """Return the resource id without its instance number."""
    name, _, number = resource.rpartition(":")
    return name if name and number.isdecimal() else resource


def _mark_notified(owed_notices: OwedNotices, notify_request: ActionRequest, operation: str) -> None:
    """Record that an instance has received a post-notification."""
    for changed_instance, owed_notice in list(owed_notices.items()):
        if owed_notice.request.operation == operation and is_post_notification_for(notify_request, owed_notice.request):
            _remove_recipient(owed_notices, changed_instance, (notify_request.node, notify_request.resource))


def _remove_from_all_notices(owed_notices: OwedNotices, instance: CloneInstanceKey) -> None:
    """Remove an instance from all notices. It no longer runs, so it needs no notifications."""
    for changed_instance in list(owed_notices):
        _remove_recipient(owed_notices, changed_instance, instance)


def _remove_recipient(
    owed_notices: OwedNotices, changed_instance: CloneInstanceKey, instance: CloneInstanceKey
) -> None:
    """Remove a recipient from the notice about `changed_instance`, and drop the notice if no recipient is left."""
    notice = owed_notices[changed_instance]
    remaining = tuple(recipient for recipient in notice.recipients if recipient != instance)
    if remaining:
        owed_notices[changed_instance] = OwedNotice(notice.request, remaining)
    else:
        del owed_notices[changed_instance]


def _newly_started_instances(
    owed_notices: OwedNotices, pending_requests: Iterable[ActionRequest], request: ActionRequest
) -> set[CloneInstanceKey]:
    """Return the instances that were started while the operation was in flight, possibly by another transition."""
    operations = (*pending_requests, *(notice.request for notice in owed_notices.values()))
    return {
        (other_request.node, other_request.resource)
        for other_request in operations
        if other_request.operation == "start"
        and other_request.meta.get("notify") == "true"
        and base_resource_id(other_request.resource) == base_resource_id(request.resource)
    }


def _recipients_after_transition(request: ActionRequest) -> set[CloneInstanceKey]:
    """Return the instances of the same resource that are active after the transition that the operation belongs to."""
    instances = _listed_instances(request, "active")
    if request.operation in ("start", "promote"):
        instances |= _listed_instances(request, "start")
    if request.operation != "demote":
        instances -= _listed_instances(request, "stop")
    return instances


def _listed_instances(request: ActionRequest, state: str) -> set[CloneInstanceKey]:
    """Return the instances of the same resource that the request lists in `notify_<state>_resource` and
    `notify_<state>_uname`.

    `state` is either a state, such as "active", or an operation, such as "start".
    """
    meta, name = request.meta, base_resource_id(request.resource)
    is_unique = meta.get("globally_unique") == "true"
    names, nodes = (meta.get(f"notify_{state}_{field}", "").split() for field in ("resource", "uname"))
    pairs = zip(nodes, names, strict=False)
    return {
        (node, resource if is_unique else base_resource_id(resource))
        for node, resource in pairs
        if base_resource_id(resource) == name
    }


def _synthetic_promote(request: ActionRequest, instance: CloneInstanceKey) -> ActionRequest:
    """Make up a promote request for an instance that is already promoted, so that a notice can refer to it. The
    notification variables are copied from `request`.
    """
    node, resource = instance
    names, nodes = (request.meta[f"notify_promoted_{field}"].split() for field in ("resource", "uname"))
    promote_meta = {"notify_promote_resource": names[nodes.index(node)], "notify_promote_uname": node}
    return msgspec.structs.replace(
        request, node=node, executor=node, resource=resource, operation="promote", meta=request.meta | promote_meta
    )


# Changes of clone instances that no operation result reports, and of which the other instances must still be notified:
#
# - Instances are lost with their node. The transition that fences the node notifies the others. If the DC fails before
#   that, or replans, the next transition knows nothing of the lost instances.
# - The node's cluster process crashes during a promotion or demotion. A later probe finds the new role.
# - A promotion or demotion ends while its node is cut off. It is probed when the node returns.
#
# So the state keeps the live instances of each clone with `notify=true`, and the request that showed each to be alive.
# When such a change is discovered, it opens a notice just as a requested operation would. Nothing else that a probe
# finds is announced: after a post-promote, `mysql` replays the primary's log from the position of its promotion.

_STATE_OPERATIONS = (*NOTIFIED_OPERATIONS, "monitor")  # the operations whose result shows an instance's state


class LiveInstanceRecord(msgspec.Struct, frozen=True, array_like=True):
    """The record that an instance of a clone is alive."""

    request: ActionRequest  # the last operation that showed it to be alive, or a later request to change it
    is_promoted: bool


LiveInstances = MutableMapping[CloneInstanceKey, LiveInstanceRecord]


def note_requested_change(live_instances: LiveInstances, request: ActionRequest) -> None:
    """Remember new parameters, or a role change that must be announced even if only a probe reveals its success."""
    record = live_instances.get((request.node, request.resource))
    if record is not None and request.operation in ("promote", "demote", "reload", "reload-agent"):
        live_instances[request.node, request.resource] = LiveInstanceRecord(request, record.is_promoted)


def update_live_instances(
    live_instances: LiveInstances,
    owed_notices: OwedNotices,
    request: ActionRequest,
    result: ActionResult,
) -> None:
    """Update the live instances from a finished operation, and add the notifications for what a probe has discovered."""
    instance, operation, rc = (request.node, request.resource), request.operation, result.rc
    if request.interval_ms or result.status != OP_STATUS_COMPLETE or operation not in _STATE_OPERATIONS:
        return
    if (operation, rc) in (("stop", 0), ("monitor", OCF_NOT_RUNNING)) or request.meta.get("notify") != "true":
        live_instances.pop(instance, None)
    elif operation == "monitor" and rc in (OCF_OK, OCF_PROMOTED) or operation != "stop" and rc == 0:
        previous_record = live_instances.get(instance)
        record = live_instances[instance] = LiveInstanceRecord(request, operation == "promote" or rc == OCF_PROMOTED)
        if operation != "monitor":
            return
        change = "promote" if record.is_promoted else "demote"
        if (
            previous_record is not None
            and previous_record.is_promoted != record.is_promoted
            and previous_record.request.operation == change
        ):
            instances = _siblings(live_instances, instance) | {instance: previous_record}
            owed_notices[instance] = OwedNotice(
                _synthetic_request(change, instance, record, instances), tuple(sorted(instances))
            )


def find_unreported_operations(
    pending_requests: Iterable[ActionRequest], executor: str, running_keys: Collection[str]
) -> list[ActionRequest]:
    """Return the starts and role changes of notifying clones whose results a returning member will no longer send."""
    return [
        request
        for request in pending_requests
        if request.executor == executor
        and request.key not in running_keys
        and request.operation in ("start", "promote", "demote")
        and request.meta.get("notify") == "true"
    ]


def on_node_lost(live_instances: LiveInstances, owed_notices: OwedNotices, node: str) -> None:
    """Handle a node whose instances have ended without a stop operation. The remaining instances are owed a stop
    notification.
    """
    drop_notices_of_node(owed_notices, node)
    lost_instances = {
        instance: live_instances.pop(instance) for instance in sorted(live_instances) if instance[0] == node
    }
    for instance, record in lost_instances.items():
        if siblings := _siblings(live_instances, instance):
            owed_notices[instance] = OwedNotice(
                _synthetic_request("stop", instance, record, siblings | {instance: record}), tuple(siblings)
            )


def _siblings(live_instances: LiveInstances, instance: CloneInstanceKey) -> dict[CloneInstanceKey, LiveInstanceRecord]:
    """Return the other live instances of the same resource."""
    name = base_resource_id(instance[1])
    return {
        sibling: record
        for sibling, record in sorted(live_instances.items())
        if sibling != instance and base_resource_id(sibling[1]) == name
    }


def _synthetic_request(
    operation: str,
    instance: CloneInstanceKey,
    record: LiveInstanceRecord,
    instances: dict[CloneInstanceKey, LiveInstanceRecord],
) -> ActionRequest:
    """Make up a request, with notification variables, for a change that happened without one.

    `instances` has all instances of the resource as they were before the operation.
    """
    was_promoted = instances[instance].is_promoted
    promoted = [other for other, other_record in instances.items() if other_record.is_promoted]
    unpromoted = [other for other, other_record in instances.items() if not other_record.is_promoted]
    instances_by_state: dict[str, Iterable[CloneInstanceKey]] = {
        "active": instances,
        "promoted": promoted,
        "master": promoted,
        "unpromoted": unpromoted,
        "slave": unpromoted,
        "start": (),
        "promote": (instance,) if operation == "promote" else (),
        "stop": (instance,) if operation == "stop" else (),
        "demote": (instance,) if was_promoted else (),
    }
    meta = dict(record.request.meta)
    for field, members in instances_by_state.items():
        labels = sorted((_numbered_id(other, instances[other].request), other[0]) for other in members)
        meta[f"notify_{field}_resource"] = " ".join(name for name, _ in labels) or " "
        meta[f"notify_{field}_uname"] = " ".join(node for _, node in labels) or " "
    return msgspec.structs.replace(record.request, operation=operation, target_rc=0, meta=meta)


def _numbered_id(instance: CloneInstanceKey, request: ActionRequest) -> str:
    """Return the instance's resource id with its number, as the transition of its last operation named it."""
    names, nodes = (
        request.meta.get(f"notify_{request.operation}_{field}", "").split() for field in ("resource", "uname")
    )
    pairs = zip(names, nodes, strict=False)
    return next(
        (
            name
            for name, node in pairs
            if node == instance[0] and base_resource_id(name) == base_resource_id(instance[1])
        ),
        instance[1],
    )
