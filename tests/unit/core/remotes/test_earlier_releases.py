"""Tests for exchanging messages with releases that lack the fields `event` and `may_take_over`."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from quorate.core import events as ev
from quorate.model import entries
from quorate.model.ids import SECOND
from quorate.model.messages import remote

from .sessions_helpers import connected

# `entries.encode` of b1b848a, 8512d10f and f90bde2e wrote these same bytes.
RELEASED = bytes.fromhex(Path(__file__).with_name("result-f90bde2e.hex").read_text())


def test_a_result_without_an_event_is_encoded_as_by_earlier_releases() -> None:
    envelope = entries.decode(RELEASED)
    result = envelope.message
    assert (result.resource, result.operation, result.rc, result.reason, result.event) == (
        "db",
        "monitor",
        7,
        "gone",
        msgspec.UNSET,
    )
    assert entries.encode(envelope.view, result) == RELEASED


@pytest.mark.parametrize("host_knows_events", [True, False])
def test_a_failure_with_an_event_is_logged_once(host_knows_events: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """A host of an earlier release drops the event when it decodes the result, and so acknowledges the result without
    it.
    """
    near, far = connected()
    sent: list[entries.ActionResult] = []
    hear = near.hear

    def decode_and_hear(message: remote.FromRemote) -> None:
        if isinstance(message, remote.ActionOutcome):
            sent.append(message.entry)
            if not host_knows_events:
                message = remote.ActionOutcome(entry=msgspec.structs.replace(message.entry, event=msgspec.UNSET))
        hear(message)

    monkeypatch.setattr(near, "hear", decode_and_hear)
    near.ask("start", "1:1:0:u")
    far.exits()
    near.ask("monitor", "2:1:0:u", 60_000)
    far.exits()
    near.now = far.now = far.now + 10 * SECOND
    far.do(far.node.handle(ev.ServiceStopHint(subject_kind="service", name="web", has_crashed=True), far.now))
    for _ in range(100):
        far.fire_next_timer()
        if far.agents:
            far.exits(7)
        if sent[-1].rc:
            break
    assert sent[-1].event

    near.cut()
    near.heal()
    assert [rc for _, _, rc, _ in near.results()] == [0, 0, 7]


def test_a_host_that_does_not_state_may_take_over_never_claims_it():
    begin = remote.Begin(version=1, host="n1", token=5, start_kind=remote.SessionStartKind.START, may_take_over=True)
    fields = msgspec.msgpack.decode(remote.encode(begin))
    del fields["may_take_over"]
    received = remote.decode_to_remote(msgspec.msgpack.encode(fields))
    assert received == msgspec.structs.replace(begin, may_take_over=False)
