"""Tests of the link adapters, with real loopback sockets and a pty pair for the serial line."""

from __future__ import annotations

import os
import pty
import select
import socket
import termios
from collections.abc import Iterator

import pytest

from quorate.host.engine.adapters import LinkError, udp
from quorate.host.engine.adapters.serial import SerialLink
from quorate.host.engine.adapters.shared import SharedLink
from quorate.host.engine.adapters.udp import UdpLink
from tests.ports import free_port
from tests.waiting import PATIENCE_SECONDS

ADDRESSES = {1: "127.0.0.1", 2: "127.0.0.2", 3: "127.0.0.3"}


def wait_for(link: UdpLink | SerialLink) -> None:
    assert select.select([link.fileno()], [], [], PATIENCE_SECONDS)[0]


@pytest.fixture
def nodes() -> Iterator[list[UdpLink]]:
    port = free_port()
    links = [UdpLink("lan", 0, port, node, ADDRESSES) for node in ADDRESSES]
    for link in links:
        link.open()
    yield links
    for link in links:
        link.close()


def test_one_datagram_goes_to_each_peer_with_its_source(nodes: list[UdpLink]) -> None:
    one, two, three = nodes
    assert one.send((2, 3), [b"hello"], 0) is None
    for link in (two, three):
        wait_for(link)
        (received,) = link.receive(10)
        assert received == (b"hello", "127.0.0.1")
        assert link.sender_at(received[1]) == 1
    assert one.receive(10) == []


def test_several_datagrams_arrive_as_they_are_where_nothing_splits_them(nodes: list[UdpLink]) -> None:
    one, two, three = nodes
    udp_gro = 104  # With this option, the kernel leaves a packet whole that was sent with segmentation offload.
    two._socket.setsockopt(socket.IPPROTO_UDP, udp_gro, 1)
    sizes = [1300] * 50 + [700, 1300, 1300, 20, 21, 1300]
    datagrams = [bytes([number]) * size for number, size in enumerate(sizes)]
    assert one.send((2, 3), datagrams, 2) is None and one.dropped == 0
    for link in (two, three):
        received: list[bytes] = []
        while len(received) < len(datagrams):
            wait_for(link)
            received += [data for data, _ in link.receive(100)]
        assert received == datagrams


