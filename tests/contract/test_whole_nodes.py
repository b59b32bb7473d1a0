"""Run complete nodes under `quorate run` on loopback. Any process may be killed, and a failed start is explained."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from quorate import group
from quorate.host.services.processes import read_process
from tests.ports import free_port
from tests.supervisors import kill_node
from tests.waiting import PATIENCE_SECONDS, until

from .real_engines import RealCluster, RealNode
from .whole_nodes_helpers import STALL_MS, WholeNode, logs_of


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[list[WholeNode]]:
    cluster = RealCluster(tmp_path, 3, token_ms=1000, stall_ms=STALL_MS)
    whole_nodes = [WholeNode(node) for node in cluster.nodes]
    yield whole_nodes
    for node in whole_nodes:
        if node.process is not None and node.process.poll() is None:
            kill_node(node.process)


def is_whole(nodes: list[WholeNode]) -> bool:
    """Return whether all nodes are quorate, synchronised and agreed on the DC."""
    statuses = [node.status() for node in nodes]
    return all(
        status is not None
        and status.quorate
        and status.dc is not None
        and status.dc == (statuses[0] and statuses[0].dc)
        and [facts.synced for facts in status.nodes] == [True] * len(nodes)
        for status in statuses
    )


def test_three_nodes_come_up_and_any_process_may_be_killed(nodes: list[WholeNode]) -> None:
    for node in nodes:
        node.start()
    until(lambda: is_whole(nodes), logs_of(nodes))
    victim = nodes[1]
    for name in ("quorated", "quorate-engine", "quorate-tools", "quorate-schedul"):
        until(lambda name=name: name in victim.children(), logs_of(nodes))  # type: ignore[misc]
        killed = victim.kill(name)
        until(lambda name=name, old=killed: victim.children().get(name, old) != old, logs_of(nodes))  # type: ignore[misc]
        until(lambda: is_whole(nodes), logs_of(nodes))
    assert "Traceback" not in victim.node.said()


def test_group_members_run_beside_the_manager_and_its_restart_ends_their_membership(
    nodes: list[WholeNode],
) -> None:
    for node in nodes:
        node.start()
    until(lambda: is_whole(nodes), logs_of(nodes))

    async def scenario() -> None:
        one, two = [await group.join("app", config=node.node.config) for node in nodes[:2]]
        await asyncio.gather(*(one.send(b"%d" % number) for number in range(200)))
        received: list[bytes] = []
        while len(received) < 200:
            event = await two.receive()
            received += [event.payload] if isinstance(event, group.Message) else []
        assert received == [b"%d" % number for number in range(200)]
        nodes[1].kill("quorated")
        with pytest.raises(group.Ended, match="the manager of this node is gone"):
            while True:
                await two.receive()
        again = await group.join("app", config=nodes[1].node.config)  # waits for the new manager
        assert again.view.members == ("n1", "n2") and again.view.together == ("n2",)
        await again.send(b"back")
        while (event := await one.receive()) != group.Message(sender="n2", payload=b"back", is_own=False):
            pass
        for member in (one, two, again):
            await member.leave()

    async def bounded() -> None:
        async with asyncio.timeout(PATIENCE_SECONDS):
            await scenario()

    asyncio.run(bounded())
    until(lambda: is_whole(nodes), logs_of(nodes))
    assert all("Traceback" not in node.node.said() for node in nodes)


def test_nodes_leave_cleanly_by_command_and_by_signal(nodes: list[WholeNode]) -> None:
    for node in nodes:
        node.start()
    until(lambda: is_whole(nodes), logs_of(nodes))
    command = [sys.executable, "-m", "quorate.cli.main", "stop", "--config", str(nodes[2].node.config)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    assert (result.returncode, result.stderr) == (0, "")
    assert nodes[2].process is not None and nodes[2].process.wait(PATIENCE_SECONDS) == 0
    first = nodes[0].status()
    assert first is not None and first.quorate and first.fences == ()
    assert nodes[1].process is not None
    nodes[1].process.send_signal(signal.SIGTERM)
    assert nodes[1].process.wait(PATIENCE_SECONDS) == 0
    result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    assert result.returncode == 1 and "nobody answers" in result.stderr


def test_a_killed_supervisor_leaves_the_node_to_the_next_one(nodes: list[WholeNode]) -> None:
    """Only the answer receiver dies with it, although changing its user clears its parent-death signal."""
    node = nodes[0]
    with node.node.config.open("a") as file:
        file.write(f'[alerts]\nanswer_listen = "127.0.0.1:{free_port()}"\n')
    node.start()
    until(lambda: "receiver of answers at" in node.node.said() and node.status() is not None, logs_of(nodes[:1]))
    until(lambda: len(node.children()) == 6, logs_of(nodes[:1]))
    children = node.children()
    assert "quorate-answers" in children and node.process is not None
    if os.geteuid() == 0:  # an attacker who compromises it gains no privileges
        process_status = dict(
            line.split(":\t", 1)
            for line in Path(f"/proc/{children['quorate-answers']}/status").read_text().splitlines()
        )
        assert (
            "0" not in process_status["Uid"].split() + process_status["Gid"].split()
            and not process_status["Groups"].split()
            and not int(process_status["CapPrm"], 16)
        )
    processes = {name: entry[0] for name, pid in children.items() if (entry := read_process(pid))}
    try:
        node.process.send_signal(signal.SIGKILL)
        node.process.wait()
        receiver = processes.pop("quorate-answers")
        until(lambda: not receiver.is_alive(), logs_of(nodes[:1]))
        assert node.status() is not None
        node.start()
        until(lambda: "quorate-answers" in node.children(), logs_of(nodes[:1]))
        assert len(node.children()) == 1 and all(process.is_alive() for process in processes.values())
        node.process.terminate()
        assert node.process.wait(PATIENCE_SECONDS) == 0
        until(lambda: not any(process.is_alive() for process in processes.values()), logs_of(nodes[:1]))
    finally:
        for process in processes.values():
            process.send_signal(signal.SIGKILL)


def test_a_port_in_use_ends_the_start_with_one_sentence(nodes: list[WholeNode]) -> None:
    node = nodes[0]
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as occupant:
        occupant.bind(("127.0.0.1", node.node.cluster.port))
        node.start()
        assert node.process is not None and node.process.wait(PATIENCE_SECONDS) == 78
    assert f"127.0.0.1 port {node.node.cluster.port} is in use by another program" in node.node.said()
    assert "Traceback" not in node.node.said()


def test_a_second_start_of_one_node_is_refused(nodes: list[WholeNode]) -> None:
    first, second = nodes[0], nodes[0].node
    first.start()
    until(lambda: first.status() is not None, logs_of(nodes[:1]))
    command = [sys.executable, "-m", "quorate.cli.main", "run", "--config", str(second.config)]
    result = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    assert result.returncode == 78
    assert "is already running here" in result.stderr and "Traceback" not in result.stderr
    assert first.process is not None and first.process.poll() is None


@pytest.mark.parametrize(
    ("spoil", "sentence"),
    [
        (lambda node: node.config.unlink(), "quorate init"),
        (lambda node: node.config.write_text("cluster = 5\n"), "cluster"),
        (lambda node: (node.directory / "authkey").chmod(0o644), "chmod 600"),
        (lambda node: (node.directory / "authkey").write_text("key 1 AAAA 00000000\n"), "quorate keygen"),
    ],
)
def test_a_bad_configuration_ends_the_start_with_sentences(
    nodes: list[WholeNode], spoil: Callable[[RealNode], object], sentence: str
) -> None:
    node = nodes[0]
    spoil(node.node)
    node.start()
    assert node.process is not None and node.process.wait(PATIENCE_SECONDS) == 78
    assert sentence in node.node.said() and "Traceback" not in node.node.said()
