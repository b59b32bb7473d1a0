"""A cluster that is rebuilt under its old name finds the configuration version of its predecessor in the lock."""

from __future__ import annotations

from unittest.mock import MagicMock

import msgspec
import pytest

from quorate.cli import arbiters
from quorate.core.manager.arbiter_status import arbiter_banners
from quorate.host.arbiters.lock import LockAnswer, verdict_of
from quorate.model.messages.protocol import StatusReply

from .answering import Service
from .surroundings import arbiter, look, surroundings


@pytest.mark.parametrize("own_lineage, codes", [(2, ["manager.arbiter-stale"]), (60, []), (61, []), (0, [])])
def test_the_status_warns_before_the_vote_is_needed(own_lineage, codes):
    question = msgspec.structs.replace(look(), lineage=own_lineage)
    state = MagicMock(verdicts_by_holder={})
    state.arbiter.name = "office"
    state.last_answer.verdict = verdict_of(LockAnswer(outcome="free", lineage=60), question)
    assert [banner.code for banner in arbiter_banners(MagicMock(states=[state]))] == codes


@pytest.mark.parametrize("kind", ["lock", "witness"])
def test_the_trial_before_an_arbiter_is_added_finds_the_reused_lock(tmp_path, monkeypatch, kind):
    token = tmp_path / "token"
    token.touch(0o600)
    token.write_text("secret")
    statuses = [StatusReply(serial=1, epoch=epoch, configuration_synced=True) for epoch in (2, 60)]
    monkeypatch.setattr(arbiters, "ask", MagicMock(side_effect=[*statuses, None]))
    monkeypatch.setattr(arbiters, "places", MagicMock())
    monkeypatch.setattr(arbiters, "node_context", lambda *_: surroundings(tmp_path))
    with Service() as service:
        service.outcome = service.outcome | {"lineage": 60}
        settings = MagicMock(arbiters=(arbiter(kind, url=service.url, token_file=str(token), insecure="true"),))
        rebuilt, same, stopped = (arbiters.find_arbiter_problems(settings) for _ in range(3))
    assert "refuses its vote" in rebuilt[f"my-{kind}"] and same == stopped == {}
