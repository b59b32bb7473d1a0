"""A plan that cannot be completed yet does not take a healthy service down."""

from unittest import mock

import pytest

from quorate.core.controller import current_transition
from quorate.core.executor.activity import HeldResources
from quorate.model.ids import SECOND
from tests.campaigns.scheduler_mutants import without_rule
from tests.campaigns.shell import run_crm

from .regressions import assert_catches
from .started_days import start_database, start_web

EARLY_STOPS = mock.patch.object(current_transition, "defer_interruptions", lambda graph, *_: graph)


def slow_down_start(day, resource):
    """Let the resource need 15 s to start. Return a list that collects all further calls but monitors."""
    calls = []

    def choose_duration(node, effect):
        if effect.operation != "monitor":
            calls.append(f"{effect.resource} {effect.operation}")
        return 15 * SECOND if (effect.resource, effect.operation) == (resource, "start") else None

    day.cluster.agents.duration_override = choose_duration
    return calls


@pytest.mark.parametrize("is_start_wanted", [True, False])
def test_a_primary_serves_until_the_start_that_its_successor_waits_for_has_ended(is_start_wanted):
    def scenario():
        day = start_database()
        (primary,) = day.cluster.owners("app")
        replica = max(day.cluster.nodes.keys() - {primary})
        assert day.crm(f"node standby {replica}") == 0 and day.wait_idle()
        calls = slow_down_start(day, "db")
        assert day.crm(f"node online {replica}") == 0
        day.wait(3_000, 3_000)
        if not is_start_wanted:
            assert day.crm(f"node standby {replica}") == 0
        assert day.crm(f"node standby {primary}") == 0
        day.wait(8_000, 8_000)
        assert "app stop" not in calls, "interrupted"
        assert calls[-1] == "db start" or not is_start_wanted
        assert day.wait_idle() and set(day.cluster.owners("app")) - {primary}

    assert_catches(EARLY_STOPS, scenario, "interrupted")


@pytest.mark.parametrize("has_failed", [False, True])
def test_only_a_failed_service_stops_long_before_it_can_start(has_failed):
    day = start_web()
    calls = slow_down_start(day, "slow")
    assert day.crm("-F configure primitive slow ocf:simulated:Service meta resource-stickiness=100") == 0
    assert day.crm("configure order slow-first Optional: slow web") == 0
    day.wait(2_000, 2_000)
    if has_failed:
        day.cluster.crash_service("n1", "web")
    else:
        assert day.crm("resource move web n2") == 0
    day.wait(8_000, 8_000)
    assert ("web stop" in calls) == has_failed
    assert day.wait_idle() and day.cluster.owners("web")


def test_a_frozen_partition_does_not_stop_a_service_for_a_better_node():
    """The other node would refuse the start."""

    def scenario():
        day = start_web(("n1", "n2", "n3", "n4"), **{"no-quorum-policy": "freeze"})
        assert day.crm("configure location better web rule 50: defined better") == 0
        for name in ("n3", "n4"):
            day.cluster.nodes[name].power_off()
        day.wait(40_000, 40_000)
        assert day.crm("node status-attr n2 set better 1") == 0
        day.wait(5_000, 5_000)
        assert day.cluster.owners("web") == ["n1"], "not-frozen"

    assert_catches(without_rule("frozen_partition"), scenario, "not-frozen")


def test_a_frozen_partition_hands_no_service_to_a_node_that_the_majority_has_fenced_already():
    """n2 has booted and rejoined n1. The majority starts the service as soon as n1 is fenced too."""

    def scenario():
        day = start_web(("n1", "n2", "n3", "n4", "n5"), **{"no-quorum-policy": "freeze"})
        cluster, held_calls = day.cluster, []
        cluster.observers.clear()
        switch_power = cluster.fence

        def fence(requester, effect, on_exit):
            if "n1" in effect.parameters.values():
                held_calls.append((requester, effect, on_exit))
            else:
                switch_power(requester, effect, on_exit)

        with mock.patch.object(cluster, "fence", fence):
            cluster.network.partition({1, 2}, {3, 4, 5})
            cluster.on_network_changed()
            day.wait(55_000, 55_000)
            assert (cluster.boot_count_of("n1"), cluster.boot_count_of("n2")) == (1, 2)
            assert run_crm(cluster, "n1", "node standby n1 reboot")[0] == 0
            day.wait(3_000, 3_000)
        switch_power(*held_calls[-1])
        day.wait(15_000, 15_000)
        assert len(cluster.owners("web")) == 1, "two owners"

    with without_rule("frozen_partition"):
        assert_catches(mock.patch.object(HeldResources, "refusal_reason", lambda *_: ""), scenario, "two owners")
