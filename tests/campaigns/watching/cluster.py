"""The simulated cluster of `python -m tests.campaigns --services`, which tests how the cluster reacts when a service is
restarted by hand, upgraded or crashes.

It adds two things to `SimulatedCluster`. The resource "server" has simulated processes, and the real code
(`core/leftovers`) decides which of them a stop must kill. And each node's kernel reports when a service may have
stopped (`ServiceStopHint`).

A "gap" is a period in which a service is down because of something outside the cluster, such as a manual restart. A
"helper" is a process that was started with the server, but serves other programs too.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core import leftovers
from quorate.core.manager import ManagerConfiguration
from quorate.model.ids import MILLISECOND
from quorate.model.return_codes import OCF_ERROR, OCF_NOT_RUNNING, OCF_OK
from quorate.simulation.agent_runner import AgentNode, SimulatedAgentRunner
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.ground_truth import RunningAction, RunningService
from quorate.simulation.observers import Observer
from quorate.simulation.services import SimulatedAgents, SimulatedResult
from quorate.simulation.world import Violation, World

from .plan import SERVER, Plan
from .processes import HELPER_PID, OWN_PROGRAMS, ServerProcesses

ACTION_DURATIONS_NS = {
    "monitor": 40 * MILLISECOND,
    "promote": 900 * MILLISECOND,
    # Action durations are fixed, so that the two runs of a seed (with and without events) have the same timing.
}
DEFAULT_ACTION_DURATION_NS = 200 * MILLISECOND


class ServiceEventCluster(SimulatedCluster, Observer):
    """The cluster of one run of `python -m tests.campaigns --services`."""

    def __init__(self, world: World, plan: Plan) -> None:
        self.plan = plan
        self.servers: dict[str, ServerProcesses] = {}  # the server's processes, by node
        # (node, resource, operation) -> exit code during a gap
        self.gap_exit_codes: dict[tuple[str, str, str], int] = {}
        nodes = tuple((name, number + 1, 1) for number, name in enumerate(plan.node_names))
        is_pair = plan.node_count == 2
        settings = [
            ManagerConfiguration(
                cluster="daily",
                node=name,
                nodes=nodes,
                two_node=is_pair,
                wait_for_all=is_pair,
                settings_digest="daily",
                token_ms=plan.token_ms,
            )
            for name in plan.node_names
        ]
        super().__init__(world, settings, plan.build_cib())
        self.agents = _Agents(self.random_between, self)
        self.observers.append(self)

    def runner_for(self, node: AgentNode) -> SimulatedAgentRunner:
        return _Runner(node, self)

    def on_service_started(self, node: str, resource: str) -> None:
        if resource == SERVER:
            self.servers[node] = ServerProcesses.start(self.plan.process_layout, has_helper=self.plan.has_helper)

    def on_power_lost(self, node: str) -> None:
        self.servers.pop(node, None)

    def deliver_event(self, node: str, event: ev.ServiceStopHint) -> None:
        """Deliver a kernel event once for each delay in `plan.event_delays`, so it may be late, repeated or lost."""
        if not self.plan.knows_exits:
            event = msgspec.structs.replace(event, has_crashed=False, was_stopped=False)
        for delay in self.plan.event_delays:
            self.world.after(delay, partial(self.nodes[node].deliver, event))

    def start_by_hand(self, node: str, resource: str, previous_service: RunningService) -> None:
        """Start a service outside the cluster, unless it already runs on this node."""
        machine = self.nodes[node].machine
        if resource not in machine.services:
            self.world.note(node, f"{resource} is started by hand")
            machine.services[resource] = msgspec.structs.replace(previous_service, started_at=self.world.now)
            self.notify(lambda observer: observer.on_service_started(node, resource))


class _Agents(SimulatedAgents):
    def __init__(self, random_between: Callable[[int, int], int], cluster: ServiceEventCluster) -> None:
        super().__init__(random_between)
        self._cluster = cluster

    def outcome(self, node: str, effect: fx.RunAgent, service: RunningService | None) -> SimulatedResult:
        duration_ns = ACTION_DURATIONS_NS.get(effect.operation, DEFAULT_ACTION_DURATION_NS)
        if (rc := self._cluster.gap_exit_codes.get((node, effect.resource, effect.operation))) is not None:
            return SimulatedResult(rc, duration_ns)
        server = self._cluster.servers.get(node) if effect.resource == SERVER and service is not None else None
        if server is not None and not server.is_visible and effect.operation != "stop":
            return SimulatedResult(
                OCF_NOT_RUNNING if effect.operation == "monitor" else OCF_ERROR, duration_ns
            )  # a start finds the port in use
        return SimulatedResult(super().outcome(node, effect, service).rc, duration_ns)


class _Runner(SimulatedAgentRunner):
    _cluster: ServiceEventCluster

    def __init__(self, node: AgentNode, cluster: ServiceEventCluster) -> None:
        super().__init__(node, cluster)
        self._cluster = cluster

    def _on_action_end(self, effect: fx.RunAgent, action: RunningAction, boot: int, outcome: SimulatedResult) -> None:
        server = self._cluster.servers.get(self._node_name) if effect.resource == SERVER else None
        if (
            server is not None
            and effect.operation == "stop"
            and outcome.rc == OCF_OK
            and self._is_current(action, boot)
        ):
            outcome = SimulatedResult(self._stop_server(server), outcome.duration_ns)
        if effect.operation == "monitor" and outcome.rc == OCF_NOT_RUNNING and self._cluster.plan.is_promotable:
            self._node.set_promotion_score(effect, None)  # as stock agents do
        super()._on_action_end(effect, action, boot, outcome)

    def _stop_server(self, server: ServerProcesses) -> int:
        """Run the agent's stop, kill the processes that belong to the service, and return the exit code that the
        cluster gets.
        """
        had_helper = HELPER_PID in server.processes
        server.run_stop()
        pids = leftovers.service_pids(list(server.processes.values()), OWN_PROGRAMS)
        server.kill(*pids)
        if had_helper and HELPER_PID not in server.processes:
            raise Violation(
                "helper-killed", f"the stop on {self._node_name} has killed a helper that other programs use"
            )
        if any(pid in server.processes and not server.processes[pid].has_exited for pid in pids):
            return OCF_ERROR
        if server.is_alive:
            raise Violation("survived-stop", f"the stop on {self._node_name} counts as done, and the server is alive")
        del self._cluster.servers[self._node_name]
        return OCF_OK

    def _exit_event(self, action: RunningAction, rc: int, timed_out: bool) -> ev.AgentExited:
        server = self._cluster.servers.get(self._node_name) if action.resource == SERVER else None
        is_recovering = server is not None and server.is_recovering
        return msgspec.structs.replace(super()._exit_event(action, rc, timed_out), is_recovering=is_recovering)
