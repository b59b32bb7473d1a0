"""A cluster that is rebuilt under its old name finds the configuration version of its predecessor in the lock."""

from __future__ import annotations

from unittest.mock import MagicMock

import msgspec
import pytest

from quorate.core.manager.arbiter_status import arbiter_banners
from quorate.host.arbiters.lock import LockAnswer, verdict_of

from .surroundings import look


@pytest.mark.parametrize("own_lineage, codes", [(2, ["manager.arbiter-stale"]), (60, []), (61, []), (0, [])])
def test_the_status_warns_before_the_vote_is_needed(own_lineage, codes):
    question = msgspec.structs.replace(look(), lineage=own_lineage)
    state = MagicMock(verdicts_by_holder={})
    state.arbiter.name = "office"
    state.last_answer.verdict = verdict_of(LockAnswer(outcome="free", lineage=60), question)
    assert [banner.code for banner in arbiter_banners(MagicMock(states=[state]))] == codes
