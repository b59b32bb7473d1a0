"""Tests that a repeating action is backed off on whichever node it runs, and that a configuration change does not reset
the count.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec
import pytest

from quorate.core.controller.backoff import UNDELAYED_ATTEMPTS, UNDELAYED_CLUSTER_ATTEMPTS, ActionBackoff
from quorate.core.controller.requests import action_request
from quorate.model.entries import HistoryCleared
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.return_codes import OCF_REFUSED
from quorate.model.sentences import say

from .rig import ControllerRig, change, operation, result_of, synapse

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
        self.pauses.on_action_request(action_request(start, "1:1:0:a"), self.now)
        self.now += 300 * MILLISECOND

    def run(self, nodes: Sequence[str], seconds: int) -> int:
        """Start the service on one node after another for `seconds`, and return the number of starts."""
        end, times = self.now + seconds * SECOND, 0
        while self.now < end:
            node = nodes[times % len(nodes)]
            start = operation(1, "start", self._resource, node, **self._attributes)
            self.now = max(self.now, self.pauses.paused_until(start, self.now))
            self.begin(node)
            times += 1
        return times


def test_a_numbered_instance_that_moves_is_backed_off_as_if_it_stayed() -> None:
    nodes = ["n1", "n2", "n3"]
    wanders, stays = (Loop("flaky:1", **UNIQUE).run(where, 30) for where in (nodes, ["n1"]))
    assert wanders <= stays + 1


def test_a_service_that_moves_across_many_nodes_is_backed_off() -> None:
    """It returns to each node so rarely that it looks new there every time."""
    nodes = [f"n{number}" for number in range(40)]
    loop = Loop("a")
    loop.run(nodes, 60)
    assert loop.run(nodes, 600) <= 11
    assert loop.told
    assert [
        (message.fields["resource"], message.fields["place"]) for message in loop.pauses.delay_messages(loop.now)
    ] == [("a", say("manager.node-after-node"))]


@pytest.mark.parametrize("resource, times", [("a", UNDELAYED_CLUSTER_ATTEMPTS + 3), ("a:0", UNDELAYED_ATTEMPTS + 3)])
def test_the_first_attempt_on_a_node_is_not_delayed(resource: str, times: int) -> None:
    loop = Loop(resource, **(UNIQUE if ":" in resource else {}))
    for _ in range(times):
        loop.begin("n1")
    assert loop.held("n1")
    assert not loop.held("n2")
    loop.begin("n2")
    assert loop.held("n2")


def test_identical_instances_do_not_wait_for_one_another() -> None:
    loop = Loop("agent", **ALIKE)
    loop.begin("n2")
    for _ in range(30):
        loop.begin("n1")
    assert loop.held("n1") == 59
    assert not loop.held("n2")


def test_probing_a_service_on_all_nodes_at_once_does_not_count_as_moving() -> None:
    pauses = ActionBackoff(lambda action, times: None)
    for _ in range(2):
        for number in range(40):
            probe = operation(1, "monitor", "a", f"n{number}")
            assert pauses.paused_until(probe, SECOND) == 0
            pauses.on_action_request(action_request(probe, "1:1:7:a"), SECOND)


def test_a_configuration_change_allows_one_immediate_attempt_and_keeps_the_count() -> None:
    loop = Loop("a")
    for _ in range(UNDELAYED_ATTEMPTS + 3):
        loop.begin("n1")
    assert loop.held("n1") == 7
    loop.pauses.skip_next_pauses()
    assert not loop.held("n1")
    assert loop.pauses.delay_messages(loop.now) == []
    loop.begin("n1")
    assert loop.held("n1") == 15
    assert loop.pauses.delay_messages(loop.now)


def test_a_cleanup_resets_only_the_resources_that_it_names() -> None:
    loop = Loop("a")
    for resource in ("a", "b", "c:0"):  # often enough to reach the longest pause
        for node in ("n1", "n2"):
            for _ in range(UNDELAYED_ATTEMPTS + 6):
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
        pauses.on_action_request(request, SECOND)
    assert pauses.paused_until(notification, SECOND) == 0
    pauses.on_refused(result_of(request, OCF_REFUSED, 4), SECOND)
    assert pauses.paused_until(notification, SECOND) == 2 * SECOND
