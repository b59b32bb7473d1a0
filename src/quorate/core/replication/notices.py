"""Tracks the clone notifications that are still owed, so that none is lost when the DC fails or computes a new
transition.

With `notify=true`, every instance of a clone is notified after one of them has been started, stopped, promoted or
demoted. The DC requests these notifications when the operation has finished. If it fails in between, or replans, the
next transition knows nothing of them. So the replicated state keeps each instance's last operation, with the instances
that have not been notified of it. Every replica derives this from the same requests and results.

An instance that starts meanwhile is owed the notification too. Its start was planned while the others still had their
former roles, so it would follow no promoted instance.

When two partitions have each promoted an instance and then merge, one instance is demoted, and no transition says that
the other stays promoted. The instances that followed the demoted one are owed that notification.
"""

from __future__ import annotations

from collections.abc import Iterable, MutableMapping

import msgspec

from quorate.model.cib.status import COMPLETE, has_failed
from quorate.model.entries import ActionRequest, ActionResult

TOLD = frozenset({"start", "stop", "promote", "demote"})  # the operations that cause notifications
Instance = tuple[str, str]  # (node, resource id as it appears in that node's history)


class Notice(msgspec.Struct, frozen=True, array_like=True):
    """A notification that is still owed to instances of a clone."""

    request: ActionRequest  # the operation to notify them of
    to: tuple[Instance, ...]  # the instances that have not been notified yet


# The owed notifications, by the instance that the operation was executed on.
Owed = MutableMapping[Instance, Notice]


def note_begin(owed: Owed, request: ActionRequest) -> None:
    """Record the request for an operation. An instance that starts is owed the role changes that its transition did not
    know of.
    """
    meta = request.meta
    if request.operation != "start" or meta.get("notify") != "true":
        return
    promoted, here = meta.get("notify_promoted_uname", "").split(), (request.node, request.resource)
    for there, notice in list(owed.items()):
        about = notice.request
        is_news = about.operation in ("promote", "demote") and (about.operation == "promote") != (
            about.node in promoted
        )
        if is_news and there != here and plain(about.resource) == plain(request.resource):
            owed[there] = Notice(about, tuple(sorted({*notice.to, here})))


def note_end(owed: Owed, pending: Iterable[ActionRequest], request: ActionRequest, result: ActionResult) -> None:
    """Record a finished operation. Either other instances must be notified of it, or it is itself a notification that
    has been delivered.

    `pending` has the other operations that are in flight.
    """
    meta, operation = request.meta, request.operation
    if operation == "notify":
        if meta.get("notify_type") == "post":
            _note_told(owed, request, meta.get("notify_operation", ""))
        return
    if operation not in TOLD or meta.get("notify") != "true" or has_failed(result.rc, result.status, result.key):
        return
    here = (request.node, request.resource)
    if operation == "stop":
        _forget(owed, here)
    owed.pop(here, None)
    if to := _audience(request) | _newcomers(owed, pending, request):
        owed[here] = Notice(request, tuple(sorted(to)))
    if operation == "demote" and not _named(request, "promote"):
        for other in sorted(_named(request, "promoted") - _named(request, "demote") - _named(request, "stop") - {here}):
            owed[other] = Notice(_as_promoted(request, other), tuple(sorted(to)))


def forget_node(owed: Owed, node: str) -> None:
    """Drop the notifications to and about the instances on a node where nothing runs any more."""
    for instance in sorted({instance for notice in owed.values() for instance in notice.to if instance[0] == node}):
        _forget(owed, instance)
    for instance in [instance for instance in owed if instance[0] == node]:
        del owed[instance]


def is_about(notice: ActionRequest, request: ActionRequest) -> bool:
    """Return whether `notice` is a post-notification for the operation `request`."""
    operation = request.operation
    return (
        (notice.meta.get("notify_type"), notice.meta.get("notify_operation")) == ("post", operation)
        and plain(notice.resource) == plain(request.resource)
        and request.node in notice.meta.get(f"notify_{operation}_uname", "").split()
    )


def plain(resource: str) -> str:
    """Return the resource id without its instance number."""
    name, _, number = resource.rpartition(":")
    return name if name and number.isdecimal() else resource


