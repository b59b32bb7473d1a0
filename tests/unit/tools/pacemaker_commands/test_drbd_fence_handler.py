"""Tests of the commands that DRBD's crm-fence-peer scripts use to decide whether the peer is alive."""

from __future__ import annotations

import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from quorate.model.messages import peer_requests, protocol
from quorate.model.sentences import say
from tests.unit.tools.fake_manager import FakeManager

from .attributes_live_helpers import peer_service, run

LATE = peer_requests.refusal_answer(say("errands.late"))
SOON_SECONDS = 8.0  # less than any of the timeouts that apply without --timeout


@pytest.fixture
def manager(tmp_path: Path) -> Iterator[FakeManager]:
    with FakeManager(str(tmp_path)) as fake:
        yield fake


@contextmanager
def hung_daemon(path: Path) -> Iterator[None]:
    """Listen on a socket, and never answer."""
    path.unlink(missing_ok=True)
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as listener:
        listener.bind(str(path))
        listener.listen()
        yield


def test_a_peer_that_answers_is_ok(manager: FakeManager) -> None:
    with peer_service(manager) as requests:
        assert run(manager, "crmadmin", "-t", "3600ms", "-S", "node2") == (
            0,
            "Controller on node2 in state S_NOT_DC: ok\n",
            "",
        )
    assert [(request.nodes, request.work) for request in requests] == [
        (("node2",), peer_requests.StoreSecretsRequest(secrets=()))
    ]
    assert 0 < requests[0].timeout_ms <= 3600


@pytest.mark.parametrize("dc", ["node1", "node2"])
@pytest.mark.parametrize(
    ("answer", "code"),
    [
        (LATE, 124),
        (peer_requests.refusal_answer(peer_requests.NODE_LEFT_PROBLEM), 102),
        (peer_requests.refusal_answer(peer_requests.NODE_OFFLINE_PROBLEM), 102),
    ],
)
def test_a_member_that_does_not_answer_is_not_ok(
    manager: FakeManager, dc: str, answer: peer_requests.NodeAnswer, code: int
) -> None:
    manager.dc = dc
    with peer_service(manager, answer):
        exit_code, out, err = run(manager, "crmadmin", "-S", "node2")
    assert (exit_code, out) == (code, "") and "node2" in err


def test_a_caller_that_cannot_ask_the_peer_gets_the_state_without_ok(manager: FakeManager) -> None:
    assert run(manager, "crmadmin", "-S", "node2")[:2] == (0, "Controller on node2 in state S_NOT_DC: unconfirmed\n")
    manager.dc = "node2"
    assert run(manager, "crmadmin", "-S", "node2")[1] == "Controller on node2 in state S_IDLE: ok\n"
    manager.refuse["wait-idle"] = protocol.Reply(serial=0, rc=124, message="the cluster is not idle yet")
    assert run(manager, "crmadmin", "-S", "node2")[1].endswith("S_TRANSITION_ENGINE: unconfirmed\n")


@pytest.mark.parametrize(
    ("daemon", "words"),
    [
        ("courier.sock", ("crmadmin", "-t", "200ms", "-S", "node2")),
        ("manager.sock", ("crmadmin", "-t", "200ms", "-S", "node2")),
        ("manager.sock", ("crmadmin", "-t", "200ms", "-D")),
        ("manager.sock", ("cibadmin", "-Q", "-t", "1")),
        ("manager.sock", ("cibadmin", "-t", "1", "-D", "-X", '<rsc_location id="ban"/>')),
    ],
)
def test_the_timeout_holds_if_a_local_daemon_hangs(manager: FakeManager, daemon: str, words: tuple[str, ...]) -> None:
    with hung_daemon(Path(manager.directory, daemon)):
        started = time.clock_gettime(time.CLOCK_BOOTTIME)
        assert run(manager, *words)[:2] == (124, "")
    assert time.clock_gettime(time.CLOCK_BOOTTIME) - started < SOON_SECONDS


def test_a_timeout_of_zero_means_the_default(manager: FakeManager) -> None:
    assert run(manager, "cibadmin", "-Q", "-t", "0")[0] == 0
    with peer_service(manager) as requests:
        assert run(manager, "crmadmin", "-t", "0", "-S", "node2")[0] == 0
    assert requests[0].timeout_ms > 20_000


def test_the_other_command_lines_of_the_scripts_are_accepted(manager: FakeManager) -> None:
    assert run(manager, "crmadmin", "-t", "100ms", "--version")[0] == 0
    assert run(manager, "cibadmin", "-Ql")[1].startswith("<cib ")
    assert run(manager, "crm_node", "--quorum", "-VVV")[:2] == (0, "1\n")
    assert run(manager, "crm_attribute", "-Q", "-t", "nodes", "-N", "node2", "-n", "site")[:2] == (105, "")
    assert run(manager, "crm_attribute", "-t", "status", "-N", "node1", "-n", "terminate", "-v", "1")[0] == 0
    assert manager.attributes == {("node1", "terminate"): "1"}
