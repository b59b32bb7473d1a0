"""Simulated incidents with their ground truth: when each fault was injected, and when each service was reachable.

An external client reaches the nodes over the cluster's own network. A service answers it from the end of its start
until the beginning of its stop, as long as its node has power and is reachable.
"""

from __future__ import annotations

import random
from collections.abc import Callable, Iterator
from pathlib import Path

import msgspec

from quorate.core import effects as fx
from quorate.model.ids import SECOND
from quorate.model.incidents import IncidentCause
from quorate.model.messages import protocol
from quorate.model.return_codes import OCF_OK, OCF_PROMOTED
from quorate.model.settings import Settings
from quorate.simulation.cluster import FenceDevice, SimulatedCluster
from quorate.simulation.idle import busy_reason
from quorate.simulation.node import WALL_EPOCH
from quorate.simulation.observers import Observer
from quorate.simulation.services import primitive_id
from quorate.simulation.world import World

from .taped import Tapes

NODES = ("n1", "n2", "n3")
MONITOR_S = 10
DEVICE = "power"
SETTINGS = """
cluster = "c"
node = "n1"
token_ms = 1000
key_file = "/key"
nodes = [{ name = "n1", id = 1 }, { name = "n2", id = 2 }, { name = "n3", id = 3 }]
[[links]]
name = "net0"
kind = "udp"
addresses = { n1 = "10.0.0.1", n2 = "10.0.0.2", n3 = "10.0.0.3" }
"""


def _primitive(name: str, kind: str = "Service") -> str:
    promoted = f'<op id="{name}-p" name="monitor" interval="11s" role="Promoted"/>' if kind == "Database" else ""
    return f"""<primitive id="{name}" class="ocf" provider="simulated" type="{kind}"><operations>{promoted}
<op id="{name}-m" name="monitor" interval="{MONITOR_S}s" timeout="20s"/><op id="{name}-s" name="stop" interval="0" timeout="20s"/>
</operations></primitive>"""


CIB = f"""<cib epoch="1" num_updates="0" admin_epoch="0" validate-with="pacemaker-3.9" crm_feature_set="3.20.1"><configuration>
<crm_config/><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/><node id="3" uname="n3"/></nodes><resources>
<primitive id="{DEVICE}" class="stonith" type="fence_x"><instance_attributes id="p"><nvpair id="p1" name="pcmk_host_list" value="n1 n2 n3"/>
</instance_attributes></primitive><group id="site">{_primitive("address")}{_primitive("server")}</group>{_primitive("mail")}
<clone id="caches">{_primitive("cache")}</clone><clone id="databases"><meta_attributes id="d">
<nvpair id="d1" name="promotable" value="true"/></meta_attributes>{_primitive("base", "Database")}</clone></resources><constraints/>
<rsc_defaults><meta_attributes id="r"><nvpair id="r1" name="resource-stickiness" value="10"/></meta_attributes></rsc_defaults>
</configuration><status/></cib>""".encode()

Service = tuple[str, bool]
Instance = tuple[Service, str]  # a service and its node


