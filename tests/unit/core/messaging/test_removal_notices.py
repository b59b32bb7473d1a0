"""Test when an engine answers an outsider, and which answers it believes."""

from __future__ import annotations

from unittest import mock

import pytest

from quorate.core.membership.configuration import NODES_MAX
from quorate.core.messaging.removal_notices import ANSWER_INTERVAL_NS, RemovalNotices
from quorate.model.engine import wire
from quorate.model.ids import SECOND, NodeId
from tests.campaigns.group.changes import make_settings

RUN, PEER, OUTSIDER = 77, NodeId(1), NodeId(3)


@pytest.fixture
def notices() -> RemovalNotices:
    return RemovalNotices(RUN, make_settings((1, 2), {0: "blue"}, 1000, 3))


def test_only_a_heartbeat_with_older_settings_is_answered(notices: RemovalNotices) -> None:
    notices.update_settings(make_settings((1, 2, 3), {0: "blue"}, 1000, 0))  # An engine starts with epoch 0.
    notice = notices.answer_packet(OUTSIDER, 5, mock.Mock(wire.Heartbeat, settings_epoch=2))
    assert notice is not None and (notice.run, notice.epoch, notice.endpoints) == (5, 3, ())
    assert notices.answer_packet(OUTSIDER, 5, mock.Mock(wire.Heartbeat, settings_epoch=3)) is None
    assert notices.answer_packet(OUTSIDER, 5, wire.GoodBye("")) is None


def test_answers_and_reports_are_limited(notices: RemovalNotices) -> None:
    assert sum(notices.admit_packet("one", 0) for _ in range(100)) == 1
    assert sum(notices.admit_packet(str(number), ANSWER_INTERVAL_NS) for number in range(100)) == NODES_MAX
    assert [at for at in range(15) if notices.report_answer(OUTSIDER, "blue", "one", at * SECOND)] == [0, 10]


def test_a_notice_for_an_earlier_run_is_a_replay(notices: RemovalNotices) -> None:
    notices.on_notice(PEER, wire.RemovalNotice(RUN - 1, "ours", 4, ()))
    assert notices.current_notice(()) is None


def test_a_peer_with_newer_settings_overrules_a_notice(notices: RemovalNotices) -> None:
    for epoch in (5, 4):
        notices.on_notice(PEER, wire.RemovalNotice(RUN, "ours", epoch, ()))
    assert notices.current_notice((0, 5)) is not None
    assert notices.current_notice((0, 6)) is None
