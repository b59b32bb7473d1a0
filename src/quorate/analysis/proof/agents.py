"""Simulated resource agents for `quorate prove`. They work with any configuration, and each action takes its known
duration.

The internals of an agent are not simulated, except for DRBD. An action fails or hangs if a fault was injected for it, or if it needs an
external host that does not answer.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from quorate.core import effects as fx
from quorate.diagnosis.doctor.fencing import SINGLE_HOST_BMC_AGENTS
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.return_codes import OCF_ERROR, OCF_NOT_CONFIGURED, OCF_NOT_RUNNING, OCF_OK, OCF_PROMOTED
from quorate.model.values import parse_score
from quorate.simulation.ground_truth import RunningService
from quorate.simulation.services import (
    FENCE_AGENT_METADATA,
    REPLICA_SCORE,
    AgentKind,
    SimulatedAgents,
    SimulatedResult,
    primitive_id,
)

from .configured import ConfiguredService, ServingMode
from .drbd import SimulatedDrbd, lacks_notifications
from .present_state import PresentState
from .times import ActionDurations

ACTION_FAILS, ACTION_HANGS = "fails", "times out"
NO_OP_NS = 20 * MILLISECOND  # the duration of an action that has nothing to do
# Agents whose demote succeeds even if the database has died. The demote of mysql and redis fails in that case.
AGENTS_THAT_DEMOTE_WHEN_DEAD = (
    "pgsql",
    "pgsqlms",
    "galera",
)
DEAD_SERVICE_STOP_NS = SECOND  # the longest stop of a service that has already died; it has nothing to wait for
_PLAIN_KIND, _PROMOTABLE_KIND = AgentKind(), AgentKind(is_promotable=True)
_FULL_METADATA = AgentKind(is_promotable=True, can_migrate=True).metadata("agent")
_BMC_METADATA = b"""<resource-agent name="controller"><parameters><parameter name="ip"><content type="string"/></parameter></parameters>
<actions><action name="on" automatic="0"/><action name="off"/><action name="reboot"/><action name="status"/><action name="monitor"/>
<action name="metadata"/></actions></resource-agent>"""


class ConfiguredAgents(SimulatedAgents):
    """Simulated agents for the services of a user's configuration."""

    def __init__(
        self,
        random_between: Callable[[int, int], int],
        services: Mapping[str, ConfiguredService],
        durations: ActionDurations,
        present: PresentState,
    ) -> None:
        """Create the agents. The first argument returns a random integer between two bounds."""
        super().__init__(random_between)
        self._services = dict(services)
        self._present = present
        self.is_forming = True  # The cluster has not reached the present state yet.
        self._durations = durations
        # Returns whether a host that the service needs is unreachable from the node.
        self.is_dependency_down: Callable[[str, ConfiguredService], bool] = lambda node, service: False
        # (node, primitive, operation) -> ACTION_FAILS or ACTION_HANGS.
        self.injected_faults: dict[tuple[str, str, str], str] = {}
        # The (node, primitive) of each service that died and still needs a stop to clean up. Used only for membership
        # tests.
        self.dead_services: set[tuple[str, str]] = set()
        self.drbd: Mapping[str, SimulatedDrbd] = {}  # by primitive

    def promotion_score(self, node: str, effect: fx.RunAgent, service: RunningService) -> str | None:
        if (drbd := self.drbd.get(primitive_id(effect.resource))) is not None:
            return drbd.promotion_score(node, effect.operation)
        name = primitive_id(effect.resource)
        scores = self._present.promotion_scores.get(name, {})
        primaries = self._present.places[name].promoted_nodes if scores else frozenset[str]()
        promoted_score = max((scores[primary] or "0" for primary in primaries), key=_score_of, default="0")
        if _score_of(promoted_score) <= 0:  # Nothing is known about the scores that the real agent sets.
            return super().promotion_score(node, effect, service)
        if service.is_promoted or (self.is_forming and node in primaries):
            return promoted_score
        if node in scores and node not in primaries:
            return scores[node]
        # A former primary, or a new instance, is assumed to become as good a replica as the best one.
        replica_scores = [
            score for other, score in scores.items() if other not in primaries and score and _score_of(score) > 0
        ]
        return max(replica_scores, key=_score_of, default=min(REPLICA_SCORE, promoted_score, key=_score_of))

    def add_services(self, services: Iterable[ConfiguredService]) -> None:
        """Provide agents for the services that a change of the configuration brings."""
        self._services |= {service.id: service for service in services}

    def kind(self, resource: str, agent: str) -> AgentKind:
        service = self._services.get(primitive_id(resource))
        return _PROMOTABLE_KIND if service is not None and service.serving_mode is ServingMode.PROMOTED else _PLAIN_KIND

    def metadata(self, agent: str) -> bytes:
        agent_class, _, provider_and_type = agent.partition(":")
        if agent_class != "stonith":
            return _FULL_METADATA
        return _BMC_METADATA if provider_and_type.rpartition(":")[2] in SINGLE_HOST_BMC_AGENTS else FENCE_AGENT_METADATA

    def outcome(self, node: str, effect: fx.RunAgent, service: RunningService | None) -> SimulatedResult:
        resource, operation = primitive_id(effect.resource), effect.operation
        fault = self.injected_faults.get((node, resource, operation)) or self._dependency_fault(
            node, resource, operation, service
        )
        if fault == ACTION_HANGS:
            return SimulatedResult(OCF_ERROR, effect.timeout_ms * MILLISECOND + SECOND)
        duration_ns = self._durations.duration_ns(resource, operation, effect.agent, node)
        if fault == ACTION_FAILS:
            return SimulatedResult(OCF_ERROR, duration_ns)
        if resource in self.drbd and lacks_notifications(effect):
            return SimulatedResult(OCF_NOT_CONFIGURED, NO_OP_NS)
        match operation:
            case "monitor":
                running_rc = OCF_PROMOTED if service is not None and service.is_promoted else OCF_OK
                return SimulatedResult(OCF_NOT_RUNNING if service is None else running_rc, duration_ns)
            case "start":
                return SimulatedResult(OCF_OK, duration_ns if service is None else NO_OP_NS)
            case "stop":
                if service is not None:
                    return SimulatedResult(OCF_OK, duration_ns)
                needs_cleanup = (node, resource) in self.dead_services
                self.dead_services.discard((node, resource))
                return SimulatedResult(OCF_OK, min(duration_ns, DEAD_SERVICE_STOP_NS) if needs_cleanup else NO_OP_NS)
            case "notify":
                return SimulatedResult(OCF_OK, duration_ns)
        succeeds = service is not None or (
            operation == "demote" and self._agent_of(resource) in AGENTS_THAT_DEMOTE_WHEN_DEAD
        )
        return SimulatedResult(OCF_OK if succeeds else OCF_NOT_RUNNING, duration_ns)

    def _agent_of(self, resource: str) -> str:
        service = self._services.get(resource)
        return service.agent if service is not None else ""

    def _dependency_fault(self, node: str, resource: str, operation: str, instance: RunningService | None) -> str:
        """Return `ACTION_HANGS` if the action hangs because an external host does not answer, or else "".

        For example, a network file system can be neither monitored nor unmounted without its server.
        """
        service = self._services.get(resource)
        if service is None or not service.required_hosts or not self.is_dependency_down(node, service):
            return ""
        return ACTION_HANGS if operation == "start" or instance is not None else ""


def _score_of(text: str) -> int:
    return parse_score(text) or 0
