"""Tests of the engine's local socket under many clients. Programs of other users must never lock out root."""

from __future__ import annotations

import os
import select
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.base import frames
from quorate.core.groups.machine import GroupLayer
from quorate.host import clock
from quorate.host.engine.local_socket import CONNECTIONS_MAX, LocalSocket
from quorate.host.log import Log
from quorate.host.shared_memory.stamp import StampReader
from quorate.host.sockets import credentials, listen
from quorate.model.engine import applications, group
from quorate.model.engine import control as engine_control
from quorate.model.ids import SECOND, NodeId
from tests import hostile

STATUS = engine_control.KeyStatus(sending_epoch=1, accepted_epochs=(1,), peers=())


class Engine:
    """A stub of the engine process."""

    def on_manager_request(self, request: group.EngineRequest) -> None: ...

    def on_manager_gone(self, cause: str) -> None: ...

    def on_manager_back(self) -> None: ...

    def on_control_request(self, request: engine_control.ControlRequest) -> engine_control.ControlAnswer:
        return STATUS


class Place:
    """The engine's socket with an epoll loop. `user` is the UID that the kernel reports for the next connection."""

    def __init__(self, directory: Path) -> None:
        self.path = directory / "engine.sock"
        self.log = directory / "log"
        self.user = 0
        self.poll = select.epoll()
        layer = GroupLayer(NodeId(1), {NodeId(1): "n1"})
        stamp = StampReader(directory / "stamp")
        log = Log("n1", "engine", str(self.log))
        self.served = LocalSocket(self.poll, listen(self.path), stamp, 10 * SECOND, layer, Engine(), log)
        self.made: list[socket.socket] = []

    def turn(self) -> None:
        now = clock.now()
        for descriptor, _ in self.poll.poll(0):
            self.served.on_ready(descriptor, now)
        self.served.flush_output(now)

    def dial(self, user: int) -> socket.socket:
        self.user = user
        connection = socket.socket(socket.AF_UNIX)
        connection.connect(str(self.path))
        connection.setblocking(False)
        self.made.append(connection)
        self.turn()
        return connection

    def close(self) -> None:
        self.served.close()
        self.poll.close()
        for connection in self.made:
            connection.close()


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Place]:
    instance = Place(tmp_path)
    monkeypatch.setattr(credentials, "peer_of", lambda connection: (1, instance.user, instance.user))
    monkeypatch.setattr(credentials, "is_in_group", lambda connection, primary, group: primary in (4321, 4322))
    yield instance
    instance.close()


def received(connection: socket.socket) -> bytes | None:
    """Return the received data, or None if the connection is open but has none."""
    try:
        return connection.recv(4096)
    except BlockingIOError:
        return None
    except ConnectionResetError:
        return b""


def test_excess_connections_are_refused_and_root_is_still_served(place: Place) -> None:
    before = len(os.listdir("/proc/self/fd"))
    programs = [place.dial(4321) for _ in range(4 * CONNECTIONS_MAX)]
    assert all(received(program) is None for program in programs[:CONNECTIONS_MAX])
    refusal = received(programs[CONNECTIONS_MAX])
    assert refusal is not None and b"programs are connected" in refusal
    assert received(programs[-1]) == b""
    # The clients' descriptors, plus fewer in the engine.
    assert len(os.listdir("/proc/self/fd")) - before < (4 + 2) * CONNECTIONS_MAX
    operator = place.dial(0)
    operator.send(frames.frame(engine_control.encode(engine_control.KeyStatusRequest())))
    place.turn()
    place.turn()
    answer = received(operator)
    assert answer and engine_control.decode_answer(answer[frames.HEADER_BYTES :]) == STATUS


def test_programs_of_one_user_take_no_slots_from_another(place: Place) -> None:
    busy = [place.dial(4321) for _ in range(CONNECTIONS_MAX)]
    others = [place.dial(4322) for _ in range(3)]
    place.turn()
    assert [received(item) for item in others] == [None] * 3
    replies = [received(item) for item in busy]
    assert all(item is not None and b"programs are connected" in item for item in replies[:3]) and replies[3:] == [
        None
    ] * (CONNECTIONS_MAX - 3)


def test_a_user_outside_the_group_is_refused(place: Place) -> None:
    stranger = place.dial(1234)
    assert received(stranger) == b""
    assert "client-refused" in place.log.read_text()


JOIN = applications.encode(applications.GroupJoinRequest(name="g"))


@pytest.mark.parametrize("sent", [b"\xc1", hostile.deep(JOIN), hostile.no_text(JOIN, "name")], ids=range(3))
def test_an_invalid_request_is_answered_and_logged(place: Place, sent: bytes) -> None:
    """A client of another release learns why it is disconnected, and a hostile client cannot crash the engine."""
    program = place.dial(4321)
    program.send(frames.frame(sent))
    place.turn()
    place.turn()
    refusal = received(program)
    assert refusal
    last = applications.decode_event(refusal[frames.HEADER_BYTES :])
    assert isinstance(last, applications.GroupMembershipEnded) and "an invalid request" in last.cause
    assert "program-ended" in place.log.read_text()


def test_incomplete_requests_are_disconnected_and_idle_members_are_not(place: Place) -> None:
    silent, half, large, member = place.dial(4321), place.dial(4321), place.dial(0), place.dial(4321)
    half.send(frames.frame(b"x" * 100)[:50])
    large.send((1 << 20).to_bytes(4, "big") + bytes(60_000))
    member.send(frames.frame(applications.encode(applications.GroupJoinRequest(name="g"))))
    place.turn()
    assert received(large) is None
    large.send(bytes(30_000))
    place.turn()
    assert b"more than" in (received(large) or b"")  # only the manager may send this much
    place.served.check_deadlines(clock.now() + 20 * SECOND)
    place.turn()
    assert received(silent) is received(half) is None
    place.served.check_deadlines(clock.now() + 31 * SECOND)
    place.turn()
    for connection in (silent, half):
        assert b"did not complete a message in time" in (received(connection) or b"")
    assert b"ended" not in (received(member) or b"")


def test_a_manager_may_take_its_time(place: Place) -> None:
    manager = place.dial(0)
    manager.send(frames.frame(group.encode(group.EngineStatusRequest())) + frames.frame(b"x" * 100)[:50])
    place.turn()
    assert place.served.has_manager
    place.served.check_deadlines(clock.now() + 31 * SECOND)
    assert place.served.has_manager
