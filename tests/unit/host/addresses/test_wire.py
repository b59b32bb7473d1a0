"""Tests of sending and hearing ARP and NDP packets, between real kernels."""

from __future__ import annotations

import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from quorate.core.addresses.interface import AskNeighbour, NeighbourFilter, NeighbourHeard, Network, SendPacket
from quorate.host.addresses.local import LocalAddresses
from quorate.host.addresses.wire import PacketListener, PacketSender
from quorate.model.addresses import network
from quorate.model.addresses.packets import announcement_frame, request_frame
from tests.waiting import until

from .network_helpers import NEEDS_ROOT, Machine, mac_of

pytestmark = NEEDS_ROOT


class Station:
    """A machine that listens for one address on eth0."""

    def __init__(self, machine: Machine, ip: str) -> None:
        self.machine, self.ip = machine, ip
        self.heard: list[tuple[str, str]] = []
        self.neighbours: list[tuple[str, bool]] = []
        self.wakeup_count = 0
        self.addresses = LocalAddresses()
        self.sender = PacketSender(self.addresses)
        self.listener = PacketListener(machine.loop, self.addresses, self._receive)
        self.listen()

    def listen(self) -> None:
        self.addresses.forget_interfaces()
        self.machine.call(self.addresses.refresh)
        self.machine.call(self.listener.listen, frozenset({("eth0", self.ip)}))

    def _receive(self) -> None:
        self.wakeup_count += 1
        for packet in self.listener.receive():
            if isinstance(packet, NeighbourHeard):
                self.neighbours.append((packet.ip, packet.is_answer))
            else:
                self.heard.append((packet.kind, packet.mac))

    def send(self, kind: str) -> None:
        self.addresses.forget_interfaces()
        self.machine.call(self.addresses.refresh)
        self.machine.call(self.sender.send, SendPacket(nic="eth0", ip=self.ip, kind=kind))


@pytest.fixture
def station(first: Machine, second: Machine) -> Iterator[Callable[[Machine, str], Station]]:
    stations: list[Station] = []

    def make(machine: Machine, ip: str) -> Station:
        stations.append(Station(machine, ip))
        return stations[-1]

    yield make
    for each in stations:
        each.machine.call(each.listener.close)
        each.sender.close()


def send_frames(machine: Machine, *frames: bytes) -> None:
    def send() -> None:
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, 0) as packet_socket:
            for frame in frames:
                packet_socket.sendto(frame, ("eth0", 0))

    machine.call(send)


def raw_mac(number: int) -> bytes:
    return bytes.fromhex(mac_of(number).replace(":", ""))


def test_a_holder_answers_a_probe_also_on_a_recreated_interface(switch, first, second, station, vip) -> None:
    asker, holder = station(first, vip), station(second, vip)
    second.hold(vip)
    asker.send("probe")
    until(lambda: asker.heard and holder.heard)
    switch.ip("link delete p1")
    asker.send("probe")
    first.plug(switch, 1)
    asker.send("probe")  # The link-local address is still tentative.
    until(lambda: len(asker.heard) >= 2 and len(holder.heard) >= 2)
    assert asker.heard == [("reply", mac_of(2))] * 2 and holder.heard == [("probe", mac_of(1))] * 2


def test_the_answer_to_the_kernels_own_request_is_no_reply(first, second, station, vip) -> None:
    asker = station(first, vip)
    second.hold(vip)

    def send_datagram() -> None:
        with socket.socket(socket.AF_INET6 if ":" in vip else socket.AF_INET, socket.SOCK_DGRAM) as client:
            client.sendto(b"hello", (vip, 9))

    first.call(send_datagram)
    assert set(until(lambda: asker.heard)) == {("claim", mac_of(2))}


def test_other_vlans_other_local_macs_and_own_packets_do_not_count(first, second, station, vip) -> None:
    first.ip(f"link add other address {mac_of(9)} type veth peer name spare")
    listener = station(first, vip)
    listener.send("announcement")
    tagged = announcement_frame(raw_mac(5), vip)
    tagged = tagged[:12] + b"\x81\x00\x00\x07" + tagged[12:]
    send_frames(second, tagged, announcement_frame(raw_mac(9), vip), announcement_frame(raw_mac(2), vip))
    assert until(lambda: listener.heard) == [("announcement", mac_of(2))]


def test_a_reply_in_the_name_of_the_own_nic_is_passed_on(first, second, station) -> None:
    listener = station(first, "192.0.2.100")
    request = network.arp_request(raw_mac(1), "192.0.2.100", "0.0.0.0")
    send_frames(second, raw_mac(1) + raw_mac(2) + request[12:21] + b"\2" + request[22:])
    assert until(lambda: listener.heard) == [("reply", mac_of(1))]


