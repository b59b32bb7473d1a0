"""The supervisor owns the listening sockets, so no port is free while a child or the supervisor is replaced."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from quorate.host.engine.adapters import LinkError
from quorate.host.engine.adapters.udp import UdpLink
from quorate.host.log import Log
from quorate.host.sockets.listening import CONSOLE_LISTENER, METRICS_LISTENER, read_socket_id
from quorate.supervisor.listeners import InheritedSocket, Listeners
from tests.ports import free_port

NEXT = """
import msgspec, os, sys
from pathlib import Path
from quorate.host.log import Log
from quorate.supervisor.listeners import InheritedSocket, Listeners
place = Path(sys.argv[1])
handed = msgspec.json.decode(sys.argv[2], type=tuple[InheritedSocket, ...])
listeners = Listeners(place, Log("n1", "supervisor", str(place / "log")), handed)
(each,) = listeners.sockets_for({"pages": handed[0].address}).values()
assert not os.get_inheritable(each.fileno())
print(listeners.bind_missing({"pages": handed[0].address}), each.accept()[0].recv(9))
"""


@pytest.fixture
def listeners(tmp_path: Path) -> Listeners:
    return Listeners(tmp_path, Log("n1", "supervisor", str(tmp_path / "log")))


def test_a_socket_and_its_name_stay_until_the_address_changes(listeners: Listeners, tmp_path: Path) -> None:
    first, second = {CONSOLE_LISTENER: ("127.0.0.1", free_port())}, {CONSOLE_LISTENER: ("127.0.0.1", free_port())}
    assert read_socket_id(tmp_path) == "" and listeners.bind_missing(first) == {CONSOLE_LISTENER}
    name = read_socket_id(tmp_path)
    assert name and listeners.bind_missing(first) == frozenset() and read_socket_id(tmp_path) == name
    assert listeners.bind_missing(second) == {CONSOLE_LISTENER} and read_socket_id(tmp_path) not in ("", name)
    listeners.close_all_except(())
    assert read_socket_id(tmp_path) == "" and listeners.sockets_for(second) == {}


def test_a_busy_port_is_logged_once_and_bound_when_it_is_free(listeners: Listeners, tmp_path: Path) -> None:
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))
        other.listen()
        wanted = {METRICS_LISTENER: ("127.0.0.1", other.getsockname()[1])}
        assert listeners.bind_missing(wanted) == listeners.bind_missing(wanted) == frozenset()
    assert listeners.bind_missing(wanted) == {METRICS_LISTENER}
    log = (tmp_path / "log").read_text()
    assert log.count("Address already in use") == 1 and f"port {wanted[METRICS_LISTENER][1]}" in log
    listeners.close_all_except(())


def test_the_next_supervisor_inherits_the_sockets(listeners: Listeners, tmp_path: Path) -> None:
    address = ("127.0.0.1", free_port())
    listeners.bind_missing({CONSOLE_LISTENER: address})
    handed = listeners.sockets_to_hand_over()
    assert handed == (InheritedSocket(name=CONSOLE_LISTENER, address=address, fd=handed[0].fd),)
    name = read_socket_id(tmp_path)
    with socket.create_connection(address) as visitor:
        visitor.sendall(b"meanwhile")
        listeners.sockets_for({CONSOLE_LISTENER: address})[CONSOLE_LISTENER].setblocking(True)
        os.set_inheritable(handed[0].fd, True)
        argv = [sys.executable, "-c", NEXT, str(tmp_path), msgspec.json.encode(handed).decode()]
        done = subprocess.run(argv, capture_output=True, text=True, close_fds=False, check=False)
    assert (done.stdout, done.stderr) == ("frozenset() b'meanwhile'\n", "") and read_socket_id(tmp_path) == name
    listeners.close_all_except(())


def test_the_port_of_heartbeats_is_kept_for_the_next_engine(listeners: Listeners) -> None:
    def engine() -> UdpLink:
        link = UdpLink("lan", 0, port, 1, {1: "127.0.0.5", 2: "127.0.0.6"})
        link.open()
        return link

    port = free_port()
    first = engine()
    with pytest.raises(LinkError, match="in use by another program"):
        engine()  # two engines would each receive only some of the packets
    listeners.reserve_heartbeat_ports({("127.0.0.5", port)})
    with socket.socket(type=socket.SOCK_DGRAM) as peer:
        peer.bind(("127.0.0.6", port))
        peer.connect(("127.0.0.5", port))
        for number in range(300):
            peer.send(b"%d" % number)
            assert os.read(first.fileno(), 99) == b"%d" % number, "the guard takes nothing"
        first.close()
        peer.send(b"x")
        with pytest.raises(ConnectionRefusedError):  # this is how a peer notices that the engine is gone
            while True:
                peer.send(b"x")
    with socket.socket(type=socket.SOCK_DGRAM) as other, pytest.raises(OSError, match="in use"):
        other.bind(("127.0.0.5", port))
    engine().close()
    listeners.reserve_heartbeat_ports(())
    with socket.socket(type=socket.SOCK_DGRAM) as other:
        other.bind(("127.0.0.5", port))
