"""Tests of storing a secret on all nodes while the membership changes."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from quorate.model.messages import peer_requests as courier
from quorate.model.messages.peer_requests import NodeAnswer, PeerAnswers, refusal_answer
from quorate.model.secrets import Secret
from quorate.tools.cluster import peer_requests
from quorate.tools.failure import CommandFailed, Exit

SECRET = Secret(resource="tokens", parameter="t", value="x", changed_at=1)
WORK = courier.StoreSecretsRequest(secrets=(SECRET,))
KEPT = NodeAnswer(data=b"")


@pytest.fixture(autouse=True)
def impatient(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(peer_requests, "_RETRY_PAUSE_SECONDS", 0.0)


def test_a_node_whose_answer_was_lost_is_asked_again_for_the_same() -> None:
    """The node stored the secret, but left before it could reply."""
    requests = []

    def ask(_: object, work: courier.PeerTask, nodes: tuple[str, ...] | None) -> PeerAnswers:
        requests.append((work, nodes))
        return PeerAnswers(
            answers={"n1": KEPT, "n2": refusal_answer(courier.NODE_LEFT_PROBLEM)} if nodes is None else {"n2": KEPT}
        )

    assert peer_requests.ask_until_answered({}, WORK, None, ask).answers == {"n1": KEPT, "n2": KEPT}
    assert requests == [
        (courier.StoreSecretsRequest(secrets=(SECRET,)), None),
        (courier.StoreSecretsRequest(secrets=(SECRET,)), ("n2",)),
    ]


def test_the_answer_of_this_node_can_be_lost_too() -> None:
    answers: Iterator[CommandFailed | PeerAnswers] = iter(
        [CommandFailed(Exit.PROTOCOL, "lost"), PeerAnswers(answers={"n1": KEPT})]
    )

    def ask(*_: object) -> PeerAnswers:
        answer = next(answers)
        if isinstance(answer, CommandFailed):
            raise answer
        return answer

    assert peer_requests.ask_until_answered({}, WORK, None, ask).answers == {"n1": KEPT}


@pytest.mark.parametrize(
    "reason", [refusal_answer(courier.NODE_OFFLINE_PROBLEM), NodeAnswer(problem="the disk is full")]
)
def test_a_permanent_error_is_returned_at_once(reason: NodeAnswer) -> None:
    requests = []

    def ask(*words: object) -> PeerAnswers:
        requests.append(words)
        return PeerAnswers(answers={"n1": reason})

    assert peer_requests.ask_until_answered({}, WORK, None, ask).answers == {"n1": reason} and len(requests) == 1
