"""Re-enacts a recorded incident in the simulator for `quorate what-if`, with the same nodes, services and faults, under
the original or another configuration.

The input is a `Script`, which has the incident's external events and action results. The output is a list of `Fact`s,
the same events that a real recording yields. Agents and fence devices take as long as they did in the incident. The
real duration of an action that timed out is unknown, so the caller supplies an assumption.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

import msgspec
from lxml import etree

from quorate.core import effects as fx
from quorate.core.replication.stored import apply_stored_change
from quorate.core.scheduler import unpack
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.settings.agreed import SET
from quorate.model.values import is_true
from quorate.simulation.cluster import FenceDevice, SimulatedCluster
from quorate.simulation.faults.nodes import PowerCut, ServiceDies
from quorate.simulation.ground_truth import RunningService
from quorate.simulation.idle import busy_reason
from quorate.simulation.observers import Observer
from quorate.simulation.services import OCF_ERROR, OCF_OK, OCF_PROMOTED, SimulatedAgents, SimulatedResult, primitive_id
from quorate.simulation.world import World
from quorate.tools.history.incidents.entries import STATE_CHANGING_OPERATIONS, EntryKind, Fact, summarize_configuration

from .script import ExternalEvent, ExternalEventKind, RecordedResult, Script

FORM_NS = 180 * SECOND
AFTER_NS = 900 * SECOND  # how long the cluster may keep working after the incident's original end
STEP_NS = 250 * MILLISECOND
QUIET_NS = 5 * SECOND  # the simulation ends when the cluster has been idle for this long
NEVER = 10**9 * SECOND

Key = tuple[str, str, str]  # (node, primitive, operation)
AssumedDurations = Mapping[Key, int]
"""The assumed real duration of each action that timed out, in ns."""


class ReenactmentError(Exception):
    """The incident cannot be re-enacted. The message is worded as the end of a sentence."""


class _Agents(SimulatedAgents):
    """Simulated agents that repeat the recorded results and durations."""

    def __init__(self, between: Callable[[int, int], int], script: Script, assumed_ns: AssumedDurations) -> None:
        super().__init__(between)
        self._remaining = {key: list(results) for key, results in script.results.items()}
        recorded = script.results.items()
        self._usual = {
            (resource, operation): results[-1] for (_, resource, operation), results in recorded if not results[-1].rc
        }
        self._assumed_ns = assumed_ns
        self.failing_monitors: set[tuple[str, str]] = set()  # (node, primitive); used only for membership tests

    def outcome(self, node: str, effect: fx.RunAgent, service: RunningService | None) -> SimulatedResult:
        resource, operation = primitive_id(effect.resource), effect.operation
        usual = super().outcome(node, effect, service)
        if operation == "monitor":
            return (
                SimulatedResult(OCF_ERROR, usual.ns)
                if service is not None and (node, resource) in self.failing_monitors
                else usual
            )
        if operation in ("start", "stop"):
            self.failing_monitors.discard((node, resource))
        result = self._next_result((node, resource, operation)) or self._usual.get((resource, operation))
        if result is None or usual.rc:
            return usual
        if result.is_cut_off:
            return SimulatedResult(OCF_OK, self._assumed_ns.get((node, resource, operation), NEVER))
        return SimulatedResult(result.rc, result.took)

    def _next_result(self, key: Key) -> RecordedResult | None:
        """Return the next recorded result of an action. The last one is repeated."""
        remaining = self._remaining.get(key)
        if not remaining:
            return None
        return remaining.pop(0) if len(remaining) > 1 else remaining[0]


class _FactRecorder(Observer):
    """Collects the events of the simulation as the same facts that a recording gives."""

    def __init__(self, cluster: SimulatedCluster, cib: Cib) -> None:
        self._cluster = cluster
        self._cib = cib.copy()
        self._started_at: dict[tuple[str, str], int] = {}
        # fencing requests seen so far, because every node reports each; used only for membership tests
        self._fenced: set[str] = set()
        self.facts: list[Fact] = []
        self._add_configuration(with_places=True)

    def _add_configuration(self, *, with_places: bool) -> None:
        configuration = summarize_configuration(unpack(self._cib.root, 0), with_placements=with_places)
        self.facts.append(Fact(at=self._cluster.world.now, kind=EntryKind.CONFIGURED, configured=configuration))

    def on_change(self, change: entries.Change) -> None:
        if not apply_stored_change(self._cib, change):
            self._add_configuration(with_places=False)

    def _add_fact(self, kind: EntryKind, node: str, **fields: object) -> None:
        self.facts.append(msgspec.structs.replace(Fact(at=self._cluster.world.now, kind=kind, node=node), **fields))

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        self._started_at[node, effect.key] = self._cluster.world.now
        if effect.operation in STATE_CHANGING_OPERATIONS:
            self._add_action_fact(EntryKind.BEGUN, node, effect)

    def _add_action_fact(self, kind: EntryKind, node: str, effect: fx.RunAgent, took: int = 0, rc: int = 0) -> None:
        interval = effect.interval_ms * MILLISECOND
        self._add_fact(
            kind,
            node,
            resource=effect.resource,
            operation=effect.operation,
            key=f"{node}/{effect.key}",
            took=took,
            rc=rc,
            is_device=effect.agent_class == "stonith",
            interval=interval,
            well_at=self._cluster.world.now - took - interval if interval else 0,
        )

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        took = self._cluster.world.now - self._started_at.pop((node, effect.key), self._cluster.world.now)
        is_success = rc in (OCF_OK, OCF_PROMOTED)
        if effect.operation in STATE_CHANGING_OPERATIONS or (
            effect.operation == "monitor" and effect.interval_ms and not is_success
        ):
            self._add_action_fact(EntryKind.DONE if is_success else EntryKind.FAILED, node, effect, took, rc)

    def on_fence_requested(self, by: str, effect: fx.RunFenceAgent, target: str) -> None:
        self._add_fact(EntryKind.FENCING, target, by=by, operation=effect.action, key=effect.key)

    def on_power_lost(self, node: str) -> None:
        self._add_fact(EntryKind.LOST, node)

    def on_report(self, node: str, report: fx.Report) -> None:
        request = report.fields.get("request", "")
        if report.code == "fenced" and request not in self._fenced:
            self._fenced.add(request)
            self._add_fact(EntryKind.FENCED, report.fields["target"])


class _RecordedCluster(SimulatedCluster):
    """A simulated cluster whose fence devices identify nodes by name, and repeat their recorded results."""

    # by target: whether each remaining attempt works, and how long it takes
    fencing: dict[str, list[tuple[bool, int]]]

    def fence(self, by: str, effect: fx.RunFenceAgent, done: Callable[[int], None]) -> None:
        target = effect.parameters.get("nodename") or effect.parameters.get("port") or ""
        remaining = self.fencing.get(target, [])
        if effect.action in ("off", "reboot") and remaining:
            works, took = remaining.pop(0) if len(remaining) > 1 else remaining[0]
            self.devices[effect.device] = FenceDevice(fail=0.0 if works else 1.0, ns=(took, took))
        super().fence(by, msgspec.structs.replace(effect, parameters={**effect.parameters, "port": target}), done)


def reenact(script: Script, assumed_ns: AssumedDurations, seed: int = 1) -> tuple[Fact, ...]:
    """Simulate the incident, and return all facts from its start. Raises ReenactmentError if the initial state cannot
    be reproduced.
    """
    world = World(seed)
    nodes = [
        msgspec.structs.replace(script.configuration, node=name, file=None, passed=None)
        for name, _, _ in script.configuration.nodes
    ]
    cluster = _RecordedCluster(world, nodes, _simulated_cib(script.cib))
    cluster.fencing = {target: list(results) for target, results in script.fencing.items()}
    cluster.agents = agents = _Agents(cluster.between, script, {})
    _form(cluster, script)
    cluster.agents = agents = _Agents(cluster.between, script, assumed_ns)
    recorder = _FactRecorder(cluster, script.cib)
    cluster.observers.append(recorder)
    begins = world.now

    def on_event(event: ExternalEvent) -> None:
        if isinstance(event.change, entries.Change):
            recorder.on_change(event.change)
        _apply_event(cluster, agents, event)

    for event in script.deeds:
        world.after(event.after, lambda event=event: on_event(event))  # type: ignore[misc]
    last = begins + max((event.after for event in script.deeds), default=0)
    quiet_since, initial_fact_count = world.now, len(recorder.facts)
    while world.now < begins + script.lasts + AFTER_NS:
        world.run_until(world.now + STEP_NS)
        if (
            busy_reason(cluster)
            or _is_node_booting(cluster)
            or world.now < last
            or len(recorder.facts) == initial_fact_count
        ):
            quiet_since = world.now
        elif world.now - quiet_since > QUIET_NS:
            break
    return tuple(recorder.facts)


def _is_node_booting(cluster: SimulatedCluster) -> bool:
    """Return whether a node is off and about to boot."""
    return any(not node.machine.is_on and not node.unplugged for node in cluster.nodes.values())


def _simulated_cib(cib: Cib) -> bytes:
    """Return the CIB with simulated agents, without its status and without the stored cluster-wide settings."""
    copy = cib.copy()
    for element in (*copy.status, *copy.configuration.iterfind(f"crm_config/cluster_property_set[@id='{SET}']")):
        parent = element.getparent()
        assert parent is not None
        parent.remove(element)
    for primitive in copy.configuration.iterfind("resources//primitive[@class='ocf']"):
        primitive.attrib.update({"provider": "simulated", "type": _simulated_agent(primitive)})
    return copy.serialize()


def _simulated_agent(primitive: etree._Element) -> str:
    """Return the agent of `simulation/services` that has the same capabilities."""
    ancestry = (primitive, *primitive.iterancestors("group", "clone", "master"))
    meta = {
        pair.get("name"): pair.get("value") or ""
        for element in ancestry
        for pair in element.iterfind("meta_attributes/nvpair")
    }
    if ancestry[-1].tag == "master" or is_true(meta.get("promotable")):
        return "Database"
    return "Guest" if is_true(meta.get("allow-migrate")) else "Service"


def _form(cluster: SimulatedCluster, script: Script) -> None:
    """Boot the nodes with the services already running, so that the cluster finds them where they were."""
    for node in cluster.nodes.values():
        node.unplugged = node.name not in script.online
    agents = {
        primitive.get("id"): _simulated_agent(primitive)
        for primitive in script.cib.configuration.iterfind("resources//primitive")
    }
    for running in script.running:
        if running.node in script.online:
            instance = RunningService(
                since=0,
                agent=agents.get(primitive_id(running.instance), ""),
                parameters={},
                is_promoted=running.is_promoted,
            )
            cluster.nodes[running.node].machine.services[running.instance] = instance
    for node in cluster.nodes.values():
        node.boot()
    while reason := busy_reason(cluster):
        if cluster.world.now > FORM_NS:
            raise ReenactmentError(f"the simulated cluster does not become idle before the incident begins: {reason}")
        cluster.world.run_until(cluster.world.now + STEP_NS)
    for running in script.running:
        if running.node in script.online and running.instance not in cluster.nodes[running.node].machine.services:
            raise ReenactmentError(
                f"before it begins, {running.instance} does not run on {running.node} in the simulator, as it did"
            )
    for node in cluster.nodes.values():
        node.unplugged = True  # a node that is switched off comes back only when the recording says so


def _apply_event(cluster: SimulatedCluster, agents: _Agents, event: ExternalEvent) -> None:
    node = cluster.nodes.get(event.node)
    match event.what:
        case ExternalEventKind.LOST if node is not None:
            PowerCut(node=node.name).inject(cluster)
        case ExternalEventKind.BACK if node is not None and node.machine.is_on:
            node.unplugged = False  # it is fenced later than in the real incident, and boots afterwards
        case ExternalEventKind.BACK if node is not None:
            node.unplugged = False
            node.boot()
            node.unplugged = True
        case ExternalEventKind.STOPPED if node is not None:
            node.ask_to_stop()
        case ExternalEventKind.DIED if node is not None:
            for instance in [name for name in node.machine.services if primitive_id(name) == event.resource]:
                ServiceDies(node=event.node, resource=instance).inject(cluster)
        case ExternalEventKind.SICK:
            agents.failing_monitors.add((event.node, event.resource))
        case ExternalEventKind.CHANGED if event.change is not None:
            _repeat_change(cluster, event.change)
        case _:
            return


def _repeat_change(cluster: SimulatedCluster, change: entries.Change | entries.AttributeUpdate) -> None:
    """Repeat a recorded change, through any node that can accept it."""
    name = next(
        (node.name for node in cluster.nodes.values() if node.manager is not None and node.manager.situation.synced),
        None,
    )
    if name is None:
        return
    serial, request = cluster.new_request("again")
    if isinstance(change, entries.AttributeUpdate):
        cluster.ask(
            name,
            protocol.AttributeSet(
                serial=serial, request=request, name=change.name, value=change.value, node=change.node
            ),
        )
        return
    cluster.ask(
        name,
        protocol.CibChange(
            serial=serial,
            request=request,
            kind=change.kind,
            section=change.section,
            xpath=change.xpath,
            xml=change.xml,
            allow_create=change.allow_create,
            command=change.command,
        ),
    )
