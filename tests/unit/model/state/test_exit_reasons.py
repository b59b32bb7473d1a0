"""Why an operation has failed stands in the status section in English, as Pacemaker has it, and beside it with its code."""

from __future__ import annotations

import pytest

from quorate.core.replication.apply import ApplyContext, apply_entry
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib import Cib
from quorate.model.cib.status_marks import LOCALIZED_REASON_ATTRIBUTE, exit_reason
from quorate.model.sentences import say
from quorate.model.words import in_words

LATE = say("reasons.with-why", what=say("reasons.agent-late", time="20s"), why="waits for \x1b the disk")


def recorded(later: int, said: entries.Sentence | None = LATE):
    state = ReplicatedState(cib=Cib.empty())
    result = entries.ActionResult(
        key="1:1:0:u",
        node="n1",
        executor="n1",
        resource="db",
        agent_class="ocf",
        provider="p",
        agent="a",
        operation="start",
        interval_ms=0,
        rc=1,
        status=2,
        call_id=1,
        reason=in_words(said) if said else "no disk",
        said=entries.localized_field(said or ""),
    )
    apply_entry(state, result, ApplyContext(feature_set="3.19.0", can_commit_configuration=True, version=later))
    return [record for record in state.cib.status.iter("lrm_rsc_op") if record.get("rc-code") == "1"]


def test_the_code_stands_beside_the_text() -> None:
    found = recorded(entries.LOCALIZED_REASONS)
    assert found and all(exit_reason(each) == LATE for each in found)
    assert all(
        each.get("exit-reason", "").startswith("Resource agent did not complete within 20s: waits for")
        for each in found
    )


def test_what_an_agent_has_written_is_its_text() -> None:
    (first, *_) = recorded(entries.LOCALIZED_REASONS, None)
    assert first.get(LOCALIZED_REASON_ATTRIBUTE) is None and exit_reason(first) == "no disk"


def test_members_of_earlier_releases_have_the_text_only() -> None:
    assert [each.get(LOCALIZED_REASON_ATTRIBUTE) for each in recorded(entries.LOCALIZED_REASONS - 1)] == [None] * len(
        recorded(entries.LOCALIZED_REASONS)
    )


@pytest.mark.parametrize("damaged", ["", "{", "[]", '{"code": 1}', "[" * 5_000])
def test_what_cannot_be_read_is_told_as_text(damaged: str) -> None:
    (record, *_) = recorded(entries.LOCALIZED_REASONS)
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
def test_what_this_release_cannot_say_is_told_as_text(unknown: str) -> None:
    """A manager that is to say why it fences a node must not end at it."""
    (record, *_) = recorded(entries.LOCALIZED_REASONS)
    record.set(LOCALIZED_REASON_ATTRIBUTE, unknown)
    assert exit_reason(record) == record.get("exit-reason")


def test_so_are_causes_of_fencings() -> None:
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
        said=later,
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
        said=later,
    )
    assert (request.why, result.why) == ("in words", "in words")
