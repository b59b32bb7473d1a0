"""A clone's notifications keep their place in the order, also if the transition is aborted."""

from __future__ import annotations

from unittest import mock

from quorate.core import effects as fx
from quorate.core.controller import firing, requests, transition
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import ActionsFail

from .regressions import assert_catches
from .started_days import start_database

NOTIFY_NS = 5 * SECOND


def test_the_application_starts_only_when_the_replicas_know_the_new_primary() -> None:
    """The agents `pgsql`, `mariadb` and `redis` cause such a plan in each promotion, because they write attributes."""

    def scenario() -> None:
        day = start_database()
        notification_ends: list[int] = []
        starts: list[int] = []

        def choose_duration(node: str, effect: fx.RunAgent) -> int | None:
            if (effect.resource, effect.operation) == ("app", "start"):
                starts.append(day.world.now)
            if (effect.meta.get("notify_type"), effect.meta.get("notify_operation")) != ("post", "promote"):
                return None
            notification_ends.append(day.world.now + NOTIFY_NS)
            return NOTIFY_NS

        day.cluster.agents.duration_override = choose_duration
        assert day.crm(f"node standby {day.cluster.owners('app')[0]}") == 0
        for _ in range(60):
            if not notification_ends:
                day.wait(1_000, 1_000)
        assert day.crm("node attribute n1 set changed yes") == 0
        day.wait(10_000, 10_000)
        assert starts
        assert starts[0] >= max(notification_ends), "started too early"

    mutant = mock.patch.object(firing, "resources_behind_notifications", lambda *_: set())
    assert_catches(mutant, scenario, "started too early")


def silence_failures():
    return mock.patch.object(transition, "_is_notified_despite_failure", lambda *_: False)


def test_the_replicas_hear_of_a_failed_demotion_before_one_is_promoted() -> None:
    def scenario() -> None:
        day = start_database()
        primary, calls = day.cluster.owners("app")[0], list[tuple[str, str]]()

        def record_call(node: str, effect: fx.RunAgent) -> None:
            notification = f"{effect.meta.get('notify_type')}-{effect.meta.get('notify_operation')}"
            if effect.resource != "app":
                calls.append((node, notification if effect.operation == "notify" else effect.operation))

        day.cluster.agents.duration_override = record_call
        ActionsFail(node=primary, resource="db", operations=("demote",)).inject(day.cluster)
        assert day.crm(f"node standby {primary}") == 0
        day.wait(40_000, 40_000)
        (successor,) = day.cluster.owners("app")
        earlier_calls = calls[: calls.index((successor, "promote"))]
        assert (primary, "stop") in earlier_calls
        assert (successor, "post-demote") in earlier_calls, "not notified"

    assert_catches(silence_failures(), scenario, "not notified")


def test_a_failed_start_has_its_post_notification() -> None:
    def scenario() -> None:
        day, calls = start_database(), list[str]()
        replica = next(node for node in day.cluster.nodes if node not in day.cluster.owners("app"))

        def record_call(node: str, effect: fx.RunAgent) -> None:
            notification = f"{effect.meta.get('notify_type')}-{effect.meta.get('notify_operation')}"
            if node != replica and effect.operation != "monitor":
                calls.append(notification if effect.operation == "notify" else effect.operation)

        assert day.crm(f"node standby {replica}") == 0
        day.wait(20_000, 20_000)
        day.cluster.agents.duration_override = record_call
        ActionsFail(node=replica, resource="db", operations=("start",)).inject(day.cluster)
        assert day.crm(f"node online {replica}") == 0
        day.wait(15_000, 15_000)
        assert calls[::2] == ["pre-start", "post-start", "pre-stop", "post-stop"], f"not notified: {calls}"

    assert_catches(silence_failures(), scenario, "not notified")


def test_no_pre_notification_overtakes_the_post_demote_of_a_slow_replica() -> None:
    def scenario() -> None:
        day = start_database()
        primary = day.cluster.owners("app")[0]
        post_ends: list[int] = []
        pre_starts: list[int] = []

        def choose_duration(node: str, effect: fx.RunAgent) -> int | None:
            kind = effect.meta.get("notify_type"), effect.meta.get("notify_operation")
            if kind == ("pre", "stop"):
                pre_starts.append(day.world.now)
            if kind != ("post", "demote") or node == primary:
                return None
            post_ends.append(day.world.now + NOTIFY_NS)
            return NOTIFY_NS

        day.cluster.agents.duration_override = choose_duration
        assert day.crm(f"node standby {primary}") == 0
        for _ in range(60):
            if not post_ends:
                day.wait(1_000, 1_000)
        assert day.crm("node attribute n1 set changed yes") == 0
        day.wait(7_000, 7_000)
        assert pre_starts
        assert pre_starts[0] >= max(post_ends), "notified too early"

    mutant = mock.patch.object(firing, "awaits_post_notifications", lambda *_: False)
    assert_catches(mutant, scenario, "notified too early")


def test_an_action_that_queues_behind_a_slow_notification_is_not_taken_for_lost() -> None:
    """The notification is within its timeout, and a new plan sends a probe after it."""

    def scenario() -> None:
        day = start_database()
        (primary,) = day.cluster.owners("app")
        replica, leaver = sorted(day.cluster.nodes.keys() - {primary})
        assert day.crm("configure op_defaults timeout=300s") == 0 and day.wait_idle()
        durations, stops = [120 * SECOND], list[str]()

        def choose_duration(node: str, effect: fx.RunAgent) -> int | None:
            stops.extend(effect.meta.get("notify_stop_uname", "").split())
            is_slow = node == replica and effect.meta.get("notify_type") == "post" and durations
            return durations.pop() if is_slow else None

        day.cluster.agents.duration_override = choose_duration
        assert day.crm(f"node standby {leaver}") == 0
        day.wait(5_000, 5_000)
        assert not durations
        day.crm(f"resource refresh db {replica}")
        day.wait(125_000, 125_000)
        assert replica not in stops, "a restart was begun"

    assert_catches(mock.patch.object(requests, "_queue_time_ms", lambda *_: 0), scenario, "restart")


def test_after_a_failed_promotion_the_replicas_hear_only_of_the_next_one() -> None:
    day, announced, promoted = start_database(), set[str](), list[str]()

    def record_call(node: str, effect: fx.RunAgent) -> None:
        if effect.operation == "promote":
            promoted.append(node)
        elif (effect.meta.get("notify_type"), effect.meta.get("notify_operation")) == ("post", "promote"):
            announced.update(effect.meta["notify_promote_uname"].split())

    assert day.crm("resource meta db set migration-threshold 1") == 0
    day.cluster.agents.duration_override = record_call
    ActionsFail(node="n2", resource="db", operations=("promote",)).inject(day.cluster)
    assert day.crm("node standby n1") == 0
    day.wait(25_000, 25_000)
    assert (promoted, announced) == (["n2", "n3"], {"n3"})
