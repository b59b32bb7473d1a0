"""Tests of the address driver with hand-made plans: two nodes on one bridge, with real kernels and real time."""

from __future__ import annotations

import errno
import itertools
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.addresses.interface import AddressPlan, ClusterNodes, ConfiguredAddress
from quorate.host.addresses import multicast
from quorate.host.addresses.local import LocalAddresses
from quorate.host.addresses.wire import PacketSender
from quorate.host.event_loop.optional_parts import OptionalPartGuard
from quorate.host.linux import netlink
from quorate.host.manager.address_driver import AddressDriver
from quorate.host.places import Places
from quorate.model.addresses.parameters import parse_address_parameters
from quorate.model.addresses.reports import AddressTrouble, Obstacle, address_trouble
from quorate.model.ids import SECOND
from quorate.model.state.addresses import parse_memories
from tests.waiting import until

from .network_helpers import NEEDS_ROOT, Machine, churn_commands, mac_of

pytestmark = NEEDS_ROOT
FOREVER = 2**32 - 1
_KEYS = itertools.count()


class Node:
    """A driver, and the manager and the agent runner around it. The other node is absent and not known to be off."""

    def __init__(self, machine: Machine, name: str, directory: Path) -> None:
        self.machine, self.name, self.directory = machine, name, directory / name
        self.directory.mkdir()
        self.results: dict[str, ev.AgentExited] = {}
        self.attributes: dict[str, str] = {}
        self.forwarded: list[object] = []
        self.logged: list[str] = []
        self.faults: list[str] = []
        self._plan: AddressPlan | None = None
        self.ip = ""
        self.link_ips: tuple[str, ...] = ()
        self.start_manager()

    def start_manager(self) -> None:
        guard = OptionalPartGuard("addresses", lambda part, *_: self.faults.append(part))
        paths = Places(run=self.directory.with_suffix(".run"), state_dir=self.directory)
        paths.run.mkdir(exist_ok=True)
        self.driver = AddressDriver(
            self.machine.loop, self, paths, lambda _, code, __: self.logged.append(code), guard
        ).wrap(self, self._on_event)

    def configure(self, ip: str, *, is_stock: bool = False, **values: str) -> None:
        self.ip, self.values = ip, {"ip": ip, **values}
        other = "n2" if self.name == "n1" else "n1"
        nodes = ClusterNodes(
            own_name=self.name, ids={"n1": 1, "n2": 2}, online=(self.name,), unproven=(other,), token_ms=200
        )
        parameters = parse_address_parameters(self.values)
        address = ConfiguredAddress(resource="vip", parameters=parameters, is_harmless=True, is_stock=is_stock)
        self._plan = AddressPlan(nodes=nodes, addresses=(address,))
        self.machine.call(self.driver.on_state_changed)

    def action(self, operation: str, *, resource: str = "vip", timeout_ms: int = 20_000, **values: str) -> fx.RunAgent:
        return fx.RunAgent(
            key=str(next(_KEYS)),
            resource=resource,
            agent_class="ocf",
            provider="quorate",
            agent="address",
            operation=operation,
            interval_ms=0,
            timeout_ms=timeout_ms,
            parameters=self.values | values,
            meta={},
        )

    def run(self, operation: str, **options: object) -> ev.AgentExited:
        action = self.action(operation, **options)
        self.machine.call(self.driver.perform, action)
        return until(lambda: self.results.get(action.key))

    @property
    def lifetimes(self) -> list[int]:
        return [entry["valid_life_time"] for entry in self.machine.entries(self.ip)]

    @property
    def trouble(self) -> AddressTrouble | None:
        return address_trouble(self.attributes, "vip")

    def _on_event(self, event: ev.Event) -> None:
        if isinstance(event, ev.AgentExited):
            assert event.key not in self.results
            self.results[event.key] = event
        elif isinstance(event, ev.Asked) and event.request.value is None:
            self.attributes.pop(event.request.name, None)
        elif isinstance(event, ev.Asked):
            self.attributes[event.request.name] = event.request.value

    def is_up_to_date(self) -> bool:
        return self._plan is None

    def changed_plan(self) -> AddressPlan | None:
        plan, self._plan = self._plan, None
        return plan

    def perform(self, effect: object) -> None:
        self.forwarded.append(effect)

    def close(self) -> None:
        self.forwarded.append("closed")


@pytest.fixture
def n1(first: Machine, tmp_path: Path) -> Iterator[Node]:
    node = Node(first, "n1", tmp_path)
    yield node
    first.call(node.driver.close)


@pytest.fixture
def n2(second: Machine, tmp_path: Path) -> Iterator[Node]:
    node = Node(second, "n2", tmp_path)
    yield node
    second.call(node.driver.close)


