"""The simulated resource agents for a simulation run with random faults. They only start, stop and monitor, and they
fail or hang at random.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.agent_runner import SimulatedAgentRunner
from quorate.simulation.ground_truth import RunningAction, RunningService
from quorate.simulation.services import FENCE_AGENT_METADATA, SimulatedAgents

METADATA_OCF = b"""<resource-agent name="Simulated"><version>1.0</version><parameters><parameter name="p" unique="0">
<content type="string"/></parameter></parameters><actions><action name="start" timeout="20s"/><action name="stop" timeout="20s"/>
<action name="monitor" timeout="20s" interval="10s"/></actions></resource-agent>"""


class SimpleAgents(SimulatedAgents):
    """Agents that all have the same metadata."""

    def metadata(self, agent: str) -> bytes:
        return FENCE_AGENT_METADATA if agent.startswith("stonith") else METADATA_OCF


class RandomFaultAgentRunner(SimulatedAgentRunner):
    """Runs actions with the fault probabilities of `AgentFaults`.

    A start takes effect at a random moment during the action. A stop takes effect at its end.
    """

    def run(self, effect: fx.RunAgent) -> None:
        cluster, faults = self._cluster, self._cluster.agent_faults
        hangs = cluster.draw_with_probability(faults.hang_probability)
        fails = cluster.draw_with_probability(faults.fail_probability) and effect.operation != "monitor"
        timeout = effect.timeout_ms * MILLISECOND
        duration = timeout + SECOND if hangs else cluster.random_between(5 * MILLISECOND, 300 * MILLISECOND)
        if faults.has_slow_starts and effect.operation == "start" and not hangs:
            duration = cluster.random_between(2 * SECOND, 12 * SECOND)
        if faults.stop_ns and effect.operation == "stop" and not hangs and effect.resource in self._machine.services:
            duration = faults.stop_ns
        action, boot = self._begin(effect), self._machine.boot_count

        def activate() -> None:
            if self._is_current(action, boot):
                self._activate(effect)

        def finish() -> None:
            if self._is_current(action, boot):
                del self._machine.running_actions[action.key]
                rc = self._complete_action(effect, fails or duration > timeout)
                cluster.notify(lambda observer: observer.on_action_finished(self._node_name, effect, rc))
                self._report_end(action, rc, duration > timeout)

        if effect.operation in ("start", "promote") and not (fails and cluster.draw_with_probability(0.5)):
            cluster.world.after(cluster.random_between(0, min(duration, timeout)), activate)
        cluster.world.after(min(duration, timeout), finish)

    def _complete_action(self, effect: fx.RunAgent, fails: bool) -> int:
        """Apply the effect of a finished action to the machine, and return its exit code."""
        if effect.operation == "monitor":
            return 0 if effect.resource in self._machine.services else 7
        if effect.operation not in ("start", "promote", "stop"):
            return 0
        if fails:
            return 1
        if effect.operation != "stop":
            self._activate(effect)
        elif self._machine.services.pop(effect.resource, None) is not None:
            self._cluster.notify(lambda observer: observer.on_service_stopped(self._node_name, effect.resource))
        return 0

    def _activate(self, effect: fx.RunAgent) -> None:
        if effect.resource not in self._machine.services:
            service = RunningService(
                started_at=self._cluster.world.now, agent=effect.agent, parameters=effect.parameters
            )
            self._machine.services[effect.resource] = service
            self._cluster.notify(lambda observer: observer.on_service_started(self._node_name, effect.resource))

    def _interrupt(self, action: RunningAction) -> None:
        """Kill an action. Its service stays as it is."""
        self._machine.running_actions.pop(action.key, None)