class Truth(Observer):
    """Observes the ground truth of an incident.

    `away` lists the outages of each service. `worked_at` is when the last action or fencing caused by the faults
    finished.
    """

    def __init__(self, cluster: SimulatedCluster) -> None:
        self._cluster = cluster
        self._answers: set[Instance] = set()
        self._unreachable: set[str] = set()
        self._silent: dict[Service, int] = {}
        self._booted: set[str] = set()
        self.away: list[tuple[Service, int, int | None]] = []
        self.answered_at: dict[Instance, int] = {}  # last successful monitor or start
        self.last_answer: dict[tuple[Service, int], int] = {}
        self.worked_at = 0

    @property
    def now(self) -> int:
        return self._cluster.world.now

    def _reached(self, service: Service) -> bool:
        return any(each == service and node not in self._unreachable for each, node in self._answers)

    def _change(self, change: Callable[[], None]) -> None:
        known = {service for service, _ in self._answers}
        before = {service for service in known if self._reached(service)}
        change()
        after = {service for service in known | {service for service, _ in self._answers} if self._reached(service)}
        for service in before - after:
            self._silent[service] = self.now
            last = [at for (each, _), at in self.answered_at.items() if each == service]
            self.last_answer[service, self.now] = max(last, default=self.now)
        for service in after - before:
            if (since := self._silent.pop(service, None)) is not None:
                self.away.append((service, since, self.now))

    def ends(self) -> None:
        self.away += [(service, since, None) for service, since in self._silent.items()]

    def _falls(self, node: str, resource: str, *, is_promoted: bool) -> None:
        gone = (
            {(primitive_id(resource), True)}
            if is_promoted
            else {(primitive_id(resource), True), (primitive_id(resource), False)}
        )
        self._change(lambda: self._answers.difference_update({(service, node) for service in gone}))

    def _has_answered(self, resource: str, node: str) -> None:
        for instance in (((resource, False), node), ((resource, True), node)):
            if instance in self._answers:
                self.answered_at[instance] = self.now

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        if effect.agent_class != "stonith" and effect.operation in ("stop", "demote"):
            self._has_answered(primitive_id(effect.resource), node)
            self._falls(node, effect.resource, is_promoted=effect.operation == "demote")

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        service = primitive_id(effect.resource), effect.operation == "promote"
        if effect.agent_class == "stonith" or effect.operation == "notify":
            return
        if effect.operation == "monitor":
            if effect.interval_ms and rc in (OCF_OK, OCF_PROMOTED):
                self._has_answered(primitive_id(effect.resource), node)
            return
        if rc == OCF_OK and effect.operation in ("start", "promote"):
            self.answered_at[service, node] = self.now
            self._change(lambda: self._answers.add((service, node)))
        if node not in self._booted:
            self.worked_at = self.now

    def on_service_stopped(self, node: str, resource: str) -> None:
        self._falls(node, resource, is_promoted=False)

    def on_power_lost(self, node: str) -> None:
        for service, _ in self._answers:
            self._has_answered(service[0], node)
        self._change(lambda: self._answers.difference_update({each for each in self._answers if each[1] == node}))
        self._booted.add(node)

    def cut(self, node: str) -> None:
        for service, _ in self._answers:
            self._has_answered(service[0], node)
        self._change(lambda: self._unreachable.add(node))

    def mended(self, node: str) -> None:
        self._change(lambda: self._unreachable.discard(node))

    def on_report(self, node: str, report: fx.Report) -> None:
        if report.code == "fenced":
            self.worked_at = max(self.worked_at, self.now)


class Told(msgspec.Struct, frozen=True, kw_only=True):
    """What an incident report must say. Times are simulated ns, and `ends` is None if the incident is not over."""

    cause: IncidentCause
    about: str  # the node or the service
    begins: int
    ends: int | None
    away: tuple[tuple[Service, int, int | None], ...]
    last_answer: dict[tuple[Service, int], int]


