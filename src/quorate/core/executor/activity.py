"""What may be running on this node, and what it has the right to start.

What is known to be active, and what nobody can tell, is kept for the stop of everything, for the right to restart in place, and for the
next manager of this boot.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Mapping, Sequence

import msgspec

from quorate.core import events as ev
from quorate.core.events import Situation
from quorate.model.cib import start_rights
from quorate.model.cib.status import RC_REFUSED
from quorate.model.entries import AS_STARTED, ActionRequest, HistoryCleared

from . import results
from .queue import Name

# Whether this node may begin an action now: asked again at the moment of execution.
# What ends or watches is always allowed. What brings a resource to life here needs the right to take over; or the right
# to keep, when the resource has been here since this node last had the right to take over, so that nobody else can have
# it (a restart in place under no-quorum-policy=freeze, or while a lost node is still to be fenced). A fence device is
# needed to get that far, so it asks for less. So does a resource whose `requires` says so (`model/cib/start_rights`).

STARTING = frozenset({"start", "migrate_from"})
GRANTING = STARTING | {"promote"}


class Holdings:
    """What this node has had, without a break, since it last had the right to take over."""

    def __init__(self) -> None:
        self.situation: Situation | None = None
        self._held: dict[tuple[str, str], None] = {}
        self._promoted: dict[tuple[str, str], None] = {}

    def situation_changed(self, situation: Situation, active: dict[tuple[str, str], bool]) -> None:
        """Take in a new situation; while this node may take over, note what it holds. `active` has what is active here, and whether it is
        promoted."""
        self.situation = situation
        if self._may_take_over():
            self._held = dict.fromkeys(active)
            self._promoted = {name: None for name, promoted in active.items() if promoted}

    def became_active(self, name: tuple[str, str], promoted: bool) -> None:
        self._held[name] = None
        if promoted:
            self._promoted[name] = None

    def ended(self, name: tuple[str, str], *, demoted_only: bool = False, moved: bool = False) -> None:
        if moved or self._may_take_over():
            self._promoted.pop(name, None)
            if not demoted_only:
                self._held.pop(name, None)

    def refusal(self, request: ActionRequest, name: tuple[str, str]) -> str:
        """Why this may not begin now; empty when it may."""
        operation, requires = request.operation, request.meta.get(start_rights.START_REQUIRES)
        if operation not in GRANTING or self._may_take_over():
            return ""
        if self.situation is None:
            return "this node is in no cluster yet"
        rights = self.situation.rights
        if requires == start_rights.NOTHING and self.situation.synced:
            return ""
        if requires == start_rights.QUORUM and (
            rights.fence or rights.quorate
        ):  # a remote node never has the right to fence
            return ""
        if request.agent_class == "stonith" and (rights.fence or rights.keep):
            return ""
        if rights.keep and name in (self._promoted if operation == "promote" else self._held):
            return ""
        why = dict(rights.why)
        return "no right to take over: " + (why.get("take-over") or why.get("all") or "unknown")

    def _may_take_over(self) -> bool:
        return self.situation is not None and self.situation.rights.take_over


# Chooses the agent and the parameters with which a resource is ended: those with which it was started, because the configuration may have
# changed since, or not know it any more.


ENDING = frozenset({"stop", "demote", "migrate_to"})
MAKING = GRANTING | {"reload", "reload-agent"}  # after these a resource runs with the request's parameters
TELLING = MAKING | {"monitor"}  # what is asked with the parameters of the configuration
_ALWAYS_THERE = frozenset({"crm_feature_set"})
# what an agent is told of the resource, whatever the operation: some do nothing at all, and say so with 0, without it
_OF_RESOURCE = frozenset(
    {
        "on_node",
        "on_node_uuid",
        "clone",
        "clone_max",
        "clone_node_max",
        "globally_unique",
        "notify",
        "promoted_max",
        "promoted_node_max",
        "master_max",
        "master_node_max",
        "remote_node",
        "container",
        "bundle_node",
    }
)


def as_it_runs(request: ActionRequest, began: ActionRequest | None, seen: ActionRequest | None) -> ActionRequest:
    """What ends a resource goes to the agent that has it here, with the parameters that it runs with. `began`: what is known to be
    active here; `seen`: the last that was asked of this resource here. None: nothing is known.

    It is looked for as what it was started, too: with a new address in the parameters an agent would not see the old one, and the digest
    of the result tells the scheduler that a change has not reached it yet. A resource that is no longer configured is stopped, and looked
    for, with what it was looked for with: without parameters an agent can neither stop it nor say that there is nothing to stop."""
    is_bare = not request.parameters.keys() - _ALWAYS_THERE
    if request.operation == "monitor" and not request.interval_ms:
        known = [each for each in (began, seen) if each is not None and _agent(each) == _agent(request)]
        last = next((each for each in known if is_bare or each is began and each.operation in MAKING), None)
    elif request.operation not in ("stop", "demote"):
        return request
    elif began is not None and (began.operation in MAKING or _agent(began) != _agent(request)):
        last = began
    else:
        last = (seen or began) if is_bare else None
    if last is None:
        return request
    return msgspec.structs.replace(
        request,
        agent_class=last.agent_class,
        provider=last.provider,
        agent=last.agent,
        parameters=last.parameters,
        meta=_of_resource(last.meta) | request.meta,
    )


def _agent(request: ActionRequest) -> tuple[str, str | None, str]:
    return request.agent_class, request.provider, request.agent


def stop_request(last: ActionRequest, number: int, timeout_ms: int) -> ActionRequest:
    """The stop of what `last` brought to life or found: asked for by no transition, as the -1 in its key says."""
    return ActionRequest(
        key=f"{number}:-1:0:{last.executor}",
        node=last.node,
        executor=last.executor,
        resource=last.resource,
        agent_class=last.agent_class,
        provider=last.provider,
        agent=last.agent,
        operation="stop",
        interval_ms=0,
        timeout_ms=timeout_ms,
        target_rc=0,
        parameters=last.parameters,
        meta=_of_resource(last.meta) | {"timeout": str(timeout_ms)},
    )


def probe_request(monitor: ActionRequest, number: int) -> ActionRequest:
    """Return a probe, asked for by no transition, of the service that `monitor` has watched."""
    request = stop_request(monitor, number, monitor.timeout_ms)
    key = f"{number}:-1:{results.OCF_NOT_RUNNING}:{monitor.executor}"
    return msgspec.structs.replace(request, key=key, operation="monitor", target_rc=results.OCF_NOT_RUNNING)


def _of_resource(meta: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in meta.items() if name in _OF_RESOURCE}


SEEN_MAX = 8192


class Activity:
    """Keeps track of the resources that may be running on this node. `active` has the request that brought each to life, in the order in
    which they came to life. `changes` grows with whatever may have changed what is `possible`."""

    def __init__(self) -> None:
        self.active: dict[Name, ActionRequest] = {}
        self.changes = 0
        self._promoted: dict[Name, None] = {}
        self._doubtful: dict[
            Name, ActionRequest
        ] = {}  # may be active here: the former manager ran it, or no answer was clear
        self._cleared: dict[Name, ActionRequest] = {}  # what brought to life those whose history was cleared since
        self._last_seen: OrderedDict[Name, ActionRequest] = (
            OrderedDict()
        )  # with what each resource was looked for or begun here
        self._holdings = Holdings()

    def possible(self, starting: Mapping[Name, ActionRequest]) -> dict[Name, ActionRequest]:
        """All that is not known to be stopped: what nobody could tell, what is active, what is being started."""
        return {**self._doubtful, **self.active, **starting}

    def recall(self, activities: Sequence[ActionRequest]) -> None:
        """What the former manager of this boot was running. It lives on: it is stopped with the rest, until a probe or another action has
        said what has become of it."""
        self._doubtful = {(request.node, request.resource): request for request in activities}

    def resume(self, active: Mapping[str, bool], node: str) -> list[ActionRequest]:
        """Count as active again what runs on by the history of `node`, which is this one. `active` names these resources, and says whether
        each is promoted. Returns the requests that brought them to life."""
        found = [(name, request) for name, request in self._doubtful.items() if name[0] == node and name[1] in active]
        for name, request in found:
            self._came_to_life(name, request, promoted=active[name[1]])
        return [request for _, request in found]

    def situation_changed(self, situation: ev.Situation) -> None:
        self._holdings.situation_changed(situation, {name: name in self._promoted for name in self.active})

    def refusal(self, request: ActionRequest, name: Name) -> str:
        """Why this node has no right to do it; "" when it has."""
        return self._holdings.refusal(request, name)

    def begins(self, request: ActionRequest, name: Name) -> ActionRequest:
        """The request as it is carried out: what ends something ends it as it runs."""
        if request.operation == "monitor" and not request.interval_ms:
            self._recall_cleared(request, name)
        request = as_it_runs(request, self.active.get(name) or self._doubtful.get(name), self._last_seen.get(name))
        if request.operation in TELLING:
            self._last_seen[name] = request
            self._last_seen.move_to_end(name)
            if len(self._last_seen) > SEEN_MAX:
                self._last_seen.popitem(last=False)
        if request.operation in GRANTING:
            self.changes += 1
        return request

    def history_cleared(self, cleared: HistoryCleared) -> None:
        """Note that a history was cleared. The next probe says with what the resource runs: somebody may have changed it by hand."""
        for known in (self.active, self._doubtful):
            for (node, resource), request in known.items():
                if cleared.node in (None, node) and cleared.concerns(resource):
                    if request.operation in MAKING:
                        self._cleared[node, resource] = request
                    known[node, resource] = msgspec.structs.replace(request, operation="monitor")

    def _recall_cleared(self, probe: ActionRequest, name: Name) -> None:
        """But not if the configuration has changed since: then it runs as it was started, and the probe asks with the new parameters."""
        began = self._cleared.pop(name, None)
        if began is not None and probe.meta.get(AS_STARTED) == "true":
            for known in (self.active, self._doubtful):
                if name in known:
                    known[name] = began

    def note(self, name: Name, request: ActionRequest, ended: results.Outcome) -> None:
        rc, status, _ = ended
        operation, good = request.operation, status == 0 and rc == 0
        if rc == RC_REFUSED:
            return  # nothing was done
        self.changes += 1
        if operation == "monitor":
            if status == 0 and rc in results.ACTIVE_CODES:
                self._came_to_life(name, request, promoted=rc in (8, 191))
            elif status == 0 and rc == results.OCF_NOT_RUNNING:
                self._is_gone(name)
            elif rc == results.OCF_ERROR:  # also of one that did not answer in time
                self._doubt(name, request)
        elif operation in ("stop", "migrate_to"):
            if good:
                self._is_gone(name)
                self._holdings.ended(name, moved=operation == "migrate_to")
            else:
                self._doubt(name, request)
        elif operation == "demote":
            if good:
                self._promoted.pop(name, None)
                self._holdings.ended(name, demoted_only=True)
        elif operation in ("reload", "reload-agent"):
            if good and name in self.active:
                self.active[name] = request  # it runs with these parameters now
        elif operation in GRANTING:
            if good:
                self._came_to_life(name, request, promoted=operation == "promote")
            else:  # what it left behind is unknown
                self.active.setdefault(name, request)

    def _is_gone(self, name: Name) -> None:
        for known in (self._doubtful, self.active, self._promoted, self._cleared):
            known.pop(name, None)

    def _doubt(self, name: Name, request: ActionRequest) -> None:
        """Nobody knows whether it runs here: reason enough to stop it, none to say that this node has it."""
        if name not in self.active:
            self._doubtful.setdefault(name, request)

    def _came_to_life(self, name: Name, request: ActionRequest, *, promoted: bool) -> None:
        former = self.active.get(name) or self._doubtful.get(name)
        self._doubtful.pop(name, None)
        keeps = (
            former is not None and former.operation in MAKING
        )  # it knows with what it was started, as a probe does not
        if former is None or not keeps or request.operation == "start":
            self.active[name] = request
        else:
            self.active[name] = former
        if promoted:
            self._promoted[name] = None
        self._holdings.became_active(name, promoted)
