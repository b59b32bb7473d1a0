"""Tests of corosync-quorumtool, -cfgtool and -cmapctl on the embedded engine, and of when the real ones run.

tests/cluster/test_corosync_tools.py compares the output formats with the real commands.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.model.messages import protocol
from quorate.tools import pacemaker_commands
from quorate.tools.cluster import group_facts
from quorate.tools.invocation import capturing_invocation
from tests.unit.tools.fake_manager import FakeManager
from tests.waiting import PATIENCE_SECONDS

SETTINGS = """cluster = "test"
node = "node1"
engine = "heartbeat"
[quorum]
two_node = true
[[nodes]]
name = "node1"
id = 1
[[nodes]]
name = "node2"
id = 2
[[links]]
name = "net1"
kind = "udp"
port = 5405
addresses = { node1 = "192.0.2.1", node2 = "192.0.2.2" }
[[links]]
name = "cable"
kind = "serial"
devices = { node1 = "/dev/ttyS0", node2 = "/dev/ttyS1" }
"""


class Node:
    def __init__(self, place: Path) -> None:
        self.place = place
        self.file = place / "quorate.toml"
        self.file.write_text(SETTINGS)

    def run(self, name: str, *args: str) -> tuple[int, str, str]:
        call, out, err = capturing_invocation(
            name, *args, environ={"QUORATE_CONFIG": str(self.file), "QUORATE_RUN": str(self.place)}
        )
        call.wall_clock = lambda: 0.0
        return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()


@pytest.fixture
def node(tmp_path: Path) -> Node:
    return Node(tmp_path)


@pytest.fixture
def manager(tmp_path: Path) -> Iterator[FakeManager]:
    with FakeManager(str(tmp_path)) as fake:
        fake.links = (
            protocol.LinkState(peer="node2", link="net1", kind="udp", address="192.0.2.2:5405", up=True),
            protocol.LinkState(peer="node2", link="cable", kind="serial", address="/dev/ttyS0", up=False),
        )
        yield fake


def test_quorum_is_shown_in_the_format_of_corosync(node: Node, manager: FakeManager) -> None:
    code, out, _ = node.run("corosync-quorumtool", "-s")
    assert code == 0
    lines = out.splitlines()
    assert lines[:2] == ["Quorum information", "------------------"]
    assert "Quorum provider:  quorate" in lines
    assert "Node ID:          1" in lines
    assert "Quorate:          Yes" in lines
    assert "Quorum:           1  " in lines
    assert "Flags:            2Node Quorate WaitForAll " in lines
    assert lines[-2:] == ["         1          1 node1 (local)", "         2          1 node2"]
    assert node.run("corosync-quorumtool")[1] == out
    assert node.run("corosync-quorumtool", "-lip")[1] == (
        "\nMembership information\n----------------------\n    Nodeid      Votes    Qdevice Name\n"
        "         1          1         NR 192.0.2.1 (local)\n         2          1         NR 192.0.2.2\n"
    )


def test_links_are_shown_in_the_format_of_corosync(node: Node, manager: FakeManager) -> None:
    assert node.run("corosync-cfgtool", "-s") == (
        0,
        "Local node ID 1, transport heartbeat\nLINK ID 0 udp\n\taddr\t= 192.0.2.1\n\tstatus:\n"
        "\t\tnodeid:          1:\tlocalhost\n\t\tnodeid:          2:\tconnected\n"
        "LINK ID 1 serial\n\taddr\t= /dev/ttyS0\n\tstatus:\n"
        "\t\tnodeid:          1:\tlocalhost\n\t\tnodeid:          2:\tdisconnected\n",
        "",
    )
    assert "\tstatus\t= n1\n" in node.run("corosync-cfgtool", "-sb")[1]
    assert node.run("corosync-cfgtool", "-n")[1] == (
        "Local node ID 1, transport heartbeat\nnodeid: 2 reachable\n"
        "   LINK: 0 udp (192.0.2.1->192.0.2.2) enabled connected mtu: 1400\n"
        "   LINK: 1 serial (/dev/ttyS0->/dev/ttyS1) enabled mtu: 256\n\n"
    )
    assert node.run("corosync-cfgtool", "-a", "2")[1] == "192.0.2.2 /dev/ttyS1\n"
    assert node.run("corosync-cfgtool", "-a", "9")[0] == 1


def test_keys_are_shown_in_the_format_of_cmap(node: Node, manager: FakeManager) -> None:
    assert node.run("corosync-cmapctl", "-g", "totem.cluster_name")[1] == "totem.cluster_name (str) = test\n"
    assert node.run("corosync-cmapctl", "-q", "-g", "nodelist.node.1.nodeid")[1] == "2\n"
    code, out, err = node.run("corosync-cmapctl", "-g", "totem.token", "nope", "totem.version")
    assert (code, out, err) == (1, "totem.token (u32) = 6500\n", "Can't get key nope. Error CS_ERR_NOT_EXIST\n")
    assert node.run("corosync-cmapctl", "runtime.votequorum.this", "totem.v")[1] == (
        "runtime.votequorum.this_node_id (u32) = 1\ntotem.version (u32) = 2\n"
    )
    assert node.run("corosync-cmapctl", "nope.") == (1, "", "")
    listed = node.run("corosync-cmapctl")[1].splitlines()
    assert listed == sorted(listed)
    assert "stats.knet.node2.link1.connected (u8) = 0" in node.run("corosync-cmapctl", "-m", "stats")[1]


@pytest.mark.parametrize(
    ("argv", "error"),
    [
        (("corosync-quorumtool", "-s"), "Cannot initialize CMAP service\n"),
        (("corosync-cfgtool", "-s"), "quorate does not answer on this node. Check `systemctl status quorate`.\n"),
        (
            ("corosync-cmapctl",),
            "quorate does not answer on this node. Check `systemctl status quorate`. Error CS_ERR_LIBRARY\n",
        ),
    ],
)
def test_without_a_manager_they_fail_as_without_corosync(node: Node, argv: tuple[str, ...], error: str) -> None:
    assert node.run(*argv) == (1, "", error)


@pytest.mark.parametrize(
    "argv",
    [("corosync-quorumtool", "-e", "5"), ("corosync-cfgtool", "-R"), ("corosync-cmapctl", "-s", "a", "u8", "1")],
)
def test_modifying_commands_are_refused_with_a_message(node: Node, manager: FakeManager, argv: tuple[str, ...]) -> None:
    code, out, err = node.run(*argv)
    assert code == 1
    assert out == ""
    assert "embedded engine" in err


@pytest.mark.parametrize(
    "text", ["", SETTINGS.replace('"heartbeat"', '"corosync"').split('[[links]]\nname = "cable"')[0]]
)
def test_with_corosync_or_without_this_stack_the_real_command_answers(
    node: Node, manager: FakeManager, text: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    real = node.place / "real"
    real.write_text('#!/bin/sh\necho "real $*"; exit 2\n')
    real.chmod(0o755)
    monkeypatch.setattr(group_facts, "real_command_path", lambda name: str(real))
    if text:
        node.file.write_text(text)
    else:
        node.file.unlink()
    assert node.run("corosync-quorumtool", "-s") == (2, "real -s\n", "")


def test_a_script_of_the_same_name_is_not_the_real_command(tmp_path: Path) -> None:
    ours, theirs = tmp_path / "ours", tmp_path / "theirs"
    for place, content in ((ours, b"#!/bin/sh\n"), (theirs, b"\x7fELF...")):
        place.mkdir()
        (place / "corosync-cfgtool").write_bytes(content)
    assert group_facts.real_command_path("corosync-cfgtool", (str(ours),)) is None
    assert group_facts.real_command_path("corosync-cfgtool", (str(ours), str(theirs))) == str(
        theirs / "corosync-cfgtool"
    )


def test_a_real_command_that_watches_replaces_the_calling_process(node: Node) -> None:
    """`-m` and `-t` show changes until they are interrupted, so their output must not be buffered or time-limited."""
    real = node.place / "real"
    real.write_text('#!/bin/sh\necho "real $*"; exit 2\n')
    real.chmod(0o755)
    node.file.unlink()
    program = (
        "import sys\nfrom quorate.tools.cluster import group_facts\nfrom quorate.tools import invocation, pacemaker_commands\n"
        "group_facts.real_command_path = lambda name: sys.argv[1]\n"
        "group_facts.REAL_COMMAND_TIMEOUT_SECONDS = 0\n"
        "sys.exit(pacemaker_commands.execute(invocation.invocation_from_process('corosync-quorumtool', ['-m'])))\n"
    )
    environ = {**os.environ, "QUORATE_CONFIG": str(node.file)}
    done = subprocess.run(
        [sys.executable, "-c", program, str(real)],
        env=environ,
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
    )
    assert (done.returncode, done.stdout) == (2, "real -m\n"), done.stderr
    for name, args in (
        ("corosync-quorumtool", ["-m"]),
        ("corosync-cmapctl", ["-t", "totem."]),
        ("corosync-cmapctl", ["-bT", "x"]),
    ):
        assert pacemaker_commands.needs_caller_process(name, args, False)
    assert not pacemaker_commands.needs_caller_process(
        "corosync-quorumtool", ["-s"], False
    ) and not pacemaker_commands.needs_caller_process("corosync-cmapctl", ["-m", "stats"], False)


CANCEL_WAIT = ("corosync-cmapctl", "-s", "quorum.cancel_wait_for_all", "u8", "1")


def test_pcs_quorum_unblock_learns_whether_the_node_waits(node: Node, manager: FakeManager) -> None:
    query = ("corosync-cmapctl", "-qg", "runtime.votequorum.wait_for_all_status")
    manager.is_quorate = False
    assert node.run(*query) == (0, "1\n", "")
    manager.is_quorate = True
    assert node.run(*query) == (0, "0\n", "")
    assert node.run(*CANCEL_WAIT) == (0, "", "")


@pytest.mark.parametrize("argv", [CANCEL_WAIT, ("corosync-quorumtool", "-e", "1"), ("corosync-quorumtool", "-v", "2")])
def test_a_refused_override_of_quorum_names_the_way_out(
    node: Node, manager: FakeManager, argv: tuple[str, ...]
) -> None:
    manager.is_quorate = False
    code, _, err = node.run(*argv)
    assert code == 1
    assert "stonith_admin --confirm NODE" in err
