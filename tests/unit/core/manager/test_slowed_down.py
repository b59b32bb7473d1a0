"""What is slowed down is among what the cluster waits for: `quorate explain` reads that."""

from __future__ import annotations

import pytest

from quorate.model.messages import protocol
from quorate.model.sentences import say
from tests.unit.core.manager.rig import ManagerRig


def test_what_is_slowed_down_is_waited_for_and_told_once(monkeypatch: pytest.MonkeyPatch) -> None:
    node = ManagerRig("n1")
    node.form()
    said = say("manager.slowed-down", operation="start", resource="db", place="n1", times=5)
    monkeypatch.setattr(node.manager.controller, "delay_messages", lambda: [said])
    reply = node.ask(protocol.StatusQuery(serial=9))
    assert ("slowed-down", said) in [
        (each.code, each.said) for each in reply.wait_reasons
    ] and reply.banner_messages.count(said) == 1
