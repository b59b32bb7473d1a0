"""A device that is not known to switch a physical machine gets Pacemaker's calls, and may resume its target."""

import pytest

from quorate.base.machine_kind import find_machine_kind
from quorate.core import events as ev
from quorate.core.fencing.reboots import resumption_notice_ms
from quorate.core.replication.refuted import refuted_devices
from quorate.core.replication.survivor_mark import LONE_STARTS_MAX, count_lone_starts
from quorate.model.cib.machine_kinds import PHYSICAL, VIRTUAL, record_machine_kind
from quorate.model.cib.status import ensure_node_state
from quorate.model.engine import group
from quorate.model.fencing.configuration import read_devices
from quorate.model.messages import protocol

from .fencer_helpers import LIBRARY_METADATA, commands, listed, lost, results, rig_with, topology, want

NOTICE_MS = resumption_notice_ms(1_000, "heartbeat")


def fence_lost_node(agent, kind, devices="", levels=(), **parameters):
    """Fence n3, which its device has reported as on before."""
    rig = rig_with(listed(agent=agent, **parameters) + devices, topology=topology(*levels))
    rig.give(ev.MetadataLoaded(agent=f"stonith:{agent}", xml=LIBRARY_METADATA))
    ensure_node_state(rig.state.cib, "n3")
    record_machine_kind(rig.state.cib, "n3", kind)
    for power in read_devices(rig.state.cib):
        rig.fencer._execution.targets.device_answers.get(power, "n3", rig.state.boot_ids["n3"]).was_on = True
    lost(rig)
    want(rig)
    rig.agent_exits(rc=0)
    return rig


@pytest.mark.parametrize("agent", ["fence_ipmilan", "fence_redfish", "fence_apc_snmp"])
def test_a_physical_machine_is_fenced_as_soon_as_it_is_off(agent):
    rig = fence_lost_node(agent, PHYSICAL)
    assert commands(rig) == ["off", "on"] and results(rig)[0].confirmed


@pytest.mark.parametrize(
    ("agent", "kind"),
    [
        ("fence_ipmilan", VIRTUAL),
        ("fence_redfish", ""),
        ("fence_vmware_rest", VIRTUAL),
        ("fence_vmware_rest", PHYSICAL),
        ("fence_of_my_own", VIRTUAL),
    ],
)
def test_any_other_gets_one_reboot_and_time_to_be_heard(agent, kind):
    rig = fence_lost_node(agent, kind)
    rig.wait(NOTICE_MS - 100)
    assert not results(rig)
    rig.wait(200)
    assert [run.action for run in rig.agents()] == ["reboot"] and results(rig)[0].confirmed


@pytest.mark.parametrize("agent", ["fence_amt", "fence_quorate_witness", "fence_of_my_own"])
def test_an_unlisted_device_of_a_physical_machine_gets_one_reboot_that_counts_at_once(agent):
    rig = fence_lost_node(agent, PHYSICAL)
    assert [run.action for run in rig.agents()] == ["reboot"] and results(rig)[0].confirmed


def test_a_confirmation_does_not_cancel_the_power_on():
    rig = fence_lost_node("fence_virsh", VIRTUAL, listed("g", "fence_virsh"), ["f,g"])
    rig.agent_exits(rc=0)
    rig.agent_exits(rc=1)
    confirmation = protocol.ConfirmFencingRequest(serial=1, request="r", target="n3")
    rig.carry(rig.fencer.on_operator_request(confirmation, "root", rig.now, rig.state, 0))
    rig.wait(1_100)
    rig.agent_exits(rc=0)
    assert commands(rig) == ["off", "off", "on", "on", "on"]


def test_a_device_that_only_switches_off_resumes_nothing():
    rig = fence_lost_node("fence_virsh", VIRTUAL, pcmk_reboot_action="off")
    assert commands(rig) == ["off"] and results(rig)[0].confirmed


def test_a_resumed_guest_keeps_its_services_and_its_device_is_doubted():
    rig = fence_lost_node("fence_virsh", VIRTUAL)
    rig.give(group.LinkChanged(peer=3, link="net0", up=True, cause=""))
    rig.wait(3 * NOTICE_MS)
    assert not results(rig)
    rig.all_online()
    assert [(result.confirmed, result.is_obsolete) for result in results(rig)] == [(False, True)]
    assert refuted_devices(rig.state) == {"f": "n3"}


def test_a_guest_that_rejoins_just_before_the_success_keeps_its_services_too():
    rig = rig_with(listed(agent="fence_virsh"))
    lost(rig)
    want(rig)
    rig.all_online()
    rig.agent_exits(rc=0)
    rig.wait(5_000)
    assert not results(rig), "a node that was really powered off is still in the view"
    rig.wait(2_500)
    assert [result.confirmed for result in results(rig)] == [False] and refuted_devices(rig.state) == {"f": "n3"}


