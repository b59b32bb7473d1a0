"""Test probes and reference addresses on a real network of namespaces, with real, missing and forged replies."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.host.arbiters import open_driver
from quorate.host.manager import link_watch
from quorate.host.manager.link_watch import LinkDiagnoser
from quorate.host.probes import ProbeError, echo, interface, neighbour
from quorate.model.addresses import network as packets
from quorate.model.arbiters import ArbiterAnswer, Verdict
from quorate.model.engine import group
from quorate.model.ids import NodeId
from quorate.model.settings import Settings
from tests import build
from tests.unit.host.arbiters.surroundings import arbiter, look, surroundings
from tests.waiting import PATIENCE_SECONDS, until

from .networks import Network, address, address6

pytestmark = pytest.mark.namespaces

NODE, GATEWAY, OTHER, NOBODY = 1, 2, 3, 9


@pytest.fixture(scope="module")
def made() -> Iterator[Network]:
    with Network("node", "gateway", "other") as network:
        yield network


@pytest.fixture
def network(made: Network) -> Iterator[Network]:
    yield made
    for name in ("node", "gateway", "other"):
        made.open_firewall(name)


def reference(network: Network, directory: Path, **options: str) -> ArbiterAnswer:
    with network.inside("node"):
        driver = open_driver(arbiter("reference", 400, **options), surroundings(directory))
        return asyncio.run(driver.ask(look()))


@pytest.mark.parametrize("kind", ["ping socket", "raw socket"])
def test_both_families_answer_by_either_kind_of_socket(network: Network, kind: str) -> None:
    limits = "0 2147483647" if kind == "ping socket" else "1 0"
    network.run("node", "sysctl", "-w", f"net.ipv4.ping_group_range={limits}")
    targets = [address(GATEWAY), address6(GATEWAY), address(NOBODY), address6(NOBODY)]
    with network.inside("node"):
        results = asyncio.run(echo.ask(targets, 0.6))
    assert [target for target in targets if results[target].answered_us is not None] == targets[:2]


@pytest.mark.parametrize("method", ["icmp", "arp", "either"])
def test_the_gateway_answers_by_each_method_and_nobody_does_not(network: Network, tmp_path: Path, method: str) -> None:
    for good, nobody in ((address(GATEWAY), address(NOBODY)), (address6(GATEWAY), address6(NOBODY))):
        assert reference(network, tmp_path, addresses=good, method=method).verdict is Verdict.CLEAR
        assert reference(network, tmp_path, addresses=nobody, method=method).verdict is Verdict.OBJECTS
        both = f"{good},{nobody}"
        assert reference(network, tmp_path, addresses=both, method=method).verdict is Verdict.CLEAR
        assert reference(network, tmp_path, addresses=both, method=method, need="2").verdict is Verdict.OBJECTS


def test_nonlocal_bind_does_not_make_the_gateway_a_local_address(network: Network, tmp_path: Path) -> None:
    names = ("net.ipv4.ip_nonlocal_bind", "net.ipv6.ip_nonlocal_bind")
    for name in names:
        network.run("node", "sysctl", "-w", f"{name}=1")
    try:
        for family in (address, address6):
            assert reference(network, tmp_path, addresses=family(GATEWAY)).verdict is Verdict.CLEAR
            assert "proves nothing" in reference(network, tmp_path, addresses=family(NODE)).detail
    finally:
        for name in names:
            network.run("node", "sysctl", "-w", f"{name}=0")


def test_a_router_that_drops_echo_is_found_by_arp(network: Network, tmp_path: Path) -> None:
    network.firewall("gateway", "in icmp type echo-request drop")
    assert reference(network, tmp_path, addresses=address(GATEWAY)).verdict is Verdict.OBJECTS
    assert reference(network, tmp_path, addresses=address(GATEWAY), method="either").verdict is Verdict.CLEAR


def test_a_lost_probe_is_retried(network: Network, tmp_path: Path) -> None:
    network.firewall(
        "gateway",
        "in icmp type echo-request limit rate over 1/second burst 1 packets drop; icmp type echo-request accept",
    )
    # Use up the one packet that the rate limit allows.
    network.run("node", "ping", "-c", "1", "-W", "1", address(GATEWAY), check=False)
    with network.inside("node"):
        driver = open_driver(arbiter("reference", 4_000, addresses=address(GATEWAY)), surroundings(tmp_path))
        assert asyncio.run(driver.ask(look())).verdict is Verdict.CLEAR


def test_replies_that_nobody_asked_for_are_not_believed(network: Network, tmp_path: Path) -> None:
    """Another machine forges replies from the gateway's address, but cannot know the payload."""
    for silent in ("gateway", "other"):
        network.firewall(silent, "in icmp type echo-request drop")
    network.run("node", "sysctl", "-w", "net.ipv4.ping_group_range=1 0")
    network.run("other", "ip", "address", "add", f"{address(GATEWAY)}/32", "dev", "lo")
    try:
        with network.inside("other"):
            liar = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
            liar.bind((address(GATEWAY), 0))

        async def scenario() -> ArbiterAnswer:
            with network.inside("node"):
                driver = open_driver(arbiter("reference", 400, addresses=address(GATEWAY)), surroundings(tmp_path))
                task = asyncio.create_task(driver.ask(look()))
                await asyncio.sleep(0.02)
            for number in range(300):
                forged = bytearray(packets.echo_request(4, number * 211, number, b"\0" * packets.ECHO_PAYLOAD_BYTES))
                forged[0], forged[2:4] = 0, b"\0\0"
                forged[2:4] = packets.checksum(bytes(forged)).to_bytes(2, "big")
                liar.sendto(bytes(forged), (address(NODE), 0))
                liar.sendto(b"\0" * (8 + number % 50), (address(NODE), 0))
            return await task

        with liar:
            assert asyncio.run(scenario()).verdict is Verdict.OBJECTS
    finally:
        network.run("other", "ip", "address", "del", f"{address(GATEWAY)}/32", "dev", "lo")


