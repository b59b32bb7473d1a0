"""The survivor of a pair changes only its fencing and the attributes of agents before it has fenced its peer."""

from __future__ import annotations

from pathlib import Path
from unittest import mock

import pytest

from quorate.core.fencing import job_runner, unfencing
from quorate.core.manager.clients import fencing_repairs
from quorate.core.manager.fork_adoption import ForkAdoption
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.settings import Settings
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.services import SimulatedResult
from quorate.simulation.world import World
from tests.campaigns.daily.configuration import format_cib
from tests.campaigns.shell import run_crm
from tests.unit.tools.served_cluster import ask, crm, format_settings, start_cluster, status, wait

from .regressions import assert_catches

WRONG_PLUG = "resource param power set pcmk_host_map n1:nowhere;n2:nowhere"
RIGHT_PLUG = "resource param power delete pcmk_host_map"
SPARE = "configure primitive spare stonith:fence_sim params pcmk_host_list=n2"
# The mistakes, and their repair.
REPAIRS = {
    "parameter": ([WRONG_PLUG], RIGHT_PLUG),
    "first device": (["resource stop power", "configure delete power"], f"-F {SPARE}"),
    "level": ([WRONG_PLUG, SPARE, "configure fencing_topology n2: power"], "configure delete fencing_topology"),
}


def start_pair(*lines: str) -> SimulatedCluster:
    """Return a pair in which n2 runs `web`."""
    cluster = start_cluster(Path("/unused"), ("n1", "n2"))
    for line in ("configure location web-home web 1000: n2", *lines):
        crm(cluster, f"-F {line}")
        wait(cluster, 5)
    assert cluster.owners("web") == ["n2"]
    return cluster


def split(cluster: SimulatedCluster) -> None:
    cluster.network.partition(*([node.id] for node in status(cluster).nodes))
    cluster.on_network_changed()
    wait(cluster, 120)


@pytest.mark.parametrize("case", REPAIRS)
def test_only_the_repair_is_accepted_and_the_service_fails_over(case: str) -> None:
    mistakes, repair = REPAIRS[case]
    cluster = start_pair(*mistakes)
    cluster.nodes["n2"].power_off()
    wait(cluster, 120)
    asked_at = cluster.world.now
    code, message = run_crm(cluster, "n1", "resource stop web")
    assert code and "repair the fencing" in message.partition("--confirm")[0]
    crm(cluster, repair)
    assert cluster.world.now - asked_at < SECOND
    assert cluster.owners("web") == []
    wait(cluster, 120)
    assert len(cluster.owners("web")) == 1


@pytest.mark.parametrize("fails", [False, True])
def test_a_change_during_the_first_fencing_waits_for_its_result(fails: bool) -> None:
    cluster = start_pair()
    cluster.fence_device.duration_range_ns = (4 * SECOND, 4 * SECOND)
    cluster.fence_device.fail_probability = float(fails)
    cluster.nodes["n2"].power_off()
    wait(cluster, 2)
    asked_at = cluster.world.now
    assert bool(run_crm(cluster, "n1", "resource stop web")[0]) is fails
    assert SECOND < cluster.world.now - asked_at < 15 * SECOND


def test_a_change_does_not_wait_for_a_device_that_has_hung_for_long() -> None:
    cluster = start_pair("resource param power set pcmk_reboot_timeout 600")
    cluster.fence_device.hang_probability = 1.0
    cluster.nodes["n2"].power_off()
    wait(cluster, 120)
    asked_at = cluster.world.now
    assert run_crm(cluster, "n1", "resource stop web")[0]
    assert cluster.world.now - asked_at < SECOND


def test_a_change_that_is_no_repair_cannot_make_two_owners() -> None:
    def scenario() -> None:
        cluster = start_pair(WRONG_PLUG)
        split(cluster)
        run_crm(cluster, "n1", "resource meta web set requires quorum")
        wait(cluster, 90)
        assert cluster.owners("web") == ["n2"], "two owners"

    assert_catches(mock.patch.object(fencing_repairs, "changes_only_fencing", lambda *_: True), scenario, "two owners")


