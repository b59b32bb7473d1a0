"""What happens to a clone's instances without a result that says so, and yet the others are to be told.

- They end with their node. While the fencing's own transition lasts, its graph tells the others. If the DC dies before that, or plans
  anew, the next plan knows nothing of the lost instances.
- Their node's manager dies while one is promoted or demoted, and the next one's probe finds it done.
- Their node counted as lost and returns, and nobody knows whom its instances follow.

So the state keeps who lives of each clone with notify=true, and by which request that is known. What is then found to have happened is
owed to the others like something that was asked for (`notices`).
"""

from __future__ import annotations

from collections.abc import Iterable, MutableMapping

import msgspec

from quorate.model.cib.status import COMPLETE
from quorate.model.entries import ActionRequest, ActionResult

from .notices import TOLD, Instance, Notice, Owed, forget_node, plain

RUNS, RUNS_PROMOTED, RUNS_NOT = 0, 8, 7  # as a probe answers
_TELLING = TOLD | {"monitor"}


class Life(msgspec.Struct, frozen=True, array_like=True):
    """The record that an instance of a clone is alive. `request` is the last operation that has shown it."""

    request: ActionRequest
    is_promoted: bool


Lives = MutableMapping[Instance, Life]


def note_life(lives: Lives, owed: Owed, request: ActionRequest, result: ActionResult, *, introduces: bool = True) -> None:
    """An operation has ended. `introduces`: all members know the rule for instances that are found."""
    here, operation, rc = (request.node, request.resource), request.operation, result.rc
    if request.interval_ms or result.status != COMPLETE or operation not in _TELLING:
        return
    if (operation, rc) in (("stop", 0), ("monitor", RUNS_NOT)) or request.meta.get("notify") != "true":
        lives.pop(here, None)
    elif operation == "monitor" and rc in (RUNS, RUNS_PROMOTED) or operation != "stop" and rc == 0:
        before = lives.get(here)
        life = lives[here] = Life(request, operation == "promote" or rc == RUNS_PROMOTED)
        if operation != "monitor":
            return
        if before is None and introduces:
            _introduce(lives, owed, here)
        elif before is not None and before.is_promoted != life.is_promoted:
            everybody = _siblings(lives, here) | {here: before}
            owed[here] = Notice(_as_asked("promote" if life.is_promoted else "demote", here, life, everybody), tuple(sorted(everybody)))


def _introduce(lives: Lives, owed: Owed, here: Instance) -> None:
    """A probe has found an instance that nobody knew: it and the promoted ones may not have heard of each other."""
    siblings = _siblings(lives, here)
    everybody = siblings | {here: lives[here]}
    for promoted in [each for each, life in everybody.items() if life.is_promoted]:
        about, known = lives[promoted], owed.get(promoted)
        to = set(everybody) if promoted == here else {here, *(known.to if known is not None else ())}
        if known is None or known.request.operation != "promote":
            request = _as_asked("promote", promoted, about, everybody | {promoted: Life(about.request, False)})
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


def _siblings(lives: Lives, instance: Instance) -> dict[Instance, Life]:
    name = plain(instance[1])
    return {other: life for other, life in sorted(lives.items()) if other != instance and plain(other[1]) == name}


def _as_asked(operation: str, instance: Instance, life: Life, everybody: dict[Instance, Life]) -> ActionRequest:
    """The request that there would have been. `everybody`: as they were before."""
    was_promoted = everybody[instance].is_promoted
    promoted = [each for each, its in everybody.items() if its.is_promoted]
    unpromoted = [each for each, its in everybody.items() if not its.is_promoted]
    lists: dict[str, Iterable[Instance]] = {
        "active": everybody, "promoted": promoted, "master": promoted, "unpromoted": unpromoted, "slave": unpromoted,
        "start": (), "promote": (instance,) if operation == "promote" else (), "stop": (instance,) if operation == "stop" else (),
        "demote": (instance,) if was_promoted else (),
    }  # fmt: skip
    meta = dict(life.request.meta)
    for what, instances in lists.items():
        named = sorted((_label(each, everybody[each].request), each[0]) for each in instances)
        meta[f"notify_{what}_resource"] = " ".join(name for name, _ in named) or " "
        meta[f"notify_{what}_uname"] = " ".join(node for _, node in named) or " "
    return msgspec.structs.replace(life.request, operation=operation, target_rc=0, meta=meta)


def _label(instance: Instance, request: ActionRequest) -> str:
    """The instance with its number, as the plan of its last operation called it."""
    names, nodes = (request.meta.get(f"notify_{request.operation}_{what}", "").split() for what in ("resource", "uname"))
    found = zip(names, nodes, strict=False)
    return next((name for name, node in found if node == instance[0] and plain(name) == plain(instance[1])), instance[1])
