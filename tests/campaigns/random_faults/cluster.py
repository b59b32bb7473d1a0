"""The cluster of one simulation run with random faults.

It is built from a `SeedPlan` (the size, settings and fault kinds that a seed has drawn), and has invariant checkers, an
unreliable fence device and a client. Faults and scenarios use its methods to send an administrator's requests.

A node's manager is its main daemon, and its engine is its membership layer ("views" is a fast model of the heartbeat
engine). The plan's `defence` is its protection against split brain. A fork is a configuration that a node has saved
because it diverged from the cluster's.
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from quorate.core import effects as fx
from quorate.core.fencing.power_evidence import CHECK_KEY_PREFIX, QUERY_KEY_PREFIX
from quorate.core.manager import Manager, ManagerConfiguration
from quorate.model.cib import Cib, Operation, apply
from quorate.model.cib.patchset import create_patchset
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.messages.settings import SettingsChange
from quorate.model.settings import ConfiguredNode, Quorum, UdpLink
from quorate.model.settings.agreed import AgreedSettings
from quorate.simulation.agent_runner import AgentNode, SimulatedAgentRunner
from quorate.simulation.cluster import LINKS, SimulatedCluster
from quorate.simulation.engines import EnginesFactory
from quorate.simulation.engines.corosync_node import CorosyncEngines
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.engines.views_node import ViewsEngines
from quorate.simulation.observers import Observer
from quorate.simulation.world import Violation, World
from tests.campaigns.stated_waits import StatedWaitChecker

from .agents import RandomFaultAgentRunner, SimpleAgents
from .arbiter_checkers import ArbiterChecker
from .checkers import FencingChecker, LogChecker, SingleOwnerChecker, WaitForAllChecker
from .plan import (
    WATCHDOG_MS,
    SeedOutcome,
    SeedPlan,
    SimulatedConfiguration,
    simulated_configuration,
    single_service_configuration,
)
from .promise_checkers import PromiseChecker, ResetChecker, ServingNodeChecker

FORMATION_TIMEOUT_NS = 40 * SECOND
OPEN_FENCING_PREFIX = "idle, but fencing is still pending for"
POLL_NS = SECOND
WRONG_OFF_PROBABILITY = 0.1  # how often a device says "off" of a silent node that runs
ENGINES: dict[str, EnginesFactory] = {"heartbeat": HeartbeatEngines, "corosync": CorosyncEngines, "views": ViewsEngines}
# the ids that the configurations in `plan` use
_OPTION_IDS = {"stonith-enabled": "o-stonith", "no-quorum-policy": "o-policy"}


class _TraceRecorder(Observer):
    """Writes the trace of a run, and counts its starts and fencing operations."""

    def __init__(self, world: World, outcome: SeedOutcome) -> None:
        self._log_trace, self._outcome = world.note, outcome

    def on_report(self, node: str, report: fx.Report) -> None:
        if report.severity != "debug":
            fields = " ".join(f"{key}={value}" for key, value in report.fields.items())
            self._log_trace(node, f"{report.severity} {report.code} {fields}")

    def on_agent_requested(self, node: str, effect: fx.RunAgent | fx.RunFenceAgent) -> None:
        if isinstance(effect, fx.RunAgent):
            self._log_trace(node, f"runs {effect.resource} {effect.operation}")
        else:
            self._log_trace(node, f"runs fence {effect.action} {effect.parameters.get('port')}")

    def on_service_started(self, node: str, resource: str) -> None:
        self._outcome.start_count += 1

    def on_fence_power_off(self, requester: str, target: str, requested_at: int) -> None:
        self._outcome.fencing_count += 1


class PlannedCluster(SimulatedCluster):
    """The cluster that a plan describes. Its disks start empty, and `form` loads its configuration. `rng` draws its
    faults.
    """

    def __init__(
        self, seed: int, plan: SeedPlan, *, make_manager: Callable[[ManagerConfiguration], Manager] = Manager
    ) -> None:
        ids = {f"n{i + 1}": i + 1 for i in range(plan.node_count)}
        super().__init__(
            World(seed), [_manager_settings(plan, name, ids) for name in ids], None, LINKS, ENGINES[plan.engine]
        )
        self.plan = plan
        self.rng = self.world.random_stream("faults")
        self._status_rng = self.world.random_stream("power status")
        self.agents = SimpleAgents(self.random_between)
        for node in self.nodes.values():
            node.make_manager = make_manager
        self.configuration = self._initial_configuration()
        self.outcome = SeedOutcome(seed=seed, plan=plan, virtual_s=0.0, steps=0)
        self.trace = _TraceRecorder(self.world, self.outcome)
        self.owner_checker = SingleOwnerChecker(
            self, self.configuration.exclusive_resources if plan.prevents_double_start else frozenset()
        )
        self._arbiter_checker = ArbiterChecker(self, plan, self.owner_checker)
        self.observers += [
            self.owner_checker,
            LogChecker(self, plan),
            WaitForAllChecker(self, plan),
            FencingChecker(self, plan),
            self._arbiter_checker,
            StatedWaitChecker(self),
        ]
        self._reset_checker = ResetChecker(self, self.configuration.exclusive_resources)
        self._serving_node_checker = ServingNodeChecker(self, plan, self.unsettled_reason)
        self.observers[:0] = [
            self._reset_checker,
            self._serving_node_checker,
            PromiseChecker(self),
        ]  # these come first, so that they check a node's reset before another observer declares it expected
        self._pending_fencings = 0  # requests that fence devices have yet to execute, even if no node waits for them
        self.acknowledged_changes: set[str] = set()  # the names of the changes that a client was told had succeeded
        self.forced_changes: set[str] = set()  # acknowledged changes that were forced without quorum
        # changes that a minority acknowledged while the other nodes were known to be down
        self.minority_changes: set[str] = set()
        self.in_fault_phase = False
        self.false_report_count = 0  # how often a fence device has falsely reported success
        self.is_device_dead = plan.defence.is_device_dead
        self.active_scenario_count = 0  # the number of `--self-fencing` scenarios in progress

    def _initial_configuration(self) -> SimulatedConfiguration:
        plan, names, wait_s = self.plan, list(self.nodes), self.plan.defence.watchdog_wait_s
        if plan.self_fencing_rounds:  # a run of `--self-fencing`
            return single_service_configuration(
                names,
                stonith=plan.stonith,
                policy=plan.no_quorum_policy,
                watchdog_wait_s=wait_s,
                failover_time=plan.failover_time,
            )
        rng = self.world.random_stream("configuration")
        return simulated_configuration(
            names,
            rng,
            plan.no_quorum_policy,
            plan.stonith,
            accepts_no_defence=not plan.prevents_double_start,
            watchdog_wait_s=wait_s,
        )

    def random_between(self, low: int, high: int) -> int:
        # Overridden to keep existing seeds reproducible: the base class draws its numbers differently.
        return self._rng.randint(low, high)

    def runner_for(self, node: AgentNode) -> SimulatedAgentRunner:
        return RandomFaultAgentRunner(node, self)

    def fence_list_output(self, device: str) -> str:
        return ""

    def fence(self, requester: str, effect: fx.RunFenceAgent, on_exit: Callable[[int], None]) -> None:
        """Run a fence agent. In half of the cases, a device that hangs still acts after its timeout."""
        action, device = effect.action, self.fence_device
        target = effect.parameters.get("port") or effect.parameters.get("nodename") or ""
        if effect.key.startswith(CHECK_KEY_PREFIX):  # A wrong answer here would keep the later ones from being tested.
            super().fence(requester, effect, on_exit)
            return
        hangs = self.draw_with_probability(device.hang_probability)
        timeout = effect.timeout_ms * MILLISECOND
        delay = (
            timeout + SECOND
            if hangs
            else self.random_between(*(ns // MILLISECOND for ns in device.duration_range_ns)) * MILLISECOND
        )
        if action in ("monitor", "status", "list", "metadata"):
            is_off = action == "status" and target in self.nodes and not self.nodes[target].machine.is_on
            manager = self.nodes[requester].manager
            if effect.key.startswith(QUERY_KEY_PREFIX) and manager is not None and target in manager.situation.online:
                if self._status_rng.random() < WRONG_OFF_PROBABILITY:
                    is_off = True
                    self._serving_node_checker.on_reported_off(target)
            self.world.after(20 * MILLISECOND, lambda: on_exit(2 if is_off else 0))
            return
        self.notify(lambda observer: observer.on_fence_requested(requester, effect, target))
        fails, lies, requested_at = (
            self.is_device_dead or self.draw_with_probability(device.fail_probability),
            self.draw_with_probability(device.lie_probability),
            self.world.now,
        )

        def execute() -> None:
            self._pending_fencings -= 1
            if target not in self.nodes or fails:
                on_exit(1)
                return
            self.world.note("device", f"{action} {target} for {requester}{' (a lie)' if lies else ''}")
            self.false_report_count += lies
            self._switch_power(requester, self.nodes[target], action, requested_at, lies=lies)
            on_exit(0)

        if hangs:
            self.world.after(timeout, lambda: on_exit(124))
            if self.draw_with_probability(0.5):
                self._pending_fencings += 1
                self.world.after(delay, lambda: self._fence_after_timeout(action, target))
            return
        self._pending_fencings += 1
        self.world.after(delay, execute)

    def _fence_after_timeout(self, action: str, target: str) -> None:
        self._pending_fencings -= 1
        node = self.nodes.get(target)
        if node is not None and action in ("off", "reboot"):
            node.power_off()
            self.allow_fencing(target)
            self.world.after(8 * SECOND, node.boot)

    def request_new_option(self, node: str, forced: bool = False) -> None:
        """Set one more cluster option through this node. Every fourth request uses a patch set, as the shell does."""
        serial, request = self.new_request("request")
        option = f"client-{serial}"
        pair = f'<nvpair id="{option}" name="{option}" value="1"/>'
        xml = f'<crm_config><cluster_property_set id="cib-bootstrap-options">{pair}</cluster_property_set></crm_config>'.encode()
        change = protocol.CibChange(
            serial=serial,
            request=request,
            client="simulated",
            kind="modify",
            section="crm_config",
            xml=xml,
            allow_create=True,
            forced=forced,
        )
        manager = self.nodes[node].manager
        if serial % 4 == 0 and manager is not None:
            change = msgspec.structs.replace(change, kind="patch", section=None, xml=_patch_set(manager.state.cib, xml))
        self._request_and_record(node, change, option)

    def _request_and_record(self, node: str, change: protocol.CibChange, name: str) -> None:
        """Request a change, and record it under `name` when it is acknowledged."""

        def on_answer(answer: protocol.Answer) -> None:
            if _is_success(answer):
                (self.forced_changes if change.forced else self.acknowledged_changes).add(name)
                self.outcome.acknowledged_change_count += 1
                if self._is_minority(node):
                    self.minority_changes.add(name)

        self.ask(node, change, on_answer)

    def _is_minority(self, node: str) -> bool:
        """Return whether the members that are synchronised with this node lack a majority of the votes."""
        manager = self.nodes[node].manager
        if manager is None or manager.replication is None:
            return False
        electorate = manager.electorate
        return electorate.count_votes(manager.replication.synced_names) < electorate.majority

    def set_option(self, node: str, name: str, value: str) -> None:
        """Set a cluster option through `node`."""
        pair = f'<nvpair id="{_OPTION_IDS.get(name, f"o-{name}")}" name="{name}" value="{value}"/>'
        xml = f'<crm_config><cluster_property_set id="cib-bootstrap-options">{pair}</cluster_property_set></crm_config>'
        self._modify(node, name, "crm_config", xml)

    def set_stop_timeout(self, node: str, resource: str, timeout: str) -> None:
        """Set the timeout of a resource's stop through `node`."""
        self._modify(node, "timeout", "resources", f'<op id="{resource}-stop" timeout="{timeout}"/>')

    def set_managed(self, node: str, resource: str, value: str) -> None:
        """Set a resource's `is-managed` through `node`."""
        pair = f'<nvpair id="{resource}-managed" name="is-managed" value="{value}"/>'
        xml = f'<primitive id="{resource}"><meta_attributes id="{resource}-meta">{pair}</meta_attributes></primitive>'
        self._modify(node, "managed", "resources", xml)

    def change_settings(self, node: str, new_settings: AgreedSettings) -> None:
        """Request new cluster settings through `node`."""
        serial, request = self.new_request("settings")
        self.ask(node, SettingsChange(serial=serial, request=request, new_settings=new_settings, force=False))

    def _modify(self, node: str, purpose: str, section: str, xml: str) -> None:
        serial, request = self.new_request(purpose)
        change = protocol.CibChange(
            serial=serial,
            request=request,
            client="simulated",
            kind="modify",
            section=section,
            xml=xml.encode(),
            allow_create=True,
        )
        self.ask(node, change)

    def set_attribute(self, node: str, name: str, value: str | None, target: str) -> None:
        """Set a transient attribute of the node `target` through `node`."""
        serial, request = self.new_request("attribute")
        self.ask(node, protocol.AttributeSet(serial=serial, request=request, name=name, value=value, node=target))

    def confirm_off(self, node: str, target: str) -> None:
        """Confirm through `node`, as an operator, that `target` is off."""

        def on_answer(answer: protocol.Answer) -> None:
            if self.plan.node_count == 2 and _is_success(answer):
                self.nodes[node].machine.has_seen_all_nodes = True

        serial, request = self.new_request("confirm")
        self.ask(node, protocol.ConfirmFencingRequest(serial=serial, request=request, target=target), on_answer)

    def decide_failover(self, node: str, target: str, decision: str) -> None:
        """Submit an operator's decision about the failover from the lost node `target`, through `node`."""
        self.arbiters.operator_decisions.add(target)
        serial, request = self.new_request("word")
        self.ask(node, protocol.FailoverDecisionRequest(serial=serial, request=request, node=target, decision=decision))

    def clean_up(self, node: str) -> None:
        """Clean up all failures through `node`."""
        serial, request = self.new_request("cleanup")
        self.ask(node, protocol.ClearHistory(serial=serial, request=request))

    def set_standby(self, node: str, target: str, value: str) -> None:
        """Put the node `target` into standby or bring it back, through `node`."""
        self._set_node_attribute(node, target, "standby", value)

    def set_maintenance(self, node: str, target: str, value: str) -> None:
        """Begin or end the maintenance of the node `target`, through `node`."""
        self._set_node_attribute(node, target, "maintenance", value)

    def _set_node_attribute(self, node: str, target: str, attribute: str, value: str) -> None:
        uuid = self.nodes[target].id
        xml = (
            f'<nodes><node id="{uuid}" uname="{target}"><instance_attributes id="nodes-{uuid}">'
            f'<nvpair id="nodes-{uuid}-{attribute}" name="{attribute}" value="{value}"/></instance_attributes></node></nodes>'
        )
        self._modify(node, attribute, "nodes", xml)

    def configure(self) -> None:
        """Load the configuration through the first node that may write, and retry until it is acknowledged."""
        if "configured" in self.acknowledged_changes:
            return
        writers = [
            name
            for name, node in sorted(self.nodes.items())
            if node.manager is not None and node.manager.situation.rights.may_write
        ]
        if writers:
            serial, _ = self.new_request("configure")
            change = protocol.CibChange(
                serial=serial,
                request="configure",
                client="simulated",
                kind="replace",
                section="configuration",
                xml=self.configuration.xml,
            )
            self._request_and_record(writers[0], change, "configured")
        self.world.after(2 * SECOND, self.configure)

    def _poll_checkers(self) -> None:
        """Call the checkers that poll, once a second."""
        if self.plan.recipe:
            self._arbiter_checker.check_permissions()
        if self.plan.defence.has_watchdog or self.arbiters.models:
            self._reset_checker.poll()
        self._serving_node_checker.poll()
        self.world.after(SECOND, self._poll_checkers)

    def form(self) -> None:
        """Start all nodes, load the configuration, and wait until the cluster has settled."""
        self.world.after(SECOND, self._poll_checkers)
        for i, node in enumerate(self.nodes.values()):
            self.world.after(self.rng.randint(0, 1500) * MILLISECOND + i, node.boot)
        self.world.after(3 * SECOND, self.configure)
        self.wait_until(
            lambda: not self.unsettled_reason(), self.world.now + FORMATION_TIMEOUT_NS, "the cluster does not form"
        )

    def wait_until(self, is_done: Callable[[], bool], deadline: int, failure_message: str) -> None:
        while True:
            self.world.run_until(self.world.now + POLL_NS)
            if is_done():
                return
            if self.world.now > deadline:
                reason = self.unsettled_reason()
                raise Violation(
                    "open-fencing" if reason.startswith(OPEN_FENCING_PREFIX) else "no-convergence",
                    f"{failure_message}: {reason}",
                )

    def unsettled_reason(self) -> str:
        """Return why the cluster has not settled yet, or "" if it has."""
        managers = {}
        for name, node in self.nodes.items():
            manager = node.manager
            if manager is None or not manager.situation.synced:
                return f"{name} has not joined"
            managers[name] = manager
        dcs = {manager.situation.dc for manager in managers.values()}
        if len(dcs) != 1 or None in dcs:
            return f"no single DC: {sorted(str(dc) for dc in dcs)}"
        all_nodes = tuple(sorted(self.nodes))
        for name, manager in managers.items():
            if tuple(sorted(manager.situation.online)) != all_nodes:
                return f"{name} sees {manager.situation.online} online"
            assert manager.replication is not None
            if not manager.replication.is_stable():
                return f"{name}'s log is not stable"
        if (
            len({manager.replication.applied_index for manager in managers.values() if manager.replication is not None})
            > 1
        ):
            return "a log entry is in flight"
        if self._pending_fencings:
            return "a fence device has yet to act"
        if "configured" not in self.acknowledged_changes:
            return "the configuration is not acknowledged"
        dc = managers[next(iter(dcs)) or ""]
        for fence in dc.state.fences.values():
            if fence.is_open:
                return f"{OPEN_FENCING_PREFIX} {fence.request.target} ({fence.request.cause})"
        if not dc.controller.is_idle:
            return f"the DC {dc.situation.dc} is in {dc.controller.state_name}"
        for resource, expected_count in self.configuration.expected_counts.items():
            owners = self.owners(resource)
            if len(owners) != expected_count:
                return f"{resource} is active on {owners or 'no node'}, not on {expected_count}"
        return ""

    def check_idle(self) -> None:
        """Check the idle cluster: the replicas are equal, no acknowledged write is lost, and attributes propagate."""
        digests = {name: node.manager.state.digest() for name, node in self.nodes.items() if node.manager is not None}
        if len(set(digests.values())) != 1:
            raise Violation("replicas-differ", f"the replicas of the idle cluster differ: {digests}")
        manager = next(iter(self.nodes.values())).manager
        assert manager is not None
        self._check_writes_kept(manager)
        if "attributes" in self.plan.fault_kinds:
            self._check_attributes()

    def _check_writes_kept(self, manager: Manager) -> None:
        # After a false fencing report both partitions continue, and no log can keep both histories.
        must_keep_writes = self.plan.must_keep_writes and not self.false_report_count
        # the CIB versions that nodes saved when their history lost a merge
        forks = [fork for node in self.nodes.values() for fork in node.machine.disk.forks.values()]
        for option in sorted(self.acknowledged_changes - {"configured"}) if must_keep_writes else ():
            if manager.state.cib.find_id(option) is not None:
                continue
            may_lose = self.forced_changes or option in self.minority_changes
            if not may_lose or not any(f'"{option}"'.encode() in fork for fork in forks):
                raise Violation("lost-write", f"the acknowledged change {option} is gone")
        for option in sorted(self.forced_changes):
            if manager.state.cib.find_id(option) is None and not any(f'"{option}"'.encode() in fork for fork in forks):
                raise Violation("fork-dropped", f"the forced change {option} is neither in force nor kept anywhere")

    def _check_attributes(self) -> None:
        """Check that an attribute that a client sets on one node can be read on all nodes."""
        names = sorted(self.nodes)
        for i, name in enumerate(names):
            self.set_attribute(names[i - 1], f"probe-{name}", str(i + 1), name)
        self.world.run_until(self.world.now + 5 * SECOND)
        for reader, node in sorted(self.nodes.items()):
            assert node.manager is not None
            for i, name in enumerate(names):
                values = node.manager.state.cib.root.xpath(
                    f"status/node_state[@uname='{name}']/transient_attributes//nvpair[@name='probe-{name}']/@value"
                )
                if values != [str(i + 1)]:
                    # the attribute has not propagated
                    raise Violation("attribute-not-told", f"{reader} reads {values!r} for the attribute of {name}")