class Play:
    """A simulated cluster into which one fault is injected."""

    def __init__(self, seed: int, *, keeps_record: bool = False, every: int = 100_000) -> None:
        self.luck = random.Random(seed)
        self.tapes, self.world = Tapes(every=every), World(seed)
        self.cluster = cluster = SimulatedCluster.from_settings(self.world, Settings.parse(SETTINGS, "test"), CIB)
        for node in cluster.nodes.values():
            node.make_manager = self.tapes.make
            node.machine.disk.incidents = b"" if keeps_record else None
            node.boot()
        self.run(5)
        while busy_reason(cluster):
            self.run(1)
        self.truth = Truth(cluster)
        for name, node in cluster.nodes.items():
            for resource, life in node.machine.services.items():
                self.truth._answers.add(((primitive_id(resource), False), name))
                if life.is_promoted:
                    self.truth._answers.add(((primitive_id(resource), True), name))
        cluster.observers.append(self.truth)
        self.run(20 + self.luck.random() * MONITOR_S)

    def run(self, seconds: float) -> None:
        self.world.run_until(self.world.now + int(seconds * SECOND))

    def rest(self) -> None:
        """Run until the cluster has been idle for long enough that every monitor has run."""
        deadline = self.world.now + 300 * SECOND
        quiet = 0
        while quiet <= MONITOR_S + 1 and self.world.now < deadline:
            self.run(1)
            quiet = 0 if busy_reason(self.cluster) else quiet + 1

    def served_by(self, service: str) -> str:
        return self.cluster.owners(service)[0]

    def a_service(self) -> str:
        return self.luck.choice(("address", "server", "mail"))

    def a_node(self) -> str:
        """Return the node that runs a randomly chosen service."""
        return self.served_by(self.a_service())

    def other(self, node: str) -> str:
        return next(each for each in NODES if each != node and self.cluster.nodes[each].machine.is_on)

    def standby(self, node: str, value: str = "on") -> None:
        number = NODES.index(node) + 1
        pair = f'<nvpair id="nodes-{number}-standby" name="standby" value="{value}"/>'
        holder = f'<instance_attributes id="nodes-{number}">{pair}</instance_attributes>'
        xml = f'<nodes><node id="{number}" uname="{node}">{holder}</node></nodes>'
        serial, request = self.cluster.new_request("standby")
        self.cluster.ask(
            self.other(node),
            protocol.CibChange(
                serial=serial,
                request=request,
                kind="modify",
                section="nodes",
                allow_create=True,
                command=f"crm node standby {node}",
                xml=xml.encode(),
            ),
        )

    def power_off(self, node: str) -> None:
        self.cluster.nodes[node].is_unplugged = self.luck.random() < 0.5
        self.cluster.nodes[node].power_off()

    def cut(self, node: str) -> None:
        number = self.cluster.nodes[node].id
        self.cluster.network.partition({number}, {each.id for each in self.cluster.nodes.values()} - {number})
        self.cluster.on_network_changed()
        self.truth.cut(node)

    def dies(self) -> tuple[IncidentCause, str]:
        service = self.a_service()
        self.cluster.crash_service(self.served_by(service), service)
        return IncidentCause.SERVICE_FAILED, service

    def dies_and_cannot_be_stopped(self) -> tuple[IncidentCause, str]:
        service = self.a_service()
        node = self.served_by(service)
        self.cluster.agents.failing_actions.add((node, service, "stop"))
        self.cluster.crash_service(node, service)
        return IncidentCause.SERVICE_FAILED, service

    def one_of_many_dies(self) -> tuple[IncidentCause, str]:
        self.cluster.crash_service(self.luck.choice(NODES), "cache")
        return IncidentCause.SERVICE_FAILED, "cache"

    def dies_and_cannot_start_there(self) -> tuple[IncidentCause, str]:
        service = self.a_service()
        node = self.served_by(service)
        self.cluster.agents.failing_actions.add((node, service, "start"))
        self.cluster.crash_service(node, service)
        return IncidentCause.SERVICE_FAILED, service

    def promoted(self) -> str:
        services_by_node = {name: node.machine.services for name, node in self.cluster.nodes.items()}
        return next(
            name for name, services in services_by_node.items() if any(life.is_promoted for life in services.values())
        )

    def promoted_dies(self) -> tuple[IncidentCause, str]:
        self.cluster.crash_service(self.promoted(), "base")
        return IncidentCause.SERVICE_FAILED, "base"

    def promoted_loses_power(self) -> tuple[IncidentCause, str]:
        node = self.promoted()
        self.power_off(node)
        return IncidentCause.NODE_LOST, node

    def loses_power_and_the_device_is_slow(self) -> tuple[IncidentCause, str]:
        node = self.a_node()
        self.cluster.devices[DEVICE] = FenceDevice(duration_range_ns=(10 * SECOND, 40 * SECOND))
        self.power_off(node)
        return IncidentCause.NODE_LOST, node

    def is_fenced_by_hand(self) -> tuple[IncidentCause, str]:
        node = self.a_node()
        serial, request = self.cluster.new_request("fence")
        self.cluster.ask(
            self.other(node), protocol.FenceNodeRequest(serial=serial, request=request, target=node, action="reboot")
        )
        return IncidentCause.USER_REQUEST, node

    def loses_power(self) -> tuple[IncidentCause, str]:
        node = self.a_node()
        self.power_off(node)
        return IncidentCause.NODE_LOST, node

    def loses_power_and_cannot_start_there(self) -> tuple[IncidentCause, str]:
        service = self.a_service()
        node = self.served_by(service)
        self.cluster.agents.failing_actions.add(
            (self.luck.choice([each for each in NODES if each != node]), service, "start")
        )
        self.power_off(node)
        return IncidentCause.NODE_LOST, node

    def loses_power_and_waits_for_a_person(self) -> tuple[IncidentCause, str]:
        """Power off a node while the fence device is broken. An operator later confirms that the node is off."""
        node = self.a_node()
        self.cluster.devices[DEVICE] = FenceDevice(fail_probability=1.0)
        self.cluster.nodes[node].is_unplugged = True
        self.cluster.nodes[node].power_off()
        at = self.luck.uniform(20, 120)

        def confirm() -> None:
            serial, request = self.cluster.new_request("confirm")
            self.cluster.ask(
                self.other(node), protocol.ConfirmFencingRequest(serial=serial, request=request, target=node)
            )

        self.world.after(int(at * SECOND), confirm)
        self.run(at)
        return IncidentCause.NODE_LOST, node

    def loses_power_for_good(self) -> tuple[IncidentCause, str]:
        node = self.a_node()
        self.cluster.devices[DEVICE] = FenceDevice(fail_probability=1.0)
        self.cluster.nodes[node].is_unplugged = True
        self.cluster.nodes[node].power_off()
        self.run(60)
        return IncidentCause.NODE_LOST, node

    def is_cut_off(self) -> tuple[IncidentCause, str]:
        node = self.a_node()
        self.cut(node)
        return IncidentCause.NODE_LOST, node

    def is_emptied(self) -> tuple[IncidentCause, str]:
        node = self.a_node()
        self.standby(node)
        return IncidentCause.USER_REQUEST, node

    def is_emptied_and_cannot_be_stopped(self) -> tuple[IncidentCause, str]:
        service = self.a_service()
        node = self.served_by(service)
        self.cluster.agents.duration_override = lambda name, effect: (
            25 * SECOND if (name, effect.resource, effect.operation) == (node, service, "stop") else None
        )
        self.standby(node)
        return IncidentCause.USER_REQUEST, node

    def goes_away_and_comes_home(self) -> tuple[IncidentCause, str]:
        node = self.a_node()
        self.standby(node)
        self.run(self.luck.uniform(5, 12))
        self.standby(node, "off")
        return IncidentCause.USER_REQUEST, node


