"""Tests of the agent together with the keeper: exit codes, bad parameters and keeper restarts.

The kernel is faked with directories.
"""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
import threading
import time
import xml.etree.ElementTree as ElementTree
from pathlib import Path

import pytest

from quorate.host import clock
from quorate.model.ids import SECOND
from quorate.storage.volume_export import requests
from quorate.storage.volume_export.keeper import with_default_addresses
from quorate.storage.volume_export.requests import HolderReply, Volume
from quorate.storage.volume_export.system import ExportStepFailed
from tests.waiting import PATIENCE_SECONDS, until

from .keeper_helpers import AGENT, Node, node  # noqa: F401 - fixtures


def test_the_life_of_a_front(node: Node) -> None:  # noqa: F811
    assert node.agent("monitor") == (7, "") and node.agent("stop") == (0, "")
    node.start_keeper()
    assert (node.run / "fronts/socket").stat().st_mode & 0o777 == 0o600
    assert node.agent("start") == (0, "")
    code, reason = node.agent("promote")
    assert code == 1 and reason == "the volume vmd11-lun is not active on this node"
    node.system.add_block("dm-5", mapped="vmd11-lun")
    node.system.add_block("253:5", mapped="vmd11-lun")
    assert node.agent("promote") == (0, "") and node.agent("monitor") == (8, "")
    assert node.agent("demote") == (0, "") and node.agent("monitor")[0] == 0
    assert node.agent("stop", serial="wrong") == (0, "")
    node.keeper.join(PATIENCE_SECONDS)
    assert not node.keeper.is_alive() and os.listdir(node.run / "fronts") == []


def test_a_known_front_needs_one_request_and_most_notifications_none(
    node: Node,  # noqa: F811
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(
        "quorate.storage.volume_export.keeper.IDLE_EXIT_DELAY_NS", PATIENCE_SECONDS * SECOND
    )  # the next action may come late
    node.start_keeper()
    assert node.agent("monitor", serial="wrong")[0] == 6  # the front is unknown, so the full request is sent
    assert node.agent("start") == (0, "")
    assert node.agent("monitor", serial="wrong") == (0, "")
    # A value that would need escaping in JSON falls back to the full agent.
    assert node.agent("monitor", CRM_meta_notify_inactive_resource='"') == (
        0,
        "",
    )
    notification = {
        "CRM_meta_notify_type": "post",
        "CRM_meta_notify_operation": "promote",
        "CRM_meta_notify_promote_uname": "c2",
    }
    assert node.agent("notify", **notification) == (0, "")
    for name, value in {"type": "pre", "operation": "demote", "promote_uname": "c1 c2"}.items():
        assert node.agent("notify", **{**notification, f"CRM_meta_notify_{name}": value, "set": ""}) == (0, "")


@pytest.mark.parametrize("answer", [b'{"code":1,"reason":"this node stood still"}\n', b""])
def test_a_promotion_that_was_refused_is_not_asked_for_again(node: Node, answer: bytes) -> None:  # noqa: F811
    """The keeper would grant a second request."""
    actions: list[str] = []

    def keeper() -> None:
        while True:
            connection, _ = listener.accept()
            with connection:
                actions.append(json.loads(connection.recv(65536))["action"])
                connection.sendall(answer)

    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(node.run / "fronts/socket"))
        listener.listen()
        threading.Thread(target=keeper, daemon=True).start()
        reason = "this node stood still" if answer else "the keeper of the fronts ended before it had answered"
        assert node.agent("promote") == (1, reason)
    assert actions == ["promote"]


def test_the_command_starts_a_keeper_that_exits_by_itself(node: Node) -> None:  # noqa: F811
    """The keeper runs in the background, and a second start finds the first one."""
    environment = {**os.environ, "QUORATE_RUN": str(node.run)}
    for _ in range(2):
        subprocess.run(
            [sys.executable, "-m", "quorate.cli.main", "fronts"], env=environment, check=True, timeout=PATIENCE_SECONDS
        )
        assert (node.run / "fronts/socket").exists()
    assert node.agent("monitor") == (7, "")
    until(lambda: not (node.run / "fronts/socket").exists())