def test_neither_the_status_nor_the_version_changes_with_a_repair() -> None:
    cluster = start_pair(WRONG_PLUG)
    split(cluster)
    repair = '<configuration><resources><primitive id="power" description="new"/></resources></configuration>'
    documents = {
        f'<cib admin_epoch="7">{repair}</cib>': 106,
        f'<cib>{repair}<status><tickets><ticket_state id="t" granted="true"/></tickets></status></cib>': 106,
        f"<cib>{repair.replace('description', 'nonsense')}</cib>": 78,
        f"<cib>{repair}</cib>": 0,
    }
    for number, (xml, rc) in enumerate(documents.items()):
        assert (
            ask(cluster, protocol.CibChange(serial=1, request=f"r{number}", kind="modify", xml=xml.encode())).rc == rc
        )
    assert ask(cluster, protocol.CibChange(serial=1, request="bump", kind="bump")).rc == 106


def test_the_repair_of_the_fenced_half_is_kept_as_a_fork() -> None:
    def scenario() -> None:
        cluster = start_pair(WRONG_PLUG)
        split(cluster)
        for guess in ("first-guess", "second-guess", "third-guess"):
            assert run_crm(cluster, "n2", f"resource param power set login {guess}")[0] == 0
        crm(cluster, RIGHT_PLUG)
        wait(cluster, 120)
        assert cluster.owners("web") == ["n1"]
        cluster.network.heal()
        cluster.on_network_changed()
        wait(cluster, 30)
        assert [node.presence for node in status(cluster).nodes] == ["online", "online"]
        assert "nowhere" not in crm(cluster, "configure show power"), "the working repair is lost"
        (fork,) = cluster.nodes["n2"].machine.disk.forks.values()
        assert b"third-guess" in fork

    assert_catches(mock.patch.object(ForkAdoption, "_corrections", lambda self: []), scenario, "working repair is lost")


def test_of_two_repairs_that_fence_nobody_one_is_in_use_and_the_other_is_kept() -> None:
    cluster = start_pair(WRONG_PLUG)
    split(cluster)
    for name in cluster.nodes:
        assert run_crm(cluster, name, f"resource param power set login guess-of-{name}")[0] == 0
    cluster.network.heal()
    cluster.on_network_changed()
    wait(cluster, 30)
    (fork,) = (fork for node in cluster.nodes.values() for fork in node.machine.disk.forks.values())
    both = fork.decode() + crm(cluster, "configure show power")
    assert "guess-of-n1" in both and "guess-of-n2" in both
    assert cluster.owners("web") == ["n2"]


def test_a_change_waits_for_a_long_failover_delay_that_is_about_to_end() -> None:
    settings = (
        format_settings(Path("/unused"), ("n1", "n2"))
        + '[[arbiters]]\nname = "wait"\nkind = "delay"\noptions = { takeover_ms = 60000 }\n'
    )
    cluster = SimulatedCluster.from_settings(
        World(1), Settings.parse(settings, "quorate.toml"), format_cib(("n1", "n2"), [], {}, 100)
    )
    for node in cluster.nodes.values():
        node.boot()
    wait(cluster, 20)
    cluster.nodes["n2"].power_off()
    wait(cluster, 55)
    asked_at = cluster.world.now
    crm(cluster, "configure property batch-limit=7")
    assert cluster.world.now - asked_at > 5 * SECOND


def test_a_repair_does_not_open_the_storage_fence_of_the_loser() -> None:
    def scenario() -> None:
        cluster = start_pair(
            "configure primitive san stonith:fence_san params pcmk_host_list=n1,n2 meta provides=unfencing",
            "configure fencing_topology san",
        )
        cluster.observers.clear()  # They take every fencing for a power-off.
        keys, answer_query = {"n1", "n2"}, cluster.fence

        def change_keys(sender, effect, on_exit):
            if effect.action not in ("on", "off", "reboot"):
                answer_query(sender, effect, on_exit)
                return
            assert effect.action != "on", "the fence was opened"
            if sender in keys:
                keys.discard(effect.target)
            cluster.world.after(SECOND, lambda: on_exit(int(sender not in keys)))

        cluster.fence = change_keys
        split(cluster)
        crm(cluster, "-F resource param san set power_timeout 5")
        wait(cluster, 60)
        assert keys == {"n2"} and cluster.owners("web") == ["n2"]

    mutant = mock.patch("quorate.core.scheduler.steps.unfencing._may_have_been_fenced", lambda _: False)
    assert_catches(mutant, scenario, "the fence was opened")


