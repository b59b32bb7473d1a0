"""Test that harmless services heal without a command, and that their address goes where they are seen to run."""

from __future__ import annotations

import random
from collections.abc import Callable
from functools import partial
from unittest import mock

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.controller import requests
from quorate.core.executor import early_monitors, own_probes
from quorate.core.manager import healing
from quorate.core.scheduler import conditions
from quorate.core.scheduler.configuration import ties
from quorate.core.scheduler.order import collectives, planner
from quorate.core.scheduler.placement import choice, readiness
from quorate.core.scheduler.state import histories
from quorate.model.alerts import AlertQueued
from quorate.model.cib import Cib
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.simulation.addresses.lan import FOREIGN_MAC, ip_of, network_of
from quorate.simulation.agent_runner import SimulatedAgentRunner
from quorate.simulation.faults.lans import LanCut, NicRemoval
from quorate.simulation.ground_truth import RunningService
from quorate.simulation.observers import Observer
from quorate.tools.monitor.headlines import top_lines
from tests.campaigns.addresses.cluster import POLL_NS, AddressCluster
from tests.campaigns.addresses.plan import ADDRESS, IP, SERVER, AddressClusterPlan
from tests.campaigns.daily.configuration import ConfigurationPiece, format_primitive
from tests.campaigns.shell import SimulatedConnection, run_crm
from tests.simulation.address_helpers import crm
from tests.simulation.regressions import assert_catches

HARMLESS = {"overlap": "harmless"}
VIP = format_primitive(ADDRESS, "address", {"ip": IP}, HARMLESS).replace('"simulated"', '"quorate"')
EXTRA = format_primitive("extra", "Service", meta=HARMLESS)
PREFERENCE = '<rsc_location id="home" rsc="vip" node="n1" score="1000"/>'
WITH = '<rsc_colocation id="with" rsc="vip" with-rsc="servers" score="INFINITY"/>'
AFTER = '<rsc_order id="after" first="servers" then="vip"/>'
SET = '<resource_set id="{}"><resource_ref id="servers"/><resource_ref id="extras"/><resource_ref id="vip"/></resource_set>'
CLONE = '<clone id="servers">{}</clone>'
OTHER_IP = "198.51.100.10"
OTHER_VIP = VIP.replace(ADDRESS, "other").replace(IP, OTHER_IP)
FIVE_VIPS = "".join(VIP.replace(ADDRESS, f"vip{number}").replace(IP, f"{IP}{number}") for number in range(5))
LAYOUTS = {
    "recipe": (VIP + CLONE, WITH),
    "ordered": (VIP + CLONE, WITH + AFTER),
    "address first": (VIP + CLONE, WITH + '<rsc_order id="before" first="vip" then="servers" kind="Optional"/>'),
    "address needed": (VIP + CLONE, WITH + '<rsc_order id="before" first="vip" then="servers"/>'),
    "address group": (f'<group id="web">{VIP}{EXTRA}</group>{CLONE}', (WITH + AFTER).replace("vip", "web")),
    "cloned group": (f'{VIP}<clone id="servers"><group id="both">{EXTRA}{{}}</group></clone>', WITH + AFTER),
    "sets": (
        f'{VIP}{CLONE}<clone id="extras">{EXTRA}</clone>',
        f'<rsc_colocation id="with" score="INFINITY">{SET.format("members")}</rsc_colocation>',
    ),
    "group": (f'<group id="web">{VIP}{{}}</group>', ""),
    "long group": (f'<group id="web">{VIP}{{}}{EXTRA}</group>', ""),
    "colocated": (VIP + "{}", '<rsc_colocation id="with" rsc="nginx" with-rsc="vip" score="INFINITY"/>'),
    "two networks": (f'<group id="web">{VIP}{OTHER_VIP}</group>{CLONE}', WITH.replace("vip", "web")),
    "six addresses": (f'<group id="web">{FIVE_VIPS}{VIP}</group>{CLONE}', WITH.replace("vip", "web")),
    "six addresses first": (f'<group id="web">{FIVE_VIPS}{VIP}{{}}</group>', ""),
    "after the last address": (
        f'<group id="web">{FIVE_VIPS}{VIP}</group>{{}}',
        '<rsc_colocation id="with" rsc="nginx" with-rsc="vip" score="INFINITY"/>'
        '<rsc_order id="after" first="vip" then="nginx"/>',
    ),
    "beside data": (VIP + CLONE + format_primitive("db", "Service"), WITH),
    "with data": (
        VIP + CLONE + format_primitive("db", "Service"),
        WITH + '<rsc_order id="db-last" first="vip" then="db"/>',
    ),
}
CLONED_LAYOUTS = ("recipe", "ordered", "address first", "address group", "cloned group", "sets")


