"""Re-enacts the script of an incident in the simulator, with the same nodes, services and faults, under the original or
another configuration.

Agents and fence devices take as long as they did in the incident. The real duration of an action that timed out is
unknown, so the caller supplies an assumption.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping

import msgspec
from lxml import etree

from quorate.core import effects as fx
from quorate.core.replication.stored import carry_out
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
from quorate.simulation.idle import busy
from quorate.simulation.observers import Observer
from quorate.simulation.services import OCF_ERROR, OCF_OK, OCF_PROMOTED, SimulatedAgents, SimulatedResult, plain
from quorate.simulation.world import World
from quorate.tools.history.incidents.entries import CHANGES, EntryKind, Fact, configured

from .script import Deed, RecordedResult, Script, What

FORM_NS = 180 * SECOND
AFTER_NS = 900 * SECOND  # how long the cluster may keep working after the incident's original end
STEP_NS = 250 * MILLISECOND
QUIET_NS = 5 * SECOND
NEVER = 10**9 * SECOND

Key = tuple[str, str, str]
Needs = Mapping[Key, int]
"""How long actions would have needed that were cut off, in ns."""


class CannotPlay(Exception):
    """The incident cannot be re-enacted. The message is worded as the end of a sentence."""


class _Agents(SimulatedAgents):
    """Simulated agents that repeat the recorded results and durations."""

    def __init__(self, between: Callable[[int, int], int], script: Script, needs: Needs) -> None:
        super().__init__(between)
        self._left = {key: list(results) for key, results in script.results.items()}
        known = script.results.items()
        self._usual = {
            (resource, operation): results[-1] for (_, resource, operation), results in known if not results[-1].rc
        }
        self._needs = needs
        self.sick: set[tuple[str, str]] = set()  # (node, primitive); used only for membership tests

    def outcome(self, node: str, effect: fx.RunAgent, life: RunningService | None) -> SimulatedResult:
        resource, operation = plain(effect.resource), effect.operation
        usual = super().outcome(node, effect, life)
        if operation == "monitor":
            return SimulatedResult(OCF_ERROR, usual.ns) if life is not None and (node, resource) in self.sick else usual
        if operation in ("start", "stop"):
            self.sick.discard((node, resource))
        result = self._next((node, resource, operation)) or self._usual.get((resource, operation))
        if result is None or usual.rc:
            return usual
        if result.is_cut_off:
            return SimulatedResult(OCF_OK, self._needs.get((node, resource, operation), NEVER))
        return SimulatedResult(result.rc, result.took)

    def _next(self, key: Key) -> RecordedResult | None:
        """Return the next recorded result of an action. The last one is repeated."""
        left = self._left.get(key)
        if not left:
            return None
        return left.pop(0) if len(left) > 1 else left[0]


class _Witness(Observer):
    """Collects the events of the simulation as the same facts that a recording gives."""

    def __init__(self, cluster: SimulatedCluster, cib: Cib) -> None:
        self._cluster = cluster
        self._cib = cib.copy()
        self._begun: dict[tuple[str, str], int] = {}
        # fencing requests seen so far, because every node reports each; used only for membership tests
        self._fenced: set[str] = set()
        self.facts: list[Fact] = []
        self._configured(with_places=True)

    def _configured(self, *, with_places: bool) -> None:
        known = configured(unpack(self._cib.root, 0), with_places=with_places)
        self.facts.append(Fact(at=self._cluster.world.now, kind=EntryKind.CONFIGURED, configured=known))

    def changed(self, change: entries.Change) -> None:
        if not carry_out(self._cib, change):
            self._configured(with_places=False)

    def _tell(self, kind: EntryKind, node: str, **fields: object) -> None:
        self.facts.append(msgspec.structs.replace(Fact(at=self._cluster.world.now, kind=kind, node=node), **fields))

    def begins(self, node: str, effect: fx.RunAgent) -> None:
        self._begun[node, effect.key] = self._cluster.world.now
        if effect.operation in CHANGES:
            self._about(EntryKind.BEGUN, node, effect)

    def _about(self, kind: EntryKind, node: str, effect: fx.RunAgent, took: int = 0, rc: int = 0) -> None:
        interval = effect.interval_ms * MILLISECOND
        self._tell(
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

    def ended(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        took = self._cluster.world.now - self._begun.pop((node, effect.key), self._cluster.world.now)
        is_well = rc in (OCF_OK, OCF_PROMOTED)
        if effect.operation in CHANGES or (effect.operation == "monitor" and effect.interval_ms and not is_well):
            self._about(EntryKind.DONE if is_well else EntryKind.FAILED, node, effect, took, rc)

    def fences(self, by: str, effect: fx.RunFenceAgent, target: str) -> None:
        self._tell(EntryKind.FENCING, target, by=by, operation=effect.action, key=effect.key)

    def lost_power(self, node: str) -> None:
        self._tell(EntryKind.LOST, node)

    def reported(self, node: str, report: fx.Report) -> None:
        request = report.fields.get("request", "")
        if report.code == "fenced" and request not in self._fenced:
            self._fenced.add(request)
            self._tell(EntryKind.FENCED, report.fields["target"])


class _RecordedCluster(SimulatedCluster):
    """A simulated cluster whose fence devices identify nodes by name, and repeat their recorded results."""

    fencing: dict[str, list[tuple[bool, int]]]

    def fence(self, by: str, effect: fx.RunFenceAgent, done: Callable[[int], None]) -> None:
        target = effect.parameters.get("nodename") or effect.parameters.get("port") or ""
        left = self.fencing.get(target, [])
        if effect.action in ("off", "reboot") and left:
            works, took = left.pop(0) if len(left) > 1 else left[0]
            self.devices[effect.device] = FenceDevice(fail=0.0 if works else 1.0, ns=(took, took))
        super().fence(by, msgspec.structs.replace(effect, parameters={**effect.parameters, "port": target}), done)


def play(script: Script, needs: Needs, seed: int = 1) -> tuple[Fact, ...]:
    """Simulate the incident, and return all facts from its start. Raises ReenactmentError if the initial state cannot
    be reproduced.
    """
    world = World(seed)
    nodes = [
        msgspec.structs.replace(script.configuration, node=name, file=None, passed=None)
        for name, _, _ in script.configuration.nodes
    ]
    cluster = _RecordedCluster(world, nodes, _bare(script.cib))
    cluster.fencing = {target: list(results) for target, results in script.fencing.items()}
    cluster.agents = agents = _Agents(cluster.between, script, {})
    _form(cluster, script)
    cluster.agents = agents = _Agents(cluster.between, script, needs)
    witness = _Witness(cluster, script.cib)
    cluster.observers.append(witness)
    begins = world.now

    def befalls(deed: Deed) -> None:
        if isinstance(deed.change, entries.Change):
            witness.changed(deed.change)
        _do(cluster, agents, deed)

    for deed in script.deeds:
        world.after(deed.after, lambda deed=deed: befalls(deed))  # type: ignore[misc]
    last = begins + max((deed.after for deed in script.deeds), default=0)
    quiet_since, known = world.now, len(witness.facts)
    while world.now < begins + script.lasts + AFTER_NS:
        world.run_until(world.now + STEP_NS)
        if busy(cluster) or _boots(cluster) or world.now < last or len(witness.facts) == known:
            quiet_since = world.now
        elif world.now - quiet_since > QUIET_NS:
            break
    return tuple(witness.facts)


def _boots(cluster: SimulatedCluster) -> bool:
    """Return whether a node is off and about to boot."""
    return any(not node.machine.is_on and not node.unplugged for node in cluster.nodes.values())


def _bare(cib: Cib) -> bytes:
    """Return the CIB with simulated agents, without its status and without the stored cluster-wide settings."""
    copy = cib.copy()
    for element in (*copy.status, *copy.configuration.iterfind(f"crm_config/cluster_property_set[@id='{SET}']")):
        parent = element.getparent()
        assert parent is not None
        parent.remove(element)
    for primitive in copy.configuration.iterfind("resources//primitive[@class='ocf']"):
        primitive.attrib.update({"provider": "simulated", "type": _played_by(primitive)})
    return copy.serialize()


def _played_by(primitive: etree._Element) -> str:
    """Return the agent of `simulation/services` that has the same capabilities."""
    holders = (primitive, *primitive.iterancestors("group", "clone", "master"))
    given = {
        pair.get("name"): pair.get("value") or ""
        for holder in holders
        for pair in holder.iterfind("meta_attributes/nvpair")
    }
    if holders[-1].tag == "master" or is_true(given.get("promotable")):
        return "Database"
    return "Guest" if is_true(given.get("allow-migrate")) else "Service"


def _form(cluster: SimulatedCluster, script: Script) -> None:
    """Boot the nodes with the services already running, so that the cluster finds them where they were."""
    for node in cluster.nodes.values():
        node.unplugged = node.name not in script.online
    agents = {
        primitive.get("id"): _played_by(primitive)
        for primitive in script.cib.configuration.iterfind("resources//primitive")
    }
    for each in script.running:
        if each.node in script.online:
            life = RunningService(
                since=0, agent=agents.get(plain(each.instance), ""), parameters={}, is_promoted=each.is_promoted
            )
            cluster.nodes[each.node].machine.services[each.instance] = life
    for node in cluster.nodes.values():
        node.boot()
    while why := busy(cluster):
        if cluster.world.now > FORM_NS:
            raise CannotPlay(f"the simulated cluster does not come to rest before it begins: {why}")
        cluster.world.run_until(cluster.world.now + STEP_NS)
    for each in script.running:
        if each.node in script.online and each.instance not in cluster.nodes[each.node].machine.services:
            raise CannotPlay(
                f"before it begins, {each.instance} does not run on {each.node} in the simulator, as it did"
            )
    for node in cluster.nodes.values():
        node.unplugged = True  # a node that is switched off comes back only when the recording says so


def _do(cluster: SimulatedCluster, agents: _Agents, deed: Deed) -> None:
    node = cluster.nodes.get(deed.node)
    match deed.what:
        case What.LOST if node is not None:
            PowerCut(node=node.name).inject(cluster)
        case What.BACK if node is not None and node.machine.is_on:
            node.unplugged = False  # it is fenced later than in the real incident, and boots afterwards
        case What.BACK if node is not None:
            node.unplugged = False
            node.boot()
            node.unplugged = True
        case What.STOPPED if node is not None:
            node.ask_to_stop()
        case What.DIED if node is not None:
            for instance in [each for each in node.machine.services if plain(each) == deed.resource]:
                ServiceDies(node=deed.node, resource=instance).inject(cluster)
        case What.SICK:
            agents.sick.add((deed.node, deed.resource))
        case What.CHANGED if deed.change is not None:
            _change(cluster, deed.change)
        case _:
            return


def _change(cluster: SimulatedCluster, change: entries.Change | entries.AttributeUpdate) -> None:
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
