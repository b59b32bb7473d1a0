"""A cluster without processes or a network, whose status section is written by the manager's own code.

Actions become entries of the replicated log, so the CIB has the pending records and marks of a live cluster.
"""

from __future__ import annotations

import random
from collections.abc import Callable

from lxml import etree

from quorate.core.controller import requests
from quorate.core.executor.results import FinishedAction, action_result
from quorate.core.manager.configuration import ManagerConfiguration
from quorate.core.manager.initial_cib import initial_cib
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.apply import ApplyContext, apply_entry, mark_stopped, write_node_state
from quorate.core.replication.state import ReplicatedState
from quorate.core.replication.unseen import set_followed_since_boot
from quorate.core.scheduler import schedule
from quorate.model import entries
from quorate.model.cib import Cib, status
from quorate.model.graph import Action, ActionKind
from tests.property.scheduler_helpers import NOW

RUNNING, FAILED, NOT_RUNNING, PROMOTED = 0, 1, 7, 8  # OCF exit codes
_STATE_AFTER = {
    "start": RUNNING,
    "demote": RUNNING,
    "migrate_from": RUNNING,
    "promote": PROMOTED,
    "stop": NOT_RUNNING,
    "migrate_to": NOT_RUNNING,
}
_RULES = ApplyContext(feature_set=status.FEATURE_SET, can_commit_configuration=True)
_DC_UUID = "00000000-0000-4000-8000-000000000001"
_TRANSITIONS_MAX = 3  # The first starts, the second promotes, and the third may move what follows the promotion.


def _live_cib(template: etree._Element) -> Cib:
    """Return the CIB of a new cluster into which the template's configuration and tickets have been loaded."""
    nodes = tuple((node.get("uname"), int(node.get("id")), 1) for node in template.iter("node"))
    root = initial_cib(ManagerConfiguration(cluster="drawn", node=nodes[0][0], nodes=nodes)).root
    options = root.find("configuration/crm_config/cluster_property_set")
    for refusal in options.findall("nvpair[@name='two-nodes-without-defence']"):
        options.remove(refusal)
    for option in template.findall("configuration/crm_config/*/nvpair"):
        option.set("name", option.get("name").replace("fencing-enabled", "stonith-enabled"))
        options.append(option)
    root.find("configuration")[1:] = template.find("configuration")[1:]
    root.find("status").extend(template.findall("status/tickets"))
    root.set("have-quorum", template.get("have-quorum", "1"))
    return Cib(root)


