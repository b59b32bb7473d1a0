"""A cluster that follows the plans of any scheduler until it settles, and notes what a user would see of them."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable
from copy import deepcopy
from typing import NamedTuple

from lxml import etree
from msgspec.structs import replace

from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import mark_stopped
from quorate.core.replication.remotes import follow_new_remotes
from quorate.model import entries
from quorate.model.cib import Cib, status
from quorate.model.cib.remotes import is_connection
from quorate.model.graph import Action, ActionKind, Graph
from tests.property.drawn.cluster import FAILED, NOT_RUNNING, PROMOTED, RUNNING, Cluster
from tests.property.grid.configuration import PREFERENCES

PLANS_MAX = 10  # A start that fails on every node takes five.
_ROLES = {RUNNING: "started", PROMOTED: "promoted", FAILED: "failed"}
_DISRUPTIONS = ("stop", "demote", "migrate_to", "reload", "reload-agent")
# These kinds of fact are wrong whatever the peers do.
CYCLE, RESTLESS, VIOLATION = FAULTS = ("cycle", "restless", "violation")


class Fact(NamedTuple):
    """A role in the end, a disruption or notification on the way there, or one of `FAULTS`."""

    kind: str
    resource: str = ""  # An instance has no number here.
    node: str = ""
    detail: str = ""

    def __str__(self) -> str:
        return " ".join(filter(None, (self.kind, self.resource, self.node and f"on {self.node}", self.detail)))


class Scheduler(NamedTuple):
    name: str
    plan: Callable[[etree._Element], tuple[Graph, list[str]]]  # It also returns the plan checker's objections.
    awaits_actions: bool = False  # Pacemaker's controller asks for no plan while an action is in flight.


class GridCluster(Cluster):
    """Runs every action that does not wait for a failed one, so the outcome does not depend on any timing."""

    def __init__(self, template: etree._Element, scheduler: Scheduler) -> None:
        super().__init__(template, random.Random(0))
        follow_new_remotes(self.state.cib, frozenset())
        self.scheduler = scheduler
        self.facts: Counter[Fact] = Counter()
        self.is_off = False  # The last node has been fenced.
        self.failing: set[tuple[str, str]] = set()  # The resources and operations that fail on every node.
        self.containers: dict[str, str] = {}  # by guest node
        self.boots: Counter[str] = Counter()  # by remote or guest node

    def copy(self) -> GridCluster:
        cib = Cib(deepcopy(self.root))
        shared = {id(each): each for each in (self.rng, self.scheduler, *self.monitors.values())}
        return deepcopy(self, {id(self.state.cib): cib, id(self.root): cib.root, **shared})

    def list_roles(self) -> list[Fact]:
        running = ((place, rc) for place, rc in self.agent_states.items() if rc != NOT_RUNNING)
        return [Fact(_ROLES[rc], resource.partition(":")[0], node) for (node, resource), rc in running]

    def take_facts(self) -> Counter[Fact]:
        """Return what has happened since the last call, and what runs now."""
        facts, self.facts = self.facts, Counter()
        return facts + Counter(self.list_roles())

    def set_presence(self, node: str, presence: Presence) -> None:
        if presence in (Presence.LOST, Presence.DOWN):
            for host, resource in [place for place, rc in self.agent_states.items() if rc != NOT_RUNNING]:
                if host == node:
                    self._end_guests(resource)
        super().set_presence(node, presence)

    def crash(self, node: str, resource: str) -> None:
        """Let a resource die. The cluster learns of it only if it has a monitor there."""
        self.agent_states[node, resource] = NOT_RUNNING
        self._end_guests(resource)
        if monitor := self.monitors.pop((node, resource), None):
            self.finish(monitor, NOT_RUNNING)

    def settle(self, held_operation: str = "") -> None:
        """Follow plans until one is empty or stuck, or leaves `held_operation` in flight."""
        for _ in range(PLANS_MAX):
            if self.scheduler.awaits_actions:
                self.finish_in_flight()
            graph, objections = self.scheduler.plan(self.root)
            self.facts |= Counter(Fact(VIOLATION, detail=objection) for objection in objections)
            has_worked = self._follow(graph, held_operation)
            if self.is_off:
                self.agent_states.clear()
                return
            if any(request.operation == held_operation for request in self.state.pending_actions.values()):
                return
            if not has_worked and not self.state.pending_actions:
                if _is_stuck(graph):
                    self.facts[Fact(CYCLE)] = 1
                return
            self.finish_in_flight()
        self.facts[Fact(RESTLESS)] = 1

    def _follow(self, graph: Graph, held_operation: str) -> bool:
        """Execute a plan, and return whether it has done anything."""
        self.transition_count += 1
        waiting = {synapse.actions[0].id: synapse for synapse in graph.synapses}
        completed: set[int] = set()
        has_worked = False
        while ready := [synapse.actions[0] for synapse in waiting.values() if completed.issuperset(synapse.inputs)]:
            for action in ready:
                del waiting[action.id]
                has_worked |= action.kind is not ActionKind.PSEUDO
                if self._execute(action, held_operation):
                    completed.add(action.id)
        return has_worked

    def _execute(self, action: Action, held_operation: str) -> bool:
        """Return whether the action has completed as expected."""
        if self.is_off:
            return False
        if action.operation == "stonith":
            return self._fence(action.node)
        if not self._await_earlier(action):
            return False
        request = self.state.pending_actions.get(action.in_flight_key) if action.in_flight_key else self._begin(action)
        if request is None:
            return True
        if request.operation == held_operation:
            return False
        resource = request.resource.partition(":")[0]
        if request.operation == "notify":
            subject = f"{request.meta['notify_type']}-{request.meta['notify_operation']}"
            self.facts[Fact("notify", resource, request.node, subject)] = 1
        return self.finish(request, FAILED if (resource, request.operation) in self.failing else None)

    def _await_earlier(self, action: Action) -> bool:
        """A node runs one action of a resource at a time. Return whether one in flight has ended as expected."""
        return all(
            self.finish(earlier)
            for earlier in list(self.state.pending_actions.values())
            if (earlier.node, earlier.resource) == (action.node, action.resource)
            and earlier.key != action.in_flight_key
        )

    def finish(self, request: entries.ActionRequest, rc: int | None = None) -> bool:
        if request.operation in _DISRUPTIONS:
            self.facts[Fact(request.operation, request.resource.partition(":")[0], request.node)] += 1
        return super().finish(request, rc)

    def _fence(self, node: str) -> bool:
        self.facts[Fact("fence", node=node)] += 1
        if self.nodes(Presence.ONLINE) == [node]:
            self.is_off = True
            return False
        if node in PREFERENCES:
            self.set_presence(node, Presence.DOWN)
        else:
            self._power_off(node)
            mark_stopped(self.state, node, Presence.DOWN)
        return True

    def _end_guests(self, container: str) -> None:
        for node in [node for node, name in self.containers.items() if name == container]:
            self._power_off(node)

    def _power_off(self, node: str) -> None:
        self.boots[node] += 1
        self.agent_states = {place: rc for place, rc in self.agent_states.items() if place[0] != node}
        self.monitors = {place: monitor for place, monitor in self.monitors.items() if place[0] != node}

    def _run_agent(self, request: entries.ActionRequest) -> None:
        """Unlike the drawn agent, a promotable one has a fixed score on each node."""
        super()._run_agent(replace(request, agent=""))
        if is_connection(request) and "container" in request.meta:
            self.containers[request.resource] = request.meta["container"]
        if request.operation == "stop":
            self._end_guests(request.resource)
        score = str(PREFERENCES.get(request.node, 30 if request.node.endswith("0") else 20))
        scores = {"start": score, "promote": "1000", "demote": score, "stop": None}
        if request.agent == "Stateful" and request.operation in scores:
            status.set_attribute(self.state.cib, request.node, f"master-{request.resource}", scores[request.operation])

    def _log(self, entry: entries.Entry) -> None:
        if isinstance(entry, entries.ActionResult) and is_connection(entry):
            entry = replace(entry, output=f"boot-{self.boots[entry.resource]}")
        super()._log(entry)


def _is_stuck(graph: Graph) -> bool:
    """Return whether a real action waits for itself, or for an action that the graph lacks."""
    waiting, completed = list(graph.synapses), set()
    while ready := {synapse.actions[0].id for synapse in waiting if completed.issuperset(synapse.inputs)}:
        completed |= ready
        waiting = [synapse for synapse in waiting if synapse.actions[0].id not in ready]
    return any(synapse.actions[0].kind is not ActionKind.PSEUDO for synapse in waiting)
