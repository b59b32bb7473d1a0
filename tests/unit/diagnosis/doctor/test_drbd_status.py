"""Tests of what the health summary says about DRBD, on CIBs that `make soak ONLY=drbd PART=scripted` has recorded."""

from __future__ import annotations

import json

import msgspec
import pytest

from quorate.diagnosis.doctor import summarize_health
from quorate.model.cib import Cib
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import Sentence
from quorate.model.words import LANGUAGES, can_localize
from quorate.tools.monitor.headlines import top_lines
from quorate.tools.monitor.overview import format_json, format_status

from .clusters import NOW, status
from .drbd_helpers import BAN, recorded_cib


def reply_for(cib: Cib) -> StatusReply:
    nodes = tuple(msgspec.structs.replace(node, name=f"c{node.id}") for node in status().nodes)
    return status(node="c1", nodes=nodes, links=(), cib=cib.serialize())


def obstacles(cib: Cib) -> list[str]:
    points = [point for point in summarize_health(cib, NOW, reply_for(cib)) if point.code == "next-drbd"]
    assert all(can_localize(point.message, language) for point in points for language in LANGUAGES)
    reasons = [point.message.fields["why"] for point in points]
    return [
        f"{why.fields['node']} {why.code.removeprefix('drbd.node-')}" for why in reasons if isinstance(why, Sentence)
    ]


def test_a_pair_in_sync_is_well() -> None:
    cib = recorded_cib()
    assert [point.code for point in summarize_health(cib, NOW, reply_for(cib))] == ["failover-unknown"]


@pytest.mark.parametrize(
    ("score", "expected"),
    [
        (None, ["c1 no-score"]),
        ("10", ["c1 behind"]),
        ("1000", ["c1 disconnected"]),
        ("9999", []),
        ("x", ["c1 no-score"]),
    ],
)
def test_the_score_of_the_secondary(score: str | None, expected: list[str]) -> None:
    assert obstacles(recorded_cib(score=score)) == expected


@pytest.mark.parametrize(
    ("scores", "score", "expected"),
    [
        ("0 1 2 3", "3", []),
        ("0 1 2 3", "2", ["c1 disconnected"]),
        ("5 10 1000 10000", "5", ["c1 behind"]),
        ("0 10 1000 1000", "1000", []),
        ("3 2 1 0", "1000", ["c1 disconnected"]),
    ],
)
def test_adjusted_scores(scores: str, score: str, expected: list[str]) -> None:
    assert obstacles(recorded_cib(score=score, adjust_master_score=scores)) == expected


def test_a_score_that_is_removed_on_purpose_shows_nothing() -> None:
    assert obstacles(recorded_cib(score=None, remove_master_score_if_peer_primary="true")) == []
    assert obstacles(recorded_cib(score=None, adjust_master_score="0 0 0 0")) == []


def test_the_survivor_of_a_failover_is_reported_only_if_it_is_banned() -> None:
    assert obstacles(recorded_cib(score="1000", is_primary_lost=True)) == []
    assert obstacles(recorded_cib(score="1000", is_primary_lost=True, is_banned=True)) == ["c1 banned"]


def test_the_ban_of_drbd_9_exempts_several_nodes() -> None:
    text = recorded_cib(is_banned=True).serialize()
    exemption = b'<expression id="e" attribute="#uname" operation="ne" value="%s"/></rule>'
    assert obstacles(Cib.parse(text.replace(b"</rule>", exemption % b"c3.example"))) == ["c1 banned"]
    assert obstacles(Cib.parse(text.replace(b"</rule>", exemption % b"C1"))) == []


def test_status_and_crm_mon_show_a_leftover_ban() -> None:
    cib = recorded_cib(is_banned=True)
    (headline,) = json.loads(format_json(reply_for(cib)))["headlines"]
    assert headline.startswith("drbd-clone cannot safely fail over to c1") and BAN in headline
    assert format_status(reply_for(cib)).startswith(f"!! {headline}\n")
    assert top_lines(cib.root, NOW, reply_for(cib)) == (headline,)
