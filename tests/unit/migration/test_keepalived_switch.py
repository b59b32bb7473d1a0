"""The order in which `quorate import --from keepalived` ends keepalived and starts it again, on a simulated machine."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest

from quorate.migration.keepalived import (
    addresses,
    daemon,
    dump,
    inspection,
    manage,
    mastership,
    obstacles,
    placement,
    switch,
    trials,
)
from quorate.model.cib import Cib
from quorate.model.cib.status import delete_attributes, get_attribute, set_attribute
from quorate.model.messages.peer_requests import KeepalivedInspection
from quorate.model.settings import Settings
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.node.import_progress import ORIGIN_FILE

from .keepalived_pairs import IP, instance, plan_of, with_status


class Machine:
    """The node n1, with systemd. `actions` lists what was done to it, and `peer_states` what the peers report at each poll."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch, node_count: int = 2) -> None:
        plan = plan_of(directory, *(instance(100 - rank, f"notify {directory}/notify") for rank in range(node_count)))
        self.settings = msgspec.structs.replace(plan.settings, state_dir=str(directory))
        self.cib = plan.initial_cib
        self.actions: list[str] = []
        self.peer_states: list[str] = []
        self.peer: KeepalivedInspection | None = KeepalivedInspection()
        self.holds = self.has_keepalived = self.has_quorate = True
        self.unit = {"LoadState": "loaded", "UnitFileState": "enabled", "ActiveState": "active"}
        self.marker = directory / "notify-notify-web"
        startup = daemon.Startup(program="/bin/true", arguments=("-f", str(directory / "n1/keepalived.conf")))
        inspect_unit = daemon.inspect_startup
        self.held = [addresses.MachineAddress(ip=IP, prefix_length=24, nic="eth0")]
        replacements: dict[object, dict[str, Callable[..., object]]] = {
            os: {"geteuid": lambda: 0},
            time: {"sleep": self._advance_peer},
            switch: {
                "has_systemd": lambda: True,
                "is_manager_running": lambda _: self.has_quorate,
                "_joined_nodes": lambda settings: {node.name for node in settings.nodes},
            },
            manage: {"cluster_cib": lambda _: self.cib, "run_cluster_command": self._run_cluster_command},
            obstacles: {"inspect_nodes": self._inspect_nodes},
            placement: {"expected_moves": lambda *_: [], "stopped_clones": lambda _: []},
            trials: {"try_script": lambda *_, may_run: trials.Trial(can_start=True, failure="")},
            dump: {"query_dump": lambda *_: ""},
            addresses: {
                "machine_addresses": lambda _: self.held if self.holds else [],
                "park_while_starting": lambda _, start, seconds: start(),
            },
            daemon: {
                "has_systemd": lambda: True,
                "systemctl": self._systemctl,
                "find_processes": lambda of_director=False: (
                    [daemon.Process(pid=0, parent_pid=0)] if self.has_keepalived and not of_director else []
                ),
                "check_is_unsupervised": lambda *_: None,
                "environment_of": lambda _: {},
                "list_firewall": lambda: ([], []),
                "kill_processes": self._kill,
                "remove_firewall_rules": lambda _: [],
            },
        }
        for module, functions in replacements.items():
            for name, function in functions.items():
                monkeypatch.setattr(module, name, function)

        def inspect_startup() -> daemon.Startup:
            with monkeypatch.context() as patch:
                patch.setattr(daemon, "find_processes", list)
                return msgspec.structs.replace(inspect_unit(), program=startup.program, arguments=startup.arguments)

        monkeypatch.setattr(daemon, "inspect_startup", inspect_startup)
        monkeypatch.setattr(daemon, "ROOT", directory)
        monkeypatch.setenv("HA_RSCTMP", str(directory))
        monkeypatch.setattr(inspection, "INTERFACES", directory)
        for nic in ("eth0", "lo"):
            (directory / nic).mkdir()
            (directory / nic / "carrier").write_text("1")

    def _inspect_nodes(self, *_: object) -> tuple[dict[str, KeepalivedInspection], dict[str, str]]:
        own = {"n1": inspection.inspect_node(self.settings, self.cib, lambda *_: {})}
        return (own, {"n2": "it is offline"}) if self.peer is None else (own | {"n2": self.peer}, {})

    def _advance_peer(self, seconds: float) -> None:
        if seconds > 1:
            return  # This is the pause before the second inspection.
        if not self.peer_states:
            raise KeyboardInterrupt
        for number, state in enumerate(self.peer_states.pop(0).split(), start=2):
            set_attribute(self.cib, f"n{number}", "keepalived", state)

    def _run_cluster_command(self, _: Settings, *words: str) -> None:
        if words[-1] == "--delete":
            delete_attributes(self.cib, "n1", "keepalived")
        else:
            set_attribute(self.cib, "n1", "keepalived", words[-1])

    def _systemctl(self, *words: str) -> str:
        if words[0] == "show":
            return "\n".join(f"{name}={value}" for name, value in self.unit.items())
        self.actions.append(f"{words[0]} {words[-1].removesuffix('.service')}")
        if words[0] == "mask":
            self.unit |= {"LoadState": "masked", "UnitFileState": "masked"}
        self.has_quorate &= self.actions[-1] != "disable quorate"
        return ""

    def _kill(self, _: daemon.Startup) -> bool:
        self.actions.append("kill")
        self.has_keepalived = False
        return True

    def switch(self) -> None:
        switch.switch_to_quorate(self.settings, lambda _: None)

    def undo(self) -> None:
        self.actions.clear()
        switch.switch_back(self.settings, False, pytest.fail)


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    return Machine(tmp_path, monkeypatch)