def test_other_traffic_does_not_wake_the_listener(first, second, station, vip) -> None:
    listener = station(first, vip)
    others = [announcement_frame(raw_mac(2), ip) for ip in ("192.0.2.101", "2001:db8::101")]
    send_frames(second, *others * 20, network.arp_request(raw_mac(2), "192.0.2.2", "192.0.2.100"))
    time.sleep(0.1)
    assert listener.wakeup_count == 0


def test_a_neighbour_is_heard_when_it_answers_and_when_it_asks_for_the_address(first, second, station, vip) -> None:
    asker, neighbour = station(first, vip), vip.replace("100", "2")
    listened = frozenset({("eth0", vip)})
    wanted = NeighbourFilter(answers_from=frozenset({("eth0", neighbour)}), requests_for=listened)
    first.call(asker.listener.listen, listened, wanted)
    first.call(asker.sender.send, AskNeighbour(nic="eth0", ip=neighbour))
    assert until(lambda: asker.neighbours) == [(neighbour, True)]
    send_frames(second, request_frame(raw_mac(2), vip, neighbour))
    until(lambda: (neighbour, False) in asker.neighbours)


def test_a_virtual_ip_is_neither_a_neighbour_nor_the_source_of_a_request(first, station, vip) -> None:
    addresses, neighbour = station(first, vip).addresses, vip.replace("100", "7")
    addresses.virtual_ips = frozenset({vip})
    first.ip("address flush dev eth0")
    first.hold(vip)
    first.ip(*(f"neighbour add {ip} lladdr {mac_of(7)} dev eth0" for ip in (vip, neighbour)))
    first.call(addresses.refresh)
    assert {vip, neighbour} & {*first.call(addresses.list_neighbours, Network.of("eth0", vip))} == {neighbour}
    assert addresses.own_ip(addresses.interface("eth0"), neighbour) != vip


@pytest.mark.parametrize("forwards", [True, False])
def test_an_announcement_has_the_router_flag_if_the_interface_forwards(first, second, station, forwards) -> None:
    ip = "2001:db8::100"
    first.call(Path("/proc/sys/net/ipv6/conf/eth0/forwarding").write_text, str(int(forwards)))
    second.ip(f"neighbour add {ip} lladdr {mac_of(7)} dev eth0 nud stale {'' if forwards else 'router'}")
    station(first, ip).send("announcement")
    until(lambda: ("router" in second.ip(f"neighbour show {ip}")) is forwards)


def test_a_standby_hears_probes_also_on_a_recreated_interface(switch, first, second, station, vip) -> None:
    standby, holder = station(first, vip), station(second, vip)
    holder.send("probe")
    assert until(lambda: standby.heard) == [("probe", mac_of(2))]
    switch.ip("link delete p1")
    standby.listen()
    first.plug(switch, 1)
    standby.listen()
    holder.send("probe")
    until(lambda: len(standby.heard) == 2)


def test_a_standby_hears_probes_after_the_interface_was_without_ipv6(first, second, station) -> None:
    standby, holder = station(first, "2001:db8::100"), station(second, "2001:db8::100")
    for mtu in (1000, 1500):  # Below 1280, the kernel forgets all of the interface's IPv6 state.
        first.ip(f"link set eth0 mtu {mtu}")
        standby.listen()
    holder.send("probe")
    until(lambda: standby.heard)


def test_a_switch_that_snoops_mld_learns_where_to_send_the_probes(switch, first, station) -> None:
    def has_entry() -> bool:
        return "port p1 grp ff02::1:ff00:100 " in switch.call(subprocess.getoutput, "bridge mdb show")

    switch.ip("link set br0 type bridge mcast_snooping 1")
    standby = station(first, "2001:db8::100")
    until(has_entry)
    first.call(standby.listener.close)
    assert "ff02::1:ff00:100" not in first.ip("maddress show")


def test_a_standby_listens_for_more_addresses_than_one_socket_has_groups(first, station) -> None:
    listener = station(first, "2001:db8::100").listener
    first.call(listener.listen, frozenset(("eth0", f"2001:db8::1:{number:x}") for number in range(3000)))
    assert first.ip("maddress show dev eth0").count("ff02::1:ff01:") == 3000


def test_a_clients_request_for_the_address_is_no_probe(first, second, station, vip) -> None:
    """A probe of another machine cancels the round that a standby has run ahead of its start."""
    standby = station(first, vip)
    send_frames(second, request_frame(raw_mac(2), vip, vip.replace("100", "2")), announcement_frame(raw_mac(2), vip))
    assert until(lambda: standby.heard)[0] == ("announcement", mac_of(2))
