"""Tests that an executor resumes from the cluster state where the previous manager stopped, and waits for members to be
upgraded.
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.executor import Executor
from quorate.core.parts import EventContext
from quorate.model.entries import ActionRequest
from tests.entries import make_request
from tests.messages import has_message


def request(resource: str, **more: str) -> ActionRequest:
    return make_request(
        key=f"1:1:0:{resource}",
        resource=resource,
        agent_class=more.get("agent_class", "ocf"),
        provider=None,
        operation="start",
    )


def test_call_numbers_and_fence_devices_are_resumed() -> None:
    executor = Executor("n1", lambda resource: 20_000)
    executor.restore_activating_requests(
        [request("web"), request("power", agent_class="stonith"), request("other", agent_class="stonith")]
    )
    executor.resume({"web": False, "power": False}, 41)
    assert executor.allocate_call_id() == 42
    assert executor.active_services() == ("web",)
    assert executor._devices.is_registered(("n1", "power"))
    assert not executor._devices.is_registered(("n1", "other")), "nobody says that it was started"


def test_no_remote_node_is_connected_while_an_older_member_is_here() -> None:
    executor = Executor("n1", lambda resource: 20_000, lambda: ("n2",))
    asked = msgspec.structs.replace(request("far"), provider="pacemaker", agent="remote")
    effects = executor.handle(ev.EntryCommitted(entry=asked, view_index=1, is_own=True), EventContext(0))
    [refused] = [effect for effect in effects if isinstance(effect, fx.Report) and effect.code == "action-refused"]
    assert has_message(refused.fields["why"], "reasons.older", why="n2")
    assert not any(isinstance(effect, fx.RunAgent) for effect in effects)
