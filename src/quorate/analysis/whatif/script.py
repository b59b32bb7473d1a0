"""Extracts a script for the simulator from a recorded incident, for `quorate what-if`.

An incident is a chain of related `Fact`s, which are events taken from a node's recording. The script has the external
events: which node was lost when, which service died, and what operators typed. It also has the duration and result of
each action. It does not have the cluster's response, because the simulation produces that.
"""

from __future__ import annotations

import enum
from collections.abc import Iterator, Sequence

import msgspec

from quorate.analysis.incidents.facts import fencing_duration_ns
from quorate.analysis.proof.shifted_status import freeze_at
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster import Role
from quorate.core.scheduler.outcome import primitives
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.dates.zones import LocalTime, Zone
from quorate.model.ids import MILLISECOND, SECOND, SELF_FENCING_DEVICE
from quorate.model.incidents import Fact, FactKind, Incident
from quorate.model.return_codes import OCF_NOT_RUNNING
from quorate.model.state.fencings import WATCHDOG_DEVICE
from quorate.simulation.services import primitive_id


class ExternalEventKind(enum.Enum):
    NODE_LOST = "lost"  # a machine lost its power
    NODE_HUNG = "hung"  # a machine fell silent, and stayed on
    NODE_RESUMED = "resumed"  # such a machine came back without a reboot
    NODE_REJOINED = "back"
    NODE_STOPPED = "stopped"  # an operator stopped the node
    SERVICE_DIED = "died"
    MONITOR_FAILS = "sick"  # a service runs, but its monitor fails
    CIB_CHANGED = "changed"  # the configuration or a node attribute changed


class ExternalEvent(msgspec.Struct, frozen=True, kw_only=True):
    """An external event, `offset_ns` nanoseconds after the start of the incident."""

    offset_ns: int
    kind: ExternalEventKind
    node: str = ""
    resource: str = ""
    change: entries.Change | entries.AttributeUpdate | None = None


class RecordedResult(msgspec.Struct, frozen=True):
    """The result of an agent's action. If it timed out, its real duration is unknown."""

    rc: int
    duration_ns: int
    is_timed_out: bool = False


class RunningInstance(msgspec.Struct, frozen=True):
    """A resource that runs on a node when the incident begins."""

    node: str
    instance_id: str
    is_promoted: bool


