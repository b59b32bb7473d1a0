"""Tests of the check for a second receiver on a heartbeat port."""

import io
import socket
from pathlib import Path

from quorate.host.sockets import listening
from tests.ports import free_port


def bind_shared(port):
    receiver = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    listening.allow_port_sharing(receiver)
    receiver.bind(("127.0.0.1", port))
    return receiver


def test_a_second_receiver_divides_the_port():
    port = free_port()
    with bind_shared(port) as first, bind_shared(port):
        assert listening.has_other_receiver(first)


def test_a_socket_that_the_kernel_lists_twice_does_not_divide_its_port(monkeypatch):
    with bind_shared(free_port()) as receiver:
        table = Path("/proc/self/net/udp").read_text()
        monkeypatch.setattr(listening, "open", lambda *_, **__: io.StringIO(table * 2), raising=False)
        assert not listening.has_other_receiver(receiver)