def _note_told(owed: Owed, notice: ActionRequest, operation: str) -> None:
    """Record that an instance has received a post-notification."""
    for there, about in list(owed.items()):
        if about.request.operation == operation and is_about(notice, about.request):
            _strike(owed, there, (notice.node, notice.resource))


def _forget(owed: Owed, instance: Instance) -> None:
    """Remove an instance from all notices. It no longer runs, so it needs no notifications."""
    for there in list(owed):
        _strike(owed, there, instance)


def _strike(owed: Owed, there: Instance, instance: Instance) -> None:
    """Remove a recipient from the notice about `subject`, and drop the notice if no recipient is left."""
    notice = owed[there]
    left = tuple(one for one in notice.to if one != instance)
    if left:
        owed[there] = Notice(notice.request, left)
    else:
        del owed[there]


def _newcomers(owed: Owed, pending: Iterable[ActionRequest], request: ActionRequest) -> set[Instance]:
    """Return the instances that were started while the operation was in flight, possibly by another transition."""
    begun = (*pending, *(notice.request for notice in owed.values()))
    return {
        (one.node, one.resource)
        for one in begun
        if one.operation == "start"
        and one.meta.get("notify") == "true"
        and plain(one.resource) == plain(request.resource)
    }


def _audience(request: ActionRequest) -> set[Instance]:
    """Return the instances of the same resource that are active after the transition that the operation belongs to."""
    present = _named(request, "active")
    if request.operation in ("start", "promote"):
        present |= _named(request, "start")
    if request.operation != "demote":
        present -= _named(request, "stop")
    return present


def _named(request: ActionRequest, state: str) -> set[Instance]:
    """Return the instances of the same resource that the request lists in `notify_<state>_resource` and
    `notify_<state>_uname`.

    `state` is either a state, such as "active", or an operation, such as "start".
    """
    meta, name = request.meta, plain(request.resource)
    unique = meta.get("globally_unique") == "true"
    names, nodes = (meta.get(f"notify_{state}_{what}", "").split() for what in ("resource", "uname"))
    found = zip(nodes, names, strict=False)
    return {(node, one if unique else plain(one)) for node, one in found if plain(one) == name}


def _as_promoted(request: ActionRequest, instance: Instance) -> ActionRequest:
    """Return the promote request that the transition of `request` would have had for an instance that is already
    promoted.
    """
    node, resource = instance
    names, nodes = (request.meta[f"notify_promoted_{what}"].split() for what in ("resource", "uname"))
    named = {"notify_promote_resource": names[nodes.index(node)], "notify_promote_uname": node}
    return msgspec.structs.replace(
        request, node=node, executor=node, resource=resource, operation="promote", meta=request.meta | named
    )


# Changes of clone instances that no operation result reports, and of which the other instances must still be notified:
#
# - Instances are lost with their node. The transition that fences the node notifies the others. If the DC fails before
#   that, or replans, the next transition knows nothing of the lost instances.
# - The node's manager crashes during a promotion or demotion, and the next manager's probe finds it completed.
# - A node that counted as lost returns, and nobody knows which promoted instance its instances follow.
#
# So the state keeps the live instances of each clone with `notify=true`, and the request that showed each to be alive.
# A change that is discovered later is then owed to the other instances like a requested operation.

RUNS, RUNS_PROMOTED, RUNS_NOT = 0, 8, 7  # the OCF exit codes of a probe
_TELLING = TOLD | {"monitor"}  # the operations whose result shows an instance's state


class InstanceAlive(msgspec.Struct, frozen=True, array_like=True):
    """The record that an instance of a clone is alive."""

    request: ActionRequest  # the last operation that showed it to be alive
    is_promoted: bool


Lives = MutableMapping[Instance, InstanceAlive]


