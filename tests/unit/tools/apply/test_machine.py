"""Tests of `quorate apply --local`: the quorate.toml of a new machine, and a member's node-local keys."""

from __future__ import annotations

import pytest

from quorate.tools.node.node_files import read_settings
from tests.messages import has_message
from tests.ports import free_port

from .desk import SETTINGS, WEB, Desk, document

LOCAL = ("--local", "--node", "node2")


@pytest.fixture
def settings(desk: Desk) -> str:
    port = free_port()
    home = desk.shell.directory
    return f'state_dir = "{home}/state"\nkey_file = "{home}/key"\n{SETTINGS}port = {port}\n'


def has_joined(desk: Desk) -> None:
    (desk.shell.directory / "state").mkdir()
    (desk.shell.directory / "state" / "settings").touch()


def test_a_new_machine_gets_the_whole_file(desk: Desk, settings: str) -> None:
    assert desk.told(document(settings=settings), "--check", *LOCAL)["exit_code"] == 2 and not desk.config.exists()
    result = desk.applied(document(settings=settings), *LOCAL)["machine"]
    assert (result["node"], result["has_key"], result["has_joined"], result["is_running"]) == (
        "node2",
        False,
        False,
        False,
    )
    desk.applied(
        document(settings="token_ms = 2000\n" + settings.replace("[quorum]\ntwo_node = true\n", "")), "--local"
    )
    written = read_settings(desk.config)
    assert (written.node, written.token_ms, written.quorum.two_node) == ("node2", 2000, False)


def test_a_member_gets_only_its_own_keys(desk: Desk, settings: str) -> None:
    desk.applied(document(settings=settings), *LOCAL)
    desk.config.write_text("# by hand\nmanager_stall_ms = 20000\n" + desk.config.read_text())
    has_joined(desk)
    assert desk.unchanged(document(settings="token_ms = 2000\n" + settings), "--local")["machine"]["has_joined"]
    desk.applied(
        document(settings=f'log_file = "/var/log/q"\n{settings}[console]\nlisten = "127.0.0.1:8443"\n'), "--local"
    )
    written = read_settings(desk.config)
    assert (written.log_file, written.manager_stall_ms, written.console.is_enabled) == ("/var/log/q", 20000, True)
    assert desk.config.read_text().startswith("# by hand\n")


def test_changes_that_would_damage_a_member_are_refused(desk: Desk, settings: str) -> None:
    desk.applied(document(settings=settings), *LOCAL)
    has_joined(desk)
    assert "is for the cluster shop" in desk.refused(document(settings=settings.replace('"test"', '"shop"')), "--local")
    assert "is the node node2, not node1" in desk.refused(document(settings=settings), "--local", "--node", "node1")
    assert "state_dir or key_file" in desk.refused(document(settings=settings.replace('/state"', '/other"')), "--local")
    assert "watchdog" in desk.refused(document(settings=settings + '[watchdog]\ndevice = "/dev/absent"\n'), "--local")


def test_a_new_machine_must_fit(desk: Desk, settings: str) -> None:
    assert "name its node with --node" in desk.refused(document(settings=settings), "--local")
    assert has_message(
        desk.refused(document(settings=settings), "--local", "--node", "node3"), "detector.no-node", node="node3"
    )
    assert "no such agent; did you mean Dummy?" in desk.refused(
        document(WEB.replace("Dummy", "Dumy"), settings=settings), *LOCAL
    )
    assert "has no settings for this machine" in desk.refused(document(), *LOCAL)