def _file_settings(plan: SeedPlan, ids: dict[str, int]) -> AgreedSettings:
    """Return the settings in the quorate.toml of every node."""
    defence = plan.defence
    quorum = Quorum(
        two_node=plan.two_node,
        wait_for_all=plan.two_node or defence.wait_for_all,
        last_man_standing=defence.last_man_standing_ms >= 0,
        last_man_standing_window_ms=max(0, defence.last_man_standing_ms),
        auto_tie_breaker=defence.has_tie_breaker,
    )
    return AgreedSettings(
        cluster="simulated",
        nodes=tuple(ConfiguredNode(name=name, id=number) for name, number in ids.items()),
        links=tuple(
            UdpLink(
                name=link,
                number=i,
                port=5405 + i,
                addresses={name: f"10.{i}.0.{number}" for name, number in ids.items()},
            )
            for i, link in enumerate(LINKS)
        ),
        engine="heartbeat" if plan.engine == "views" else plan.engine,
        token_ms=plan.token_ms,
        token_min_ms=plan.token_min_ms,
        quorum=quorum,
        arbiters=defence.arbiters,
        watchdog_ms=WATCHDOG_MS if defence.has_watchdog else 0,
    )


def _manager_settings(plan: SeedPlan, name: str, ids: dict[str, int]) -> ManagerConfiguration:
    return ManagerConfiguration(
        cluster="simulated",
        node=name,
        file_settings=_file_settings(plan, ids),
        nodes=tuple((node_name, number, 1) for node_name, number in ids.items()),
        two_node=plan.two_node,
        wait_for_all=plan.two_node or plan.defence.wait_for_all,
        arbiters=plan.defence.arbiters,
        watchdog_ms=WATCHDOG_MS if plan.defence.has_watchdog else 0,
        tie_breakers=tuple(ids) if plan.defence.has_tie_breaker else (),
        last_man_standing_ms=plan.defence.last_man_standing_ms,
        settings_digest="simulated",
        token_ms=plan.token_ms,
        engine="heartbeat" if plan.engine == "views" else plan.engine,
    )


def _is_success(answer: protocol.Answer) -> bool:
    return isinstance(answer, protocol.Reply) and answer.rc == 0


def _patch_set(current_cib: Cib, xml: bytes) -> bytes:
    """Return the patch set that merges `xml` into a node's current CIB."""
    updated_cib = current_cib.copy()
    apply(updated_cib, Operation(kind="modify", section="crm_config", xml=xml, allow_create=True), with_patch=False)
    updated_cib.version = current_cib.version
    return create_patchset(current_cib, updated_cib)