@pytest.mark.parametrize(("boot_id", "is_confirmed"), [("boot-n3", False), ("boot-later", True)])
def test_a_guest_that_was_back_is_not_taken_for_off_when_it_is_lost_again(boot_id, is_confirmed):
    rig = rig_with(listed(agent="fence_virsh"))
    lost(rig)
    want(rig)
    rig.all_online()
    rig.agent_exits(rc=0)
    rig.wait(5_000)
    rig.state.nodes["n3"].boot_id = boot_id
    lost(rig)
    assert [result.confirmed for result in results(rig)] == [is_confirmed] and not refuted_devices(rig.state)


def test_the_result_of_a_level_waits_for_an_on_that_can_resume():
    rig = fence_lost_node("fence_heuristics_ping", VIRTUAL, listed("g", "fence_virsh"), ["f,g"])
    for _ in range(3):
        rig.wait(2 * NOTICE_MS)
        assert not results(rig)
        rig.agent_exits(rc=0)
    rig.wait(NOTICE_MS + 100)
    assert commands(rig) == ["off", "off", "on", "on"]
    assert [(result.confirmed, result.device) for result in results(rig)] == [(True, "g")]


@pytest.mark.parametrize(
    ("agent", "kind", "method"),
    [("fence_ipmilan", PHYSICAL, "onoff"), ("fence_ipmilan", VIRTUAL, "cycle"), ("fence_pve", VIRTUAL, "cycle")],
)
def test_a_guest_keeps_the_method_that_was_configured(agent, kind, method):
    assert fence_lost_node(agent, kind, method="cycle").agents()[0].parameters["method"] == method


@pytest.mark.parametrize(("kind", "mark"), [(PHYSICAL, LONE_STARTS_MAX), (VIRTUAL, 0), ("", 0)])
def test_the_survivor_of_a_guest_does_not_start_alone(kind, mark):
    rig = fence_lost_node("fence_ipmilan", kind)
    rig.wait(2 * NOTICE_MS)
    assert count_lone_starts(rig.state, results(rig)[0], 0, has_seen_peer=True) == mark


@pytest.mark.parametrize(
    ("files", "stated", "kind"),
    [
        ({"proc/cpuinfo": "flags\t: fpu vmx\n", "sys/class/dmi/id/sys_vendor": "Supermicro\n"}, "", PHYSICAL),
        ({"proc/device-tree/compatible": "raspberrypi,4-model-b\0"}, "", PHYSICAL),
        ({"proc/cpuinfo": "flags\t: fpu hypervisor lm\n", "sys/class/dmi/id/sys_vendor": "Dell Inc.\n"}, "", VIRTUAL),
        ({"proc/cpuinfo": "flags\t: fpu vmx\n", "sys/class/dmi/id/sys_vendor": "QEMU\n"}, "", VIRTUAL),
        ({"proc/device-tree/compatible": "linux,dummy-virt\0"}, "", VIRTUAL),
        ({"sys/hypervisor/type": "xen\n"}, "", VIRTUAL),
        ({"run/systemd/container": "lxc\n", "sys/class/dmi/id/sys_vendor": "HPE\n"}, "", VIRTUAL),
        ({"proc/cpuinfo": "flags\t: fpu\n"}, "", ""),
        ({"sys/hypervisor/type": "xen\n"}, "Physical", PHYSICAL),
        ({"sys/class/dmi/id/sys_vendor": "HPE\n"}, "virtual", VIRTUAL),
        ({"sys/class/dmi/id/sys_vendor": "HPE\n"}, "vm", ""),
    ],
)
def test_a_machine_finds_its_kind(tmp_path, files, stated, kind):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    assert find_machine_kind(tmp_path, {"QUORATE_MACHINE": stated}) == kind


def rig_with_hosts(*levels, names="ab"):
    devices = "".join(listed(name, "fence_virsh", ip=name, pcmk_reboot_retries="1") for name in names)
    rig = rig_with(devices, topology=topology(*levels))
    lost(rig)
    want(rig)
    return rig


@pytest.mark.parametrize(
    ("names", "exit_codes", "calls"),
    [
        ("ab", [0], "a status, a reboot"),
        ("ab", [2, 0], "a status, b status, b reboot"),
        ("ab", [2, 0, 1], "a status, b status, b reboot"),
        ("ab", [2, 1], "a status, b status, a reboot"),
        ("ab", [2, 2, 1], "a status, b status, a reboot, b reboot"),
        ("ab", [1, 1], "a status, a reboot, b reboot"),
        ("ab", [0, 1, 2], "a status, a reboot, b status"),
        ("ab", [0, 1, 0], "a status, a reboot, b status, b reboot"),
        ("abc", [2, 1, 0], "a status, b status, c status, c reboot"),
        ("abc", [2, 2, 2, 1, 1], "a status, b status, c status, a reboot, b reboot, c reboot"),
        ("a", [], "a reboot"),
    ],
)
def test_the_host_that_runs_the_guest_goes_first(names, exit_codes, calls):
    rig = rig_with_hosts(names=names)
    for rc in exit_codes:
        rig.agent_exits(rc=rc)
    assert ", ".join(f"{run.device} {run.action}" for run in rig.agents()) == calls


def test_the_order_of_a_topology_stands():
    assert [run.action for run in rig_with_hosts("a", "b").agents()] == ["reboot"]