class WebPlan(AddressClusterPlan, frozen=True, kw_only=True):
    services: ConfigurationPiece

    def _services(self) -> ConfigurationPiece:
        return self.services


class WebCluster(AddressCluster):
    """An address that prefers n1, in front of a server. The client needs both."""

    def __init__(
        self, layout="recipe", node_count=2, seed=1, meta=None, keeps_record=False, defence="none", **monitor
    ) -> None:
        resources, constraints = LAYOUTS[layout]
        server = format_primitive(SERVER, "Service", meta=HARMLESS | (meta or {}), monitor_interval_s=10, **monitor)
        services = ConfigurationPiece(id="web", xml=resources.format(server), constraints=constraints + PREFERENCE)
        super().__init__(seed, WebPlan(node_count=node_count, defence=defence, services=services))
        self.codes: dict[tuple[str, str], int] = {}  # the server's exit codes, by node and operation
        self.seconds: dict[tuple[str, str], int] = {}  # its durations
        usual_outcome = self.agents.outcome

        def outcome(node: str, effect: fx.RunAgent, service: RunningService | None):
            result, key = usual_outcome(node, effect, service), (node, effect.operation)
            if effect.resource != SERVER:
                return result
            duration_ns = self.seconds.get(key, 0) * SECOND or 50 * MILLISECOND
            return msgspec.structs.replace(result, rc=self.codes.get(key, result.rc), duration_ns=duration_ns)

        self.agents.outcome = outcome
        for node in self.nodes.values():
            node.machine.disk.incidents = b"" if keeps_record else None
        self.form(8)
        assert self.answering_node == "n1", "not served"

    @property
    def answering_node(self) -> str:
        server = self.nodes[self.serving_node].machine.services.get(SERVER) if self.serving_node else None
        return self.serving_node if server is not None and server.is_fully_started else ""

    def _poll(self) -> None:
        super()._poll()
        self.outage_ns += POLL_NS if self.serving_node and not self.answering_node else 0

    def end_server(self, node: str, *, on_purpose: bool = False) -> None:
        self.crash_service(node, SERVER)
        hint = ev.ServiceStopHint(
            subject_kind="service", name=SERVER, has_crashed=not on_purpose, was_stopped=on_purpose
        )
        self.nodes[node].deliver(hint)

    def start_by_hand(self, node: str) -> None:
        server = RunningService(started_at=self.world.now, agent="Service", parameters={})
        self.nodes[node].machine.services.setdefault(SERVER, server)

    def boot_broken(self, *nodes: str, rc: int = 1) -> None:
        for node in nodes:
            self.codes[node, "start"] = rc
            self.nodes[node].power_off()
        self.wait(4)
        for node in nodes:
            self.nodes[node].boot()
        self.start_measuring()

    def expect(self, node: str, *, outage_s: float) -> None:
        assert self.answering_node == node, "not served"
        assert self.outage_ns <= outage_s * SECOND, "long outage"

    def expect_untouched(self, node: str) -> None:
        assert not [action for action in self.actions if action[0] == node], "disturbed"


def retry_failed_starts() -> None:
    cluster = WebCluster()
    cluster.boot_broken("n1", "n2")
    cluster.wait(40)
    assert cluster.actions["n1", SERVER, "start"] <= 5, "no back-off"
    assert all(resource != ADDRESS for _, resource, _ in cluster.actions)
    del cluster.codes["n2", "start"]
    cluster.wait(32)
    assert cluster.answering_node == "n2", "not served"


def start_by_hand_on_a_lone_survivor() -> None:
    cluster = WebCluster()
    cluster.boot_broken("n2")
    cluster.wait(5)
    cluster.nodes["n1"].power_off()
    cluster.wait(35)
    cluster.start_measuring()
    cluster.start_by_hand("n2")
    cluster.wait(3)
    cluster.expect("n2", outage_s=2.5)
    assert list(cluster.actions) == [("n2", ADDRESS, "start")]


