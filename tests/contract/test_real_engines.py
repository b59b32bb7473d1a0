"""Test what only real processes and sockets can show of the embedded engine. The contract suite runs separately."""

from __future__ import annotations

import os
import pty
import select
import signal
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.host import clock
from quorate.host.engine.seal import PacketCipher
from quorate.model.engine import group, wire
from quorate.model.files import authkey
from quorate.model.ids import MILLISECOND
from tests.waiting import PATIENCE_SECONDS

from .engine_contract_cases import silences
from .real_engines import RealCluster, RealNode


def members(cluster: RealCluster, *numbers: int) -> bool:
    return all(
        node.view is not None and node.view.members == numbers for node in cluster.nodes if node.number in numbers
    )


def views_of(node: RealNode) -> list[group.View]:
    return [event.view for event in node.events if isinstance(event, group.ViewChanged)]


def test_three_engines_deliver_in_one_order_and_a_large_message_whole(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 3, token_ms=5000) as cluster:
        cluster.start()
        large = os.urandom(3_000_000)
        for token in range(100):
            for node in cluster.nodes:
                node.submit(token, b"%d.%d" % (node.number, token))
        cluster.nodes[2].submit(100, large)
        cluster.until(lambda: all(len(node.delivered) == 301 for node in cluster.nodes))
        first, second, third = (node.delivered for node in cluster.nodes)
        assert first == second == third
        assert (3, large) in first


def test_sixteen_engines_lose_one_and_keep_one_delivery_order(tmp_path: Path) -> None:
    """One engine is killed while messages are in flight. The other fifteen must not consider anybody else lost."""
    with RealCluster(tmp_path, 16, token_ms=3000) as cluster:
        cluster.start()
        for token in range(10):
            for node in cluster.nodes:
                node.submit(token, b"%d.%d" % (node.number, token))
        cluster.until(lambda: all(len(node.delivered) == 160 for node in cluster.nodes))
        for node in cluster.nodes:
            node.submit(10, b"%d.10" % node.number)
        *others, victim = cluster.nodes
        views = [len(views_of(node)) for node in others]
        victim.kill()
        remaining = tuple(node.number for node in others)
        cluster.until(lambda: members(cluster, *remaining))
        assert [len(views_of(node)) for node in others] == [count + 1 for count in views]
        for node in others:
            node.submit(11, b"%d.11" % node.number)
        submitted = [[(node.number, b"%d.%d" % (node.number, token)) for token in range(12)] for node in others]
        cluster.until(lambda: all(set(own) <= set(node.delivered) for node, own in zip(others, submitted, strict=True)))
        cluster.until(lambda: len({len(node.delivered) for node in others}) == 1)
        assert len({tuple(node.delivered) for node in others}) == 1
        assert set().union(*(node.diagnoses for node in others)) <= {"paused"}  # A busy machine does pause them.


def test_three_engines_on_a_broadcast_link(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 3, kind="broadcast") as cluster:
        cluster.start()
        for node in cluster.nodes:
            node.submit(1, b"from %d" % node.number)
        cluster.until(lambda: all(len(node.delivered) == 3 for node in cluster.nodes))
        cluster.nodes[0].kill()
        cluster.until(lambda: members(cluster, 2, 3))
        assert cluster.nodes[1].diagnoses <= {"paused"}, "nobody minds what comes back to its sender"


def test_a_manager_that_dies_leaves_the_members_while_its_node_stays(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 3) as cluster:
        cluster.start()
        cluster.nodes[1].leave_socket()
        cluster.until(lambda: members(cluster, 1, 3))
        view = cluster.nodes[0].view
        assert view is not None and view.nodes == (1, 2, 3)
        cluster.nodes[1].connect()
        cluster.nodes[1].send(group.JoinRequest(incarnation=2000))
        cluster.until(lambda: members(cluster, 1, 2, 3))


def test_a_manager_with_an_old_liveness_timestamp_is_absent_until_it_rejoins(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 2, stall_ms=5_000) as cluster:
        cluster.start()
        node = cluster.nodes[0]
        node.is_stamping = False
        cluster.until(lambda: members(cluster, 2))
        node.is_stamping = True
        cluster.until(lambda: any(isinstance(event, group.EngineDied) for event in node.events))
        node.send(group.JoinRequest(incarnation=1001))
        cluster.until(lambda: members(cluster, 1, 2))
        view = cluster.nodes[1].view
        assert view is not None and (view.nodes, view.members) == ((1, 2), (1, 2))