class Cluster:
    """Executes the scheduler's plans in a random order. All nodes are online at first, and nothing has been probed."""

    def __init__(self, template: etree._Element, rng: random.Random) -> None:
        self.rng = rng
        self.state = ReplicatedState(cib=_live_cib(template))
        self.root = self.state.cib.root
        self.agent_states: dict[tuple[str, str], int] = {}  # What a probe would return, by node and resource.
        self.monitors: dict[tuple[str, str], entries.ActionRequest] = {}  # The running ones, by node and resource.
        self.transition_count = self.call_count = 0
        for node in self.root.iter("node"):
            self.state.record(node.get("uname")).id = int(node.get("id"))
            self.set_presence(node.get("uname"), Presence.ONLINE)
        for node in template.iter("node_state"):
            for pair in node.iter("nvpair"):
                status.set_attribute(self.state.cib, node.get("uname"), pair.get("name"), pair.get("value"))

    def nodes(self, *presences: Presence) -> list[str]:
        return [name for name, record in self.state.nodes.items() if record.id and record.presence in presences]

    def set_presence(self, node: str, presence: Presence) -> None:
        if presence in (Presence.LOST, Presence.DOWN):
            self.agent_states = {key: state for key, state in self.agent_states.items() if key[0] != node}
            self.monitors = {key: monitor for key, monitor in self.monitors.items() if monitor.executor != node}
        if presence is Presence.DOWN:
            mark_stopped(self.state, node, presence)
        else:
            self.state.record(node).presence = presence
            write_node_state(self.state, node)
            set_followed_since_boot(self.state.cib, node, True)
        self.root.set("dc-uuid", str(self.state.record(self.nodes(Presence.ONLINE)[0]).id))

    def settle(self) -> None:
        """Execute whole transitions until one changes no node attribute, as the controller does."""
        for _ in range(_TRANSITIONS_MAX):
            attributes = self.root.xpath("status/*/transient_attributes//@value")
            if self.run_transition() and attributes == self.root.xpath("status/*/transient_attributes//@value"):
                return

    def run_transition(
        self, is_cut_at: Callable[[entries.ActionRequest], bool] = lambda _: False, failing_operation: str = ""
    ) -> bool:
        """Execute the next plan, and return whether it was completed.

        It is cut off before the first result that `is_cut_at` accepts, or after an unexpected one. The actions that
        have been requested by then stay in flight.
        """
        self.finish_in_flight()
        self.transition_count += 1
        waiting = list(schedule(self.root, NOW).graph.synapses)
        running: list[tuple[Action, entries.ActionRequest | None]] = []
        completed: set[int] = set()
        while True:
            ready = [synapse.actions[0] for synapse in waiting if completed.issuperset(synapse.inputs)]
            waiting = [synapse for synapse in waiting if not completed.issuperset(synapse.inputs)]
            running += [(action, self._begin(action)) for action in ready]
            if not running:
                return not waiting
            action, request = running.pop(self.rng.randrange(len(running)))
            if action.operation == "stonith":
                if self.nodes(Presence.ONLINE) == [action.node]:
                    return False  # Nobody would be left to run the scheduler.
                self.set_presence(action.node, Presence.DOWN)
            elif request is not None:
                if request.key not in self.state.pending_actions or is_cut_at(request):
                    return False
                if not self.finish(request, FAILED if request.operation == failing_operation else None):
                    return False
            completed.add(action.id)

    def finish_in_flight(self) -> None:
        for request in list(self.state.pending_actions.values()):
            if self.state.presence(request.executor) is Presence.ONLINE:
                self.finish(request)

    def finish(self, request: entries.ActionRequest, rc: int | None = None) -> bool:
        """Log a result, by default that of a working agent. Return whether it is the expected one."""
        place = request.node, request.resource
        if rc is not None:
            self.agent_states[place] = rc
        elif request.operation == "monitor":
            rc = self.agent_states.get(place, NOT_RUNNING)
        elif request.migrates_to and self.state.presence(request.migrates_to) in (Presence.LOST, Presence.DOWN):
            rc = FAILED
        else:
            rc = 0
            self._run_agent(request)
        if request.interval_ms and rc == request.target_rc:
            self.monitors[place] = request
        self.call_count += 1
        time = NOW - 3600 + self.call_count
        finished = FinishedAction(
            request=request,
            call_id=self.call_count,
            queue_ms=0,
            outcome=(rc, 0, ""),
            started_at=time,
            changed_at=time,
            execution_ms=1,
        )
        self._log(action_result(finished, None))
        return rc == request.target_rc

    def _run_agent(self, request: entries.ActionRequest) -> None:
        if request.operation in _STATE_AFTER:
            self.agent_states[request.node, request.resource] = _STATE_AFTER[request.operation]
        if request.migrates_to:
            self.agent_states[request.migrates_to, request.resource] = RUNNING
        scores = {"start": self.rng.choice(("5", "10")), "promote": "1000", "demote": "5", "stop": None}
        if request.agent == "Stateful" and request.operation in scores:
            status.set_attribute(self.state.cib, request.node, f"master-{request.resource}", scores[request.operation])

    def _begin(self, action: Action) -> entries.ActionRequest | None:
        """Log the beginning of an action. Return its request if an agent has to answer it."""
        key = f"{action.id}:{self.transition_count}:{requests.target_rc(action)}:{_DC_UUID}"
        if requests.is_delete(action) or action.operation == "clear_failcount":
            self._log(requests.history_cleanup_entry(action, key))
        elif requests.is_cancel(action):
            self.monitors.pop((action.node, action.resource), None)
            status.record_cancel(self.state.cib, requests.cancel_request(action, key))
        elif action.kind is ActionKind.RESOURCE:
            request = requests.action_request(action, key)
            if request.operation not in entries.LEAVES_MONITORS:
                self.monitors.pop((request.node, request.resource), None)
            self._log(request)
            return request
        return None

    def _log(self, entry: entries.Entry) -> None:
        outcome = apply_entry(self.state, entry, _RULES)
        assert not outcome.internal_error, outcome.internal_error