def note_life(
    lives: Lives, owed: Owed, request: ActionRequest, result: ActionResult, *, introduces: bool = True
) -> None:
    """Update the live instances from a finished operation, and add the notifications for what a probe has discovered.

    `introduces` says that all members know the rule for instances that a probe finds (`_introduce`).
    """
    here, operation, rc = (request.node, request.resource), request.operation, result.rc
    if request.interval_ms or result.status != COMPLETE or operation not in _TELLING:
        return
    if (operation, rc) in (("stop", 0), ("monitor", RUNS_NOT)) or request.meta.get("notify") != "true":
        lives.pop(here, None)
    elif operation == "monitor" and rc in (RUNS, RUNS_PROMOTED) or operation != "stop" and rc == 0:
        before = lives.get(here)
        life = lives[here] = InstanceAlive(request, operation == "promote" or rc == RUNS_PROMOTED)
        if operation != "monitor":
            return
        if before is None and introduces:
            _introduce(lives, owed, here)
        elif before is not None and before.is_promoted != life.is_promoted:
            everybody = _siblings(lives, here) | {here: before}
            owed[here] = Notice(
                _as_asked("promote" if life.is_promoted else "demote", here, life, everybody), tuple(sorted(everybody))
            )


def _introduce(lives: Lives, owed: Owed, here: Instance) -> None:
    """Handle an unknown instance that a probe has found. It and the promoted instances may not have been notified of
    each other.
    """
    siblings = _siblings(lives, here)
    everybody = siblings | {here: lives[here]}
    for promoted in [each for each, life in everybody.items() if life.is_promoted]:
        about, known = lives[promoted], owed.get(promoted)
        to = set(everybody) if promoted == here else {here, *(known.to if known is not None else ())}
        if known is None or known.request.operation != "promote":
            request = _as_asked("promote", promoted, about, everybody | {promoted: InstanceAlive(about.request, False)})
        else:
            request = known.request
        owed[promoted] = Notice(request, tuple(sorted(to)))


def lose_node(lives: Lives, owed: Owed, node: str) -> None:
    """Handle a node whose instances have ended without a stop operation. The remaining instances are owed a stop
    notification.
    """
    forget_node(owed, node)
    lost = {instance: lives.pop(instance) for instance in sorted(lives) if instance[0] == node}
    for instance, life in lost.items():
        if others := _siblings(lives, instance):
            owed[instance] = Notice(_as_asked("stop", instance, life, others | {instance: life}), tuple(others))


def _siblings(lives: Lives, instance: Instance) -> dict[Instance, InstanceAlive]:
    """Return the other live instances of the same resource."""
    name = plain(instance[1])
    return {other: life for other, life in sorted(lives.items()) if other != instance and plain(other[1]) == name}


def _as_asked(
    operation: str, instance: Instance, life: InstanceAlive, everybody: dict[Instance, InstanceAlive]
) -> ActionRequest:
    """Return the request, with its notification variables, that would have existed if the operation had been requested.

    `instances` has all instances of the resource as they were before the operation.
    """
    was_promoted = everybody[instance].is_promoted
    promoted = [each for each, its in everybody.items() if its.is_promoted]
    unpromoted = [each for each, its in everybody.items() if not its.is_promoted]
    lists: dict[str, Iterable[Instance]] = {
        "active": everybody,
        "promoted": promoted,
        "master": promoted,
        "unpromoted": unpromoted,
        "slave": unpromoted,
        "start": (),
        "promote": (instance,) if operation == "promote" else (),
        "stop": (instance,) if operation == "stop" else (),
        "demote": (instance,) if was_promoted else (),
    }
    meta = dict(life.request.meta)
    for what, instances in lists.items():
        named = sorted((_label(each, everybody[each].request), each[0]) for each in instances)
        meta[f"notify_{what}_resource"] = " ".join(name for name, _ in named) or " "
        meta[f"notify_{what}_uname"] = " ".join(node for _, node in named) or " "
    return msgspec.structs.replace(life.request, operation=operation, target_rc=0, meta=meta)


def _label(instance: Instance, request: ActionRequest) -> str:
    """Return the instance's resource id with its number, as the transition of its last operation named it."""
    names, nodes = (
        request.meta.get(f"notify_{request.operation}_{what}", "").split() for what in ("resource", "uname")
    )
    found = zip(names, nodes, strict=False)
    return next(
        (name for name, node in found if node == instance[0] and plain(name) == plain(instance[1])), instance[1]
    )
