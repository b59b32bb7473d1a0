"""Rotate the key of three running engines. No member may be lost, and the old key must be refused at the end."""

from __future__ import annotations

import os
import signal
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate.cli.main import quorate
from quorate.host.engine.seal import PacketCipher
from quorate.model.engine import group, wire
from quorate.model.files import authkey
from tests.messages import has_message

from .real_engines import RealCluster, RealNode


def key_file(node: RealNode) -> Path:
    return node.directory / "authkey"


def keygen(node: RealNode, option: str) -> None:
    result = CliRunner().invoke(quorate, ["keygen", option, str(key_file(node))], standalone_mode=False)
    assert result.return_value == 0, result.output


def copy(cluster: RealCluster, *numbers: int) -> None:
    text = key_file(cluster.nodes[0]).read_text()
    for number in numbers:
        key_file(cluster.nodes[number - 1]).write_text(text)


def key(cluster: RealCluster, number: int, what: str) -> tuple[int, str]:
    """Run `quorate key`, and return its exit code and output."""
    cluster.turn(0)
    config = str(cluster.nodes[number - 1].config)
    result = CliRunner().invoke(quorate, ["key", what, "--config", config], standalone_mode=False)
    cluster.turn(0)
    return result.return_value, result.output


def refused_by(node: RealNode) -> set[int | None]:
    """Return the peers whose packets the node has refused because of their key epoch."""
    return {event.peer for event in node.events if isinstance(event, group.Diagnosis) and event.code == "key-epoch"}


def told(node: RealNode) -> group.KeyState | None:
    """Return the last key state that the node's manager has received."""
    states = [event for event in node.events if isinstance(event, group.KeyState)]
    return states[-1] if states else None


def views(cluster: RealCluster) -> list[int]:
    return [sum(isinstance(event, group.ViewChanged) for event in node.events) for node in cluster.nodes]


@pytest.fixture
def trio(tmp_path: Path) -> Iterator[RealCluster]:
    with RealCluster(tmp_path, 3, token_ms=3000) as cluster:
        cluster.start()
        yield cluster


def test_a_key_is_changed_without_losing_anybody(trio: RealCluster) -> None:
    before = views(trio)
    recorded = PacketCipher((trio.key,), trio.name, 2, 77).seal(0, wire.encode(wire.GoodBye("x")))
    keygen(trio.nodes[0], "--rotate")
    code, output = key(trio, 1, "reload")
    assert code == 0 and "sends with epoch 1 and accepts 2 and 1" in output
    trio.until(lambda: "epoch 2 has not been seen on it" in key(trio, 1, "status")[1])
    trio.until(lambda: "key-epoch" in trio.nodes[1].diagnoses)  # a node without the new key reports that too
    trio.until(lambda: told(trio.nodes[0]) == group.KeyState(newest_epoch=2, sending_epoch=1, lagging_nodes=(2, 3)))
    copy(trio, 2, 3)
    assert key(trio, 2, "reload")[0] == 0
    trio.until(lambda: told(trio.nodes[0]) == group.KeyState(newest_epoch=2, sending_epoch=1, lagging_nodes=(3,)))
    trio.nodes[2].signal(signal.SIGHUP)  # SIGHUP also reloads the key
    trio.until(lambda: all("sends with epoch 2" in key(trio, n, "status")[1].splitlines()[0] for n in (1, 2, 3)))
    trio.until(lambda: "quorate keygen --finish" in key(trio, 3, "status")[1])
    keygen(trio.nodes[0], "--finish")
    copy(trio, 2, 3)
    for number in (1, 2, 3):
        assert key(trio, number, "reload")[0] == 0
    trio.until(lambda: all("accepts 2\n" in key(trio, n, "status")[1] for n in (1, 2, 3)))
    trio.until(
        lambda: all(
            told(node) == group.KeyState(newest_epoch=2, sending_epoch=2, lagging_nodes=()) for node in trio.nodes
        )
    )
    for node in trio.nodes:
        node.submit(1, b"under the new key")
    trio.until(lambda: all(len(node.delivered) == 3 for node in trio.nodes))
    assert views(trio) == before, "nobody was lost on the way"
    # The old key is refused, both in a replayed packet and from a node that has no other key.
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as attacker:
        attacker.bind(("127.0.0.2", 0))
        attacker.sendto(recorded, ("127.0.0.1", trio.port))
        trio.until(lambda: 2 in refused_by(trio.nodes[0]))
    trio.nodes[2].kill()
    trio.nodes[2].events = []
    trio.until(lambda: trio.nodes[0].view is not None and trio.nodes[0].view.members == (1, 2))
    trio.configure(trio.nodes[2])
    trio.nodes[2].start()
    trio.nodes[2].connect()
    trio.nodes[2].send(group.JoinRequest(incarnation=9))
    trio.until(lambda: 3 in refused_by(trio.nodes[0]) and trio.nodes[2].view is not None)
    assert trio.nodes[2].view is not None and trio.nodes[2].view.members == (3,)
    assert trio.nodes[0].view is not None and trio.nodes[0].view.members == (1, 2)
    # The node rejoins once it gets the key file.
    copy(trio, 3)
    code, output = key(trio, 3, "reload")
    assert code == 0, output
    trio.until(lambda: trio.nodes[0].view is not None and trio.nodes[0].view.members == (1, 2, 3))