def start_by_hand_during_a_failing_start() -> None:
    cluster = WebCluster()
    cluster.seconds["n1", "start"] = 6
    cluster.boot_broken("n1")
    cluster.wait(5)
    cluster.start_by_hand("n1")
    cluster.wait(5)
    cluster.expect("n1", outage_s=0.3)
    assert not cluster.actions["n1", SERVER, "stop"] and not cluster.fail_counts


def fail_back(layout: str = "recipe", rc: int = 1) -> None:
    """The preferred node's starts fail at first, and are slow."""
    cluster = WebCluster(layout)
    cluster.seconds["n1", "start"] = 7  # The node has settled before the first start ends.
    cluster.boot_broken("n1", rc=rc)
    cluster.wait(19)
    cluster.expect_untouched("n2")
    cluster.codes.clear()
    cluster.wait(16)
    cluster.expect("n1", outage_s=0.3)
    assert not cluster.fail_counts and not cluster.actions["n2", SERVER, "stop"]


def take_the_first_server_that_runs() -> None:
    cluster = WebCluster("ordered", node_count=3)
    cluster.seconds = {("n1", "start"): 19, ("n2", "start"): 19, ("n3", "start"): 7}  # All have settled by then.
    cluster.boot_broken("n1", "n2", "n3", rc=0)
    cluster.wait(14)
    assert cluster.answering_node == "n3", "not served"


def restart_slowly(layout: str = "recipe", operation: str = "start", seconds: int = 5) -> None:
    cluster = WebCluster(layout)
    cluster.seconds["n1", operation] = seconds
    cluster.end_server("n1")
    cluster.wait(4)
    cluster.expect("n2", outage_s=2)
    cluster.wait(seconds + 31)
    cluster.expect("n1", outage_s=2.2)


def restart_quickly() -> None:
    cluster = WebCluster()
    cluster.end_server("n1", on_purpose=True)
    cluster.wait(0.7)
    cluster.start_by_hand("n1")
    cluster.wait(3)
    cluster.expect_untouched("n1")
    cluster.end_server("n1")
    cluster.wait(3)
    cluster.expect_untouched("n2")


def stop_by_hand() -> None:
    cluster = WebCluster()
    cluster.wait(6)  # The regular monitor has just run.
    cluster.end_server("n1", on_purpose=True)
    cluster.wait(3)
    cluster.expect("n2", outage_s=2)
    cluster.start_by_hand("n1")
    cluster.wait(3)
    cluster.expect("n1", outage_s=2.2)
    assert all(resource != SERVER for _, resource, _ in cluster.actions)


@pytest.mark.parametrize(("on_purpose", "start_s"), [(True, 0), (False, 0), (False, 8)])
def test_the_incident_has_the_time_in_which_the_address_led_to_no_server(on_purpose, start_s) -> None:
    cluster = WebCluster(keeps_record=True)
    cluster.wait(6)
    cluster.seconds["n1", "start"] = start_s
    cluster.end_server("n1", on_purpose=on_purpose)
    cluster.wait(3)
    check_reported_downtime(cluster)


def test_retries_that_fail_alike_open_no_further_incident() -> None:
    cluster = WebCluster(keeps_record=True)
    cluster.codes["n2", "start"] = 1
    cluster.end_server("n2")
    cluster.wait(100)
    query = protocol.StatusQuery(serial=1, cib=False, all_incidents=True)
    assert len(SimulatedConnection(cluster, "n1").ask(query, protocol.StatusReply).incidents) == 1
    assert cluster.actions["n2", SERVER, "start"] > 5


def test_a_retry_whose_probe_would_fail_does_not_fence_the_database() -> None:
    def scenario() -> None:
        cluster = WebCluster("beside data", defence="device")
        (node,) = cluster.owners("db")
        cluster.end_server(node)
        for operation, seconds in (("start", 4), ("stop", 10), ("monitor", 40)):
            cluster.codes[node, operation] = 1
            cluster.wait(seconds)
        assert not cluster.reset_nodes, "fenced"

    assert_catches(mock.patch.object(healing.Healer, "_risks_fencing", lambda *_: False), scenario, "fenced")