def packet_socket_count(machine: Machine) -> int:
    return len(machine.call(Path("/proc/thread-self/net/packet").read_text).splitlines()) - 1


def test_a_start_is_refused_while_the_holder_answers(n1: Node, n2: Node, vip: str) -> None:
    n1.configure(vip, arp_count="1")
    n2.configure(vip)
    assert n1.run("monitor").rc == 7
    started = n1.run("start")
    assert started.rc == 0 and started.execution_ms >= 150 and abs(started.started_at - time.time()) < 30
    assert n2.run("start").is_refused and n2.lifetimes == []
    assert n2.trouble.obstacle == Obstacle(kind="node", node="n1", mac=mac_of(1))
    assert n1.run("stop").rc == 0 and n1.lifetimes == []
    until(lambda: n2.trouble is None)
    assert n2.run("start").rc == 0 and n2.lifetimes == [FOREVER]
    assert (n1.logged, n2.logged, n1.forwarded) == ([], ["address-free"], [])
    until((n2.directory / "addresses").exists)
    until(lambda: parse_memories((n2.directory / "addresses").read_bytes())[vip].was_served)


def test_of_two_holders_one_yields_when_the_network_heals(switch: Machine, n1: Node, n2: Node, vip: str) -> None:
    switch.ip("link set p2 nomaster")
    for node in (n1, n2):
        node.configure(vip, arp_count="1")
        assert node.run("start").rc == 0
    switch.ip("link set p2 master br0")
    loser = until(lambda: next((node for node in (n1, n2) if node.trouble), None))
    assert loser.trouble.has_yielded and loser.lifetimes
    assert loser.run("stop").rc == 0
    assert [bool(node.lifetimes) for node in (n1, n2)] == [node is not loser for node in (n1, n2)]