def test_a_file_that_cannot_be_used_leaves_the_running_keys(trio: RealCluster) -> None:
    before = views(trio)
    path = key_file(trio.nodes[0])
    keygen(trio.nodes[0], "--rotate")
    good = path.read_text()
    path.chmod(0o644)
    code, output = key(trio, 1, "reload")
    assert code == 78 and has_message(output, "keys.mode-open") and "the running keys stay in use" in output
    path.chmod(0o600)
    path.write_text(good[:-20])
    code, output = key(trio, 1, "reload")
    assert code == 78 and has_message(output, "keys.damaged")
    path.write_text(authkey.format_key_file([authkey.AuthKey(epoch=1, secret=os.urandom(32))]))
    code, output = key(trio, 1, "reload")
    assert code == 78 and "the key of epoch 1 differs from the one in use" in output
    path.unlink()
    trio.nodes[0].signal(signal.SIGHUP)
    trio.until(lambda: "keys-refused" in trio.nodes[0].said() and "there is no key file" in trio.nodes[0].said())
    assert "sends with epoch 1 and accepts 1" in key(trio, 1, "status")[1]
    path.write_text(good)
    path.chmod(0o600)
    keygen(trio.nodes[0], "--finish")  # too early: nobody else has it
    code, output = key(trio, 1, "reload")
    assert code == 78 and "no key in common" in output
    path.write_text(good)
    assert key(trio, 1, "reload")[0] == 0
    keygen(trio.nodes[0], "--finish")
    code, output = key(trio, 1, "reload")
    assert code == 78 and "n2 n3 has not got that key yet" in output
    for node in trio.nodes:
        node.submit(1, b"still here")
    trio.until(lambda: all(len(node.delivered) == 3 for node in trio.nodes))
    assert views(trio) == before


def test_a_node_with_a_different_key_rejoins_with_the_key_of_the_cluster(trio: RealCluster) -> None:
    """Somebody has run `quorate keygen` on that node again."""
    third = trio.nodes[2]
    third.kill()
    key_file(third).write_text(authkey.format_key_file([authkey.AuthKey(epoch=1, secret=os.urandom(32))]))
    third.start()
    third.connect()
    third.send(group.JoinRequest(incarnation=9))
    trio.until(lambda: "wrong-key" in trio.nodes[0].diagnoses and third.view is not None and third.view.members == (3,))
    copy(trio, 3)
    code, output = key(trio, 3, "reload")
    assert code == 0, output
    trio.until(lambda: trio.nodes[0].view is not None and trio.nodes[0].view.members == (1, 2, 3))


def test_an_engine_that_restarts_during_the_rotation_rejoins(trio: RealCluster) -> None:
    keygen(trio.nodes[0], "--rotate")
    copy(trio, 2, 3)
    for number in (1, 2, 3):
        key(trio, number, "reload")
    trio.until(lambda: all("sends with epoch 2" in key(trio, n, "status")[1].splitlines()[0] for n in (1, 2, 3)))
    trio.nodes[2].kill()
    keygen(trio.nodes[0], "--finish")
    copy(trio, 2)  # the third node still has both keys when it returns
    for number in (1, 2):
        assert key(trio, number, "reload")[0] == 0
    trio.until(lambda: all("accepts 2\n" in key(trio, n, "status")[1] for n in (1, 2)))
    trio.nodes[2].start()
    trio.nodes[2].connect()
    trio.nodes[2].send(group.JoinRequest(incarnation=9))
    trio.until(lambda: trio.nodes[0].view is not None and trio.nodes[0].view.members == (1, 2, 3))
