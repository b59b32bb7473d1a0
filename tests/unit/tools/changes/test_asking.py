"""Nodes whose peer RPC service is restarting, as it does after each change, are asked again."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from quorate.cli.init import format_initial_config
from quorate.model.messages import peer_requests, protocol
from quorate.model.messages.peer_requests import RewriteSettingsFileRequest
from quorate.model.sentences import Sentence
from quorate.model.settings import Settings
from quorate.model.settings.agreed import AgreedSettings
from quorate.tools.changes import cluster
from quorate.tools.failure import CommandFailed, Exit

SETTINGS = Settings.parse(
    format_initial_config(
        cluster="demo",
        local_node="n1",
        members=[("n1", ["10.0.0.1"]), ("n2", ["10.0.0.2"])],
        serial_links=[],
        port=5405,
        token_ms=1000,
        baud=115200,
        paths={},
    ),
    "quorate.toml",
)
WORK = RewriteSettingsFileRequest(agreed=AgreedSettings.from_settings(SETTINGS))
HERE = peer_requests.NodeAnswer(data=b"x")


def asked(
    monkeypatch: pytest.MonkeyPatch, *said: peer_requests.PeerAnswers | CommandFailed
) -> peer_requests.PeerAnswers:
    """Ask n1 and n2, with `said` as the successive results, all of which must be consumed."""
    answers = list(said)

    def ask_peers(*_: object, **__: object) -> peer_requests.PeerAnswers:
        answer = answers.pop(0)
        if isinstance(answer, CommandFailed):
            raise answer
        return answer

    monkeypatch.setattr(cluster, "ask_peers", ask_peers)
    monkeypatch.setattr(cluster, "_POLL_SECONDS", 0)
    outcome = cluster.ask_nodes_with_retries({}, WORK, ("n1", "n2"))
    assert not answers
    return outcome


@pytest.mark.parametrize("why", [peer_requests.NODE_OFFLINE_PROBLEM, peer_requests.NODE_LEFT_PROBLEM])
def test_a_node_whose_peer_rpc_service_is_down_is_asked_again(monkeypatch: pytest.MonkeyPatch, why: Sentence) -> None:
    away = peer_requests.PeerAnswers(answers={"n1": HERE, "n2": peer_requests.refusal_answer(why)})
    both = peer_requests.PeerAnswers(answers={"n1": HERE, "n2": HERE})
    assert asked(monkeypatch, away, away, both) == both


def test_the_local_node_is_retried_too_but_a_permanent_error_is_not(monkeypatch: pytest.MonkeyPatch) -> None:
    both = peer_requests.PeerAnswers(answers={"n1": HERE, "n2": HERE})
    assert asked(monkeypatch, CommandFailed(Exit.DISCONNECT, "no courier"), both) == both
    with pytest.raises(CommandFailed, match="be root"):
        asked(monkeypatch, CommandFailed(Exit.INSUFFICIENT_PRIV, "be root"))
    refused = peer_requests.PeerAnswers(answers={"n1": peer_requests.NodeAnswer(problem="its disk is full")})
    assert asked(monkeypatch, refused) == refused


def test_a_change_waits_for_a_manager_that_is_absent_for_a_moment(monkeypatch: pytest.MonkeyPatch) -> None:
    presences = [["online", "graced"], ["online", "joining"], ["online", "left"]]
    monkeypatch.setattr(cluster, "_POLL_SECONDS", 0)
    client = cluster.SettingsClient.__new__(cluster.SettingsClient)
    monkeypatch.setattr(
        client,
        "status",
        lambda: SimpleNamespace(nodes=[SimpleNamespace(presence=presence) for presence in presences.pop(0)]),
    )
    client.await_managers()
    assert presences == []


@pytest.mark.parametrize(
    ("presence", "rights", "is_announced"),
    [("lost", ("keep", "fence"), True), ("lost", ("keep", "fence", "write"), False), ("down", ("keep",), False)],
)
def test_a_wait_for_fencing_is_announced_before_the_manager_is_asked(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    presence: str,
    rights: tuple[str, ...],
    is_announced: bool,
) -> None:
    def time_out() -> None:
        raise TimeoutError

    nodes = (SimpleNamespace(name="n1", presence="online"), SimpleNamespace(name="n2", presence=presence))
    status = protocol.StatusReply(serial=1, quorate=True, rights=rights, nodes=nodes)
    client = cluster.SettingsClient.__new__(cluster.SettingsClient)
    client.settings_reply = SimpleNamespace(agreed=WORK.agreed)
    monkeypatch.setattr(client, "status", lambda: status)
    monkeypatch.setattr(client, "_connection", time_out)
    with pytest.raises(TimeoutError):
        client.check_replaceable("n2", force=False)
    out, err = capsys.readouterr()
    assert not out and "n1" not in err and ("stonith_admin --confirm n2" in err) == is_announced
