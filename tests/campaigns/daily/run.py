"""One run of `python -m tests.campaigns --daily` (a "day"): a cluster starts, scenarios drawn from the seed run on it, and it
must be healthy at the end.

The `World` holds the virtual time and the event queue. Scenarios run outside that queue, like an administrator who
types a command, waits for its answer, and then does the next thing, either at once or when the cluster is idle. A node
has *departed* if it has left the cluster cleanly.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from typing import Protocol

import msgspec

from quorate.core import effects as fx
from quorate.core.manager import ManagerConfiguration
from quorate.model.cib import parse_fragment
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.simulation import idle
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.containers import add_containers
from quorate.simulation.expected import has_unmanaged
from quorate.simulation.faults import Fault
from quorate.simulation.world import Violation, World, format_violation
from tests.campaigns.service_rules import ServiceChecker, Tally
from tests.campaigns.shipped import SHORT_TOKEN_MS
from tests.campaigns.stall_checker import StallChecker
from tests.campaigns.stated_waits import StatedWaitChecker

from . import configuration
from .checkers import (
    MONITOR_GAP_NS,
    ExclusiveResourceChecker,
    FenceRaceChecker,
    FencingChecker,
    FreezePolicyChecker,
    MonitorChecker,
    StopChecker,
    TransitionLoopChecker,
)
from .stacks import STACKS, draw_stack
from .unexplained_outage import UnexplainedOutageChecker

STARTUP_TIMEOUT_NS = 120 * SECOND  # A slow service may start twice, because it is moved when other nodes join.
IDLE_TIMEOUT_NS = 30 * SECOND
RECOVERY_TIMEOUT_NS = 240 * SECOND
POLL_NS = 500 * MILLISECOND
ANSWER_TIMEOUT_NS = 30 * SECOND
FAULT_DAY_SHARE = 0.25  # The share of days that also inject faults from the simulator's general fault table.


class Shell(Protocol):
    """Runs a command of the crm shell, or of another program, on a node. Returns its exit code and its output."""

    def __call__(self, cluster: SimulatedCluster, node: str, text: str, program: str = "crm") -> tuple[int, str]: ...


class DayOutcome(msgspec.Struct):
    """The result of one seed."""

    seed: int
    node_count: int = 0
    virtual_s: float = 0.0
    event_count: int = 0
    digest: int = 0  # a digest of the trace, by which two runs can be compared
    violation: str = ""
    scenario_counts: Counter[str] = msgspec.field(default_factory=Counter)  # how often each scenario ran, by name
    tally: Tally = msgspec.field(default_factory=Tally)
    trace: tuple[str, ...] = ()


class ScenarioCatalog(msgspec.Struct, frozen=True, kw_only=True):
    """The scenarios that a day can draw from."""

    # By name. Each returns a description of what it did, or "" if it did nothing.
    scenarios: Mapping[str, Callable[[SimulatedDay], str]]
    non_disruptive: Collection[str]  # These must not stop any service.
    needing_remote: Collection[str] = ()  # These need a remote node.
    on_request: Collection[str] = ()  # These are drawn only when they are requested by name.
    fault_scenarios: Collection[str] = ()  # These come from the fault table, and only some days draw them.
    undo_changes: Callable[[SimulatedDay], None]  # Undoes the administrator's temporary changes.


def _slow_monitor_timing(rng: random.Random) -> Callable[[str, fx.RunAgent], int | None]:
    """Return a timing function that makes some monitors slow, so that commands arrive while they run."""

    def duration_ns(node: str, effect: fx.RunAgent) -> int | None:
        return rng.randint(200, 1_500) * MILLISECOND if effect.operation == "monitor" and rng.random() < 0.1 else None

    return duration_ns


class SimulatedDay:
    """The cluster and checkers of one seed, with the helpers that scenarios use. `run()` simulates the day."""

    def __init__(
        self,
        seed: int,
        shell: Shell,
        scenario_names: tuple[str, ...] = (),
        required_pieces: tuple[str, ...] = (),
        fixed_cib: bytes | None = None,
        token_ms: int = SHORT_TOKEN_MS,
    ) -> None:
        """Set up the cluster.

        If scenario names are given, only those scenarios are drawn. `required_pieces` names parts that the
        configuration must have. `fixed_cib` replaces the random configuration.
        """
        self.seed = seed
        self.rng = random.Random(f"{seed}/day")
        self.world = World(seed)
        node_count = self.rng.choice((2, 3, 3, 3)) if fixed_cib is None else fixed_cib.count(b"<node ")
        node_names = [f"n{i + 1}" for i in range(node_count)]
        settings = [
            ManagerConfiguration(
                cluster="daily",
                node=name,
                nodes=tuple((node_name, i + 1, 1) for i, node_name in enumerate(node_names)),
                two_node=node_count == 2,
                wait_for_all=node_count == 2,
                settings_digest="daily",
                token_ms=token_ms,
            )
            for name in node_names
        ]
        if fixed_cib is None and (stacks := [name for name in scenario_names if name in STACKS]):
            fixed_cib = draw_stack(self.rng.choice(stacks), node_names, self.rng)
            cores = self.rng.choice((1, 2, 8))  # On small nodes, actions wait for a free slot.
            settings = [msgspec.structs.replace(node_settings, cores=cores) for node_settings in settings]
        # The remote node is drawn from a separate random stream, so that it does not shift the seed's other choices.
        is_remote_requested = "remote" in required_pieces or any(
            scenario_name.startswith("remote-") for scenario_name in scenario_names
        )
        has_remote = fixed_cib is None and (
            is_remote_requested or not scenario_names and random.Random(f"{seed}/remote").random() < 0.2
        )
        required_pieces += (
            ("bundle",) if any(scenario_name.startswith("bundle-") for scenario_name in scenario_names) else ()
        )
        cib = fixed_cib or configuration.draw_configuration(node_names, self.rng, required_pieces, has_remote)
        # "capitals" asks for a fence device whose host list is in upper case
        if (
            "capitals" in required_pieces
            or fixed_cib is None
            and not scenario_names
            and random.Random(f"{seed}/letters").random() < 0.3
        ):
            cib = configuration.with_uppercase_hosts(cib)
        self.has_stickiness = (
            b'name="resource-stickiness" value="0"' not in cib
        )  # Without stickiness, services may move whenever nodes come and go.
        self.cluster = SimulatedCluster(self.world, settings, cib)
        if has_remote:
            self.cluster.add_remote(configuration.REMOTE_NODE_NAME)
        add_containers(self.cluster, parse_fragment(cib))
        self.owner_checker, self.fencing_checker, self.stop_checker, self.monitor_checker = (
            ExclusiveResourceChecker(self.cluster),
            FencingChecker(self.cluster, token_ms),
            StopChecker(),
            MonitorChecker(self.cluster),
        )
        cluster = self.cluster
        self.service_checker = ServiceChecker(cluster, lambda: self.owner_checker.is_split_brain_accepted)
        self.cluster.observers += [
            self.owner_checker,
            self.service_checker,
            self.fencing_checker,
            self.stop_checker,
            TransitionLoopChecker(cluster, self.owner_checker),
            FenceRaceChecker(cluster),
            FreezePolicyChecker(cluster),
            self.monitor_checker,
            StatedWaitChecker(cluster),
        ]
        StallChecker(cluster).start_polling()
        UnexplainedOutageChecker(cluster, self._explain).watch()
        self.cluster.agents.duration_override = _slow_monitor_timing(random.Random(f"{seed}/monitors"))
        self._shell = shell
        self._scenario_names = scenario_names
        self._active_faults: list[Fault] = []  # Faults from the table that have not ended yet.
        self.outcome = DayOutcome(seed=seed, node_count=node_count, tally=self.service_checker.tally)

    @property
    def node_names(self) -> list[str]:
        return list(self.cluster.nodes)

    def pick_node(self, *, joined: bool = False) -> str | None:
        """Return a random node that is on, or None. With `joined`, its manager must also have joined the cluster."""
        candidates = [
            name
            for name, node in self.cluster.nodes.items()
            if node.machine.is_on
            and not node.has_departed
            and (not joined or node.manager is not None and node.manager.situation.synced)
        ]
        return self.rng.choice(candidates) if candidates else None

    def crm(self, arguments: str, program: str = "crm") -> int:
        """Run `crm`, or another program, with these arguments on a random node, and return its exit code."""
        node = self.pick_node(joined=True)
        if node is None:
            return 1
        self.world.note("admin", f"on {node}: {program} {arguments}")
        code, output = self._shell(self.cluster, node, arguments, program)
        if code:
            self.world.note("admin", f"it ends with {code}: {output.strip()[:200]}")
        return code

    def _explain(self, resource: str) -> str:
        dc = idle.find_dc(self.cluster)
        code, output = (
            self._shell(self.cluster, dc.configuration.node, resource, "explain") if dc is not None else (1, "")
        )
        return output if code == 0 else ""

    def write_section(self, section: str, section_xml: str) -> bool:
        """Write XML into a section of the configuration as a program would, without the shell's checks. Return whether
        it succeeded.
        """
        node = self.pick_node(joined=True)
        if node is None:
            return False
        serial, request = self.cluster.new_request("written")
        answers: list[protocol.Answer] = []
        xml = f"<{section}>{section_xml}</{section}>".encode()
        change = protocol.CibChange(
            serial=serial, request=request, kind="modify", section=section, xml=xml, allow_create=True
        )
        self.world.note("program", f"on {node}: {section_xml}")
        self.cluster.ask(node, change, answers.append)
        deadline = self.world.now + ANSWER_TIMEOUT_NS
        while not answers and self.world.now < deadline:
            self.world.run_until(self.world.now + 10 * MILLISECOND)
        return bool(answers) and not getattr(answers[0], "rc", 1)

    def inject_fault(self, fault_class: type[Fault]) -> str:
        """Draw and inject a fault from the table. It lasts while the next scenarios run. Return its description, or ""
        if it is impossible.
        """
        fault = fault_class.draw(self.cluster, self.rng)
        if fault is None:
            return ""
        fault.begin(self.cluster)
        self._allow_fencing_for(fault)
        if fault.duration_ns is not None:
            self._active_faults.append(fault)
            self.world.after(fault.duration_ns, lambda: self._end_fault(fault))
        return fault.format_trace_line()

    def _end_fault(self, fault: Fault) -> None:
        if fault in self._active_faults:
            self._active_faults.remove(fault)
            fault.end(self.cluster)
            self._allow_fencing_for(fault)

    def _allow_fencing_for(self, fault: Fault) -> None:
        """Allow the cluster to fence the nodes that this fault affects."""
        if nodes := fault.fenceable_nodes(self.cluster):
            self.fencing_checker.allow_fencing(*nodes)

    def wait(self, low_ms: int, high_ms: int) -> None:
        """Advance virtual time by a random duration from `low_ms` to `high_ms`."""
        self.world.run_until(self.world.now + self.rng.randint(low_ms, high_ms) * MILLISECOND)

    def wait_idle(self, timeout_ns: int = IDLE_TIMEOUT_NS) -> bool:
        """Wait up to `timeout_ns` for the cluster to become idle, and return whether it did."""
        return self.world.wait_for(lambda: not idle.busy_reason(self.cluster), timeout_ns, POLL_NS)

    def has_joined(self, name: str) -> bool:
        manager = self.cluster.nodes[name].manager
        return manager is not None and manager.situation.synced

    def is_healthy(self) -> bool:
        """Return whether all nodes are up and connected, none has had a recent fault, and all services are running."""
        all_up = not self._active_faults and all(
            node.machine.is_on and not node.has_departed for node in self.cluster.nodes.values()
        )
        all_up = all_up and all(
            remote.machine.is_on and remote.is_network_connected for remote in self.cluster.remotes.values()
        )
        return (
            all_up
            and self.fencing_checker.is_last_fault_noticed
            and not self.cluster.network.has_cuts()
            and not idle.describe_wrong_service(self.cluster)
        )

    def wait_healthy(self) -> bool:
        """Wait for the cluster to become idle. Return whether it is healthy and allowed to manage all its services."""
        if not self.fencing_checker.is_last_fault_noticed:
            self.world.run_until(self.world.now + self.fencing_checker.detection_ns)
        dc = idle.find_dc(self.cluster) if self.wait_idle() and self.is_healthy() else None
        return dc is not None and not has_unmanaged(dc.state.cib.configuration)

    def fail(self, context: str, observation: str, code: str) -> None:
        """Raise a Violation with `code`: after `context` happened, `observation` contradicts what was expected."""
        raise Violation(code, f"{context}, and {observation}")

    def run(self, catalog: ScenarioCatalog) -> DayOutcome:
        try:
            self._start_cluster()
            self._run_scenarios(catalog)
            self._recover(catalog)
            self.service_checker.check_plans()
        except Exception as error:
            self.outcome.violation = format_violation(error)
        outcome, world = self.outcome, self.world
        outcome.virtual_s, outcome.event_count, outcome.digest = world.now / SECOND, world.step_count, world.digest
        if outcome.violation:
            outcome.trace = tuple(world.trace)
        return outcome

    def _start_cluster(self) -> None:
        for i, node in enumerate(self.cluster.nodes.values()):
            self.world.after(i * MILLISECOND, node.boot)
        for remote in self.cluster.remotes.values():
            remote.boot()
        deadline = self.world.now + STARTUP_TIMEOUT_NS
        self.world.run_until(2 * SECOND)
        while reason := idle.busy_reason(self.cluster) or idle.describe_wrong_service(self.cluster):
            if self.world.now > deadline:
                raise Violation("no-start", f"the cluster does not come up: {reason}")
            self.world.run_until(self.world.now + POLL_NS)

    def _run_scenarios(self, catalog: ScenarioCatalog) -> None:
        regular_scenarios = (
            scenario
            for scenario in catalog.scenarios
            if scenario not in catalog.on_request and scenario not in catalog.fault_scenarios
        )
        candidate_names = self._scenario_names or tuple(
            scenario for scenario in regular_scenarios if self.cluster.remotes or scenario not in catalog.needing_remote
        )
        selection = self.rng.sample(candidate_names, min(len(candidate_names), 8))
        if (
            not self._scenario_names and random.Random(f"{self.seed}/faults").random() < FAULT_DAY_SHARE
        ):  # A separate random stream, so that this draw does not shift the seed's other choices.
            selection += 2 * list(catalog.fault_scenarios)
        for _ in range(self.rng.randint(3, 5)):
            is_idle = self.rng.random() < 0.6 and self.wait_idle()
            if is_idle:
                idle.check_status_complete(self.cluster)
                self.service_checker.check_idle()
            name = self.rng.choice(selection)
            self.stop_checker.active_scenario = ""
            if is_idle and name in catalog.non_disruptive and self.is_healthy():
                self.fencing_checker.forbid_fencing()
                self.stop_checker.active_scenario = name if self.has_stickiness else ""
            description = catalog.scenarios[name](self)
            if description:
                self.outcome.scenario_counts[name] += 1
                self.world.note("act", f"{name}: {description}")
            if self.stop_checker.active_scenario:
                self.wait_idle()
            else:
                self.wait(0, 3_000)
        self.stop_checker.active_scenario = ""

    def _recover(self, catalog: ScenarioCatalog) -> None:
        """End all faults, undo the temporary changes, and check that the cluster recovers completely."""
        self.world.note("peace", "all troubles end")  # "peace" marks the end of all faults in the trace
        self.world.drop_fault_steps()
        for fault in tuple(self._active_faults):
            self._end_fault(fault)
        catalog.undo_changes(self)
        self.owner_checker.is_split_brain_accepted = False
        deadline, next_restore_at = self.world.now + RECOVERY_TIMEOUT_NS, self.world.now + 40 * SECOND
        while reason := self._describe_problem():
            if self.world.now > deadline:
                # the cluster has not become idle and healthy
                raise Violation("no-rest", f"at the end not all is well: {reason}")
            if self.world.now > next_restore_at:
                next_restore_at = self.world.now + 40 * SECOND
                catalog.undo_changes(self)
            self.world.run_until(self.world.now + POLL_NS)
        idle.check_idle_cluster(self.cluster)
        self.service_checker.check_idle()
        self._check_monitors()

    def _describe_problem(self) -> str:
        """Return why the cluster has not recovered, or "" if it has."""
        dc = idle.find_dc(self.cluster)
        if dc is not None and has_unmanaged(dc.state.cib.configuration):
            return (
                "a maintenance has not ended"  # A node whose disk was full refuses the command until it has caught up.
            )
        return idle.busy_reason(self.cluster) or idle.describe_wrong_service(self.cluster)

    def _check_monitors(self) -> None:
        self.world.run_until(self.world.now + MONITOR_GAP_NS + SECOND)
        dc = idle.find_dc(self.cluster)
        if dc is not None and not idle.busy_reason(self.cluster):
            self.monitor_checker.check(dc.state.cib.configuration)