def test_the_masked_unit_refuses_a_stop_until_the_undo(machine: Machine, tmp_path: Path) -> None:
    units = tmp_path / "etc/systemd/system"
    units.mkdir(parents=True)
    (units / daemon.UNIT).symlink_to("/dev/null")
    machine.holds = False
    machine.switch()
    (drop_in,) = units.glob(f"{daemon.UNIT}.d/*")
    assert "RefuseManualStop=yes" in drop_in.read_text()
    daemon.restore_unit(daemon.Startup(has_unit=True))
    assert not drop_in.exists()


def test_keepalived_stays_if_another_import_has_won(machine: Machine, tmp_path: Path) -> None:
    machine.holds = False
    (tmp_path / "other").mkdir()
    (tmp_path / ORIGIN_FILE).write_bytes(
        plan_of(tmp_path / "other", instance(80), instance(90)).initial_cib.serialize()
    )
    with pytest.raises(CommandFailed, match="different imports"):
        machine.switch()
    assert machine.actions == ["enable quorate"]
    (tmp_path / ORIGIN_FILE).write_bytes(machine.cib.serialize(pretty=True))
    machine.switch()
    assert not machine.has_keepalived


def test_a_backup_ends_its_keepalived_without_waiting(machine: Machine) -> None:
    machine.holds = False
    machine.marker.touch()
    machine.switch()
    assert machine.actions == ["enable quorate", "disable keepalived", "mask keepalived", "kill"]
    assert get_attribute(machine.cib, "n1", "keepalived") == "ended" and not machine.marker.exists()


@pytest.mark.parametrize("peer_state", ["ended", "waiting-8"])
def test_a_master_waits_for_its_peer_and_resumes_after_an_interruption(machine: Machine, peer_state: str) -> None:
    set_attribute(machine.cib, "n2", "keepalived", "waiting-7")  # An interrupted command has left this.
    machine.peer_states = ["waiting-7"] * 3
    with pytest.raises(CommandFailed, match="run this again"):
        machine.switch()
    assert "kill" not in machine.actions
    machine.peer_states = [peer_state]
    machine.switch()
    assert machine.actions[-1] == "kill" and machine.marker.exists()
    machine.undo()
    assert machine.actions == ["disable quorate", "unmask keepalived", "enable keepalived", "start keepalived"]
    assert get_attribute(machine.cib, "n1", "keepalived") is None


def test_a_master_waits_until_all_peers_are_ready_at_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    machine = Machine(tmp_path, monkeypatch, node_count=3)
    machine.peer_states = ["waiting-0", *["waiting-1"] * 4, "waiting-1 ended"]  # n2 is interrupted before n3 begins.
    with pytest.raises(CommandFailed, match="interrupted"):
        machine.switch()
    assert "kill" not in machine.actions
    machine.peer_states = ["waiting-0 ended"]
    machine.switch()
    assert machine.actions[-1] == "kill" and (tmp_path / "adopted-notify-notify-web").read_text() == "MASTER"