def check_reported_downtime(cluster: WebCluster) -> None:
    connection = SimulatedConnection(cluster, "n2")
    (incident,) = connection.ask(
        protocol.StatusQuery(serial=1, cib=False, all_incidents=True), protocol.StatusReply
    ).incidents
    (gap,) = incident.interruptions
    least_ns, most_ns = gap.downtime_ns(0)
    assert gap.resource == ADDRESS and gap.until and not incident.is_planned
    assert least_ns - POLL_NS <= cluster.outage_ns <= most_ns + POLL_NS


def crash_without_an_event() -> None:
    usual_event = SimulatedAgentRunner._exit_event

    def exit_event(*args, **kwargs) -> ev.AgentExited:
        event = usual_event(*args, **kwargs)
        return msgspec.structs.replace(event, is_polled=event.rc == 0)

    with mock.patch.object(SimulatedAgentRunner, "_exit_event", exit_event):
        cluster = WebCluster()
        cluster.wait(6)  # The regular monitor has just run.
        cluster.crash_service("n1", SERVER)
        cluster.wait(5)
    cluster.expect("n2", outage_s=2)


def crash_in_a_loop() -> None:
    cluster = WebCluster()
    for _ in range(5):
        cluster.end_server("n1")
        cluster.wait(4)
    cluster.expect("n2", outage_s=1.2)
    assert cluster.actions["n1", ADDRESS, "stop"] == 1
    cluster.wait(32)
    cluster.expect("n1", outage_s=1.4)


def test_no_failback_leads_into_a_crash_loop() -> None:
    def scenario() -> None:
        cluster = WebCluster()
        cluster.seconds["n1", "start"] = 2
        for _ in range(3):
            cluster.end_server("n1")
            cluster.wait(5)
        assert not cluster.actions["n2", ADDRESS, "stop"], "disturbed"
        cluster.wait(32)
        cluster.expect("n1", outage_s=2.2)

    assert_catches(mock.patch.object(healing, "placement_mark", lambda *_: None), scenario, "disturbed")


def test_a_server_that_was_restarted_once_keeps_the_address_when_its_peer_returns() -> None:
    cluster = WebCluster()
    crm(cluster, "node standby n2")
    cluster.seconds["n1", "start"] = 2
    cluster.end_server("n1")
    cluster.wait(5)
    cluster.start_measuring()
    crm(cluster, "node online n2")
    cluster.wait(3)
    cluster.expect_untouched("n1")


def expire_beside_a_working_group() -> None:
    cluster = WebCluster("group")
    cluster.boot_broken("n1")
    cluster.wait(6)
    cluster.start_measuring()
    cluster.wait(33)
    cluster.expect_untouched("n2")
    assert not cluster.fail_counts
    cluster.codes.clear()
    assert run_crm(cluster, "n1", "resource move web n1")[0] == 0
    cluster.wait(2)
    cluster.expect("n1", outage_s=0.5)


def retry_the_last_member_of_a_group() -> None:
    cluster = WebCluster("long group")
    cluster.agents.failing_actions |= {(node, "extra", "start") for node in cluster.nodes}
    cluster.crash_service("n1", "extra")
    cluster.wait(15)
    cluster.start_measuring()
    cluster.wait(35)
    assert {resource for _, resource, _ in cluster.actions} == {"extra"}, "disturbed"


def keep_the_ban(**options) -> None:
    cluster = WebCluster(**options)
    cluster.boot_broken("n2")
    cluster.wait(10)
    assert cluster.actions["n2", SERVER, "start"] == 1, "retried"


def constant(owner: object, name: str, result: object):
    return mock.patch.object(owner, name, lambda *_: result)