def test_an_address_of_ones_own_proves_nothing(network: Network, tmp_path: Path) -> None:
    answer = reference(network, tmp_path, addresses=address(NODE))
    assert answer.verdict is Verdict.OBJECTS and "proves nothing" in answer.detail


def test_a_duplicate_address_shows_two_macs(network: Network) -> None:
    for number, family in ((77, address), (77, address6)):
        shared = family(number)
        network.add("gateway", f"{shared}/{'32' if '.' in shared else '128'}")
        with network.inside("node"):
            holders = asyncio.run(neighbour.holders(shared, 0.6))
            assert len(holders) == 1
        network.add("other", f"{shared}/{'32' if '.' in shared else '128'}")
        with network.inside("node"):
            assert len(asyncio.run(neighbour.holders(shared, 0.6))) == 2
        with network.inside("other"):  # one of the holders probes its own address
            assert asyncio.run(neighbour.holders(shared, 0.6, interface_name="eth0")) == holders


def test_two_links_on_one_switch_are_not_a_duplicate_address(network: Network, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each machine answers ARP for all of its addresses on both NICs."""
    monkeypatch.setattr(link_watch, "PROBE_TIMEOUT_SECONDS", 0.5)
    second = {"node": "10.92.0.1", "gateway": "10.92.0.2"}
    for machine, ip in second.items():
        namespace = network.namespace(machine)
        network.run(
            "switch", "ip", "link", "add", f"{machine}2", "type", "veth", "peer", "name", "eth1", "netns", namespace
        )
        network.run("switch", "ip", "link", "set", f"{machine}2", "master", "br0", "up")
        network.run(machine, "ip", "address", "add", f"{ip}/24", "dev", "eth1")
        network.run(machine, "ip", "link", "set", "eth1", "up")
    text = build.settings_toml("token_ms = 200\n", network="10.92.0")

    async def told_cause() -> str:
        future: asyncio.Future[str] = asyncio.get_running_loop().create_future()
        settings = Settings.parse(text, "quorate.toml")
        watch = LinkDiagnoser(settings, lambda severity, code, fields: future.set_result(code))
        watch.on_event(group.LinkChanged(peer=NodeId(2), link="net0", up=False, cause="silent"))
        try:
            return await asyncio.wait_for(future, PATIENCE_SECONDS)
        finally:
            await watch.close()

    def cause() -> str:
        with network.inside("node"):
            return asyncio.run(told_cause())

    try:
        assert cause() == "cause-blocked"
        network.run("node", "ip", "route", "add", "default", "via", address(GATEWAY))
        network.run("node", "ip", "link", "set", "eth1", "down")
        assert cause() == "cause-own-port"  # although there is another route to the peer
        network.run("node", "ip", "address", "flush", "dev", "eth1")
        assert cause() == "cause-own-port"
    finally:
        network.run("node", "ip", "route", "flush", "default", check=False)
        for machine in second:
            network.run("switch", "ip", "link", "delete", f"{machine}2")


def test_a_dead_port_and_a_missing_route_are_not_blamed_on_the_peer(network: Network) -> None:
    network.run("switch", "ip", "link", "set", "node", "down")
    try:
        with network.inside("node"):
            until(lambda: interface.state_of("eth0").has_carrier is False)  # the kernel reports it a moment later
            with pytest.raises(ProbeError, match="no carrier"):
                asyncio.run(neighbour.holders(address(GATEWAY), 0.3))
    finally:
        network.run("switch", "ip", "link", "set", "node", "up")
    with network.inside("node"):
        until(lambda: interface.state_of("eth0").has_carrier is True)
        with pytest.raises(ProbeError, match="no route to 198.51.100.1"):
            interface.route_to("198.51.100.1")
        with pytest.raises(ProbeError, match="interface eth7"):
            interface.state_of("eth7")
        assert interface.route_to(address(NODE)).is_local