def test_a_keeper_waits_for_the_slow_agent_that_has_started_it(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:  # noqa: F811
    late = 0
    now = clock.now
    monkeypatch.setattr(clock, "now", lambda: now() + late)
    node.start_keeper()
    late = 20 * SECOND
    assert node.agent("start") == (0, "") and node.agent("stop") == (0, "")
    node.keeper.join(PATIENCE_SECONDS)
    assert not node.keeper.is_alive()


def test_a_keeper_does_not_exit_before_the_last_agent_has_its_reply(
    node: Node,  # noqa: F811
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """A stop may take longer than the idle timeout of a keeper without fronts."""
    sent: list[object] = []

    def encode(value: object) -> bytes:
        if isinstance(value, HolderReply):
            time.sleep(0.5)
            sent.append(value)
        return requests.encode(value)

    node.start_keeper()
    assert node.agent("start") == (0, "")
    monkeypatch.setattr("quorate.storage.volume_export.keeper.IDLE_EXIT_DELAY_NS", 0)
    monkeypatch.setattr("quorate.storage.volume_export.keeper.encode", encode)
    stop = threading.Thread(target=node.agent, args=("stop",))
    stop.start()
    node.keeper.join(PATIENCE_SECONDS)
    assert sent == [HolderReply(code=0)]
    stop.join()


@pytest.mark.parametrize("inner", ["c1:10.1.0.1;../../../../evil:10.1.0.2", "c1:10.1.0.1;..:10.1.0.2"])
def test_a_node_name_cannot_escape_into_a_path(node: Node, tmp_path: Path, inner: str) -> None:  # noqa: F811
    node.start_keeper()
    code, reason = node.agent("start", inner=inner)
    assert code == 1 and "is not a name that the kernel accepts" in reason
    assert not list(tmp_path.rglob("evil")) and not list((node.run / "fronts").glob("*.front"))


@pytest.mark.parametrize(
    ("given", "said"),
    [
        ({"set": ""}, "the parameter set is missing"),
        ({"set": "md-1"}, "set='md-1': a letter, then letters, digits and _"),
        ({"serial": "abc"}, "8 to 32 hexadecimal digits"),
        ({"portals": "c1:10.0.0.300"}, "'10.0.0.300' is no IP address"),
        ({"portals": "c1"}, "give each node once"),
        ({"portals": "c1:10.1.0.1:3261"}, "is in portals and in inner"),
        ({"inner": "c1:10.1.0.1"}, "one address for each of the controllers"),
        ({"hold_limit": "0"}, "a number of seconds from 5 to 300"),
        ({"client_silence": "900ms"}, "a number of seconds from 1 to 60"),
        ({"client_silence": "2m"}, "a number of seconds from 1 to 60"),
        ({"target": "disk"}, "a name such as iqn."),
    ],
)
def test_a_wrong_parameter_is_one_sentence(node: Node, given: dict[str, str], said: str) -> None:  # noqa: F811
    code, reason = node.agent("validate-all", **given)
    assert code == 6 and said in reason and "\n" not in reason


def test_the_clone_requirements_are_validated(node: Node) -> None:  # noqa: F811
    assert node.agent("validate-all", inner="c1:fd00::1;c2:[fd00::2]:3300") == (0, "")
    assert node.agent("validate-all", client_silence="1500ms", hold_limit="20s") == (0, "")
    assert "notify=true" in node.agent("start", CRM_meta_notify="false")[1]
    assert "promotable" in node.agent("start", CRM_meta_promoted_max="")[1]
    assert node.agent("dance")[0] == 3


def test_metadata() -> None:
    done = subprocess.run([AGENT, "meta-data"], capture_output=True, check=True)
    root = ElementTree.fromstring(done.stdout)
    assert {element.get("name") for element in root.iter("parameter") if element.get("required") == "1"} == {
        "set",
        "volume",
        "serial",
    }
    assert {"promote", "demote", "notify"} <= {element.get("name") for element in root.iter("action")}


def test_addresses_come_from_the_settings_where_none_are_given(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("QUORATE_CONFIG", str(tmp_path / "none.toml"))
    with pytest.raises(ExportStepFailed, match="give them with inner="):
        with_default_addresses(Volume(raid_set="md11", volume="lun"), "c1")
    with pytest.raises(ExportStepFailed, match="no address of c3"):
        with_default_addresses(Volume(raid_set="md11", volume="lun", peer_portals={"c1": "10.1.0.1:3261"}), "c3")
    known = with_default_addresses(Volume(raid_set="md11", volume="lun", peer_portals={"c1": "10.1.0.1:3261"}), "c1")
    assert known.portals == {"c1": ("0.0.0.0:3260",)}