MUTANTS: dict[str, tuple[object, Callable[[], None], str]] = {
    "no ban expires": (constant(healing, "_is_retry_due", False), retry_failed_starts, "not served"),
    "a start by hand is missed": (
        constant(healing, "_has_come_back", False),
        start_by_hand_on_a_lone_survivor,
        "not served",
    ),
    "the stop does not probe": (
        mock.patch.object(own_probes, "PROBE_FIRST_META", "-"),
        start_by_hand_during_a_failing_start,
        "not served",
    ),
    "the address follows the plan": (constant(readiness, "is_running_on", True), fail_back, "disturbed"),
    "one node's error is fatal for all": (
        constant(histories, "is_data_free", False),
        lambda: fail_back(rc=6),
        "disturbed",
    ),
    "a start is not awaited": (constant(requests, "is_awaited", False), take_the_first_server_that_runs, "not served"),
    "an order waits for all instances": (
        mock.patch.object(planner, "narrow_order", lambda cluster, constraints, placement, order: order),
        lambda: restart_slowly("ordered"),
        "not served",
    ),
    "a slow stop keeps the address": (
        constant(healing, "_is_long_down", False),
        lambda: restart_slowly("recipe", "stop", 30),
        "not served",
    ),
    "a held failure keeps the address": (constant(early_monitors, "is_seen_down", False), stop_by_hand, "not served"),
    "every event moves the address": (constant(early_monitors, "is_seen_down", True), restart_quickly, "disturbed"),
    "nothing stands in for events": (
        mock.patch.object(own_probes, "TRACKED_META", "-"),
        crash_without_an_event,
        "not served",
    ),
    "a crash loop keeps the address": (
        mock.patch.object(healing, "UNSTABLE_CRASHES", 99),
        crash_in_a_loop,
        "not served",
    ),
    "an expired ban attracts a group": (
        mock.patch.object(choice, "ban_unready_nodes", lambda decisions, rsc, scores: scores),
        expire_beside_a_working_group,
        "disturbed",
    ),
    "a retry moves working members": (
        constant(conditions, "_serves_without", False),
        retry_the_last_member_of_a_group,
        "disturbed",
    ),
    "both wait for each other": (
        constant(readiness, "_starts_after", False),
        lambda: WebCluster("address needed").expect("n1", outage_s=0),
        "not served",
    ),
    "ties to data are ignored": (
        constant(ties, "_list_referenced", ()),
        lambda: keep_the_ban(layout="with data"),
        "retried",
    ),
}


@pytest.mark.parametrize("name", MUTANTS)
def test_the_mutant_is_caught(name: str) -> None:
    assert_catches(*MUTANTS[name])


@pytest.mark.parametrize("layout", CLONED_LAYOUTS[1:])
def test_the_address_follows_the_server_in_each_layout(layout: str) -> None:
    fail_back(layout, rc=5)
    restart_slowly(layout, "start" if layout == "address first" else "stop")  # That order waits for the stop.


@pytest.mark.parametrize("options", [{"meta": {"failure-timeout": "0"}}, {"on-fail": "block"}], ids=str)
def test_an_explicit_setting_counts(options) -> None:
    keep_the_ban(**options)


def test_a_move_waits_for_the_server() -> None:
    cluster = WebCluster()
    cluster.seconds["n2", "start"] = 6
    cluster.end_server("n2")
    cluster.wait(1)
    code, output = run_crm(cluster, "n1", "resource move vip n2")
    assert code == 0, output
    assert "service-down" in run_crm(cluster, "n1", "vip", "explain")[1]
    cluster.wait(8)
    cluster.expect("n2", outage_s=0.3)


def test_the_end_of_maintenance_attracts_no_group() -> None:
    cluster = WebCluster("group")
    cluster.boot_broken("n1")
    cluster.wait(40)
    cluster.start_measuring()
    for value in ("true", "false"):
        crm(cluster, f"configure property maintenance-mode={value}")
    cluster.expect_untouched("n2")


@pytest.mark.parametrize("layout", ["group", "colocated"])
def test_an_infinite_preference_attracts_nothing_to_a_broken_node(layout: str) -> None:
    cluster = WebCluster(layout)
    crm(cluster, f"configure location always {'web' if layout == 'group' else ADDRESS} inf: n1")
    cluster.boot_broken("n1")
    cluster.wait(6)
    cluster.start_measuring()
    cluster.wait(33)
    cluster.expect_untouched("n2")
    cluster.codes.clear()
    cluster.nodes["n2"].power_off()
    cluster.wait(4)
    cluster.expect("n1", outage_s=2.5)


def test_a_stopped_member_draws_no_address_to_a_server_that_is_only_starting() -> None:
    cluster = WebCluster("address group")
    cluster.boot_broken("n1")
    cluster.wait(4)
    crm(cluster, "configure location away extra -inf: n2")
    cluster.start_measuring()
    cluster.wait(12)
    cluster.expect_untouched("n2")


