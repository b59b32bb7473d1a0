"""Tests that backed-off actions are listed among the cluster's waits, which `quorate explain` reads."""

from __future__ import annotations

import pytest

from quorate.model.messages import protocol
from quorate.model.sentences import say
from tests.unit.core.manager.rig import ManagerRig


def test_a_backed_off_action_is_listed_as_a_wait_and_reported_once(monkeypatch: pytest.MonkeyPatch) -> None:
    node = ManagerRig("n1")
    node.form()
    message = say("manager.slowed-down", operation="start", resource="db", place="n1", times=5)
    monkeypatch.setattr(node.manager.controller, "delay_messages", lambda: [message])
    reply = node.ask(protocol.StatusQuery(serial=9))
    assert ("slowed-down", message) in [
        (reason.code, reason.localized_text) for reason in reply.wait_reasons
    ] and reply.banner_messages.count(message) == 1
