"""A pair keeps the turns of 0.2.0 while one node runs that release. These tests use the real engine."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import msgspec
import pytest

from quorate.core.fencing.former import anchors
from quorate.model import entries
from quorate.model.fencing.configuration import read_devices
from quorate.model.ids import MILLISECOND
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.world import World
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from tests.simulation.pair_race import NODES, boot_ids, measure_device, measured_pair, split, survivors
from tests.unit.tools.served_cluster import crm, format_settings, wait


@pytest.fixture(autouse=True)
def peer_of_former_release(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(entries, "CONFIGURED_TURNS", entries.RULES + 1)


class Race:
    """A pair whose device was measured at 0.3 s, and now needs almost all of the 0.8 s that the delay allows for."""

    def __init__(self, cluster: SimulatedCluster | None = None) -> None:
        if cluster is None:
            settings = Settings.parse(format_settings(Path("/unused"), NODES), "quorate.toml")
            cib = format_cib(NODES, [ConfigurationPiece(id="web", xml=format_primitive("web", "Service"))], {}, 100)
            cluster = SimulatedCluster.from_settings(World(1), settings, cib, HeartbeatEngines)
            for node in cluster.nodes.values():
                node.boot()
            wait(cluster, 20)
            measure_device(cluster)
        self.cluster, self._boot_ids = cluster, boot_ids(cluster)
        cluster.fence_device.duration_range_ns = (780 * MILLISECOND, 780 * MILLISECOND)
        self.active, self.standby = sorted(cluster.nodes.values(), key=lambda node: not node.machine.services)

    def wait_ms(self, milliseconds: int) -> None:
        self.cluster.world.run_until(self.cluster.world.now + milliseconds * MILLISECOND)

    def survivors(self) -> list[str]:
        wait(self.cluster, 15)
        return survivors(self.cluster, self._boot_ids)

    def fenced_after_ms(self) -> int:
        """Cut the active node off from its peer and from the device, and return when it is fenced."""
        cluster, fence = self.cluster, self.cluster.fence

        def fence_for_standby(requester: str, *arguments: Any) -> None:
            if requester == self.standby.name:
                fence(requester, *arguments)

        cluster.fence = fence_for_standby  # type: ignore[method-assign,assignment]
        cluster.fence_device.duration_range_ns = (30 * MILLISECOND, 30 * MILLISECOND)
        split(cluster)
        for waited_ms in range(10, 20_000, 10):
            self.wait_ms(10)
            if not self.active.machine.is_on:
                return waited_ms
        raise AssertionError("the active node was never fenced")

    def pause_active(self, gap_ms: int, pause_ms: int, process: str = "both") -> list[str]:
        """Cut the active node's direction, the other one after a gap, and pause the node. Return the survivors."""
        self.cluster.network.cut(self.active.id, self.standby.id)
        self.wait_ms(gap_ms)
        split(self.cluster)
        if pause_ms:
            self.active.stop_process(process, pause_ms * MILLISECOND)
        return self.survivors()


def test_the_standby_fences_three_seconds_after_the_cut() -> None:
    assert 2_700 <= Race().fenced_after_ms() <= 3_100
    assert 2_700 <= Race(measured_pair()).fenced_after_ms() <= 3_100  # This is the engine that `quorate prove` uses.


