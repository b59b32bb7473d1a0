"""Tests that an executor resumes from the cluster state where the previous manager stopped, and waits for members to be
upgraded.
"""

from __future__ import annotations

from quorate.core.executor import Executor
from quorate.model.entries import ActionRequest
from tests.entries import make_request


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
