"""Reads NICs and routes from the real kernel, and checks the verdict on them. Each NIC is a veth."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import closing
from unittest import mock

import pytest

from quorate.core import events as ev
from quorate.core.arbitration.own_carrier import OwnCarrier
from quorate.host.manager import nic_watch
from quorate.host.manager.nic_watch import GATEWAY_MEMORY_NS, NicReader, NicWatch
from quorate.host.probes import cables
from quorate.model.engine import group
from quorate.model.settings import Settings
from tests.unit.host.addresses.network_helpers import NEEDS_ROOT, Machine
from tests.waiting import PATIENCE_SECONDS, until

SETTINGS = Settings.parse(
    'cluster = "demo"\nnode = "n1"\n[[nodes]]\nname = "n1"\nid = 1\n[[nodes]]\nname = "n2"\nid = 2\n'
    '[[links]]\nname = "net0"\nkind = "udp"\naddresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" }\n',
    "quorate.toml",
)
PULL_0, PULL_1 = "link set port0 down", "link set port1 down"
DEFAULT_0, DEFAULT_1 = "route add default via 10.0.0.254", "route add default via 10.0.1.254"
BRIDGE = (
    "address flush dev eth0",
    "link add br0 up type bridge",
    "link set eth0 master br0",
    "address add 10.0.0.1/24 dev br0",
    "link add guest up master br0 type vxlan id 1 dstport 4789",  # Like the tap of a running guest, it has a carrier.
)
# The set-up, the fault, and the client NICs that then have no carrier. The heartbeats use eth0.
GRID = {
    "no route": ((), (PULL_0,), "eth0"),
    "the other NIC is pulled": ((), (PULL_1,), ""),
    "default route on the heartbeat NIC": ((DEFAULT_0,), (PULL_0,), "eth0"),
    "direct cable": ((DEFAULT_1,), (PULL_0,), ""),
    "direct cable, both pulled": ((DEFAULT_1,), (PULL_0, PULL_1), "eth0 eth1"),
    "direct cable, both set down": ((DEFAULT_1,), ("link set eth0 down", "link set eth1 down"), "eth0 eth1"),
    "an uplink without a cable": ((DEFAULT_1,), (PULL_1,), ""),
    "IPv6 default route": (("route add ::/0 via fe80::1 dev eth1",), (PULL_0,), ""),
    "IPv4 through an IPv6 gateway": (("route add 0.0.0.0/0 via inet6 fe80::1 dev eth1",), (PULL_0,), ""),
    "default route without a gateway": (("route add default dev eth1",), (PULL_0,), ""),
    "multipath": (("route add default nexthop via 10.0.1.253 nexthop via 10.0.1.254",), (PULL_0,), ""),
    "next-hop object": (("nexthop add id 1 via 10.0.1.254 dev eth1", "route add default nhid 1"), (PULL_0,), ""),
    "unreachable default route": (("route add unreachable default",), (PULL_0,), "eth0"),
    "management table": ((f"{DEFAULT_1} table 1000",), (PULL_0,), "eth0"),
    "static route to the clients": ((DEFAULT_1, "route add 10.9.0.0/16 via 10.0.0.254"), (PULL_0,), "eth0"),
    "policy route to the clients": ((DEFAULT_1, f"{DEFAULT_0} table 100"), (PULL_0,), "eth0"),
    "link-local route through the peer": ((DEFAULT_1, "route add 2001:db8::/64 via fe80::2 dev eth0"), (PULL_0,), ""),
    "route through the peer": ((DEFAULT_1, "route add 10.9.0.0/16 via 10.0.0.2"), (PULL_0,), ""),
    "set down": ((DEFAULT_0, f"{DEFAULT_1} metric 9"), ("link set eth0 down",), "eth0"),
    "deleted": ((DEFAULT_0, f"{DEFAULT_1} metric 9"), ("link del eth0",), "eth0"),
    "address lost": ((DEFAULT_0,), ("address flush dev eth0",), "eth0"),
    "tunnel": (("link add vx0 up type vxlan id 1 dstport 4789", "route add default dev vx0"), (PULL_0,), "eth0"),
    "docker0": (
        ("link add docker0 up type bridge", "link set eth1 master docker0", "address add 10.0.9.1/24 dev docker0"),
        (PULL_0,),
        "eth0",
    ),
    "bridge with a guest": (BRIDGE, (PULL_0,), "br0"),
    "stacked on a bridge with a guest": (
        (*BRIDGE, "address flush dev br0", "link add top link br0 up type macvlan", "address add 10.0.0.1/24 dev top"),
        (PULL_0,),
        "top",
    ),
}


def needs_root(test):
    return NEEDS_ROOT[0](NEEDS_ROOT[1](test))


@pytest.fixture
def machine() -> Iterator[Machine]:
    with closing(Machine()) as machine:
        for number in (0, 1):
            machine.ip(
                f"link add eth{number} type veth peer name port{number}",
                f"link set port{number} up",
                f"link set eth{number} up",
                f"address add 10.0.{number}.1/24 dev eth{number}",
            )
        yield machine


def unplugged_nics(machine: Machine, reader: NicReader, now: int = 0) -> str:
    carrier = OwnCarrier()
    carrier.on_nics_changed(ev.NicsChanged(nics=machine.call(reader.read, now)))
    return " ".join(carrier.unplugged_nics)


def await_carriers(machine: Machine) -> None:
    """The kernel may take a second to mark an interface as running."""
    until(lambda: all(link.has_carrier for link in machine.call(cables.list_links).values()))


@needs_root
@pytest.mark.parametrize(("set_up", "fault", "expected"), GRID.values(), ids=GRID)
def test_the_grid(machine: Machine, set_up: tuple[str, ...], fault: tuple[str, ...], expected: str) -> None:
    reader = NicReader(SETTINGS)
    machine.ip(*set_up)
    await_carriers(machine)
    assert unplugged_nics(machine, reader) == ""
    machine.ip(*fault)
    for now in (1, 10 * GATEWAY_MEMORY_NS):
        assert unplugged_nics(machine, reader, now) == expected


@needs_root
@pytest.mark.parametrize(("gap_ns", "expected"), [(1, "eth0"), (GATEWAY_MEMORY_NS + 1, "")])
def test_a_gateway_is_forgotten_only_if_its_nic_works_without_it(machine: Machine, gap_ns: int, expected: str) -> None:
    reader = NicReader(SETTINGS)
    machine.ip(DEFAULT_0)
    await_carriers(machine)
    machine.call(reader.read, 0)
    machine.ip("route del default", DEFAULT_1)
    machine.call(reader.read, gap_ns)
    machine.ip(PULL_0)
    assert unplugged_nics(machine, reader, gap_ns) == expected


@needs_root
def test_a_huge_routing_table_is_read_only_in_part(machine: Machine) -> None:
    routes = (f"route add 11.{n // 256}.{n % 256}.0/24 via 10.0.1.254" for n in range(2 * cables.ROUTES_MAX))
    machine.ip(DEFAULT_1, *routes)
    hops = machine.call(lambda: list(cables.list_next_hops()))
    assert len(hops) <= cables.ROUTES_MAX and hops[0].is_default


@pytest.mark.parametrize("has_carrier", [True, False])
def test_a_vlan_on_a_bridge_follows_the_bond_and_not_the_containers(has_carrier: bool) -> None:
    links = (
        cables.Link(index=1, name="br0.7", kind="vlan", has_carrier=True, parent=2),
        cables.Link(index=2, name="br0", kind="bridge", has_carrier=True),
        cables.Link(index=3, name="bond0", kind="bond", has_carrier=has_carrier, master=2),
        cables.Link(index=4, name="veth0", kind="veth", has_carrier=True, master=2),
    )
    assert cables.cable_state(links[0], {link.index: link for link in links}) is has_carrier


def test_trouble_on_a_link_is_checked_at_once_and_a_failed_reading_leaves_nothing_stale() -> None:
    nics, reports = (ev.Nic(name="eth0", has_carrier=False),), []

    async def run() -> list[ev.Event]:
        events: asyncio.Queue[ev.Event] = asyncio.Queue()
        watch = NicWatch(SETTINGS, events.put_nowait, lambda severity, code, fields: reports.append(code))
        posted = []
        with mock.patch.object(watch.reader, "read", side_effect=[nics, OSError("no memory"), nics]):
            watch.start()
            for _ in range(3):
                posted.append(await asyncio.wait_for(events.get(), PATIENCE_SECONDS))
                watch.on_event(group.Diagnosis(code="send-error", peer=None, link="net0", fields={}))
            await watch.close()
        return posted

    with mock.patch.object(nic_watch, "POLL_SECONDS", 10 * PATIENCE_SECONDS):
        assert asyncio.run(run()) == [ev.NicsChanged(nics=found) for found in (nics, (), nics)]
    assert reports == ["nics-unread"]
