"""Tests of when a peer request is complete: chunked answers, nodes that leave or are offline, and size limits."""

from __future__ import annotations

import pytest

from quorate.model.messages import peer_requests
from quorate.model.messages.peer_requests import AnswerPiece, NodeAnswer
from quorate.peer_requests.service import REQUESTS_MAX, OpenPeerRequests, split_answer


@pytest.fixture
def desk() -> OpenPeerRequests:
    requests = OpenPeerRequests(("n1", "n2", "n3"))
    requests.on_view(("n1", "n2"))
    return requests


def test_a_long_answer_comes_in_pieces(desk: OpenPeerRequests) -> None:
    data = bytes(range(256)) * 1000
    assert desk.begin("k", ("n2",)) == ("n2",)
    pieces = split_answer("k", NodeAnswer(data=data))
    assert len(pieces) == 6 and all(len(piece.data) <= peer_requests.PIECE_BYTES for piece in pieces)
    for piece in pieces:
        assert not desk.is_complete("k")
        desk.on_piece("n2", piece)
    assert desk.is_complete("k")
    assert desk.close("k") == {"n2": NodeAnswer(data=data)}


def test_an_answer_without_data_is_complete(desk: OpenPeerRequests) -> None:
    desk.begin("k", ("n1",))
    for piece in split_answer("k", NodeAnswer(problem="no such secret")):
        desk.on_piece("n1", piece)
    assert desk.close("k") == {"n1": NodeAnswer(problem="no such secret")}


def test_all_nodes_are_asked_and_absent_ones_are_named(desk: OpenPeerRequests) -> None:
    assert desk.begin("k", None) == ("n1", "n2")
    desk.on_piece("n1", AnswerPiece(id="k", is_last=True, data=b"1"))
    desk.on_view(("n1",))
    assert desk.is_complete("k")
    assert desk.close("k") == {
        "n1": NodeAnswer(data=b"1"),
        "n2": peer_requests.refusal_answer(peer_requests.NODE_LEFT_PROBLEM),
        "n3": peer_requests.refusal_answer(peer_requests.NODE_OFFLINE_PROBLEM),
    }


def test_a_late_node_is_named_and_its_answer_is_dropped(desk: OpenPeerRequests) -> None:
    desk.begin("k", ("n1", "n2"))
    desk.on_piece("n2", AnswerPiece(id="k", is_last=False, data=b"half"))
    assert {node: answer.problem for node, answer in desk.close("k").items()} == {
        "n1": "it did not answer in time",
        "n2": "it did not answer in time",
    }
    desk.on_piece("n2", AnswerPiece(id="k", is_last=True, data=b"late"))
    desk.begin("k", ("n2",))
    assert not desk.is_complete("k")


def test_an_endless_answer_is_cut_off(desk: OpenPeerRequests) -> None:
    desk.begin("k", ("n1",))
    for _ in range(peer_requests.ANSWER_BYTES_MAX // peer_requests.PIECE_BYTES + 1):
        desk.on_piece("n1", AnswerPiece(id="k", is_last=False, data=bytes(peer_requests.PIECE_BYTES)))
    assert desk.close("k")["n1"].problem == "its answer is too long"


def test_pieces_from_other_nodes_or_requests_are_ignored(desk: OpenPeerRequests) -> None:
    desk.begin("k", ("n1",))
    desk.on_piece("n2", AnswerPiece(id="k", is_last=True))
    desk.on_piece("n1", AnswerPiece(id="other", is_last=True))
    assert not desk.is_complete("k")


def test_unknown_nodes_and_too_many_requests_are_refused(desk: OpenPeerRequests) -> None:
    with pytest.raises(ValueError, match="n9: no such node; the cluster has n1, n2, n3"):
        desk.begin("k", ("n1", "n9"))
    for number in range(REQUESTS_MAX):
        desk.begin(str(number), ("n1",))
    with pytest.raises(ValueError, match="in progress"):
        desk.begin("one more", ("n1",))
    desk.close("0")
    assert desk.begin("now", ()) == () and desk.is_complete("now")