class IncidentScript(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that is needed to re-enact an incident."""

    configuration: ManagerConfiguration
    cib: Cib
    online_nodes: tuple[str, ...]
    running_instances: tuple[RunningInstance, ...]
    external_events: tuple[ExternalEvent, ...]
    action_results: dict[tuple[str, str, str], tuple[RecordedResult, ...]]  # by (node, primitive, operation), in order
    # by target: whether each attempt worked, and how long it took
    fence_results: dict[str, tuple[tuple[bool, int], ...]]
    duration_ns: int  # the duration of the incident, in ns

    @property
    def timed_out_actions(self) -> tuple[tuple[str, str, str], ...]:
        """Return the actions that timed out, whose real duration is unknown."""
        return tuple(
            key for key, results in self.action_results.items() if any(result.is_timed_out for result in results)
        )


def build_script(incident: Incident, initial_manager: Manager, zone: Zone) -> IncidentScript:
    """Return the script of an incident.

    `initial_manager` is the state of one member's manager (its cluster daemon) at the start of the incident.
    Date rules are fixed at that time, in `zone`, because the simulator has a date of its own.
    """
    cib = freeze_at(initial_manager.state.cib, LocalTime(incident.started_at // SECOND, zone))
    return IncidentScript(
        configuration=initial_manager.configuration,
        cib=cib,
        online_nodes=initial_manager.situation.online,
        running_instances=tuple(_running_instances(cib)),
        external_events=tuple(_external_events(incident)),
        action_results=_action_results(incident),
        fence_results=_fence_results(incident),
        duration_ns=incident.last_activity_at - incident.started_at,
    )


def _running_instances(cib: Cib) -> Iterator[RunningInstance]:
    for resource in unpack(cib.root, 0).resources:
        for primitive in primitives(resource):
            for node in primitive.running_on:
                yield RunningInstance(node.name, primitive.history_id, primitive.role is Role.PROMOTED)


def _external_events(incident: Incident) -> Iterator[ExternalEvent]:
    """Yield the external events of the incident.

    The loss of a machine is dated from when it was last healthy, not from when it was noticed. A node whose processes
    merely restarted does not count as lost.
    """
    fence_targets: set[str] = set()
    restarted_nodes = {
        fact.node for fact in incident.facts if fact.kind is FactKind.NODE_REJOINED and not fact.has_rebooted
    }
    restarted_nodes &= {fact.node for fact in incident.facts if fact.kind is FactKind.NODE_LOST and fact.is_alive}
    for position, fact in enumerate(incident.facts):
        offset_ns = fact.at - incident.started_at
        match fact.kind:
            case FactKind.FENCING_REQUESTED:
                fence_targets.add(fact.node)
            case FactKind.NODE_LOST | FactKind.NODE_REJOINED if fact.node in restarted_nodes:
                continue
            case FactKind.NODE_LOST if fact.node not in fence_targets:
                has_hung = _has_stayed_on(fact.node, incident.facts[position:])
                yield ExternalEvent(
                    offset_ns=max(0, (fact.last_healthy_at or fact.at) - incident.started_at),
                    kind=ExternalEventKind.NODE_HUNG if has_hung else ExternalEventKind.NODE_LOST,
                    node=fact.node,
                )
            case FactKind.NODE_REJOINED:
                kind = ExternalEventKind.NODE_REJOINED if fact.has_rebooted else ExternalEventKind.NODE_RESUMED
                yield ExternalEvent(offset_ns=offset_ns, kind=kind, node=fact.node)
            case FactKind.SHUTDOWN_REQUESTED:
                yield ExternalEvent(offset_ns=offset_ns, kind=ExternalEventKind.NODE_STOPPED, node=fact.node)
            case FactKind.COMMAND | FactKind.ATTRIBUTE if fact.change is not None:
                yield ExternalEvent(offset_ns=offset_ns, kind=ExternalEventKind.CIB_CHANGED, change=fact.change)
            case FactKind.ACTION_FAILED if fact.operation == "monitor":
                kind = ExternalEventKind.SERVICE_DIED if fact.rc == OCF_NOT_RUNNING else ExternalEventKind.MONITOR_FAILS
                yield ExternalEvent(
                    offset_ns=offset_ns, kind=kind, node=fact.node, resource=primitive_id(fact.resource)
                )
            case _:
                continue


def _has_stayed_on(node: str, later_facts: Sequence[Fact]) -> bool:
    """Return whether a lost node came back without a reboot, or a device had to switch it off.

    A device reports no time if it has found the node off.
    """
    for fact in later_facts:
        if fact.node == node and fact.kind is FactKind.NODE_REJOINED:
            return not fact.has_rebooted
        if fact.node == node and fact.kind is FactKind.FENCED:
            return fact.duration_ns > 0 and fact.actor not in (SELF_FENCING_DEVICE, WATCHDOG_DEVICE)
    return False


def _action_results(incident: Incident) -> dict[tuple[str, str, str], tuple[RecordedResult, ...]]:
    results: dict[tuple[str, str, str], tuple[RecordedResult, ...]] = {}
    for fact in incident.facts:
        if fact.kind in (FactKind.ACTION_COMPLETED, FactKind.ACTION_FAILED) and fact.operation != "monitor":
            key = (fact.node, primitive_id(fact.resource), fact.operation)
            results[key] = (*results.get(key, ()), RecordedResult(fact.rc, fact.duration_ns, fact.is_timed_out))
    return results


def _fence_results(incident: Incident) -> dict[str, tuple[tuple[bool, int], ...]]:
    requests: dict[str, Fact] = {}
    attempts: dict[str, tuple[tuple[bool, int], ...]] = {}
    for fact in incident.facts:
        if fact.kind is FactKind.FENCING_REQUESTED:
            requests[fact.key] = fact
        elif fact.kind in (FactKind.FENCED, FactKind.FENCING_FAILED) and fact.key in requests:
            duration_ns = max(50 * MILLISECOND, fencing_duration_ns(requests[fact.key], fact))
            attempts[fact.node] = (*attempts.get(fact.node, ()), (fact.kind is FactKind.FENCED, duration_ns))
    return attempts
