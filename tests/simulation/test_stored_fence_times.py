"""What a pair has learnt about its fence device lasts, and both halves of a split use the same time."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.analysis.proof.times import ActionDurations
from quorate.analysis.shell import run_crm
from quorate.core.replication.state import ReplicatedState
from quorate.model import entries
from quorate.model.cib.agent_state import remove_agent_state
from quorate.model.fencing.stored_times import stored_fence_times
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.options.lookup import check_cluster_options
from quorate.simulation.cluster import SimulatedCluster
from tests.simulation.pair_race import NODES, boot_ids, measure_device, measured_pair, split, survivors
from tests.unit.tools.served_cluster import crm, start_cluster, wait

MEASURED_MS, UNMEASURED_MS = 2_800, 10_000


def state_of(cluster: SimulatedCluster, name: str = "n1") -> ReplicatedState:
    manager = cluster.nodes[name].manager
    assert manager is not None
    return manager.state


def restart_both(cluster: SimulatedCluster) -> None:
    for node in cluster.nodes.values():
        node.power_off()
    for node in cluster.nodes.values():
        node.boot()
    wait(cluster, 30)


def delay_after_split_ms(cluster: SimulatedCluster) -> int:
    """Split the pair while the device fails, and return the delay, which must be the same in both halves."""
    cluster.fence_device.fail_probability = 1.0
    split(cluster)
    wait(cluster, 3)
    managers = [node.manager for node in cluster.nodes.values() if node.manager is not None]
    delays = [turns.delay_ns for manager in managers for turns in manager.fencer._execution.turns_by_target.values()]
    assert len(delays) == 2 and delays[0] == delays[1]
    return delays[0] // MILLISECOND


def test_the_time_outlasts_a_restart_of_both_nodes() -> None:
    cluster = measured_pair()
    restart_both(cluster)
    assert not state_of(cluster).fences
    assert delay_after_split_ms(cluster) == pytest.approx(MEASURED_MS, abs=50)


def test_the_time_outlasts_a_cleanup_of_the_history() -> None:
    cluster = measured_pair()
    for name in NODES:
        state_of(cluster, name).fences.clear()
    assert delay_after_split_ms(cluster) == pytest.approx(MEASURED_MS, abs=50)


def test_a_faster_fencing_does_not_replace_a_slower_one() -> None:
    cluster = measured_pair(2_000)
    restart_both(cluster)
    restart_both(measure_device(cluster))
    assert delay_after_split_ms(cluster) == pytest.approx(5_000, abs=50)


@pytest.mark.parametrize(("device_ms", "shortest_ms"), [(300, UNMEASURED_MS), (9_000, 15_500)])
def test_a_changed_device_is_unmeasured_but_not_faster(device_ms: int, shortest_ms: int) -> None:
    cluster = measured_pair(device_ms)
    crm(cluster, "-F resource param power set pcmk_reboot_retries 3")
    restart_both(cluster)
    assert delay_after_split_ms(cluster) >= shortest_ms


def test_the_time_can_be_deleted() -> None:
    cluster = measured_pair()
    crm(cluster, "configure delete quorate-fence-times")
    restart_both(cluster)
    assert delay_after_split_ms(cluster) >= UNMEASURED_MS


def test_the_time_is_ignored_with_an_older_release(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = measured_pair()
    monkeypatch.setattr(entries, "STORED_FENCE_TIMES", entries.RULES + 1)
    restart_both(cluster)
    assert delay_after_split_ms(cluster) >= UNMEASURED_MS


def test_a_proof_without_a_recording_uses_the_stored_time() -> None:
    assert ActionDurations(state_of(measured_pair()).cib).fencing_ms("power") == pytest.approx(300, abs=50)


def test_the_time_is_state_and_causes_no_warning() -> None:
    cib = state_of(measured_pair()).cib.copy()
    assert stored_fence_times(cib)
    assert not [found for found in check_cluster_options(cib.root) if "fence-time" in (found.location.id or "")]
    remove_agent_state(cib.configuration)
    assert b"fence-time" not in cib.serialize()


@pytest.mark.parametrize("pause_s", [0, 4, 7, 10, 13, 17])
@pytest.mark.parametrize("order", [NODES, NODES[::-1]])
def test_one_node_survives_if_both_halves_enable_a_slow_device(order: tuple[str, ...], pause_s: int) -> None:
    cluster = start_cluster(Path("/unused"), NODES)
    crm(cluster, "resource stop power")
    wait(cluster, 5)
    former_boot_ids = boot_ids(cluster)
    split(cluster)
    wait(cluster, 23)
    cluster.fence_device.duration_range_ns = (9 * SECOND, 9 * SECOND)
    for name in order:
        if name in survivors(cluster, former_boot_ids):
            assert run_crm(cluster, name, "-F resource start power")[0] == 0
        wait(cluster, pause_s)
    wait(cluster, 60)
    assert len(survivors(cluster, former_boot_ids)) == 1
