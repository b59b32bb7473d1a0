"""No table of a manager grows with uptime, while resources and attributes come and go under ever new names."""

from __future__ import annotations

from collections import Counter

import msgspec
import pytest

from bench.mixed_commands import build_round
from quorate.core.executor import Executor
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from tests.campaigns.watching import disturbances
from tests.campaigns.watching.plan import draw_plan
from tests.campaigns.watching.run import ServiceRun
from tests.containers import find_growing, measure_containers

AGENT = 'class="ocf" provider="simulated" type="Service"'
# Tables that keep their latest entries are given small limits, so that they reach them during the test.
LIMITS = {
    "core.alerts.machine.RECENT_RESULTS_MAX": 8,
    "core.alerts.machine.SUBJECTS_MAX": 12,
    "core.controller.backoff.PRUNING_STEP": 1,
    "core.executor.activity.DELETED_RESOURCES_MAX": 1,
    "core.executor.early_monitors.RUNS_PER_MINUTE_MAX": 2,
    "core.executor.early_monitors.TRACKED_MAX": 4,
    "core.executor.machine.IDLE_SEEN_KEYS_MAX": 16,
    "core.manager.losses.LOSSES_KEPT_MAX": 2,
    "core.replication.state.FENCES_MAX": 2,
    "core.replication.state.REQUEST_OUTCOMES_MAX": 32,
    "model.state.history.LINEAGES_MAX": 2,
}


def sample_tables() -> list[Counter[str]]:
    """Run rounds of commands, crashes and reboots, and return the table sizes of the managers that stay up."""
    plan = msgspec.structs.replace(
        draw_plan(1, ("crash",)), node_count=3, migration_threshold=0, on_fail="", interval_s=10
    )
    run = ServiceRun(1, plan, has_events=True)
    run._prepare()
    cluster, world, samples = run.cluster, run.world, []
    for number in range(8):
        for request in build_round(number, "n1", lambda: cluster.new_request("")[0], AGENT, size=16):
            answers: list[protocol.Answer] = []
            cluster.ask("n1", request, answers.append)
            world.run_until(world.now + 2 * SECOND)
            assert [getattr(answer, "rc", 0) for answer in answers] == [0], (request, answers)
        disturbances.crash_server(cluster, run._await_service())
        cluster.nodes["n3"].power_off()
        world.run_until(world.now + 90 * SECOND)
        assert "n3" in cluster.nodes["n1"].manager.situation.online
        if number % 2:
            samples.append(measure_containers([cluster.nodes[name].manager for name in ("n1", "n2")]))
    return samples


def test_no_table_of_a_manager_keeps_growing(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, limit in LIMITS.items():
        monkeypatch.setattr(f"quorate.{name}", limit)
    assert find_growing(*sample_tables()) == {}


def test_a_growing_table_is_found_without_being_named() -> None:
    executor, samples = Executor("n1", lambda resource: 0), []
    for number in range(3):
        executor._early_monitors.record_start(("n1", f"r{number}"), 0)
        samples.append(measure_containers([executor]))
    assert find_growing(*samples) == {"EarlyMonitors._started_at": [1, 2, 3]}
