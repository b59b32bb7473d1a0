"""A lost node whose fence device cannot be used: the cluster names the cause, and fences as soon as it is fixed."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.diagnosis.doctor import summarize_health
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.simulation.cluster import SimulatedCluster
from tests.campaigns.shell import run_crm
from tests.unit.tools.served_cluster import ask, crm, start_cluster, status, wait

# The command that makes the device unusable, words of the wait, and the command that fixes it.
CAUSES = {
    "disabled": (
        "resource stop power",
        "power is disabled. Run `crm resource start power`",
        "resource start power",
    ),
    "banned": ("resource ban power n1", "ban its fence device power", "configure delete cli-ban-power-on-n1"),
    "not listed": (
        "resource param power set pcmk_host_list n1",
        "check the host list of power",
        "configure set power.pcmk_host_list n1,n2,n3",
    ),
}


def lose_web_node(nodes: tuple[str, ...], *lines: str) -> SimulatedCluster:
    """Lose n2 with `web`, and wait until the pause between two fencing attempts is a minute."""
    cluster = start_cluster(Path("/unused"), nodes)
    for line in ("configure location web-home web inf: n2", *lines):
        crm(cluster, f"-F {line}")
    wait(cluster, 10)
    assert cluster.owners("web") == ["n2"]
    cluster.nodes["n2"].power_off()
    wait(cluster, 80)
    assert cluster.owners("web") == []
    return cluster


def fencing_wait(cluster: SimulatedCluster) -> protocol.WaitReason:
    (reason,) = (reason for reason in status(cluster).wait_reasons if reason.code == "fencing")
    return reason


@pytest.mark.parametrize("cause", CAUSES)
def test_the_wait_names_the_cause_and_ends_when_it_is_fixed(cause: str) -> None:
    mistake, words, remedy = CAUSES[cause]
    cluster = lose_web_node(("n1", "n2", "n3"), mistake, *(["resource ban power n3"] if cause == "banned" else []))
    assert words in fencing_wait(cluster).text.partition("stonith_admin --confirm")[0]
    crm(cluster, remedy)
    wait(cluster, 5)
    assert len(cluster.owners("web")) == 1


def test_the_command_for_the_survivor_of_a_pair_works() -> None:
    cluster = lose_web_node(("n1", "n2"), "resource stop power")
    assert fencing_wait(cluster).command == "crm resource start power"
    crm(cluster, "resource start power")
    wait(cluster, 20)  # A pair may be split, so its node still waits for its turn.
    assert len(cluster.owners("web")) == 1


def test_the_survivor_of_a_pair_removes_the_ban_of_its_device() -> None:
    cluster = lose_web_node(("n1", "n2"), "resource ban power n1")
    assert "ban its fence device power" in fencing_wait(cluster).text
    crm(cluster, "resource clear power")
    wait(cluster, 20)
    assert len(cluster.owners("web")) == 1


def test_the_first_command_enables_the_device() -> None:
    reply = status(lose_web_node(("n1", "n2", "n3"), "resource stop power"))
    assert [reason.command for reason in reply.wait_reasons] == ["crm resource start power"]
    assert summarize_health(Cib.parse(reply.cib or b""), 0, reply)[0].commands == ("crm resource start power",)


def test_the_backoff_continues_if_the_change_does_not_help() -> None:
    cluster = lose_web_node(("n1", "n2", "n3"), "resource stop power")
    cluster.fence_device.fail_probability = 1.0
    attempts_before = sum("fencing-requested" in line for line in cluster.world.trace)
    crm(cluster, "resource start power")
    wait(cluster, 30)
    assert 1 <= sum("fencing-requested" in line for line in cluster.world.trace) - attempts_before <= 3


def test_neither_a_refresh_nor_a_stop_of_the_lost_node_starts_its_service() -> None:
    cluster = lose_web_node(("n1", "n2", "n3"), "resource stop power")
    crm(cluster, "resource refresh web n2")
    wait(cluster, 10)
    assert cluster.owners("web") == []
    assert ask(cluster, protocol.ShutdownRequest(serial=1, request="stop", node="n2")).rc == 107


def split_pair_without_device() -> SimulatedCluster:
    cluster = start_cluster(Path("/unused"), ("n1", "n2"))
    crm(cluster, "resource stop power")
    wait(cluster, 5)
    cluster.network.partition(*([node.id] for node in status(cluster).nodes))
    cluster.on_network_changed()
    wait(cluster, 80)
    return cluster


@pytest.mark.parametrize("pause_s", [0, 3, 7])
def test_both_halves_of_a_pair_keep_their_turns_when_they_enable_the_device(pause_s: int) -> None:
    cluster = split_pair_without_device()
    boots = {name: node.machine.boot_id for name, node in cluster.nodes.items()}
    cluster.fence_device.duration_range_ns = (3 * SECOND, 3 * SECOND)
    for name in cluster.nodes:
        assert run_crm(cluster, name, "resource start power")[0] == 0
        wait(cluster, pause_s)
    wait(cluster, 60)
    machines = {name: node.machine for name, node in cluster.nodes.items()}
    survivors = [name for name, machine in machines.items() if machine.is_on and machine.boot_id == boots[name]]
    assert len(survivors) == 1 and cluster.owners("web") == survivors


def test_halves_that_have_both_enabled_the_device_merge_without_loss() -> None:
    cluster = split_pair_without_device()
    owners, cluster.fence_device.fail_probability = cluster.owners("web"), 1.0
    for name in cluster.nodes:
        assert run_crm(cluster, name, "resource start power")[0] == 0
    cluster.network.heal()
    cluster.on_network_changed()
    wait(cluster, 30)
    assert cluster.owners("web") == owners
    assert [node.presence for node in status(cluster).nodes] == ["online", "online"]
    assert "is running on" in crm(cluster, "resource locate power")


def test_the_log_has_the_time_of_the_device_after_a_skipped_delay() -> None:
    cluster = start_cluster(Path("/unused"), ("n1", "n2"))
    cluster.fence_device.duration_range_ns = (2 * SECOND, 2 * SECOND)
    (owner,) = cluster.owners("web")
    cluster.nodes[owner].power_off()
    wait(cluster, 20)
    assert any("fencing-at-once" in line for line in cluster.world.trace)
    (line,) = (line for line in cluster.world.trace if " notice fenced " in line)
    assert 2 <= int(line.partition("took_s=")[2].split()[0]) <= 5


def test_the_log_has_the_time_of_the_device_after_a_retry_whose_delay_is_skipped() -> None:
    cluster = start_cluster(Path("/unused"), ("n1", "n2"))
    cluster.fence_device.duration_range_ns = (SECOND // 10, SECOND // 10)
    cluster.fence_device.fail_probability = 1.0
    (owner,) = cluster.owners("web")
    cluster.nodes[owner].power_off()
    while not any("fencing-failed" in line for line in cluster.world.trace):
        assert cluster.world.step(cluster.world.now + 60 * SECOND)
    cluster.fence_device.duration_range_ns = (2 * SECOND, 2 * SECOND)
    cluster.fence_device.fail_probability = 0.0
    wait(cluster, 30)
    (line,) = (line for line in cluster.world.trace if " notice fenced " in line)
    assert int(line.partition("took_s=")[2].split()[0]) == 2


def test_a_node_that_is_still_joining_is_not_called_stopped() -> None:
    cluster = start_cluster(Path("/unused"), ("n1", "n2", "n3"))
    assert ask(cluster, protocol.ShutdownRequest(serial=1, request="first", node="n1")).rc == 0
    wait(cluster, 20)
    cluster.nodes["n1"].power_off()
    cluster.nodes["n1"].boot()
    while cluster.nodes["n1"].manager is None:
        assert cluster.world.step(cluster.world.now + 60 * SECOND)
    reply = ask(cluster, protocol.ShutdownRequest(serial=2, request="second", node="n1"))
    assert (reply.rc, reply.message) == (0, "")
