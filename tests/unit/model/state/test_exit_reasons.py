"""Tests that the status section has the reason for a failure in English, as in Pacemaker, and its message code beside
it.
"""

from __future__ import annotations

import pytest

from quorate.core.replication.apply import ApplyContext, apply_entry
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.status_marks import LOCALIZED_REASON_ATTRIBUTE, exit_reason
from quorate.model.sentences import say
from quorate.model.words import in_words
from tests.entries import make_result

LATE = say("reasons.with-why", what=say("reasons.agent-late", time="20s"), why="waits for \x1b the disk")


def recorded(said: entries.Sentence | None = LATE):
    state = ReplicatedState(cib=Cib.empty())
    result = make_result(
        resource="db",
        provider="p",
        agent="a",
        operation="start",
        rc=1,
        status=2,
        reason=in_words(said) if said else "no disk",
        localized_reason=entries.localized_field(said or ""),
    )
    apply_entry(state, result, ApplyContext(feature_set="3.19.0", can_commit_configuration=True))
    return [record for record in state.cib.status.iter("lrm_rsc_op") if record.get("rc-code") == "1"]


def test_the_code_is_stored_beside_the_text() -> None:
    records = recorded()
    assert records and all(exit_reason(record) == LATE for record in records)
    assert all(
        record.get("exit-reason", "").startswith("Resource agent did not complete within 20s: waits for")
        for record in records
    )


def test_an_agents_own_reason_is_kept_as_text() -> None:
    (first, *_) = recorded(None)
    assert first.get(LOCALIZED_REASON_ATTRIBUTE) is None and exit_reason(first) == "no disk"


@pytest.mark.parametrize("damaged", ["", "{", "[]", '{"code": 1}', "[" * 5_000])
def test_an_unreadable_code_falls_back_to_the_text(damaged: str) -> None:
    (record, *_) = recorded()
    record.set(LOCALIZED_REASON_ATTRIBUTE, damaged)
    assert exit_reason(record) == record.get("exit-reason")


@pytest.mark.parametrize(
    "unknown",
    [
        '{"code": "reasons.of-a-later-release", "fields": {}}',
        '{"code": "later.part", "fields": {}}',
        '{"code": "reasons.with-why", "fields": {"what": "no why"}}',
        '{"code": "reasons.several", "fields": {"reasons": 3}}',
    ],
)
def test_a_code_unknown_to_this_release_falls_back_to_the_text(unknown: str) -> None:
    """A manager must not crash on such a code while it explains why it fences a node."""
    (record, *_) = recorded()
    record.set(LOCALIZED_REASON_ATTRIBUTE, unknown)
    assert exit_reason(record) == record.get("exit-reason")


def test_unknown_causes_of_fencings_fall_back_to_the_text() -> None:
    later = say("reasons.of-a-later-release")
    request = entries.FenceRequest(
        id="f1",
        target="n2",
        boot_id="b",
        action="reboot",
        origin="n1",
        client="c",
        executor="n1",
        devices=(),
        timeout_ms=0,
        delay_ms=0,
        cause="in words",
        at=0,
        localized_reason=later,
    )
    result = entries.FenceResult(
        id="f1",
        target="n2",
        boot_id="b",
        action="reboot",
        executor="n1",
        device="",
        confirmed=False,
        reason="in words",
        localized_reason=later,
    )
    assert (request.why, result.why) == ("in words", "in words")
