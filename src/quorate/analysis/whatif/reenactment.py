"""Re-enacts a recorded incident in the simulator for `quorate what-if`, with the same nodes, services and faults, under
the original or another configuration.

The input is an `IncidentScript`, which has the incident's external events and action results. The output is a list of
`Fact`s: events such as a lost node or a finished action, in the same form as those that are read from a real recording.

Agents and fence devices take as long as they did in the incident. The real duration of an action that timed out is
unknown, so the caller supplies an assumption.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial

import msgspec

from quorate.core import effects as fx
from quorate.core.incidents.entries import STATE_CHANGING_OPERATIONS, summarize_configuration
from quorate.core.replication.stored import apply_stored_change
from quorate.core.scheduler import unpack
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.resolved import ResolvedResource, Resolver
from quorate.model.fencing.configuration import read_devices
from quorate.model.fencing.machines import PHYSICAL_POWER_AGENTS, switches_physical_power
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.incidents import Fact, FactKind
from quorate.model.messages import protocol
from quorate.model.return_codes import OCF_ERROR, OCF_OK, OCF_PROMOTED
from quorate.model.settings.agreed import SETTINGS_SET_ID, agreed_settings
from quorate.model.values import is_true
from quorate.simulation.cluster import FenceDevice, SimulatedCluster
from quorate.simulation.engines import EnginesFactory
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.engines.views_node import ViewsEngines
from quorate.simulation.faults.nodes import MachinePause, PowerCut, ServiceDies
from quorate.simulation.ground_truth import RunningService
from quorate.simulation.idle import busy_reason
from quorate.simulation.observers import Observer
from quorate.simulation.services import SimulatedAgents, SimulatedResult, primitive_id
from quorate.simulation.world import World

from .script import ExternalEvent, ExternalEventKind, IncidentScript, RecordedResult
from .status import has_status_to_restore, hold_scheduler, release_scheduler, restore_status

FORM_TIMEOUT_NS = 180 * SECOND  # how long the simulated cluster may take to form and become idle
OVERRUN_NS = 900 * SECOND  # how long the cluster may keep working after the incident's original end
STEP_NS = 250 * MILLISECOND
QUIET_NS = 5 * SECOND  # the simulation ends when the cluster has been idle for this long
FOREVER_NS = 10**9 * SECOND
LIBRARY_PARAMETER = b'<parameter name="retry_on"><content type="integer"/></parameter>'  # marks the library's agents

ActionKey = tuple[str, str, str]  # (node, primitive, operation)
AssumedDurations = Mapping[ActionKey, int]
"""The assumed real duration of each action that timed out, in ns."""


class ReenactmentError(Exception):
    """The incident cannot be re-enacted. The message is worded as the end of a sentence."""


class _RecordedAgents(SimulatedAgents):
    """Simulated agents that repeat the recorded results and durations."""

    def __init__(
        self, random_between: Callable[[int, int], int], script: IncidentScript, assumed_ns: AssumedDurations
    ) -> None:
        super().__init__(random_between)
        self._remaining_results = {key: list(results) for key, results in script.action_results.items()}
        recorded_results = script.action_results.items()
        self._successful_results = {
            (resource, operation): results[-1]
            for (_, resource, operation), results in recorded_results
            if not results[-1].rc
        }
        self._assumed_ns = assumed_ns
        self._physical_agents = PHYSICAL_POWER_AGENTS | {
            device.agent
            for device in read_devices(script.cib)
            if switches_physical_power(device, script.cib, script.configuration.node)
        }
        self.failing_monitors: set[tuple[str, str]] = set()  # (node, primitive)

    def metadata(self, agent: str) -> bytes:
        """Let a fence agent report what its `off` has found, as those of fence-agents do.

        Otherwise a node that has returned during a late fencing would not be switched on again. A physical machine
        always is. It keeps its single command, because the recorded duration may include the `on`.
        """
        xml = super().metadata(agent)
        if agent.startswith("stonith") and agent.rpartition(":")[2] not in self._physical_agents:
            return xml.replace(b"</parameters>", LIBRARY_PARAMETER + b"</parameters>")
        return xml

    def outcome(self, node: str, effect: fx.RunAgent, service: RunningService | None) -> SimulatedResult:
        resource, operation = primitive_id(effect.resource), effect.operation
        default_result = super().outcome(node, effect, service)
        if operation == "monitor":
            return (
                SimulatedResult(OCF_ERROR, default_result.duration_ns)
                if service is not None and (node, resource) in self.failing_monitors
                else default_result
            )
        if operation in ("start", "stop"):
            self.failing_monitors.discard((node, resource))
        result = self._next_result((node, resource, operation)) or self._successful_results.get((resource, operation))
        if result is None or default_result.rc:
            return default_result
        if result.is_timed_out:
            return SimulatedResult(OCF_OK, self._assumed_ns.get((node, resource, operation), FOREVER_NS))
        return SimulatedResult(result.rc, result.duration_ns)

    def _next_result(self, key: ActionKey) -> RecordedResult | None:
        """Return the next recorded result of an action. The last one is repeated."""
        remaining_results = self._remaining_results.get(key)
        if not remaining_results:
            return None
        return remaining_results.pop(0) if len(remaining_results) > 1 else remaining_results[0]


class _FactRecorder(Observer):
    """Collects the events of the simulation as the same facts that a recording gives."""

    def __init__(self, cluster: SimulatedCluster, cib: Cib) -> None:
        self._cluster = cluster
        self._cib = cib.copy()
        self._started_at: dict[tuple[str, str], int] = {}
        # fencing requests seen so far, because every node reports each
        self._seen_fence_requests: set[str] = set()
        self.facts: list[Fact] = []
        self._add_configuration(with_placements=True)

    def _add_configuration(self, *, with_placements: bool) -> None:
        configuration = summarize_configuration(unpack(self._cib.root, 0), with_placements=with_placements)
        self.facts.append(Fact(at=self._cluster.world.now, kind=FactKind.CONFIGURATION, configuration=configuration))

    def awaits_fencing(self, node: str) -> bool:
        """Return whether the node has been lost, and has not been fenced since."""
        kinds = (fact.kind for fact in reversed(self.facts) if fact.node == node)
        return (
            next((kind for kind in kinds if kind in (FactKind.NODE_LOST, FactKind.FENCED)), None) is FactKind.NODE_LOST
        )

    def on_change(self, change: entries.Change) -> None:
        if not apply_stored_change(self._cib, change):  # it returns the error, if any
            self._add_configuration(with_placements=False)

    def _add_fact(self, kind: FactKind, node: str, **fields: object) -> None:
        self.facts.append(msgspec.structs.replace(Fact(at=self._cluster.world.now, kind=kind, node=node), **fields))

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        self._started_at[node, effect.key] = self._cluster.world.now
        if effect.operation in STATE_CHANGING_OPERATIONS:
            self._add_action_fact(FactKind.ACTION_STARTED, node, effect)

    def _add_action_fact(
        self, kind: FactKind, node: str, effect: fx.RunAgent, duration_ns: int = 0, rc: int = 0
    ) -> None:
        interval_ns = effect.interval_ms * MILLISECOND
        self._add_fact(
            kind,
            node,
            resource=effect.resource,
            operation=effect.operation,
            key=f"{node}/{effect.key}",
            duration_ns=duration_ns,
            rc=rc,
            is_device=effect.agent_class == "stonith",
            interval_ns=interval_ns,
            last_healthy_at=self._cluster.world.now - duration_ns - interval_ns if interval_ns else 0,
        )

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        duration_ns = self._cluster.world.now - self._started_at.pop((node, effect.key), self._cluster.world.now)
        is_success = rc in (OCF_OK, OCF_PROMOTED)
        if effect.operation in STATE_CHANGING_OPERATIONS or (
            effect.operation == "monitor" and effect.interval_ms and not is_success
        ):
            self._add_action_fact(
                FactKind.ACTION_COMPLETED if is_success else FactKind.ACTION_FAILED, node, effect, duration_ns, rc
            )

    def on_fence_requested(self, requester: str, effect: fx.RunFenceAgent, target: str) -> None:
        self._add_fact(FactKind.FENCING_REQUESTED, target, actor=requester, operation=effect.action, key=effect.key)

    def on_power_lost(self, node: str) -> None:
        self._add_fact(FactKind.NODE_LOST, node)

    def on_paused(self, node: str, *, with_watchdog: bool, with_clock: bool) -> None:
        self._add_fact(FactKind.NODE_LOST, node)

    def on_resumed(self, node: str) -> None:
        self._add_fact(FactKind.NODE_REJOINED, node)

    def on_report(self, node: str, report: fx.Report) -> None:
        request_id = report.fields.get("request", "")
        if report.code == "fenced" and request_id not in self._seen_fence_requests:
            self._seen_fence_requests.add(request_id)
            self._add_fact(FactKind.FENCED, report.fields["target"])


class _RecordedCluster(SimulatedCluster):
    """A simulated cluster whose fence devices identify nodes by name, and repeat their recorded results."""

    # by target: whether each remaining attempt works, and how long it takes
    fence_results: dict[str, list[tuple[bool, int]]]

    def fence(self, requester: str, effect: fx.RunFenceAgent, on_exit: Callable[[int], None]) -> None:
        target = effect.target
        remaining_results = self.fence_results.get(target, [])
        if effect.action in ("off", "reboot") and remaining_results:
            succeeds, duration_ns = remaining_results.pop(0) if len(remaining_results) > 1 else remaining_results[0]
            self.devices[effect.device] = FenceDevice(
                fail_probability=0.0 if succeeds else 1.0, duration_range_ns=(duration_ns, duration_ns)
            )
        super().fence(
            requester, msgspec.structs.replace(effect, parameters={**effect.parameters, "port": target}), on_exit
        )


def reenact(script: IncidentScript, assumed_ns: AssumedDurations, seed: int = 1) -> tuple[Fact, ...]:
    """Simulate the incident, and return all facts from its start. Raises ReenactmentError if the initial state cannot
    be reproduced.
    """
    world = World(seed)
    nodes = [
        msgspec.structs.replace(script.configuration, node=name, file_settings=None, obsolete_edit=None)
        for name, _, _ in script.configuration.nodes
    ]
    cluster = _RecordedCluster(world, nodes, _simulated_cib(script.cib), engine=_select_engines(script))
    cluster.fence_results = {target: list(results) for target, results in script.fence_results.items()}
    cluster.agents = agents = _RecordedAgents(cluster.random_between, script, {})
    _form_cluster(cluster, script)
    cluster.agents = agents = _RecordedAgents(cluster.random_between, script, assumed_ns)
    recorder = _FactRecorder(cluster, script.cib)
    cluster.observers.append(recorder)
    started_at = world.now

    def on_event(event: ExternalEvent) -> None:
        if isinstance(event.change, entries.Change):
            recorder.on_change(event.change)
        _apply_event(cluster, agents, event, recorder)

    for event in script.external_events:
        world.after(event.offset_ns, lambda event=event: on_event(event))  # type: ignore[misc]
    last_event_at = started_at + max((event.offset_ns for event in script.external_events), default=0)
    idle_since, initial_fact_count = world.now, len(recorder.facts)
    while world.now < started_at + script.duration_ns + OVERRUN_NS:
        world.run_until(world.now + STEP_NS)
        if (
            busy_reason(cluster)
            or _is_node_booting(cluster)
            or _is_loss_unnoticed(cluster)
            or world.now < last_event_at
            or len(recorder.facts) == initial_fact_count
        ):
            idle_since = world.now
        elif world.now - idle_since > QUIET_NS:
            break
    return tuple(recorder.facts)


def _select_engines(script: IncidentScript) -> EnginesFactory:
    """Return the real engine if a node lost its power and was fenced, and otherwise the fast model.

    Only the real engine reports a silent node, so that its fence device's "off" can end the wait for the token.
    """
    configuration = script.configuration
    agreed = agreed_settings(script.cib) or configuration.file_settings
    lost_nodes = {event.node for event in script.external_events if event.kind is ExternalEventKind.NODE_LOST}
    was_fenced = any(succeeded for node in lost_nodes for succeeded, _ in script.fence_results.get(node, ()))
    if not was_fenced or configuration.engine != "heartbeat" or agreed is None:
        return ViewsEngines
    return partial(HeartbeatEngines, agreed=msgspec.structs.replace(agreed, token_ms=configuration.token_ms))


def _is_node_booting(cluster: SimulatedCluster) -> bool:
    """Return whether a node is off and about to boot."""
    return any(not node.machine.is_on and not node.is_unplugged for node in cluster.nodes.values())


def _is_loss_unnoticed(cluster: SimulatedCluster) -> bool:
    """Return whether a node is off or hangs, and another still counts it as online."""
    silent = {name for name, node in cluster.nodes.items() if not node.machine.is_on or node.is_paused}
    managers = (node.manager for name, node in cluster.nodes.items() if name not in silent)
    return any(manager is not None and not silent.isdisjoint(manager.situation.online) for manager in managers)


def _simulated_cib(cib: Cib) -> bytes:
    """Return the CIB with simulated agents, without its status and without the stored cluster-wide settings."""
    copy = cib.copy()
    for element in (
        *copy.status,
        *copy.configuration.iterfind(f"crm_config/cluster_property_set[@id='{SETTINGS_SET_ID}']"),
    ):
        parent = element.getparent()
        assert parent is not None
        parent.remove(element)
    for primitive in list(Resolver(copy.root).primitives()):
        if primitive.agent_class == "ocf":
            primitive.agent_xml.attrib.update({"provider": "simulated", "type": _simulated_agent(primitive)})
    return copy.serialize()


def _simulated_agent(primitive: ResolvedResource) -> str:
    """Return the agent of `simulation/services` that has the same capabilities."""
    if primitive.lineage[-1].is_promotable:
        return "Database"
    return "Guest" if is_true(primitive.meta.get("allow-migrate")) else "Service"


def _form_cluster(cluster: SimulatedCluster, script: IncidentScript) -> None:
    """Boot the nodes with the services already running, so that the cluster finds them where they were."""
    for node in cluster.nodes.values():
        # an unplugged node has no mains power, so it does not boot
        node.is_unplugged = node.name not in script.online_nodes
    agents = {primitive.id: _simulated_agent(primitive) for primitive in Resolver(script.cib.root).primitives()}
    for running_instance in script.running_instances:
        if running_instance.node in script.online_nodes:
            instance = RunningService(
                started_at=0,
                agent=agents.get(primitive_id(running_instance.instance_id), ""),
                parameters={},
                is_promoted=running_instance.is_promoted,
            )
            cluster.nodes[running_instance.node].machine.services[running_instance.instance_id] = instance
    has_status = bool(script.online_nodes) and has_status_to_restore(script.cib, script.online_nodes)
    if has_status:
        hold_scheduler(cluster)
    for node in cluster.nodes.values():
        node.boot()
    _await_idle(cluster)
    if has_status:
        restore_status(cluster, script.cib, script.online_nodes)
        _await_idle(cluster, SECOND)
        release_scheduler(cluster, script.online_nodes[0])
        _await_idle(cluster, SECOND)
    for running_instance in script.running_instances:
        if (
            running_instance.node in script.online_nodes
            and running_instance.instance_id not in cluster.nodes[running_instance.node].machine.services
        ):
            raise ReenactmentError(
                f"before it begins, {running_instance.instance_id} does not run on {running_instance.node} in the simulator, as it did"
            )
    for node in cluster.nodes.values():
        node.is_unplugged = True  # a node that is switched off comes back only when the recording says so


def _await_idle(cluster: SimulatedCluster, least_ns: int = 0) -> None:
    cluster.world.run_until(cluster.world.now + least_ns)
    while reason := busy_reason(cluster):
        if cluster.world.now > FORM_TIMEOUT_NS:
            raise ReenactmentError(f"the simulated cluster does not become idle before the incident begins: {reason}")
        cluster.world.run_until(cluster.world.now + STEP_NS)


def _apply_event(
    cluster: SimulatedCluster, agents: _RecordedAgents, event: ExternalEvent, recorder: _FactRecorder
) -> None:
    node, awaits_fencing = cluster.nodes.get(event.node), recorder.awaits_fencing(event.node)
    match event.kind:
        case ExternalEventKind.NODE_LOST if node is not None:
            PowerCut(node=node.name, is_unplugged=True).inject(cluster)
        case ExternalEventKind.NODE_HUNG if node is not None:
            MachinePause(node=node.name, duration_ns=FOREVER_NS).inject(cluster)
        case ExternalEventKind.NODE_RESUMED if node is not None and node.machine.is_on and node.is_paused:
            node.resume()
            recorder.on_resumed(node.name)
        case ExternalEventKind.NODE_REJOINED | ExternalEventKind.NODE_RESUMED if (
            node is not None and node.machine.is_on
        ):
            # In the real incident the node was already fenced, but here it is not yet. Let it boot after its fencing.
            node.is_unplugged = False
        case ExternalEventKind.NODE_REJOINED | ExternalEventKind.NODE_RESUMED if node is not None:
            node.is_unplugged = False
            node.boot()
            node.is_unplugged = not awaits_fencing  # After a late fencing, it must boot again.
        case ExternalEventKind.NODE_STOPPED if node is not None:
            node.ask_to_stop()
        case ExternalEventKind.SERVICE_DIED if node is not None:
            for instance in [name for name in node.machine.services if primitive_id(name) == event.resource]:
                ServiceDies(node=event.node, resource=instance).inject(cluster)
        case ExternalEventKind.MONITOR_FAILS:
            agents.failing_monitors.add((event.node, event.resource))
        case ExternalEventKind.CIB_CHANGED if event.change is not None:
            _repeat_change(cluster, event.change)
        case _:
            return


def _repeat_change(cluster: SimulatedCluster, change: entries.Change | entries.AttributeUpdate) -> None:
    """Repeat a recorded change, through any node that can accept it."""
    node_name = next(
        (node.name for node in cluster.nodes.values() if node.manager is not None and node.manager.situation.synced),
        None,
    )
    if node_name is None:
        return
    serial, request_id = cluster.new_request("again")
    if isinstance(change, entries.AttributeUpdate):
        cluster.ask(
            node_name,
            protocol.AttributeSet(
                serial=serial, request=request_id, name=change.name, value=change.value, node=change.node
            ),
        )
        return
    cluster.ask(
        node_name,
        protocol.CibChange(
            serial=serial,
            request=request_id,
            kind=change.kind,
            section=change.section,
            xpath=change.xpath,
            xml=change.xml,
            allow_create=change.allow_create,
            command=change.command,
        ),
    )
