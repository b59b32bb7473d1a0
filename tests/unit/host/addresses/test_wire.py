"""Tests of sending and hearing ARP and NDP packets, between real kernels."""

from __future__ import annotations

import socket
import time
from collections.abc import Callable, Iterator

import pytest

from quorate.core.addresses.interface import SendPacket
from quorate.host.addresses.local import LocalAddresses
from quorate.host.addresses.wire import PacketListener, PacketSender
from quorate.model import network
from quorate.model.addresses.packets import announcement_frame
from tests.waiting import until

from .network_helpers import NEEDS_ROOT, Machine, mac_of

pytestmark = NEEDS_ROOT


class Station:
    """A machine that listens for one address on eth0."""

    def __init__(self, machine: Machine, ip: str) -> None:
        self.machine, self.ip = machine, ip
        self.heard: list[tuple[str, str]] = []
        self.wakeup_count = 0
        self.addresses = LocalAddresses()
        self.sender = PacketSender(self.addresses)
        self.listener = PacketListener(machine.loop, self.addresses, self._receive)
        machine.call(self.addresses.refresh)
        machine.call(self.listener.listen, frozenset({("eth0", ip)}))

    def _receive(self) -> None:
        self.wakeup_count += 1
        self.heard += [(packet.kind, packet.mac) for packet in self.listener.receive()]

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
    first.ip("link delete eth0")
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