def test_a_lost_carrier_is_reported_and_so_is_its_return(
    switch: Machine, n1: Node, vip: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("quorate.core.addresses.table.POLL_NS", 3600 * SECOND)  # Only the kernel's notices remain.
    n1.configure(vip, is_stock=True)
    switch.ip("link set p1 down")
    assert until(lambda: n1.trouble) == AddressTrouble(ip=vip, nic="eth0", has_carrier=False)
    switch.ip("link set p1 up")
    until(lambda: n1.trouble is None)
    assert packet_socket_count(n1.machine) == 0


def test_an_address_is_taken_from_a_node_on_which_only_the_kernel_answers(n1: Node, n2: Node, vip: str) -> None:
    for node in (n1, n2):
        node.configure(vip, arp_count="1")
    assert [n2.run("start").rc, n2.run("stop").rc, n1.run("start").rc] == [0, 0, 0]
    n1.machine.call(n1.driver.stop)
    until(lambda: n2.run("start").rc == 0)
    assert n1.lifetimes == n2.lifetimes == [FOREVER] and "address-holder-hangs" in n2.logged


def test_an_address_is_not_taken_from_a_node_that_works(n1: Node, n2: Node, vip: str) -> None:
    for node in (n1, n2):
        node.configure(vip, arp_count="1")
    assert [n2.run("start").rc, n2.run("stop").rc] == [0, 0]
    n2.machine.ip("maddress add 33:33:00:00:00:77 dev eth0")  # A macvlan passes a group until the next one is added.
    assert n1.run("start").rc == 0 and n2.run("start").is_refused
    time.sleep(1.5)
    assert n2.trouble is not None and n2.run("start").is_refused and n2.lifetimes == []


def test_an_action_with_another_ip_leaves_no_address_behind(n1: Node) -> None:
    n1.configure("192.0.2.100")
    assert n1.run("start").rc == n1.run("start", ip="192.0.2.101").rc == 0
    assert n1.lifetimes == [] and n1.machine.entries("192.0.2.101")


def test_a_start_that_probes_can_be_killed_or_time_out(n1: Node) -> None:
    n1.configure("192.0.2.100")
    result = n1.run("start", timeout_ms=10)
    assert (result.timed_out, result.killed) == (True, False)
    action = n1.action("start")
    n1.machine.call(lambda: (n1.driver.perform(action), n1.driver.perform(fx.KillAgent(key=action.key))))
    assert n1.results[action.key].killed
    time.sleep(0.25)
    assert n1.lifetimes == []


def test_invalid_parameters_fail_a_start_but_not_a_stop(n1: Node) -> None:
    n1.configure("192.0.2.100", probe="false")
    result = n1.run("start", cidr_netmask="33")
    assert (result.rc, result.localized_reason.code) == (6, "addressing.bad-netmask")
    assert n1.run("start").rc == 0
    assert n1.run("stop", cidr_netmask="33").rc == 0 and n1.lifetimes == []


def test_the_program_runs_what_the_table_does_not_execute(n1: Node) -> None:
    n1.configure("192.0.2.100")
    effects = [n1.action("start", resource="cloned:0"), n1.action("validate-all"), fx.KillAgent(key="other")]
    for effect in effects:
        n1.machine.call(n1.driver.perform, effect)
    assert n1.forwarded == effects


def test_a_damaged_or_unwritable_file_is_only_a_warning(n1: Node) -> None:
    (n1.directory / "addresses").write_text("{")
    n1.start_manager()
    (n1.directory / "addresses").unlink()
    n1.directory.rmdir()
    n1.configure("192.0.2.100", probe="false")
    assert n1.run("start").rc == 0
    until(lambda: n1.logged == ["address-file"] * 2)


def test_an_error_in_the_watch_over_ipaddr2_switches_only_that_off(n1: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(LocalAddresses, "observe", lambda *_: 1 / 0)
        n1.configure("192.0.2.100", is_stock=True)
    assert n1.faults == ["addresses"]
    n1.configure("192.0.2.101", probe="false")
    assert n1.run("start").rc == 0 and n1.lifetimes == [FOREVER]


def test_an_address_is_untouched_while_others_come_and_go(n1: Node, vip: str) -> None:
    n1.configure(vip, probe="false")
    with n1.machine.repeating(*churn_commands(vip, "eth0")):
        assert n1.run("start").rc == 0
        assert {n1.run("monitor").rc for _ in range(30)} == {0}
        assert n1.run("stop").rc == 0
    assert n1.lifetimes == []


def fail_dump(*_: object) -> None:
    raise OSError(errno.ENOBUFS, "No buffer space available")


@pytest.mark.parametrize(("operation", "lifetimes"), [("monitor", [FOREVER]), ("stop", [])])
def test_an_action_waits_until_the_kernel_answers(
    n1: Node, monkeypatch: pytest.MonkeyPatch, operation: str, lifetimes: list[int]
) -> None:
    n1.configure("192.0.2.100", probe="false")
    assert n1.run("start").rc == 0
    action = n1.action(operation)
    with monkeypatch.context() as patch:
        patch.setattr(netlink, "dump", fail_dump)
        n1.machine.call(n1.driver.perform, action)
        assert action.key not in n1.results and n1.logged == ["addresses-unread"]
    assert until(lambda: n1.results.get(action.key)).rc == 0 and n1.lifetimes == lifetimes


def test_an_action_that_waits_for_the_kernel_can_be_killed_or_time_out(
    n1: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    n1.configure("192.0.2.100", probe="false")
    action = n1.action("start")
    with monkeypatch.context() as patch:
        patch.setattr(netlink, "dump", fail_dump)
        result = n1.run("stop", timeout_ms=150)
        assert (result.rc, result.timed_out, result.localized_reason.code) == (1, True, "addressing.kernel-unreadable")
        n1.machine.call(lambda: (n1.driver.perform(action), n1.driver.perform(fx.KillAgent(key=action.key))))
        assert n1.results[action.key].killed
    time.sleep(0.25)
    assert n1.lifetimes == []


def test_an_overflow_of_the_notices_counts_as_a_bonds_failover(n1: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    def overflow() -> None:  # This blocks the loop, so that nothing is read meanwhile.
        script = "\n".join(churn_commands(n1.ip, "lo")) + "\n"
        subprocess.run(["ip", "-batch", "-"], input=script, text=True, check=True)

    kinds: list[str] = []
    monkeypatch.setattr(PacketSender, "send", lambda _, packet: kinds.append(packet.kind))
    monkeypatch.setattr("quorate.host.manager.address_driver._ASSUMED_MOVE_GAP_NS", 3600 * SECOND)
    n1.configure("192.0.2.100", probe="false", arp_count="1", arp_repeat_delay="0")
    assert n1.run("start").rc == 0 and kinds == ["announcement"]
    n1.machine.call(overflow)
    until(lambda: len(kinds) == 2)
    n1.machine.call(overflow)
    time.sleep(0.5)
    assert kinds == ["announcement"] * 2


def test_a_node_that_cannot_join_a_group_still_probes(n1: Node, n2: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    n1.configure("2001:db8::100", arp_count="1")
    assert n1.run("start").rc == 0
    with monkeypatch.context() as patch:
        patch.setattr(multicast, "_open_member_socket", fail_dump)
        n2.configure("2001:db8::100")
        assert n2.run("start").is_refused and n2.lifetimes == []
    until(lambda: "ff02::1:ff00:100" in n2.machine.ip("maddress show dev eth0"))
    assert n2.logged == ["address-group-unjoined"]