def test_a_killed_engine_is_lost_after_the_token_and_comes_back(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 3) as cluster:
        cluster.start()
        started_at = clock.now()
        cluster.nodes[0].kill()
        cluster.until(lambda: members(cluster, 2, 3))
        assert clock.now() - started_at > 0.8 * cluster.token_ms * MILLISECOND
        cluster.nodes[0].start()
        cluster.nodes[0].connect()
        cluster.nodes[0].send(group.JoinRequest(incarnation=3000))
        cluster.until(lambda: members(cluster, 1, 2, 3))


def test_a_paused_engine_accuses_nobody_and_rejoins(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 3) as cluster:
        cluster.start()
        sleeper = cluster.nodes[0]
        sleeper.signal(signal.SIGSTOP)
        cluster.until(lambda: members(cluster, 2, 3))
        seen = len(sleeper.events)
        sleeper.signal(signal.SIGCONT)
        cluster.until(lambda: members(cluster, 1, 2, 3))
        views = [event.view for event in sleeper.events[seen:] if isinstance(event, group.ViewChanged)]
        assert all(1 in view.nodes and len(view.nodes) > 1 for view in views)


def test_a_terminated_engine_announces_that_it_leaves(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 2, token_ms=2000) as cluster:
        cluster.start()
        cluster.nodes[0].signal(signal.SIGTERM)
        cluster.until(lambda: members(cluster, 2))
        assert not silences(cluster.nodes[1].events), "it was told, not waited for"
        assert cluster.nodes[0].process is not None and cluster.nodes[0].process.wait(PATIENCE_SECONDS) == 0


def test_an_attackers_packets_are_told_and_change_nothing(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 2) as cluster:
        cluster.start()
        view = cluster.nodes[0].view
        target = ("127.0.0.1", cluster.port)
        wrong = authkey.AuthKey(epoch=1, secret=bytes(32))
        packet = wire.encode(wire.GoodBye("x"))
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as attacker:
            attacker.bind(("127.0.0.9", 0))
            attacker.sendto(b"garbage", target)
            attacker.sendto(os.urandom(100), target)
            attacker.sendto(PacketCipher((cluster.key,), "other", 2, 5).seal(0, packet), target)
            attacker.sendto(PacketCipher((cluster.key,), cluster.name, 1, 5).seal(0, packet), target)
            attacker.sendto(PacketCipher((wrong,), cluster.name, 1, 6).seal(0, packet), target)
            expected = {"garbage", "foreign-cluster", "unknown-node", "address-mismatch", "duplicate-id", "wrong-key"}

            def insists() -> bool:
                """Resend two packets that a node reports only if they persist, as they could precede a
                settings change.
                """
                for claimed in (2, 77):
                    attacker.sendto(PacketCipher((cluster.key,), cluster.name, claimed, 5).seal(0, packet), target)
                return cluster.nodes[0].diagnoses >= expected

            cluster.until(insists)
        for node in cluster.nodes:
            node.submit(1, b"still here")
        cluster.until(lambda: all(len(node.delivered) == 2 for node in cluster.nodes))
        assert cluster.nodes[0].view == view


LATER_RELEASE = """
import importlib.util, sys
found = importlib.util.find_spec("quorate.model.engine.wire")
module = importlib.util.module_from_spec(found)
text = open(found.origin).read()
for line in ("VERSION_OLDEST: Final = 1", "VERSION_NEWEST: Final = 2"):
    assert line in text
    text = text.replace(line, line[:-1] + "3")
sys.modules[found.name] = sys.modules["quorate.model.engine"].wire = module
exec(compile(text, found.origin, "exec"), module.__dict__)
from quorate.host.engine import heartbeat as engine
sys.exit(engine.main(sys.argv[1:]))
"""


def test_a_node_of_a_release_that_shares_no_version_is_named_on_both_sides(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 3) as cluster:
        *old, new = cluster.nodes
        new.program = ["-c", LATER_RELEASE]
        for node in cluster.nodes:
            node.start()
        for node in cluster.nodes:
            node.connect()
            node.send(group.JoinRequest(incarnation=1000 + node.number))
        cluster.until(lambda: members(cluster, 1, 2) and all("version" in node.diagnoses for node in cluster.nodes))
        assert new.view is None or new.view.members == (3,)


def test_a_node_with_another_key_is_named(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 3) as cluster:
        cluster.configure(cluster.nodes[2], key=authkey.AuthKey(epoch=1, secret=bytes(32)))
        for node in cluster.nodes:
            node.start()
            node.connect()
            node.send(group.JoinRequest(incarnation=node.number))
        cluster.until(lambda: members(cluster, 1, 2) and "wrong-key" in cluster.nodes[0].diagnoses)
        view = cluster.nodes[2].view
        assert view is None or view.nodes == (3,)