def test_a_copy_that_a_failed_stop_has_left_disturbs_nothing_and_can_take_over() -> None:
    cluster = WebCluster("group")
    cluster.codes |= {("n1", "monitor"): 1, ("n1", "stop"): 1}
    cluster.wait(15)
    cluster.codes.clear()
    cluster.start_measuring()
    cluster.wait(35)
    assert cluster.owners(SERVER) == ["n1", "n2"]
    cluster.expect("n2", outage_s=0)
    cluster.nodes["n2"].power_off()
    cluster.wait(5)
    cluster.expect("n1", outage_s=3)


def test_a_retry_gets_no_database_fenced() -> None:
    cluster = WebCluster("beside data", defence="device")
    (node,) = cluster.owners("db")
    cluster.codes[node, "start"] = 1
    cluster.end_server(node)
    cluster.wait(4)
    cluster.codes[node, "stop"] = 1
    cluster.wait(10)
    cluster.codes.clear()
    cluster.wait(20)
    assert (cluster.reset_nodes, cluster.owners("db"), cluster.owners(SERVER)) == ([], [node], list(cluster.nodes))


def test_retries_that_end_alike_send_no_further_alerts() -> None:
    cluster = WebCluster()
    crm(cluster, "configure alert mail /bin/true")
    for _ in range(2):
        cluster.codes["n2", "start"] = 1
        cluster.end_server("n2")
        cluster.wait(8)
        cluster.codes.clear()
        cluster.wait(32)
    events = [record.event for record in cluster.nodes["n2"].machine.disk.alerts if isinstance(record, AlertQueued)]
    results = [(event.values["task"], event.values["rc"]) for event in events if event.kind == "resource"]
    outage = [("stop", "0"), ("start", "1"), ("stop", "0"), ("start", "0")]
    assert [result for result in results if result[0] != "monitor"] == outage * 2


def test_a_group_stays_if_the_other_node_has_lost_another_of_its_networks() -> None:
    cluster = WebCluster("two networks")
    NicRemoval(node="n2", network=network_of(OTHER_IP), duration_ns=12 * SECOND).inject(cluster)
    cluster.wait(5)
    LanCut(node="n1", network=network_of(IP)).inject(cluster)
    cluster.wait(6)
    cluster.expect_untouched("n1")
    cluster.wait(4)
    assert cluster.answering_node == "n2"


def test_the_addresses_of_a_group_are_probed_together() -> None:
    cluster = WebCluster("six addresses")
    for command in ("standby", "online"):  # The survivor has had the addresses before.
        crm(cluster, f"node {command} n1")
    cluster.start_measuring()
    cluster.nodes["n1"].power_off()
    cluster.wait(3)
    cluster.expect("n2", outage_s=1.4)


def test_a_routers_requests_do_not_delay_the_addresses_of_a_group() -> None:
    """A router's neighbour solicitation has a link-local source, and so looks like a probe."""
    cluster = WebCluster("six addresses")
    for command in ("standby", "online"):
        crm(cluster, f"node {command} n1")
    nic = cluster.lan.nics["n2"]
    for ip in filter(None, map(ip_of, cluster.nodes["n1"].machine.services.values())):
        for at_ms in range(0, 3000, 20):
            cluster.world.after(at_ms * MILLISECOND, partial(nic.on_packet, ip, FOREIGN_MAC, "probe"))
    cluster.start_measuring()
    cluster.nodes["n1"].power_off()
    cluster.wait(3)
    cluster.expect("n2", outage_s=1.2)


def test_the_addresses_of_a_group_move_together_and_the_server_waits_for_all() -> None:
    def scenario() -> None:
        cluster = WebCluster("six addresses first")
        steps: list[tuple[str, str]] = []
        pending_counts: list[int] = []

        class StepRecorder(Observer):
            def on_action_started(self, node: str, action: fx.RunAgent) -> None:
                if action.operation != "monitor":
                    requests = cluster.nodes[node].manager.state.pending_actions.values()
                    steps.append((action.operation, action.resource))
                    pending_counts.append(sum(request.operation != "monitor" for request in requests))

        cluster.observers.append(StepRecorder())
        crm(cluster, "node standby n1")
        assert (cluster.answering_node, len(steps)) == ("n2", 14)
        assert (steps[0], steps[-1], pending_counts[-1]) == (("stop", SERVER), ("start", SERVER), 1)
        assert min(max(pending_counts[:7]), max(pending_counts[7:])) > 1, "one by one"

    assert_catches(constant(collectives, "takewhile", ()), scenario, "one by one")