def test_the_longer_delay_holds_with_a_short_token(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("quorate.core.fencing.former.anchors.TOKEN_MS_MIN", 1_001)
    assert Race().fenced_after_ms() >= 3_500


def test_the_longer_delay_holds_with_an_older_release(monkeypatch: pytest.MonkeyPatch) -> None:
    race = Race()
    monkeypatch.setattr(entries, "STORED_FENCE_TIMES", entries.RULES + 1)
    race.cluster.crash_service(race.active.name, "web")  # Any event makes the managers look at their members again.
    race.wait_ms(30_000)
    assert Race(race.cluster).fenced_after_ms() >= 3_500


@pytest.mark.parametrize("gap_ms", [0, 400, 700, 3_000])
def test_the_active_node_survives_if_one_direction_fails_first(gap_ms: int) -> None:
    race = Race()
    assert race.pause_active(gap_ms, 0) == [race.active.name]


def test_the_retry_of_the_active_node_fits() -> None:
    race = Race()
    device = race.cluster.fence_device
    device.fail_probability, device.duration_range_ns = 1.0, (100 * MILLISECOND, 100 * MILLISECOND)
    split(race.cluster)
    race.wait_ms(1_400)
    device.fail_probability = 0.0
    assert race.survivors() == [race.active.name]
    assert any("fencing-step-failed" in line for line in race.cluster.world.trace)


@pytest.mark.parametrize("process", ["manager", "both"])
@pytest.mark.parametrize(("gap_ms", "pause_ms"), [(0, 1_800), (0, 2_500), (0, 3_200), (900, 0), (900, 1_900)])
def test_a_late_active_node_misses_its_turn(process: str, gap_ms: int, pause_ms: int) -> None:
    assert len(Race().pause_active(gap_ms, pause_ms, process)) == 1


@pytest.mark.parametrize("pause_ms", [2_000, 3_000, 3_600, 4_200, 9_200])
def test_one_node_survives_if_both_are_paused_at_the_cut(pause_ms: int) -> None:
    """A paused engine takes its peer as heard when it wakes. That must not shift the standby's turns."""
    race = Race()
    split(race.cluster)
    for node in (race.active, race.standby):
        node.stop_process("both", pause_ms * MILLISECOND)
    race.wait_ms(pause_ms)
    assert len(race.survivors()) == 1


@pytest.mark.parametrize(
    "commands",
    [
        ["-F resource param power set pcmk_host_check status"],
        [
            "-F configure primitive second stonith:AGENT params pcmk_host_list=n1,n2",
            "-F configure fencing_topology power,second",
        ],
    ],
    ids=["host-check", "two-devices"],
)
def test_a_fencing_of_several_agent_runs_keeps_the_longer_delay(commands: list[str]) -> None:
    """Only the first run has a deadline, so a stall after it must not meet an earlier turn of the standby."""
    cluster = Race().cluster
    manager = cluster.nodes["n1"].manager
    assert manager is not None
    for command in commands:
        crm(cluster, command.replace("AGENT", read_devices(manager.state.cib)[0].agent))
    wait(cluster, 5)
    race = Race(measure_device(cluster))
    assert race.fenced_after_ms() >= 3_500
    standby_manager = race.standby.manager
    assert standby_manager is not None
    assert not standby_manager.fencer._execution.turns_by_target[race.active.name].is_anchored


def test_a_mutant_whose_turns_do_not_expire_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    first_turns = anchors.first_turns

    def never_closing(*arguments: Any, **options: Any) -> Any:
        turns, delay_ms = first_turns(*arguments, **options)
        endless_turns = msgspec.structs.replace(turns, first_turn_length_ns=60_000 * MILLISECOND)
        return (endless_turns, 0) if turns.is_favoured else (turns, delay_ms)

    monkeypatch.setattr(anchors, "first_turns", never_closing)
    assert Race().pause_active(0, 2_500, "manager") == []


def test_a_mutant_that_ignores_the_echo_is_caught(monkeypatch: pytest.MonkeyPatch) -> None:
    anchor_position = anchors.anchor_position
    monkeypatch.setattr(
        anchors,
        "anchor_position",
        lambda position, contact, token_ms: anchor_position(position, (contact[0],) * 2, token_ms),
    )
    assert Race().pause_active(900, 1_900, "manager") == []


@pytest.mark.parametrize(("has_deadline", "survivor_count"), [(True, 1), (False, 0)])
def test_the_driver_starts_no_agent_after_the_turn(has_deadline: bool, survivor_count: int) -> None:
    """The manager stalls between its decision and the start of the agent. Without the deadline, both nodes are off."""
    race = Race()
    run_agent = race.active._run_fence_agent

    def run_late(effect: Any) -> None:
        late_effect = effect if has_deadline else msgspec.structs.replace(effect, start_by=0)
        race.cluster.world.after(1_600 * MILLISECOND, lambda: run_agent(late_effect))

    race.active._run_fence_agent = run_late  # type: ignore[method-assign]
    split(race.cluster)
    assert len(race.survivors()) == survivor_count