def test_a_flood_from_other_ports_does_not_keep_the_nodes_out(
    nodes: list[UdpLink], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(udp, "OTHER_PORTS_PER_SECOND", 10)
    monkeypatch.setattr(udp.clock, "now", lambda: 0)
    one, two, _ = nodes
    address, _, port = one.address_of(2).rpartition(":")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as stranger:
        for _ in range(100):
            stranger.sendto(b"flood", (address, int(port)))
    assert one.send((2,), [b"hello"], 0) is None
    received: list[bytes] = []
    while b"hello" not in received:
        wait_for(two)
        received += [data for data, _ in two.receive(30)]
    assert received == [b"flood"] * 10 + [b"hello"]


def test_a_port_in_use_is_reported_with_address_and_remedy(nodes: list[UdpLink]) -> None:
    again = UdpLink("lan", 0, int(nodes[0].address_of(2).rpartition(":")[2]), 1, ADDRESSES)
    with pytest.raises(LinkError, match=r"link lan: 127.0.0.1 port \d+ is in use.*choose another port"):
        again.open()


def test_a_non_local_address_is_reported() -> None:
    link = UdpLink("lan", 0, free_port(), 1, {1: "192.0.2.1", 2: "192.0.2.2"})
    with pytest.raises(LinkError, match=r"192.0.2.1.*no interface.*correct `addresses`"):
        link.open()


def test_a_refused_send_returns_a_cause_and_does_not_raise(nodes: list[UdpLink]) -> None:
    port = int(nodes[0].address_of(2).rpartition(":")[2])
    assert nodes[0].adopt(
        UdpLink("lan", 0, port, 1, {**ADDRESSES, 2: "255.255.255.255"})
    )  # broadcast without permission
    assert f"sending to 255.255.255.255:{port} failed" in (nodes[0].send((2,), [b"x"], 0) or "")


def test_a_peers_former_address_counts_until_the_settings_are_settled(nodes: list[UdpLink]) -> None:
    port = int(nodes[0].address_of(2).rpartition(":")[2])
    former = ADDRESSES[2]
    assert not nodes[0].adopt(UdpLink("lan", 0, port + 1, 1, ADDRESSES)), "another port is another socket"
    assert nodes[0].adopt(UdpLink("lan", 0, port, 1, {**ADDRESSES, 2: "127.0.77.2"}))
    assert (
        nodes[0].is_from(2, former)
        and nodes[0].is_from(2, "127.0.77.2")
        and nodes[0].address_of(2) == f"127.0.77.2:{port}"
    )
    assert nodes[0].sender_at(former) == nodes[0].sender_at("127.0.77.2") == 2, (
        "the parts of its large packets come from both"
    )
    nodes[0].send((2,), [b"to both"], 0)
    wait_for(nodes[1])
    assert nodes[1].receive(9) == [(b"to both", ADDRESSES[1])]
    nodes[0].settle()
    assert not nodes[0].is_from(2, former)


SHARED = [("multicast", "239.192.7.9"), ("broadcast", "127.255.255.255"), ("broadcast", "255.255.255.255")]


@pytest.fixture(params=SHARED, ids=[f"{kind}-{target}" for kind, target in SHARED])
def shared(request: pytest.FixtureRequest) -> Iterator[list[SharedLink]]:
    kind, target = request.param
    port = free_port()
    links = [SharedLink("lan", 0, port, node, ADDRESSES, kind, target) for node in ADDRESSES]
    for link in links:
        link.open()
    yield links
    for link in links:
        link.close()
        assert link.fileno() == -1


def test_one_datagram_reaches_all_but_its_sender(shared: list[SharedLink]) -> None:
    one, two, three = shared
    assert one.send((2, 3), [b"to all"], 0) is None
    for link in (two, three):
        wait_for(link)
        assert link.receive(10) == [(b"to all", "127.0.0.1")] and link.sender_at("127.0.0.1") == 1
    assert one.receive(10) == []


def test_a_message_for_some_nodes_reaches_no_others(shared: list[SharedLink]) -> None:
    one, two, three = shared
    assert two.send((3,), [b"for three"], 0) is None
    wait_for(three)
    assert three.receive(10) == [(b"for three", "127.0.0.2")]
    assert one.receive(10) == [] and two.receive(10) == []


def test_a_shared_link_is_drained_in_shares(shared: list[SharedLink]) -> None:
    one, two, _ = shared
    for number in range(30):
        one.send((2, 3) if number % 2 else (2,), [b"%d" % number], 0)
    received: list[bytes] = []
    while len(received) < 30:
        wait_for(two)
        share = two.receive(4)
        assert len(share) <= 8
        received += [data for data, _ in share]
    assert sorted(map(int, received)) == list(range(30))


def test_a_shared_link_that_cannot_be_opened_says_so() -> None:
    port = free_port()
    with pytest.raises(LinkError, match=r"link lan: broadcast 198.51.100.255 .*correct `broadcast`"):
        SharedLink("lan", 0, port, 1, ADDRESSES, "broadcast", "198.51.100.255").open()
    with pytest.raises(LinkError, match=r"192.0.2.1 .*no interface.*correct `addresses`"):
        SharedLink("lan", 0, port, 1, {1: "192.0.2.1", 2: "192.0.2.2"}, "multicast", "239.192.7.9").open()
    occupant = SharedLink("lan", 0, port, 1, ADDRESSES, "multicast", "239.192.7.9")
    occupant.open()
    with pytest.raises(LinkError, match="is in use by another program"):
        SharedLink("lan", 0, port, 1, ADDRESSES, "multicast", "239.192.7.9").open()
    occupant.close()
    assert occupant.send((2, 3), [b"x"], 0) == "the socket is closed"


@pytest.fixture
def line() -> Iterator[tuple[SerialLink, int]]:
    """Yield a serial link and the other end of its line."""
    far, near = pty.openpty()
    os.set_blocking(far, False)
    link = SerialLink("cable", 1, os.ttyname(near), 2, 115_200)
    link.open()
    os.close(near)
    yield link, far
    link.close()
    os.close(far)


def test_frames_cross_a_line_in_both_directions(line: tuple[SerialLink, int]) -> None:
    link, far = line
    assert link.send((2,), [b"\0ping\xff"], 0) is None
    assert select.select([far], [], [], PATIENCE_SECONDS)[0]
    echoed = os.read(far, 4096)
    os.write(far, echoed)
    wait_for(link)
    assert [payload for payload, _ in link.receive(10)] == [b"\0ping\xff"]


def test_a_line_keeps_no_flag_of_its_former_user() -> None:
    far, near = pty.openpty()
    flags = termios.tcgetattr(near)
    flags[0] |= termios.IXOFF | termios.INLCR | termios.IGNCR | termios.PARMRK | termios.ISTRIP | termios.IXON
    flags[1] |= termios.OPOST | termios.ONLCR
    termios.tcsetattr(near, termios.TCSANOW, flags)
    link = SerialLink("cable", 0, os.ttyname(near), 2, 115_200)
    link.open()
    try:
        sent = bytes(range(256))
        os.write(far, sent)
        wait_for(link)
        assert os.read(link.fileno(), 1000) == sent
        os.write(link.fileno(), sent)
        assert os.read(far, 1000) == sent
    finally:
        link.close()
        os.close(far)
        os.close(near)


def test_urgent_frames_go_first_and_the_least_urgent_are_dropped_at_the_limit(line: tuple[SerialLink, int]) -> None:
    link, far = line
    link._kernel_bytes_max = -1  # the kernel accepts nothing
    for number in range(200):
        link.send((2,), [b"bulk%03d" % number + b"x" * 200], 3)
    link.send((2,), [b"beat"], 0)
    assert link.dropped > 0 and link.wants_write
    link._kernel_bytes_max = 1 << 20
    link.flush()
    data = os.read(far, 300)
    assert b"beat" in data[:40]


def test_an_unusable_or_closed_device_is_reported(line: tuple[SerialLink, int]) -> None:
    link, _ = line
    with pytest.raises(LinkError, match="does not exist.*correct `devices`"):
        SerialLink("cable", 1, "/dev/quorate-no-such", 2, 9600).open()
    with pytest.raises(LinkError, match="not a serial line"):
        SerialLink("cable", 1, "/dev/null", 2, 9600).open()
    link.close()
    assert link.fileno() == -1
    assert "is closed" in (link.send((2,), [b"x"], 0) or "")


def test_a_hung_up_line_raises_for_the_engine_to_close_it() -> None:
    far, near = pty.openpty()
    link = SerialLink("cable", 1, os.ttyname(near), 2, 115_200)
    link.open()
    os.close(near)
    os.close(far)
    with pytest.raises(OSError):
        link.receive(10)
    link.close()