def test_a_losing_fork_is_not_adopted_after_a_reboot() -> None:
    def scenario() -> None:
        cluster = start_pair(WRONG_PLUG)
        split(cluster)
        assert run_crm(cluster, "n2", "resource param power set login guess")[0] == 0
        crm(cluster, RIGHT_PLUG)
        wait(cluster, 120)
        crm(cluster, "configure property batch-limit=77")
        wait(cluster, 5)
        for node in cluster.nodes.values():
            node.power_off()
        cluster.network.heal()
        cluster.on_network_changed()
        cluster.nodes["n2"].boot()
        wait(cluster, 30)
        assert run_crm(cluster, "n2", "-F node clearstate n1")[0] == 0
        wait(cluster, 30)
        cluster.nodes["n1"].boot()
        wait(cluster, 40)
        assert "batch-limit=77" in crm(cluster, "configure show"), "an acknowledged change is lost"

    assert_catches(mock.patch.object(ForkAdoption, "_has_seen_no_fork", True), scenario, "acknowledged change is lost")


@pytest.mark.parametrize("is_first_device", [True, False])
def test_two_halves_that_unfence_themselves_after_slow_stops_do_not_both_write(is_first_device: bool) -> None:
    add_switch = "configure primitive san stonith:fence_san params pcmk_host_list=n1,n2 meta provides=unfencing"

    def scenario() -> None:
        cluster = start_pair(
            "configure op_defaults timeout=100s",
            "configure primitive db ocf:heartbeat:Dummy",
            "configure location db-home db 1000: n1",
            *REPAIRS["first device"][0],
            *([] if is_first_device else [add_switch]),
        )
        cluster.observers.clear()  # The checkers take every device for a power device.
        is_connected, usual_outcome = {"n1": True, "n2": True}, cluster.agents.outcome

        def switch_port(node, effect, on_exit):
            works = is_first_device or "ip" in effect.parameters
            if works and effect.action in ("on", "off", "reboot"):
                is_connected[effect.target] = effect.action == "on"
            cluster.world.after(SECOND, lambda: on_exit(int(not works)))

        cluster.fence = switch_port
        cluster.agents.outcome = lambda node, effect, service: (
            SimulatedResult(0, 80 * SECOND) if effect.operation == "stop" else usual_outcome(node, effect, service)
        )
        split(cluster)
        for node in is_connected:
            repair = add_switch if is_first_device else "resource param san set ip right"
            assert run_crm(cluster, node, f"-F {repair}")[0] == 0
            wait(cluster, 5)
        for _ in range(200):
            wait(cluster, 1)
            writers = [node for node in cluster.owners("db") if is_connected[node]]
            assert len(writers) < 2, "two writers"
        assert writers

    assert_catches(mock.patch.object(job_runner, "refencing_steps", lambda *_: ()), scenario, "two writers")


def test_an_unfencing_does_not_switch_off_a_node_that_is_booting() -> None:
    def scenario() -> None:
        cluster = start_pair(*REPAIRS["first device"][0])
        calls = list[tuple[str, str]]()

        def switch_outlet(node, effect, on_exit):
            if effect.action in ("on", "off", "reboot"):
                calls.append((effect.action, effect.target))
            cluster.world.after(SECOND, lambda: on_exit(0))

        cluster.fence = switch_outlet
        crm(cluster, "-F configure primitive pdu stonith:fence_apc params pcmk_host_list=n1,n2 meta provides=unfencing")
        wait(cluster, 10)
        calls.clear()
        cluster.nodes["n2"].power_off()
        wait(cluster, 40)
        crm(cluster, "-F resource param pdu set ip other")
        wait(cluster, 20)
        assert calls == [("reboot", "n2"), ("on", "n1")], f"switched off: {calls}"

    assert_catches(mock.patch.object(unfencing, "may_leave_node_running", lambda _: True), scenario, "switched off")
