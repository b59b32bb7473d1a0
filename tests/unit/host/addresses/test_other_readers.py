"""Tests of the other code that asks the kernel or the network about an address, against real kernels."""

from __future__ import annotations

import asyncio
import errno
import os
import socket
import struct
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from quorate.detector.core import ProbeAnswer
from quorate.detector.core.config import DetectorFile, WatchedAddress, WatchedNode
from quorate.detector.probes import Prober
from quorate.host.agents.resident_program import load_agent
from quorate.host.arbiters import reference
from quorate.host.engine.carrier import fault_of
from quorate.host.readiness import network
from quorate.model.arbiters import Verdict
from tests import REPO_ROOT
from tests.unit.host.arbiters.surroundings import arbiter, look, surroundings

from .network_helpers import NEEDS_ROOT, Machine, churn_commands

pytestmark = NEEDS_ROOT
AGENTS = REPO_ROOT / "agents/resource/quorate"


def test_the_notifier_sees_an_address_while_others_come_and_go(first: Machine, vip: str) -> None:
    load_agent(str(AGENTS / "notifier"))
    has_address = sys.modules["vrrp_node"].has_address
    assert not first.call(has_address, vip)
    first.ip(f"address add {vip}/{64 if ':' in vip else 24} dev eth0 {'nodad' if ':' in vip else ''}")
    with first.repeating(*churn_commands(vip, "eth0")):
        assert first.call(lambda: all(has_address(vip) for _ in range(3000)))


def test_a_shared_address_that_ip_skips_is_not_absent(first: Machine) -> None:
    holders = load_agent(str(AGENTS / "SharedAddress"))["holders"]
    names, outputs = holders.__globals__, ["[]"] * 2
    run, configuration = names["run"], SimpleNamespace(ip=names["ipaddress"].ip_address("192.0.2.1"))
    names["run"] = lambda argv: SimpleNamespace(stdout=outputs.pop(), stderr="") if outputs else run(argv)
    assert first.call(holders, configuration) == [("eth0", 24)]
    outputs += ["[]"] * 1000
    with pytest.raises(names["Failure"], match="does not show"):
        first.call(holders, configuration)


def test_the_readiness_check_sees_an_address_while_others_come_and_go(first: Machine) -> None:
    first.ip("address add 192.0.2.100/24 dev eth0")
    with first.repeating(*churn_commands("192.0.2.100", "eth0")):
        for _ in range(20):
            (nic,) = (nic for nic in first.call(network.list_nics) if nic.name == "eth0")
            assert {"192.0.2.100/24", "2001:db8::1/64"} <= {*nic.networks} and (nic.is_up, nic.mtu) == (True, 1500)


def test_a_heartbeat_nic_has_no_fault_if_the_kernel_is_short_of_memory(first: Machine, monkeypatch) -> None:
    def fail(_: int) -> str:
        raise OSError(errno.ENFILE, os.strerror(errno.ENFILE))

    assert "no interface has" in first.call(fault_of, "192.0.2.7")
    with monkeypatch.context() as patch:
        patch.setattr(socket.socket, "recv", lambda *_: struct.pack("=IHHIIi16x", 36, 2, 0, 1, 0, -errno.ENOBUFS))
        assert fault_of("127.0.0.1") == ""
    monkeypatch.setattr(socket, "if_indextoname", fail)
    assert first.call(fault_of, "192.0.2.1") == ""


@pytest.mark.parametrize("method", ["icmp", "arp"])
@pytest.mark.parametrize(
    "options",
    [
        {"addresses": "192.0.2.2"},
        {"addresses": "2001:db8::2"},
        {"addresses": "fe80::2%eth0"},
        {"addresses": "fe80::2", "interface": "eth0"},
    ],
    ids=str,
)
def test_a_router_answers_as_a_reference(
    first: Machine, second: Machine, tmp_path: Path, method: str, options: dict[str, str]
) -> None:
    first.ip("link add other up type veth peer name spare", "route add fe80::/64 dev other metric 1")
    first.hold("fe80::1/64")
    second.hold("fe80::2/64")
    driver = reference.Driver(arbiter("reference", method=method, **options), surroundings(tmp_path))
    assert asyncio.run_coroutine_threadsafe(driver.ask(look()), first.loop).result().verdict is Verdict.CLEAR


def test_the_readiness_check_wants_a_default_route_of_the_addresss_ip_version(first: Machine, vip: str) -> None:
    def values() -> list[str]:
        return [fact.value for fact in first.call(lambda: list(network.default_route_facts(vip)))]

    gateways = sorted(("192.0.2.2", "2001:db8::2"), key=lambda gateway: (":" in gateway) == (":" in vip))
    first.ip(f"route add default via {gateways[0]}")
    assert values() == [""]
    first.ip(f"route add default via {gateways[1]}")
    assert values() == ["present"]


@pytest.fixture
def unreadable_routes(monkeypatch: pytest.MonkeyPatch) -> set[bytes]:
    """Return a set of packed addresses for whose routes the kernel is short of memory."""
    packed_ips, send = set[bytes](), socket.socket.send

    def send_or_fail(sock: socket.socket, data: bytes) -> int:
        if sock.family == socket.AF_NETLINK and data.endswith(tuple(packed_ips)):
            raise OSError(errno.ENOBUFS, os.strerror(errno.ENOBUFS))
        return send(sock, data)

    monkeypatch.setattr(socket.socket, "send", send_or_fail)
    return packed_ips


def test_a_node_is_not_its_own_reference_during_a_shortage(first: Machine, tmp_path: Path, unreadable_routes) -> None:
    driver = reference.Driver(arbiter("reference", addresses="192.0.2.1"), surroundings(tmp_path))
    unreadable_routes.add(socket.inet_aton("192.0.2.1"))
    assert asyncio.run_coroutine_threadsafe(driver.ask(look()), first.loop).result().verdict is Verdict.SILENT


def test_the_detector_does_not_deny_its_own_address_during_a_shortage(first: Machine, unreadable_routes) -> None:
    nodes, addresses = (WatchedNode(name="n1", address="192.0.2.1"),), (WatchedAddress(address="192.0.2.100"),)
    prober = Prober(DetectorFile(nodes=nodes, addresses=addresses, timeout_ms=100))
    first.hold("192.0.2.100")
    unreadable_routes.add(socket.inet_aton("192.0.2.100"))
    observation = asyncio.run_coroutine_threadsafe(prober.run_round(), first.loop).result().observation
    assert observation.nodes[0].held_addresses == {"192.0.2.100": ProbeAnswer.UNKNOWN}


def test_the_notifier_finds_no_ipv6_address_in_a_kernel_without_ipv6(monkeypatch: pytest.MonkeyPatch) -> None:
    load_agent(str(AGENTS / "notifier"))
    monkeypatch.setattr(socket.socket, "recv", lambda *_: struct.pack("=IHHIIi16x", 36, 2, 0, 1, 0, -errno.EOPNOTSUPP))
    assert not sys.modules["vrrp_node"].has_address("2001:db8::100")


def test_a_lost_heartbeat_address_is_noticed_behind_a_multipath_route(first: Machine) -> None:
    first.ip("route add default nexthop via 192.0.2.8 nexthop via 192.0.2.9")
    assert "no interface has" in first.call(fault_of, "198.51.100.1")
