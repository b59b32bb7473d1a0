"""Tests for which lost nodes are spared from fencing because only their engine has exited, and for how long."""

from __future__ import annotations

from quorate.core.lost_nodes.engine_restarts import EngineRestarts
from quorate.core.lost_nodes.waits import LOSSES_MAX, SIGN_OF_LIFE_NS, STABLE_UPTIME_NS
from quorate.core.quorum.conditions import Presence
from quorate.model.ids import SECOND

HERE, LOST = {"n2": Presence.ONLINE}, {"n2": Presence.LOST}
PATIENCE = 5 * SECOND


def is_awaited(returning: EngineRestarts, presences: dict[str, Presence], now: int) -> bool:
    returning.update_awaited_nodes(presences, PATIENCE, now)
    return returning.awaited_nodes == ("n2",)


def test_a_machine_without_a_sign_of_life_is_not_waited_for() -> None:
    returning = EngineRestarts()
    assert not is_awaited(returning, LOST, 0)
    returning = EngineRestarts()
    returning.record_sign("n2", 0)
    assert not is_awaited(returning, HERE, 0)
    assert not is_awaited(returning, LOST, SIGN_OF_LIFE_NS), "the sign is from before the power went"


def test_it_is_waited_for_while_signs_come_and_no_longer_than_its_patience() -> None:
    returning = EngineRestarts()
    for second in range(10):
        returning.record_sign("n2", second * SECOND)
        assert is_awaited(returning, LOST, second * SECOND) is (second < 5)


def test_a_machine_that_dies_meanwhile_is_noticed() -> None:
    returning = EngineRestarts()
    returning.record_sign("n2", 0)
    assert is_awaited(returning, LOST, 0)
    assert returning.update_awaited_nodes(LOST, PATIENCE, 0) == SIGN_OF_LIFE_NS
    assert not is_awaited(returning, LOST, SIGN_OF_LIFE_NS)


def test_the_signs_of_one_loss_say_nothing_of_the_next() -> None:
    """Otherwise, after a split, the node that should win waits until the other one's fencing delay is over, and both
    fence.
    """
    returning = EngineRestarts()
    returning.record_sign("n2", 0)
    assert is_awaited(returning, LOST, 0)
    assert not is_awaited(returning, HERE, SECOND // 5)
    assert not is_awaited(returning, LOST, SECOND)


def crash(returning: EngineRestarts, now: int, seconds: float) -> bool:
    """Let a node be lost for `seconds`, and return whether it was spared until the end."""
    end = now + int(seconds * SECOND)
    returning.record_sign("n2", now)
    is_awaited(returning, LOST, now)
    returning.record_sign("n2", end)
    kept = is_awaited(returning, LOST, end)
    is_awaited(returning, HERE, end)
    return kept


def test_an_engine_that_crashes_repeatedly_uses_up_the_allowed_wait() -> None:
    returning, now = EngineRestarts(), 0
    kept = []
    for _ in range(4):
        kept.append(crash(returning, now, 1.5))
        now += 10 * SECOND
    assert kept == [True, True, True, False]
    assert crash(returning, now + STABLE_UPTIME_NS, 1.5), "it has been steady since"


def test_many_short_crashes_are_too_many() -> None:
    returning = EngineRestarts()
    assert [crash(returning, n * 2 * SECOND, 0.1) for n in range(LOSSES_MAX + 1)] == [True] * LOSSES_MAX + [False]
    is_awaited(returning, {"n2": Presence.DOWN}, 30 * SECOND)
    assert not is_awaited(returning, LOST, 35 * SECOND), "no sign of this boot"
    is_awaited(returning, HERE, 36 * SECOND)
    assert crash(returning, 40 * SECOND, 0.1), "it has been fenced for that, and begins anew"


def test_a_node_that_is_reloaded_repeatedly_is_waited_for_each_time() -> None:
    """Earlier crashes of its engine do not matter, because a reload is requested."""
    returning, now = EngineRestarts(), 0
    for _ in range(3 * LOSSES_MAX):
        returning.expect_restart("n2", now)
        assert crash(returning, now, 2.5)
        now += 5 * SECOND


def test_a_node_whose_engine_is_changed_is_spared_until_it_has_stopped_its_services() -> None:
    returning = EngineRestarts()
    returning.expect_engine_change("n2", 20 * SECOND)
    assert is_awaited(returning, LOST, 9 * SECOND), "without a sign"
    returning.record_sign("n2", 10 * SECOND)
    assert is_awaited(returning, LOST, 20 * SECOND - 1)
    assert not is_awaited(returning, LOST, 20 * SECOND)
    is_awaited(returning, HERE, 21 * SECOND)
    assert crash(returning, 22 * SECOND, 4.5), "it was not its fault"
    is_awaited(returning, HERE, 30 * SECOND)
    assert not is_awaited(returning, LOST, 100 * SECOND)


def test_a_restarted_manager_spares_nodes_whose_engine_changes() -> None:
    former, following = EngineRestarts(), EngineRestarts()
    former.expect_engine_change("n2", 20 * SECOND)
    former.record_sign("n3", SECOND)
    assert former.engine_change_deadlines() == (("n2", 20 * SECOND),)
    for name, until in former.engine_change_deadlines():
        following.expect_engine_change(name, until)
    following.update_awaited_nodes({"n2": Presence.ONLINE}, SECOND, 2 * SECOND)
    following.update_awaited_nodes({"n2": Presence.LOST}, SECOND, 3 * SECOND)
    assert following.awaited_nodes == ("n2",)
    following.update_awaited_nodes({"n2": Presence.LOST}, SECOND, 21 * SECOND)
    assert following.awaited_nodes == ()


def test_a_node_reloaded_during_an_engine_change_is_spared_as_long() -> None:
    returning = EngineRestarts()
    returning.expect_engine_change("n2", 20 * SECOND)
    returning.expect_restart("n2", SECOND)
    assert is_awaited(returning, LOST, 10 * SECOND)
    assert not is_awaited(returning, LOST, 20 * SECOND)


def test_the_latest_deadline_of_a_spared_node_is_known() -> None:
    """The next sign of life only decides whether the node is spared until that deadline."""
    returning = EngineRestarts()
    returning.record_sign("n2", 0)
    assert is_awaited(returning, LOST, SECOND)
    assert returning.latest_deadlines == {"n2": SECOND + PATIENCE}
    assert not is_awaited(returning, HERE, 2 * SECOND) and returning.latest_deadlines == {}