FAULTS = (
    Play.dies,
    Play.dies_and_cannot_be_stopped,
    Play.one_of_many_dies,
    Play.loses_power,
    Play.loses_power_and_cannot_start_there,
    Play.loses_power_and_waits_for_a_person,
    Play.loses_power_for_good,
    Play.is_cut_off,
    Play.is_emptied,
    Play.is_emptied_and_cannot_be_stopped,
    Play.goes_away_and_comes_home,
    Play.dies_and_cannot_start_there,
    Play.promoted_dies,
    Play.promoted_loses_power,
    Play.loses_power_and_the_device_is_slow,
    Play.is_fenced_by_hand,
)


def played(seed: int, directory: Path) -> tuple[str, str, Told]:
    """Simulate an incident and record it in `directory`. Return the fault's name, a surviving node and the truth."""
    play = Play(seed)
    fault = FAULTS[seed % len(FAULTS)]
    begins = play.world.now
    cause, about = fault(play)
    play.rest()
    truth = play.truth
    truth.ends()
    play.tapes.write(directory)
    is_over = all(until is not None for _, _, until in truth.away) and fault is not Play.loses_power_for_good
    survivor = next(
        name
        for name, node in play.cluster.nodes.items()
        if name not in truth._booted and name not in truth._unreachable
    )
    return (
        fault.__name__,
        survivor,
        Told(
            cause=cause,
            about=about,
            begins=begins,
            ends=truth.worked_at if is_over else None,
            away=tuple(_shown(truth.away)),
            last_answer=truth.last_answer,
        ),
    )


def _shown(away: list[tuple[Service, int, int | None]]) -> Iterator[tuple[Service, int, int | None]]:
    """Yield the outages to report. For a promotable clone, only the times without a promoted instance count."""
    promoted = {name for (name, is_promoted), _, _ in away if is_promoted}
    for (name, is_promoted), since, until in sorted(away, key=lambda each: (each[1], each[0])):
        if (is_promoted or name not in promoted) and since != until:
            yield (name, is_promoted), since, until


def wall(at: int) -> int:
    return WALL_EPOCH * SECOND + at