def test_a_server_that_is_ordered_after_the_last_address_of_a_group_stops_before_all_of_them() -> None:
    cluster = WebCluster("after the last address")
    cluster.seconds["n1", "stop"] = 2
    early_stops: list[str] = []

    class StopRecorder(Observer):
        def on_action_started(self, node: str, action: fx.RunAgent) -> None:
            if action.operation == "stop" and SERVER in cluster.nodes[node].machine.services:
                early_stops.append(action.resource)

    cluster.observers.append(StopRecorder())
    crm(cluster, "node standby n1")
    cluster.wait(5)
    assert (cluster.answering_node, early_stops) == ("n2", [SERVER])


def test_an_address_that_was_probed_together_with_a_free_one_still_waits_for_its_holder() -> None:
    cluster = WebCluster("two networks")
    LanCut(node="n1", network=network_of(IP)).inject(cluster)
    cluster.heartbeat_cut().inject(cluster)
    cluster.wait(3)
    assert (cluster.serving_node, cluster.owners("other")) == ("n2", ["n1"])


def test_a_fail_count_expires_without_a_restart() -> None:
    cluster = WebCluster("ordered")
    with mock.patch.object(healing, "FAIL_COUNT_LIFETIME_NS", 5 * SECOND):
        cluster.end_server("n1")
        cluster.wait(3)
        assert cluster.fail_counts
        cluster.start_measuring()
        cluster.wait(4)
    assert not cluster.fail_counts and not cluster.actions


@pytest.mark.parametrize("nodes", [("n1",), ("n1", "n2")], ids=" ".join)
def test_the_status_and_explain_name_the_next_try(nodes: tuple[str, ...]) -> None:
    cluster = WebCluster()
    cluster.boot_broken(*nodes)
    cluster.wait(12)
    reply = SimulatedConnection(cluster, "n2").ask(protocol.StatusQuery(serial=1, cib=True), protocol.StatusReply)
    lines = top_lines(Cib.parse(reply.cib or b"").root, cluster.nodes["n2"].wall_time, reply)
    assert "No cleanup is needed: it may start on n" in " ".join(lines)
    assert "it may start on n1 again in" in run_crm(cluster, "n2", "servers", "explain")[1]


@pytest.mark.parametrize("seed", [0, 1, *(pytest.param(seed, marks=pytest.mark.soak) for seed in range(2, 100))])
def test_everything_runs_again_after_each_repair(seed: int) -> None:
    rng = random.Random(seed)
    layout, meta = rng.choice((*CLONED_LAYOUTS, "group")), rng.choice(({}, {"migration-threshold": "1"}))
    cluster = WebCluster(layout, rng.choice((2, 3)), seed, meta)
    for _ in range(2):
        for _ in range(rng.randint(1, 5)):
            node = rng.choice(list(cluster.nodes))
            key = node, rng.choice(("start", "stop", "monitor"))
            if rng.random() < 0.7:
                cluster.codes[key] = rng.randint(1, 6)
            else:
                cluster.seconds[key] = rng.choice((3, 30))
            if rng.random() < 0.3:
                cluster.boot_broken(node, rc=rng.choice((0, 1)))
            else:
                cluster.end_server(node, on_purpose=rng.random() < 0.3)
            cluster.wait(rng.uniform(0, 12))
        cluster.codes.clear()
        cluster.seconds.clear()
        cluster.wait(90)
        assert cluster.holders == [cluster.answering_node]
        if layout == "group":
            for node in set(cluster.owners(SERVER)) - set(cluster.holders):
                assert f"{node} fail-count-{SERVER}#stop_0" in cluster.fail_counts  # Only a failed stop leaves a copy.
        else:
            assert (cluster.holders, cluster.owners(SERVER)) == (["n1"], list(cluster.nodes))
