"""Tests of the contract that every engine must fulfil.

test_engine_contract.py and its Corosync counterpart both collect them, each with its own driver.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

import pytest

from quorate.host import clock
from quorate.model.engine import group
from quorate.model.ids import NO_VIEW, SECOND, ViewId
from tests.waiting import PATIENCE_SECONDS

from .driver import EngineDriver

TOKEN_MS = 500
TOKEN = TOKEN_MS / 1000
NODES = 3


def choose_real_token_ms(test: object) -> int:
    """Return the token timeout for real processes. It is long if a view change on a busy machine would fail the test."""
    needs_steady_view = test in (
        test_everyone_gets_the_same_messages_in_the_same_order,
        test_messages_of_all_sizes,
        test_only_managers_that_joined_get_messages,
        test_an_orderly_stop_is_seen_at_once,
        test_room_is_told_and_kept,
    )
    return 5000 if needs_steady_view else TOKEN_MS


def views(driver: EngineDriver, node: int) -> list[group.View]:
    return [event.view for event in driver.events(node) if isinstance(event, group.ViewChanged)]


def delivered(driver: EngineDriver, node: int) -> list[group.MessageDelivered]:
    return [event for event in driver.events(node) if isinstance(event, group.MessageDelivered)]


def payloads(driver: EngineDriver, node: int) -> list[bytes]:
    return [event.payload for event in delivered(driver, node)]


def lost(driver: EngineDriver, node: int) -> list[group.SubmissionLost]:
    return [event for event in driver.events(node) if isinstance(event, group.SubmissionLost)]


def are_in(driver: EngineDriver, nodes: tuple[int, ...], members: tuple[int, ...]) -> Callable[[], bool]:
    """Return a condition that holds when all `members` are in the same view, with exactly these nodes and members."""

    def check() -> bool:
        seen = [views(driver, node) for node in members]
        return all(seen) and all(
            each[-1].nodes == nodes and each[-1].members == members and each[-1].id == seen[0][-1].id for each in seen
        )

    return check


def comes(driver: EngineDriver, condition: Callable[[], bool], seconds: float) -> bool:
    """Wait `seconds` of virtual time for a condition. Real processes get as long as a busy machine needs."""
    return driver.wait(condition, seconds if driver.is_virtual else PATIENCE_SECONDS)


@pytest.fixture
def trio(driver: EngineDriver) -> EngineDriver:
    """Return the driver with three nodes started and joined."""
    driver.start(1, 2, 3)
    for node in (1, 2, 3):
        driver.request(node, group.JoinRequest(incarnation=100 + node))
    assert driver.wait(are_in(driver, (1, 2, 3), (1, 2, 3)), PATIENCE_SECONDS)
    return driver


def submit(driver: EngineDriver, node: int, token: int, payload: bytes, bulk: bool = False) -> None:
    driver.request(node, group.SubmitRequest(token=token, payload=payload, bulk=bulk))


def test_views_grow_hold_the_node_itself_and_are_the_same_everywhere(trio: EngineDriver) -> None:
    trio.kill(3)
    assert comes(trio, are_in(trio, (1, 2), (1, 2)), 10 * TOKEN)
    trio.start(3)
    trio.request(3, group.JoinRequest(incarnation=203))
    assert trio.wait(are_in(trio, (1, 2, 3), (1, 2, 3)), PATIENCE_SECONDS)
    contents: dict[ViewId, tuple[object, object]] = {}
    for node in (1, 2, 3):
        last = NO_VIEW
        for view in views(trio, node):
            assert view.id > last
            last = view.id
            assert node in view.nodes and node in view.members and node in view.transitional
            assert set(view.transitional) <= set(view.members) <= set(view.nodes)
            assert contents.setdefault(view.id, (view.nodes, view.members)) == (view.nodes, view.members)
    assert views(trio, 1)[-1].transitional == (1, 2)
    assert views(trio, 3)[-1].transitional == (3,)


def test_everyone_gets_the_same_messages_in_the_same_order(trio: EngineDriver) -> None:
    total = 60
    for number in range(total // 3):
        for node in (1, 2, 3):
            submit(trio, node, number, b"%d/%d" % (node, number))
    assert trio.wait(lambda: all(len(delivered(trio, node)) == total for node in (1, 2, 3)), PATIENCE_SECONDS)
    assert payloads(trio, 1) == payloads(trio, 2) == payloads(trio, 3)
    for node in (1, 2, 3):
        own = [event for event in delivered(trio, 1) if event.sender == node]
        assert [event.payload for event in own] == [b"%d/%d" % (node, number) for number in range(total // 3)]
        assert [event.token for event in delivered(trio, node) if event.sender == node] == list(range(total // 3))
        assert all(event.token is None for event in delivered(trio, node) if event.sender != node)
        assert all(event.view == views(trio, node)[-1].id for event in delivered(trio, node))


def _have_all(trio: EngineDriver, sent: list[bytes]) -> bool:
    return all(payloads(trio, node) == sent for node in (1, 2, 3))


def test_messages_of_all_sizes(trio: EngineDriver) -> None:
    sent: list[bytes] = []
    for size in (0, 1, 1199, 1200, 1201, 65_536, 2_000_000):
        payload = bytes(index % 251 for index in range(min(size, 4096))) * (size // 4096 + 1)
        sent += [payload[:size], b"after"]
        submit(trio, 2, len(sent) - 1, sent[-2], bulk=size > 60_000)
        submit(trio, 2, len(sent), sent[-1])
        assert trio.wait(partial(_have_all, trio, sent), PATIENCE_SECONDS), size


def test_a_message_too_long_is_the_submitters_error(trio: EngineDriver) -> None:
    submit(trio, 1, 7, bytes(group.MESSAGE_BYTES_MAX + 1))
    assert trio.wait(lambda: [event.token for event in lost(trio, 1)] == [7], PATIENCE_SECONDS)


def test_only_managers_that_joined_get_messages(driver: EngineDriver) -> None:
    driver.start(1, 2, 3)
    for node in (1, 2):
        driver.request(node, group.JoinRequest(incarnation=100 + node))
    assert driver.wait(are_in(driver, (1, 2, 3), (1, 2)), PATIENCE_SECONDS)
    submit(driver, 1, 1, b"early")
    assert driver.wait(lambda: payloads(driver, 2) == [b"early"], PATIENCE_SECONDS)
    assert views(driver, 3) == [] and delivered(driver, 3) == []
    before = views(driver, 1)[-1].id
    driver.request(3, group.JoinRequest(incarnation=103))
    assert driver.wait(are_in(driver, (1, 2, 3), (1, 2, 3)), PATIENCE_SECONDS)
    after = views(driver, 1)[-1]
    assert (after.id.counter, after.id.coordinator) == (before.counter, before.coordinator)
    # With real Corosync, node 3 is up before its engine has connected, so further minor numbers may lie in between.
    assert after.id.minor == before.minor + 1 if driver.is_virtual else after.id.minor > before.minor
    assert after.transitional == (1, 2) and views(driver, 3)[-1].transitional == (3,)
    submit(driver, 3, 1, b"late")
    assert driver.wait(
        lambda: payloads(driver, 1)[-1:] == [b"late"] and payloads(driver, 3) == [b"late"], PATIENCE_SECONDS
    )


def test_leaving_takes_its_place_in_the_order_and_answers_what_is_open(trio: EngineDriver) -> None:
    submit(trio, 3, 1, b"before")
    trio.request(3, group.LeaveRequest())
    assert trio.wait(are_in(trio, (1, 2, 3), (1, 2)), PATIENCE_SECONDS)
    assert payloads(trio, 1) == payloads(trio, 2)
    assert comes(trio, lambda: bool(lost(trio, 3) or delivered(trio, 3)), 0)
    fates = len(lost(trio, 3)) + len(delivered(trio, 3))
    assert fates == 1
    submit(trio, 3, 2, b"after")
    assert trio.wait(lambda: lost(trio, 3)[-1:] == [group.SubmissionLost(token=2, cause="left")], PATIENCE_SECONDS)


def test_a_dead_manager_is_no_dead_node(trio: EngineDriver) -> None:
    nodes_before = views(trio, 1)[-1].nodes
    trio.drop_manager(2)
    assert trio.wait(are_in(trio, (1, 2, 3), (1, 3)), PATIENCE_SECONDS)
    assert views(trio, 1)[-1].nodes == nodes_before
    trio.request(2, group.JoinRequest(incarnation=999))
    assert trio.wait(are_in(trio, (1, 2, 3), (1, 2, 3)), PATIENCE_SECONDS)
    assert 2 not in views(trio, 1)[-1].transitional


def test_a_killed_node_is_lost_after_about_the_token(trio: EngineDriver) -> None:
    trio.wait(lambda: False, 2 * TOKEN)
    killed = clock.now()
    trio.kill(1)
    if trio.is_virtual:
        assert not trio.wait(are_in(trio, (2, 3), (2, 3)), 0.7 * TOKEN)
    assert comes(trio, are_in(trio, (2, 3), (2, 3)), 2 * TOKEN)
    assert trio.is_virtual or clock.now() - killed > 0.7 * TOKEN * SECOND
    together = views(trio, 2)[-1].transitional
    assert (
        together == (2, 3) if trio.is_virtual else 2 in together and 1 not in together
    )  # a busy machine may briefly partition real processes


def test_an_orderly_stop_is_seen_at_once(trio: EngineDriver) -> None:
    trio.stop(2)
    assert comes(trio, are_in(trio, (1, 3), (1, 3)), 0.6 * TOKEN)
    assert not silences(trio.events(1)), "it was told, not waited for"


def silences(events: Sequence[group.EngineEvent]) -> list[group.EngineEvent]:
    """Return the events before the last view that report a peer as down because it was silent."""
    last = max(index for index, event in enumerate(events) if isinstance(event, group.ViewChanged))
    return [each for each in events[:last] if isinstance(each, group.LinkChanged) and "silent" in each.cause]


def test_every_submission_has_one_fate_when_the_nodes_part(trio: EngineDriver) -> None:
    count = 200
    for token in range(count):
        for node in (1, 2, 3):
            submit(trio, node, token, b"%d/%d" % (node, token))
    trio.partition((1,), (2, 3))
    assert comes(trio, are_in(trio, (2, 3), (2, 3)), 20 * TOKEN)
    assert comes(trio, are_in(trio, (1,), (1,)), 20 * TOKEN)

    def all_answered() -> bool:
        return all(len(lost(trio, node)) + _own(trio, node) == count for node in (1, 2, 3))

    trio.wait(all_answered, 10 * TOKEN)
    trio.heal()
    assert trio.wait(are_in(trio, (1, 2, 3), (1, 2, 3)), PATIENCE_SECONDS)
    assert comes(trio, all_answered, 10 * TOKEN)
    for node in (1, 2, 3):
        fates = [event.token for event in lost(trio, node)]
        fates += [event.token for event in delivered(trio, node) if event.sender == node and event.token is not None]
        assert sorted(fates) == list(range(count))
        assert len(set(payloads(trio, node))) == len(payloads(trio, node)), "at most once"
    assert _in_last_common_view(trio, 2) == _in_last_common_view(trio, 3)


def _own(driver: EngineDriver, node: int) -> int:
    return sum(1 for event in delivered(driver, node) if event.sender == node)


def _in_last_common_view(driver: EngineDriver, node: int) -> list[bytes]:
    """Return the payloads that were delivered before the view {2, 3}."""
    messages = []
    for event in driver.events(node):
        if isinstance(event, group.ViewChanged) and event.view.nodes == (2, 3):
            return messages
        if isinstance(event, group.MessageDelivered):
            messages.append(event.payload)
    raise AssertionError("no view {2, 3}")


def test_a_paused_node_returns_and_accuses_nobody(trio: EngineDriver) -> None:
    seen = len(views(trio, 3))
    trio.pause(3)
    assert comes(trio, are_in(trio, (1, 2), (1, 2)), 5 * TOKEN)
    trio.resume(3)
    assert trio.wait(are_in(trio, (1, 2, 3), (1, 2, 3)), PATIENCE_SECONDS)
    assert all(view.nodes == (1, 2, 3) for view in views(trio, 3)[seen:])


def test_room_is_told_and_kept(trio: EngineDriver) -> None:
    """Messages that fit into the most recently reported flow-control window are never refused."""
    assert comes(trio, lambda: any(isinstance(event, group.FlowControl) for event in trio.events(1)), 0)
    rooms = [event.room_bytes for event in trio.events(1) if isinstance(event, group.FlowControl)]
    assert rooms and rooms[0] >= group.MESSAGE_BYTES_MAX
    size, count = 100_000, min(rooms[-1], 8_000_000) // 100_000
    for token in range(count):
        submit(trio, 1, token, bytes(size), bulk=True)
    assert trio.wait(lambda: len(delivered(trio, 3)) == count, 120)
    assert lost(trio, 1) == []


def test_the_status_tells_view_and_links(trio: EngineDriver) -> None:
    assert trio.wait(
        lambda: trio.request(1, group.EngineStatusRequest()) is None and _status(trio) is not None, PATIENCE_SECONDS
    )
    status = _status(trio)
    assert status is not None
    assert status.node == 1 and status.token_ms == TOKEN_MS and status.view is not None
    assert status.view.nodes == (1, 2, 3) and status.view.members == (1, 2, 3)
    assert {link.peer for link in status.links if link.up} == {2, 3}


def _status(driver: EngineDriver) -> group.EngineStatus | None:
    statuses = [event for event in driver.events(1) if isinstance(event, group.EngineStatus)]
    return statuses[-1] if statuses else None