def test_a_script_that_the_first_step_has_not_seen_needs_force(machine: Machine, tmp_path: Path) -> None:
    machine.holds = False
    (tmp_path / "notify").write_text("killall keepalived")
    with pytest.raises(CommandFailed, match="on n1: .*notify:1: this script stops"):
        machine.switch()
    assert machine.actions == ["enable quorate"]
    assert "this script stops" in switch.switch_to_quorate(machine.settings, pytest.fail, force=True)[0]


@pytest.mark.parametrize(
    ("peer", "text"),
    [(None, "n2 could not be inspected .it is offline"), (KeepalivedInspection(obstacles=["bad"]), "on n2: bad")],
)
def test_another_node_keeps_this_keepalived_running(
    machine: Machine, peer: KeepalivedInspection | None, text: str
) -> None:
    machine.holds, machine.peer = False, peer
    with pytest.raises(CommandFailed, match=f"{text}.*\nkeepalived was not stopped on any node"):
        machine.switch()
    assert machine.actions == ["enable quorate"]
    switch.switch_to_quorate(machine.settings, pytest.fail, force=True)
    assert not machine.has_keepalived
    machine.switch()  # To resume needs no --force.


def test_force_does_not_begin_what_another_node_cannot_finish(machine: Machine) -> None:
    machine.holds, machine.peer = False, KeepalivedInspection(blockers={"it runs twice": Exit.UNSAFE})
    with pytest.raises(CommandFailed, match="on n2: it runs twice"):
        switch.switch_to_quorate(machine.settings, pytest.fail, force=True)
    assert machine.actions == ["enable quorate"]


