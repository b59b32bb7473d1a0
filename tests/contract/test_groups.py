"""Test `quorate.group` on real engines of both kinds: agreed views and messages, a killed node, and misbehaving
clients.
"""

from __future__ import annotations

import asyncio
import os
import re
import select
import signal
import socket
import subprocess
import sys
from collections.abc import Awaitable, Callable, Iterator
from pathlib import Path

import pytest

from quorate import group as groups
from quorate.base import frames
from quorate.host import clock
from quorate.host.engine.local_socket import CONNECTIONS_MAX
from quorate.model.engine import applications, group
from quorate.model.engine import control as engine_control
from quorate.model.ids import SECOND
from tests.waiting import PATIENCE_SECONDS, async_until

from . import real_corosync
from .real_corosync import CorosyncCluster
from .real_engines import RealCluster

EXAMPLE = Path(__file__).parents[2] / "examples" / "replicated_counter.py"
_MISSING = real_corosync.missing()


@pytest.fixture(
    params=[
        "heartbeat",
        pytest.param("corosync", marks=[pytest.mark.skipif(bool(_MISSING), reason=_MISSING or "-")]),
    ]
)
def trio(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[RealCluster]:
    """Start three engines, each with a manager."""
    if request.param == "heartbeat":
        with RealCluster(tmp_path, 3, token_ms=1000) as cluster:
            cluster.start()
            yield cluster
        return
    corosync_cluster = CorosyncCluster(tmp_path, 3, 2000)  # a ring must not break because the machine is busy
    try:
        corosync_cluster.start()
        yield corosync_cluster
    finally:
        corosync_cluster.close()


@pytest.fixture
def lone(tmp_path: Path) -> Iterator[RealCluster]:
    with RealCluster(tmp_path, 1) as cluster:
        cluster.start()
        yield cluster


def run(cluster: RealCluster, scenario: Callable[[], Awaitable[None]], seconds: float = PATIENCE_SECONDS) -> None:
    """Run the scenario while the fake managers keep serving their engines."""

    async def managers() -> None:
        while True:
            cluster.turn(0)
            await asyncio.sleep(0.05)

    async def whole() -> None:
        manager_task = asyncio.create_task(managers())
        try:
            async with asyncio.timeout(seconds):
                await scenario()
        finally:
            manager_task.cancel()

    asyncio.run(whole())


async def until_members(member: groups.Group, *names: str) -> tuple[groups.View, list[bytes]]:
    """Receive until a view has exactly these members. Return it and the payloads that came before it."""
    payloads: list[bytes] = []
    while True:
        event = await member.receive()
        if isinstance(event, groups.Message):
            payloads.append(event.payload)
        elif event.members == names:
            return event, payloads


async def messages(member: groups.Group, count: int) -> list[tuple[str, bytes]]:
    received: list[tuple[str, bytes]] = []
    while len(received) < count:
        event = await member.receive()
        if isinstance(event, groups.Message):
            received.append((event.sender, event.payload))
    return received


def test_three_members_agree_and_go_on_when_one_is_killed(trio: RealCluster) -> None:
    async def scenario() -> None:
        members = [await groups.join("orders", config=node.config) for node in trio.nodes]
        assert [member.node for member in members] == ["n1", "n2", "n3"]
        for member in members:
            await until_members(member, "n1", "n2", "n3")
        texts = [[b"%d.%d" % (index, number) for number in range(30)] for index in range(3)]
        sending = [member.send(text) for member, own_texts in zip(members, texts, strict=True) for text in own_texts]
        await asyncio.gather(*sending)
        received = [await messages(member, 90) for member in members]
        assert received[0] == received[1] == received[2]
        for index, member in enumerate(members):
            assert [text for sender, text in received[0] if sender == member.node] == texts[index]
        trio.nodes[2].kill()
        with pytest.raises(groups.Ended, match="group orders: the engine of this node has stopped"):
            while True:
                await members[2].receive()
        views = [(await until_members(member, "n1", "n2"))[0] for member in members[:2]]
        assert views[0] == views[1] and views[0].together == ("n1", "n2")
        await asyncio.gather(*(member.send(b"after") for member in members[:2]))
        assert sorted(await messages(members[0], 2)) == [("n1", b"after"), ("n2", b"after")]
        await members[1].leave()
        view, _ = await until_members(members[0], "n1")
        assert view.together == ("n1",)
        with pytest.raises(groups.Ended, match="left"):
            await members[1].send(b"late")
        for member in members:
            await member.leave()

    run(trio, scenario)


def test_the_largest_message_arrives_intact_beside_manager_traffic(trio: RealCluster) -> None:
    async def scenario() -> None:
        one, two = [await groups.join("large", config=node.config) for node in trio.nodes[:2]]
        payload = os.urandom(applications.MESSAGE_BYTES_MAX)
        trio.nodes[0].submit(1, b"the manager's")
        await asyncio.gather(*(one.send(payload) for _ in range(20)))
        assert await messages(two, 20) == [("n1", payload)] * 20
        with pytest.raises(groups.MessageLost, match="split it"):
            await one.send(payload + b"x")
        await async_until(lambda: all(node.delivered for node in trio.nodes))
        assert [node.delivered for node in trio.nodes] == [[(1, b"the manager's")]] * 3
        await one.leave()
        await two.leave()

    run(trio, scenario)


def test_the_example_counters_agree_although_a_node_is_killed(trio: RealCluster, tmp_path: Path) -> None:
    outputs = [tmp_path / f"counter{node.number}" for node in trio.nodes]
    programs: list[subprocess.Popen[bytes]] = []

    def counts() -> list[list[tuple[str, str]]]:
        return [re.findall(r"counter (\d+) by (n\d)", output.read_text()) for output in outputs]

    def same_end() -> bool:
        one, two, _ = counts()
        return one[-5:] == two[-5:]

    def start_program(config: Path, output: Path) -> None:
        command = [sys.executable, str(EXAMPLE), "--config", str(config), "--add", "40", "--pause", "0.02"]
        with open(output, "wb") as file:
            programs.append(subprocess.Popen(command, stdout=file, stderr=file))

    async def scenario() -> None:
        for node, output in zip(trio.nodes, outputs, strict=True):
            start_program(node.config, output)
            await async_until(lambda node=node, output=output: f"by n{node.number}" in output.read_text())
        trio.nodes[2].kill()
        await async_until(lambda: all("done" in output.read_text() for output in outputs[:2]))
        await async_until(lambda: programs[2].poll() is not None and same_end())

    try:
        run(trio, scenario)
    finally:
        for program in programs:
            program.kill()
            program.wait()
    assert same_end(), "the same state at the same place"
    first = counts()[0]
    numbers = [int(number) for number, _ in first]
    assert numbers == list(range(numbers[0], numbers[0] + len(numbers))), "each adds one to what all know"
    assert sum(name == "n1" for _, name in first) >= 39 and "view n1 n2\n" in outputs[0].read_text()
    assert "the engine of this node has stopped" in outputs[2].read_text()


Dial = Callable[[], socket.socket]


@pytest.fixture
def dial(lone: RealCluster) -> Iterator[Dial]:
    """Yield a function that connects to the single engine. The connections are closed afterwards."""
    connections: list[socket.socket] = []

    def connect() -> socket.socket:
        connection = socket.socket(socket.AF_UNIX)
        connections.append(connection)
        connection.connect(str(lone.nodes[0].directory / "run" / "engine.sock"))
        connection.settimeout(PATIENCE_SECONDS)
        return connection

    yield connect
    for connection in connections:
        connection.close()


def ask(connection: socket.socket, request: applications.GroupRequest) -> None:
    connection.sendall(frames.frame(applications.encode(request)))


def told(cluster: RealCluster, connection: socket.socket) -> list[applications.GroupEvent]:
    """Return all events until the connection closes."""
    reader = frames.FrameReader(1 << 20)
    events: list[applications.GroupEvent] = []
    while data := connection.recv(1 << 20):
        events += [applications.decode_event(frame) for frame in reader.feed(data)]
        cluster.turn(0)
    return events


def test_a_program_that_does_not_read_is_cut_and_the_manager_goes_on(lone: RealCluster, dial: Dial) -> None:
    node = lone.nodes[0]
    slow, quick = dial(), dial()
    ask(slow, applications.GroupJoinRequest(name="slow"))
    ask(quick, applications.GroupJoinRequest(name="quick"))
    lone.until(lambda: bool(quick.recv(4096)))
    large = bytes(applications.MESSAGE_BYTES_MAX)
    slow.setblocking(False)
    token = 0
    waiting = memoryview(b"")
    end = clock.now() + int(PATIENCE_SECONDS * SECOND)
    while "program-ended" not in node.said():
        assert clock.now() < end
        try:
            for _ in range(20):
                if not waiting:
                    token += 1
                    waiting = memoryview(
                        frames.frame(applications.encode(applications.GroupSendRequest(token=token, payload=large)))
                    )
                waiting = waiting[slow.send(waiting) :]
        except BlockingIOError:
            pass
        node.submit(token, b"the manager's")
        lone.turn(0.01)
    assert "reads too slowly" in node.said()
    ask(quick, applications.GroupSendRequest(token=1, payload=b"still here"))
    lone.until(lambda: b"still here" in quick.recv(1 << 16))
    slow.setblocking(True)
    slow.settimeout(PATIENCE_SECONDS)
    last = told(lone, slow)[-1]
    assert isinstance(last, applications.GroupMembershipEnded) and "reads too slowly" in last.cause
    assert node.view is not None and node.view.members == (1,)
    assert {payload for _, payload in node.delivered} == {b"the manager's"}


@pytest.mark.parametrize(
    ("rude", "said"),
    [
        (b"\xff\xff\xff\xff", "a frame of"),
        (frames.frame(b"\xc1garbage"), "an invalid request"),
        (frames.frame(group.encode(group.SubmitRequest(token=1, payload=b"as a manager"))), "an invalid request"),
    ],
)
def test_a_client_that_sends_invalid_data_gets_an_error_and_is_disconnected(
    lone: RealCluster, dial: Dial, rude: bytes, said: str
) -> None:
    connection = dial()
    ask(connection, applications.GroupJoinRequest(name="rude"))
    lone.until(lambda: bool(connection.recv(4096)))
    connection.sendall(rude)
    (last,) = told(lone, connection)
    assert isinstance(last, applications.GroupMembershipEnded) and said in last.cause
    assert lone.nodes[0].view is not None and lone.nodes[0].connection is not None


@pytest.mark.skipif(os.geteuid() != 0, reason="being somebody else needs root")
def test_only_root_and_haclient_may_join_and_only_root_may_be_the_manager(lone: RealCluster) -> None:
    node = lone.nodes[0]
    path = node.directory / "run" / "engine.sock"
    mode = path.stat().st_mode & 0o777
    assert mode in (0o600, 0o660)
    path.chmod(0o666)  # as if the socket's permissions had let the user through
    for ancestor in (path, *path.parents):
        if not ancestor.stat().st_mode & 0o001 and ancestor.is_dir():
            ancestor.chmod(ancestor.stat().st_mode | 0o011)
    program = (
        "import os, socket, sys; os.setgroups([]); os.setgid(65534); os.setuid(65534)\n"
        "s = socket.socket(socket.AF_UNIX); s.settimeout(10); s.connect(sys.argv[1])\n"
        "try:\n    print(s.recv(1))\nexcept ConnectionError:\n    print(b'')\n"
    )
    result = subprocess.run(
        [sys.executable, "-c", program, str(path)], capture_output=True, text=True, timeout=PATIENCE_SECONDS
    )
    assert result.stdout.strip() == "b''", result.stderr
    lone.until(lambda: "client-refused" in node.said())
    assert node.view is not None


def test_without_an_engine_joining_says_so(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 1) as cluster:

        async def scenario() -> None:
            with pytest.raises(groups.Ended, match=r"no engine answers .*quorate run"):
                await groups.join("x", config=cluster.nodes[0].config)
            with pytest.raises(groups.Ended, match="there is no such file"):
                await groups.join("x", config=tmp_path / "none.toml")

        run(cluster, scenario)


def test_joining_waits_for_the_manager_and_membership_ends_with_it(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 1) as cluster:
        (node,) = cluster.nodes
        node.start()

        async def scenario() -> None:
            await asyncio.to_thread(node.connect)
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(0.3):
                    await groups.join("early", config=node.config)
            joining = asyncio.create_task(groups.join("early", config=node.config))
            await asyncio.sleep(0.2)
            node.send(group.JoinRequest(incarnation=5))
            member = await joining
            assert member.view.members == ("n1",)
            with pytest.raises(groups.Ended, match="another program on this node is in group early"):
                await groups.join("early", config=node.config)
            node.leave_socket()
            with pytest.raises(groups.Ended, match="the manager of this node is gone"):
                while True:
                    await member.receive()
            await member.leave()

        run(cluster, scenario)


def test_a_stopping_engine_notifies_its_clients(lone: RealCluster) -> None:
    async def scenario() -> None:
        member = await groups.join("last", config=lone.nodes[0].config)
        lone.nodes[0].signal(signal.SIGTERM)
        with pytest.raises(groups.Ended, match="the engine of this node has stopped"):
            while True:
                await member.receive()
        await member.leave()

    run(lone, scenario)


def test_an_operator_is_answered(lone: RealCluster, dial: Dial) -> None:
    connection = dial()
    connection.sendall(frames.frame(engine_control.encode(engine_control.KeyStatusRequest())))
    reader = frames.FrameReader(1 << 16)
    (frame,) = reader.feed(connection.recv(1 << 16))
    assert engine_control.decode_answer(frame)
    connection.close()
    lone.turn(0.1)
    assert lone.nodes[0].view is not None


def test_excess_idle_connections_are_closed_and_the_manager_continues(lone: RealCluster, dial: Dial) -> None:
    connections = [dial() for _ in range(2 * CONNECTIONS_MAX + 5)]
    lone.until(lambda: select.select(connections[-1:], [], [], 0)[0] != [])
    assert connections[-1].recv(1) == b""
    lone.nodes[0].submit(1, b"still here")
    lone.until(lambda: [payload for _, payload in lone.nodes[0].delivered] == [b"still here"])
    for connection in connections:
        connection.close()
    late = dial()
    ask(late, applications.GroupJoinRequest(name="late"))
    lone.until(lambda: select.select([late], [], [], 0)[0] != [])
    reader = frames.FrameReader(1 << 20)
    assert isinstance(applications.decode_event(reader.feed(late.recv(4096))[0]), applications.GroupView)


def test_a_blocked_client_that_exits_causes_no_busy_loop(lone: RealCluster, dial: Dial) -> None:
    """Unread data on a closed connection must not wake the engine again and again."""
    node = lone.nodes[0]
    node.send(group.LeaveRequest())  # nothing is delivered now, so whatever a client sends must wait
    waiting = dial()
    ask(waiting, applications.GroupJoinRequest(name="waiting"))
    waiting.setblocking(False)
    frame = frames.frame(applications.encode(applications.GroupSendRequest(token=1, payload=bytes(1000))))
    try:
        while True:
            waiting.send(frame)
    except BlockingIOError:
        pass
    waiting.close()
    assert node.process is not None
    before = processor_seconds(node.process.pid)
    for _ in range(10):
        lone.turn(0.05)
    assert processor_seconds(node.process.pid) - before < 0.25
    node.send(group.JoinRequest(incarnation=77))
    node.submit(1, b"still here")
    lone.until(lambda: b"still here" in [payload for _, payload in node.delivered])


def processor_seconds(process: int) -> float:
    words = Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split()
    return (int(words[11]) + int(words[12])) / os.sysconf("SC_CLK_TCK")


def test_a_client_that_receives_only_after_sending_does_not_deadlock(lone: RealCluster) -> None:
    """A client's messages come back to it. Those that it has not read yet must not block its next send."""

    async def scenario() -> None:
        async with await groups.join("later", config=lone.nodes[0].config) as member:
            for number in range(1500):
                await member.send(b"%d" % number)
            assert [text for _, text in await messages(member, 1500)] == [b"%d" % number for number in range(1500)]

    run(lone, scenario)


def test_a_client_that_never_receives_gets_an_error(lone: RealCluster) -> None:
    async def scenario() -> None:
        async with await groups.join("never", config=lone.nodes[0].config) as member:
            with pytest.raises(groups.Ended, match="wait to be received"):
                for _ in range(200):
                    await member.send(bytes(applications.MESSAGE_BYTES_MAX))

    run(lone, scenario)