@pytest.mark.parametrize(
    ("fault", "sentence"),
    [
        ("port", "is in use by another program"),
        ("key-mode", "chmod 600"),
        ("no-key", "quorate keygen"),
        ("toml", "token_ms"),
    ],
)
def test_a_failed_start_is_explained_in_one_sentence(tmp_path: Path, fault: str, sentence: str) -> None:
    with RealCluster(tmp_path, 1) as cluster, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as occupant:
        (node,) = cluster.nodes
        if fault == "port":
            occupant.bind(("127.0.0.1", cluster.port))
        elif fault == "key-mode":
            (node.directory / "authkey").chmod(0o644)
        elif fault == "no-key":
            (node.directory / "authkey").unlink()
        else:
            node.config.write_text(node.config.read_text().replace("token_ms = 500", "token_ms = 5"))
        node.start()
        assert node.process is not None and node.process.wait(PATIENCE_SECONDS) == 78
        assert sentence in node.said() and "Traceback" not in node.said()


def test_engines_start_with_the_link_that_works_and_open_a_device_that_comes_later(
    tmp_path: Path, cable: Cable
) -> None:
    devices = (tmp_path / "late-line", tmp_path / "other-line")
    devices[1].symlink_to(cable.devices[1])
    with RealCluster(tmp_path, 2, devices=(str(devices[0]), str(devices[1]))) as cluster:
        cluster.start()
        late = cluster.nodes[0]
        assert "late-line does not exist" in late.said()
        devices[0].symlink_to(cable.devices[0])
        cluster.until(lambda: "link-open" in late.said())


@pytest.mark.namespaces
@pytest.mark.skipif(os.geteuid() != 0, reason="a network namespace needs root")
@pytest.mark.parametrize("by", ["udp", "multicast", "multicast6"])
def test_an_address_that_vanishes_is_a_fault_of_its_link_and_heals(tmp_path: Path, by: str) -> None:
    program = Path(__file__).with_name("vanishing_address.py")
    command = ["unshare", "--net", sys.executable, str(program), str(tmp_path), by]
    result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    assert result.returncode == 0, result.stderr


class Cable:
    """Two pseudo-terminals whose masters are connected. Closing the cable hangs up both."""

    def __init__(self) -> None:
        self._masters, slaves = zip(*(pty.openpty() for _ in range(2)), strict=True)
        self.devices = (os.ttyname(slaves[0]), os.ttyname(slaves[1]))
        self._slaves = slaves  # kept open, so that a node that closes its end does not hang the line up
        self._stop, self._stopper = os.pipe()
        self._thread = threading.Thread(target=self._carry, daemon=True)
        self._thread.start()

    def _carry(self) -> None:
        one, two = self._masters
        while True:
            ready, _, _ = select.select([one, two, self._stop], [], [])
            if self._stop in ready:
                return
            for source, sink in ((one, two), (two, one)):
                if source in ready:
                    os.write(sink, os.read(source, 4096))

    def close(self) -> None:
        os.write(self._stopper, b"x")
        self._thread.join()
        for descriptor in (*self._masters, *self._slaves, self._stop, self._stopper):
            os.close(descriptor)


@pytest.fixture
def cable() -> Iterator[Cable]:
    cable = Cable()
    yield cable
    cable.close()


def test_two_nodes_on_a_serial_line_alone_form_a_group(tmp_path: Path, cable: Cable) -> None:
    with RealCluster(tmp_path, 2, devices=cable.devices, udp=False, token_ms=1000) as cluster:
        cluster.start()
        for token in range(5):
            cluster.nodes[token % 2].submit(token, b"small operation %d" % token + b"x" * 300)
        cluster.until(lambda: all(len(node.delivered) == 5 for node in cluster.nodes))
        assert cluster.nodes[0].delivered == cluster.nodes[1].delivered


def test_a_peer_with_another_protocol_is_named(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 2) as cluster:
        node = cluster.nodes[0]
        node.start()
        node.connect()
        node.send(group.JoinRequest(incarnation=1))
        with (
            socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as other,
            socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as anybody,
        ):
            other.bind(("127.0.0.2", cluster.port))
            cluster.until(lambda: node.view is not None)
            anybody.bind(("127.0.0.9", 0))

            def is_named() -> bool:
                """Send again, as another engine would, because a single datagram can be lost."""
                other.sendto(os.urandom(120).replace(b"Q", b"K"), ("127.0.0.1", cluster.port))
                anybody.sendto(b"K" * 120, ("127.0.0.1", cluster.port))
                return {"other-engine", "garbage"} <= node.diagnoses

            cluster.until(is_named)
        diagnoses = [event for event in node.events if isinstance(event, group.Diagnosis)]
        assert {event.peer for event in diagnoses if event.code == "other-engine"} == {2}
        assert {event.peer for event in diagnoses if event.code == "garbage"} == {None}