def test_a_unit_that_cannot_be_masked_is_refused_before_quorate_starts(
    machine: Machine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(daemon, "LOCAL_UNIT_DIR", tmp_path)
    (tmp_path / daemon.UNIT).touch()
    with pytest.raises(CommandFailed, match="from being masked") as refusal:
        machine.switch()
    assert (refusal.value.code, machine.actions) == (Exit.CONFIG, [])


@pytest.mark.parametrize(
    ("error", "code"),
    [(CommandFailed(Exit.UNAVAILABLE, "no dump"), Exit.UNAVAILABLE), (OSError("no dump"), Exit.ERROR)],
)
def test_a_blocker_keeps_its_exit_code(
    machine: Machine, monkeypatch: pytest.MonkeyPatch, error: Exception, code: int
) -> None:
    def fail(*_: object) -> None:
        raise error

    monkeypatch.setattr(mastership, "master_states", fail)
    with pytest.raises(CommandFailed, match="on n1: no dump") as refusal:
        machine.switch()
    assert refusal.value.code == code


@pytest.mark.parametrize("peer", [None, KeepalivedInspection(obstacles=["bad"])])
def test_an_import_that_release_0_3_0_has_begun_goes_on(
    machine: Machine, tmp_path: Path, peer: KeepalivedInspection | None
) -> None:
    old_file = Path(__file__).with_name("imported-by-0.3.0.xml").read_bytes()
    (tmp_path / ORIGIN_FILE).write_bytes(old_file)
    machine.cib, machine.peer = Cib.parse(old_file), peer  # That release answers no inspection.
    set_attribute(machine.cib, "n2", manage.SWITCH_ATTRIBUTE, manage.ENDED)
    warning = switch.switch_to_quorate(machine.settings, pytest.fail)[0]
    assert warning.startswith("warning: ") and "n2" in warning and not machine.has_keepalived


def test_another_machine_that_answers_keeps_keepalived_running(machine: Machine) -> None:
    with pytest.raises(CommandFailed, match="a router answers"):
        switch.switch_to_quorate(machine.settings, pytest.fail, probe=lambda *_: ["a router answers"])
    assert machine.has_keepalived


def test_the_states_are_found_in_a_dump_that_is_still_being_written() -> None:
    text = (
        " VRRP Instance = a\n   VRRP Version = 2\n   State = MASTER\n VRRP Sync Group = a, BACKUP\n"
        " VRRP Script = up\n   State = IDLE\n VRRP Instance = b\n   State = MAS"
    )
    assert dump.dumped_states(text) == {("instance", "a"): "MASTER", ("group", "a"): "BACKUP"}


def test_the_undo_checks_before_it_stops_anything(machine: Machine, tmp_path: Path) -> None:
    machine.holds = False
    machine.switch()
    machine.cib = with_status(machine.cib, "n2", {"n1": (), "n2": ()})
    set_attribute(machine.cib, "n2", "keepalived", "ended")
    with pytest.raises(CommandFailed, match="manage --undo"):
        machine.undo()
    machine.cib.configuration.findall(".//nvpair[@name='maintenance-mode']")[0].set("value", "true")
    machine.cib = type(machine.cib).parse(machine.cib.serialize())
    with pytest.raises(CommandFailed, match="run this on n2 first"):
        machine.undo()
    machine.holds = True
    (tmp_path / "n1/keepalived.conf").unlink()
    with pytest.raises(CommandFailed, match="restore .*keepalived.conf first"):
        machine.undo()
    machine.has_quorate = False
    with pytest.raises(CommandFailed, match="may still manage"):
        machine.undo()
    assert machine.actions == []


def test_manage_refuses_while_a_keepalived_may_run(machine: Machine) -> None:
    machine.holds = False
    machine.switch()
    with pytest.raises(CommandFailed, match="keepalived may still run on n2;"):
        manage.manage_services(machine.settings, force=False)


def test_a_daemon_that_would_end_with_the_unit_is_found(tmp_path: Path) -> None:
    processes = [
        ("keepalived", 1, "keepalived"),
        ("nginx", 1, "keepalived"),
        ("sh", 10, "keepalived"),
        ("sshd", 1, "ssh"),
    ]
    for pid, (name, parent, unit) in enumerate(processes, start=10):
        (tmp_path / str(pid)).mkdir()
        (tmp_path / f"{pid}/cgroup").write_text(f"0::/system.slice/{unit}.service\n")
        (tmp_path / f"{pid}/status").write_text(f"Name:\t{name}\nPPid:\t{parent}\n")
        (tmp_path / f"{pid}/exe").symlink_to(f"/usr/sbin/{name}")
    assert list(daemon.adopted_daemons(tmp_path)) == ["nginx (PID 11)"]


def test_keepalived_stays_if_the_virtual_ip_is_also_the_machines_own_address(machine: Machine) -> None:
    machine.held.append(addresses.MachineAddress(ip=IP, prefix_length=16, nic="eth0"))
    with pytest.raises(CommandFailed, match=f"own address {IP}/16 on eth0"):
        machine.switch()
    assert machine.actions == ["enable quorate"]


@pytest.mark.parametrize(("nic", "found_nic"), [("lo", "lo"), ("eth0", "lo"), ("eth0", "tunl0")])
def test_only_the_address_on_its_interface_makes_a_master(
    machine: Machine, tmp_path: Path, nic: str, found_nic: str
) -> None:
    texts = (instance(rank, "notify /bin/true", address=f"{IP} dev {nic}") for rank in (100, 90))
    machine.cib, machine.peer_states = plan_of(tmp_path, *texts).initial_cib, ["ended"]
    machine.held = [addresses.MachineAddress(ip=IP, prefix_length=32, nic=found_nic)]
    machine.switch()
    assert machine.marker.exists() == (nic == found_nic)


def test_the_way_back_leaves_the_copies_of_a_real_server_alone(monkeypatch: pytest.MonkeyPatch) -> None:
    entries = [addresses.MachineAddress(ip=IP, prefix_length=32, nic=nic) for nic in ("lo", "tunl0", "eth0")]
    commands: list[str] = []
    monkeypatch.setattr(addresses, "machine_addresses", lambda _: entries)
    monkeypatch.setattr(addresses, "run_command", lambda words, _: commands.append(" ".join(words)))
    addresses.park_while_starting({IP: "eth0"}, entries.pop)
    assert addresses.wait_for_election({IP: "eth0"}, [IP], 0) == [IP]
    assert commands == [f"ip address delete {IP}/32 dev eth0"]
