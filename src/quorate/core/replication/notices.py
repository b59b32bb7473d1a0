"""Who is still to be told of what has happened to a clone's instances.

With notify=true every instance is told after one of them was started, stopped, promoted or demoted. The DC asks for that when the
operation has ended; if it dies in between, or plans anew, the next plan knows nothing of it. So the state keeps, for each instance,
its last operation with those who have not heard of it. Every replica derives it from the same requests and results.

Who starts meanwhile is among them: its plan was made when the others were still in their former roles, so it would follow nobody.

When two sides have both promoted and see each other again, one is demoted, and no plan says that the other stays. Those who were told to
follow the former are owed that.
"""

from __future__ import annotations

from collections.abc import Iterable, MutableMapping

import msgspec

from quorate.model.cib.status import COMPLETE, has_failed
from quorate.model.entries import ActionRequest, ActionResult

TOLD = frozenset({"start", "stop", "promote", "demote"})
Instance = tuple[str, str]  # node, resource as its history is kept there


class Notice(msgspec.Struct, frozen=True, array_like=True):
    """A notification that is still owed to instances of a clone. `request` is the operation to tell of. `to` has the instances that have
    not been told."""

    request: ActionRequest
    to: tuple[Instance, ...]


Owed = MutableMapping[Instance, Notice]


def note_begin(owed: Owed, request: ActionRequest) -> None:
    """An instance is started: it has not heard of a role that others got after its plan was made."""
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
    """An operation has ended: others are to be told of it, or one has been told. `pending`: what else is under way."""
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
    """Nothing runs there any more."""
    for instance in sorted({instance for notice in owed.values() for instance in notice.to if instance[0] == node}):
        _forget(owed, instance)
    for instance in [instance for instance in owed if instance[0] == node]:
        del owed[instance]


def is_about(notice: ActionRequest, request: ActionRequest) -> bool:
    """Whether a notification tells, afterwards, of this operation."""
    operation = request.operation
    return (
        (notice.meta.get("notify_type"), notice.meta.get("notify_operation")) == ("post", operation)
        and plain(notice.resource) == plain(request.resource)
        and request.node in notice.meta.get(f"notify_{operation}_uname", "").split()
    )


def plain(resource: str) -> str:
    name, _, number = resource.rpartition(":")
    return name if name and number.isdecimal() else resource


def _note_told(owed: Owed, notice: ActionRequest, operation: str) -> None:
    for there, about in list(owed.items()):
        if about.request.operation == operation and is_about(notice, about.request):
            _strike(owed, there, (notice.node, notice.resource))


def _forget(owed: Owed, instance: Instance) -> None:
    """Strike an instance from all notices: it runs no longer, so it needs to know nothing."""
    for there in list(owed):
        _strike(owed, there, instance)


def _strike(owed: Owed, there: Instance, instance: Instance) -> None:
    notice = owed[there]
    left = tuple(one for one in notice.to if one != instance)
    if left:
        owed[there] = Notice(notice.request, left)
    else:
        del owed[there]


def _newcomers(owed: Owed, pending: Iterable[ActionRequest], request: ActionRequest) -> set[Instance]:
    """Instances that were started while the operation was under way, and perhaps not by its plan."""
    begun = (*pending, *(notice.request for notice in owed.values()))
    return {
        (one.node, one.resource)
        for one in begun
        if one.operation == "start"
        and one.meta.get("notify") == "true"
        and plain(one.resource) == plain(request.resource)
    }


def _audience(request: ActionRequest) -> set[Instance]:
    """Instances of the same resource that are active after the plan that the operation was part of."""
    present = _named(request, "active")
    if request.operation in ("start", "promote"):
        present |= _named(request, "start")
    if request.operation != "demote":
        present -= _named(request, "stop")
    return present


def _named(request: ActionRequest, state: str) -> set[Instance]:
    """Instances of the same resource that the operation's plan names as in this state, or as those to which this happens."""
    meta, name = request.meta, plain(request.resource)
    unique = meta.get("globally_unique") == "true"
    names, nodes = (meta.get(f"notify_{state}_{what}", "").split() for what in ("resource", "uname"))
    found = zip(nodes, names, strict=False)
    return {(node, one if unique else plain(one)) for node, one in found if plain(one) == name}


def _as_promoted(request: ActionRequest, instance: Instance) -> ActionRequest:
    """The promotion that the plan of `request` would have had for an instance that is promoted already."""
    node, resource = instance
    names, nodes = (request.meta[f"notify_promoted_{what}"].split() for what in ("resource", "uname"))
    named = {"notify_promote_resource": names[nodes.index(node)], "notify_promote_uname": node}
    return msgspec.structs.replace(
        request, node=node, executor=node, resource=resource, operation="promote", meta=request.meta | named
    )


# What happens to a clone's instances without a result that says so, and yet the others are to be told.
#
# - They end with their node. While the fencing's own transition lasts, its graph tells the others. If the DC dies before that, or plans
#   anew, the next plan knows nothing of the lost instances.
# - Their node's manager dies while one is promoted or demoted, and the next one's probe finds it done.
# - Their node counted as lost and returns, and nobody knows whom its instances follow.
#
# So the state keeps who lives of each clone with notify=true, and by which request that is known. What is then found to have happened is
# owed to the others like something that was asked for.

RUNS, RUNS_PROMOTED, RUNS_NOT = 0, 8, 7  # as a probe answers
_TELLING = TOLD | {"monitor"}


class InstanceAlive(msgspec.Struct, frozen=True, array_like=True):
    """The record that an instance of a clone is alive. `request` is the last operation that has shown it."""

    request: ActionRequest
    is_promoted: bool


Lives = MutableMapping[Instance, InstanceAlive]


def note_life(
    lives: Lives, owed: Owed, request: ActionRequest, result: ActionResult, *, introduces: bool = True
) -> None:
    """An operation has ended. `introduces`: all members know the rule for instances that are found."""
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
    """A probe has found an instance that nobody knew: it and the promoted ones may not have heard of each other."""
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
    """Nothing runs there any more, and nobody has stopped it."""
    forget_node(owed, node)
    lost = {instance: lives.pop(instance) for instance in sorted(lives) if instance[0] == node}
    for instance, life in lost.items():
        if others := _siblings(lives, instance):
            owed[instance] = Notice(_as_asked("stop", instance, life, others | {instance: life}), tuple(others))


def _siblings(lives: Lives, instance: Instance) -> dict[Instance, InstanceAlive]:
    name = plain(instance[1])
    return {other: life for other, life in sorted(lives.items()) if other != instance and plain(other[1]) == name}


def _as_asked(
    operation: str, instance: Instance, life: InstanceAlive, everybody: dict[Instance, InstanceAlive]
) -> ActionRequest:
    """The request that there would have been. `everybody`: as they were before."""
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
    """The instance with its number, as the plan of its last operation called it."""
    names, nodes = (
        request.meta.get(f"notify_{request.operation}_{what}", "").split() for what in ("resource", "uname")
    )
    found = zip(names, nodes, strict=False)
    return next(
        (name for name, node in found if node == instance[0] and plain(name) == plain(instance[1])), instance[1]
    )
