"""Only the core repeats an action that stops a node, because only it knows whether that is still allowed."""

from __future__ import annotations

from unittest.mock import Mock

import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.host.agents.fence_sessions import FenceSessions


@pytest.mark.parametrize("action", ["off", "reboot", "poweroff"])
@pytest.mark.parametrize("monitor_ends_first", [False, True])
def test_a_fencing_that_collided_with_a_monitor_goes_back_to_the_core(action, monitor_ends_first):
    started, delivered = [], []
    sessions = FenceSessions(Mock(), started.append, Mock(), delivered.append)
    for key, tries in (("monitor", 1), (action, 0)):
        sessions.run(
            fx.RunFenceAgent(
                key=key,
                agent="fence_x",
                action=key,
                timeout_ms=60_000,
                parameters={},
                device="pdu",
                monitor_tries=tries,
            )
        )
    exits = [ev.AgentExited(key="monitor", rc=0), ev.AgentExited(key=action, rc=1)]
    for event in exits if monitor_ends_first else reversed(exits):
        sessions.on_exit(event)
    assert [effect.action for effect in started] == ["monitor", action]
    assert [(event.key, event.is_refused) for event in delivered] == [("monitor", False), (action, True)]
