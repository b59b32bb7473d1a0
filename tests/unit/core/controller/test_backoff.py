"""Tests that a repeating action is backed off on whichever node it runs, and that a configuration change does not reset
the count.
"""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.controller.backoff import UNDELAYED_ATTEMPTS, ActionBackoff
from quorate.core.controller.requests import action_request
from quorate.model.entries import HistoryCleared
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.return_codes import OCF_REFUSED

from .rig import ControllerRig, change, cib_with, operation, result_of, synapse

UNIQUE = {"CRM_meta_clone": "0", "CRM_meta_globally_unique": "true"}
ALIKE = {"CRM_meta_clone": "0", "CRM_meta_globally_unique": "false"}


class Loop:
    """Simulates a service that dies as soon as it starts, and is restarted as early as allowed."""

    def __init__(self, resource: str, **attributes: str) -> None:
        self.told: list[str] = []
        self.pauses = ActionBackoff(lambda action, times: self.told.append(f"{action.resource} on {action.node}"))
        self.now = 100 * SECOND
        self._resource, self._attributes = resource, attributes

    def held(self, node: str, resource: str = "") -> int:
        """Return for how many whole seconds the start is delayed on `node`."""
        start = operation(1, "start", resource or self._resource, node, **self._attributes)
        return max(0, self.pauses.paused_until(start, self.now) - self.now) // SECOND

    def begin(self, node: str, resource: str = "") -> None:
        start = operation(1, "start", resource or self._resource, node, **self._attributes)
        self.pauses.on_action_request(action_request(start, "1:1:0:a"), self.now, cib_with())
        self.now += 300 * MILLISECOND


def test_identical_instances_do_not_wait_for_one_another() -> None:
    loop = Loop("agent", **ALIKE)
    loop.begin("n2")
    for _ in range(30):
        loop.begin("n1")
    assert loop.held("n1") == 4
    assert not loop.held("n2")


def test_a_configuration_change_allows_one_immediate_attempt_and_keeps_the_count() -> None:
    loop = Loop("a")
    for _ in range(UNDELAYED_ATTEMPTS + 3):
        loop.begin("n1")
    assert loop.held("n1") == 4
    loop.pauses.skip_next_pauses()
    assert not loop.held("n1")
    assert loop.pauses.delay_messages(loop.now) == []
    loop.begin("n1")
    assert loop.held("n1") == 4
    assert loop.pauses.delay_messages(loop.now)


def test_a_cleanup_resets_only_the_resources_that_it_names() -> None:
    loop = Loop("a")
    for _ in range(UNDELAYED_ATTEMPTS + 6):  # often enough to reach the longest pause
        for node in ("n1", "n2"):
            for resource in ("a", "b", "c:0"):
                loop.begin(node, resource)
    loop.pauses.reset_counts(HistoryCleared(request_id="", node="n1", resource="a"))
    loop.pauses.reset_counts(HistoryCleared(request_id="", node=None, resource="c"))
    for _ in range(UNDELAYED_ATTEMPTS - 1):
        assert not loop.held("n1", "a")
        loop.begin("n1", "a")
    places = [(resource, node) for resource in ("a", "b", "c:0") for node in ("n1", "n2")]
    assert [place for place in places if loop.held(place[1], place[0])] == [("a", "n2"), ("b", "n1"), ("b", "n2")]


def test_a_refusal_on_one_node_does_not_delay_the_action_on_another() -> None:
    loop = Loop("a:0", **UNIQUE)
    loop.begin("n2")
    for _ in range(10):
        loop.begin("n1")
        refused = action_request(operation(1, "start", "a:0", "n1", **UNIQUE), "1:1:0:a")
        loop.pauses.on_refused(result_of(refused, OCF_REFUSED, 4), loop.now)
    assert loop.held("n1")
    assert not loop.held("n2")


@pytest.mark.parametrize("writer, waits", [("n1", True), ("n2", False)])
def test_a_configuration_write_by_the_running_agent_does_not_reset_the_backoff(writer: str, waits: bool) -> None:
    rig = ControllerRig()
    rig.all_online()
    for _ in range(UNDELAYED_ATTEMPTS + 3):
        rig.schedule(synapse(operation(1, "start", "a", "n1")))
        while "a" not in [request.resource for request in rig.state.pending_actions.values()]:
            rig.wait(500)
        rig.foreign(msgspec.structs.replace(change(), origin=writer))
        rig.result(rig.requests()[-1].key, rc=1)
        rig.wait(600)  # consecutive writes share one scheduler run
    asked = len(rig.requests())
    rig.schedule(synapse(operation(1, "start", "a", "n1")))
    assert (len(rig.requests()) == asked) is waits


def test_a_notification_is_delayed_only_after_its_node_has_refused_it() -> None:
    pauses, notification = ActionBackoff(lambda action, times: None), operation(1, "notify", "a", "n1")
    request = action_request(notification, "1:1:0:a")
    for _ in range(2 * UNDELAYED_ATTEMPTS):
        pauses.on_action_request(request, SECOND, cib_with())
    assert pauses.paused_until(notification, SECOND) == 0
    pauses.on_refused(result_of(request, OCF_REFUSED, 4), SECOND)
    assert pauses.paused_until(notification, SECOND) == 2 * SECOND
