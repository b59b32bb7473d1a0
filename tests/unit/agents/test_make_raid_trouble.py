"""Tests of ocf:heartbeat:makeRAID when a step fails, or when a set must not be started at all."""

from __future__ import annotations

import os
import subprocess
import xml.etree.ElementTree as ElementTree
from pathlib import Path

import msgspec
import pytest

from quorate.host.agents.plans import find
from tests.unit.host.agents.conftest import AgentRig
from tests.waiting import PATIENCE_SECONDS

from .storage_commands import write_group
from .storage_shelf import AGENT, MEBIBYTE, Storage, is_clean, md_superblock, writers

STEPS = ("drbdadm primary", "mdadm --assemble", "vgchange .*--systemid", "vgchange .*--activate y")


@pytest.mark.parametrize("step", STEPS)
def test_a_failed_start_is_rolled_back(storage: Storage, step: str, monkeypatch: pytest.MonkeyPatch) -> None:
    c2 = storage.c2
    journal = c2.mirror()
    monkeypatch.setattr(storage.modules["raid_set"], "patience_seconds", lambda: 0)
    c2.breaks(step)
    code, reason = storage(c2, "start", journal=journal)
    assert code == 1 and "told to fail" in reason and "undone" not in reason
    assert is_clean(storage, c2) and writers(storage) == "-"
    assert "ro:Primary" not in (c2.root / "proc/drbd").read_text()
    c2.breaks("nothing")
    assert storage(c2, "start", journal=journal) == (0, "")


def test_the_agent_does_not_advise_forcing_an_array(storage: Storage) -> None:
    """mdadm suggests --force for a stale journal, but the other controller has the current one."""
    storage.starts_programs = True
    program = storage.c1.root / "bin/mdadm"
    program.write_text(
        '#!/bin/sh\necho "Not safe to assemble with missing or stale journal device, consider --force." >&2; exit 1\n'
    )
    code, reason = storage(storage.c1, "start")
    assert code == 1 and "stale journal device, --force would lose data" in reason


def test_a_failed_rollback_is_left_to_the_stop(storage: Storage) -> None:
    """The reservation is released last, because no other host may write while the array exists."""
    storage.c2.breaks("vgchange .*--activate y", "mdadm --stop")
    code, reason = storage(storage.c2, "start")
    assert code == 1 and "could not be undone: mdadm failed" in reason and writers(storage) == "c2"
    storage.c2.breaks("nothing")
    assert storage(storage.c2, "stop") == (0, "")
    assert is_clean(storage, storage.c2)


def test_a_start_fails_if_another_host_reserves_a_disk_concurrently(
    storage: Storage, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The disk was still free when the agent checked it."""
    claim = storage.modules["scsi_reservations"].Disk.claim

    def late(disk: object, own: int, others: set[int]) -> None:
        storage.shelf.disks[1].change(keys={"x": 0x1234}, holder="x", type=5)
        claim(disk, own, others)

    monkeypatch.setattr(storage.modules["scsi_reservations"].Disk, "claim", late)
    code, reason = storage(storage.c1, "start")
    assert code == 1 and "wwn-1 is reserved by another" in reason
    assert is_clean(storage, storage.c1) and storage.shelf.disks[1].load()["keys"] == {"x": 0x1234}


@pytest.mark.parametrize("step", ["vgchange .*--activate n", "mdadm --stop", "drbdadm secondary"])
def test_a_partial_stop_is_resumed(storage: Storage, step: str) -> None:
    c1 = storage.c1
    journal = c1.mirror()
    storage(c1, "start", journal=journal)
    c1.breaks(step)
    code, reason = storage(c1, "stop", journal=journal)
    assert code == 1 and "told to fail" in reason
    assert writers(storage) == "c1"
    c1.breaks("nothing")
    c1.calls()
    assert storage(c1, "stop", journal=journal) == (0, "")
    assert is_clean(storage, c1) and writers(storage) == "-"


def test_a_killed_start_is_resumed(storage: Storage) -> None:
    """The array exists but its volumes are inactive. The next start repeats whatever is missing."""
    c1 = storage.c1
    storage(c1, "start")
    for name in ("dm-110", "dm-111"):
        (c1.md("..") / "holders" / name).unlink()
    code, reason = storage(c1, "monitor")
    assert code == 1 and "volumes of vmd11 are not active" in reason
    assert storage(c1, "start") == (0, "") and storage(c1, "monitor") == (0, "")


def test_volumes_in_use_keep_the_right_to_write(storage: Storage) -> None:
    storage(storage.c1, "start")
    (storage.c1.root / "sys/class/block/dm-110/open").touch()
    code, reason = storage(storage.c1, "stop")
    assert code == 1 and "vmd11/lun in use" in reason and writers(storage) == "c1"


@pytest.mark.parametrize("text", ["", 'cluster = "renamed"\n'])
def test_an_edit_of_the_settings_file_leaves_a_running_set_its_key(storage: Storage, text: str) -> None:
    storage(storage.c1, "start")
    (storage.c1.root / "quorate.toml").write_text(text)
    assert storage(storage.c1, "monitor") == storage(storage.c1, "stop") == (0, "")
    assert is_clean(storage, storage.c1) and storage(storage.c2, "start") == (0, "")


def test_a_set_stops_after_the_host_name_has_changed(storage: Storage) -> None:
    storage(storage.c1, "start")
    write_group(storage.shelf.root / "array", "vmd11", "old-name", ["lun", "home"])
    assert storage(storage.c1, "stop") == (0, "") and is_clean(storage, storage.c1)


def test_a_stop_needs_no_valid_parameters(storage: Storage) -> None:
    """The parameters may have been changed while the set was running."""
    storage(storage.c1, "start")
    assert storage(storage.c1, "stop", disks="") == (0, "")
    assert is_clean(storage, storage.c1)


def test_a_stop_fails_if_a_cut_cable_prevents_releasing_the_reservation(storage: Storage) -> None:
    """The reservation would block the other controller, so this one has to be fenced."""
    storage(storage.c1, "start")
    for disk in storage.shelf.disks[:3]:
        disk.change(dead=True)
    code, reason = storage(storage.c1, "monitor")
    assert code == 1 and "has no reservation of md11 any more" in reason
    for _ in range(2):
        code, reason = storage(storage.c1, "stop")
        assert code == 1 and "no reservation of md11 can be given up" in reason


def in_use(storage: Storage) -> None:
    (storage.c1.root / "sys/class/block/sdb/holders/md127").touch()


def partition_in_use(storage: Storage) -> None:
    part = storage.c1.root / "sys/class/block/sdb/sdb1"
    (part / "holders").mkdir(parents=True)
    (part / "partition").write_text("1\n")
    (part / "holders/dm-7").touch()
    (storage.c1.root / "sys/class/block/sdb1").symlink_to(part)


def mounted(storage: Storage) -> None:
    storage.patch.setattr(storage.modules["block_devices"], "is_free", lambda path: not path.endswith("wwn-1"))


def other_cluster(storage: Storage) -> None:
    key = storage.modules["scsi_reservations"].key_of("other", "c1")
    storage.shelf.disks[1].change(keys={"x": key}, holder="x", type=5)


def other_program(storage: Storage) -> None:
    """Register a key as fence_scsi does. It registers all nodes, so any of them could write."""
    storage.shelf.disks[1].change(keys={"x": 0x6F310001})


def not_shared(storage: Storage) -> None:
    storage.shelf.disks[1].change(plain=True)


def other_array(storage: Storage) -> None:
    storage.shelf.disks[1].path.write_bytes(bytes(4096) + md_superblock("md21", "u21", 1))


def same_name(storage: Storage) -> None:
    storage.shelf.disks[1].path.write_bytes(bytes(4096) + md_superblock("md11", "old", 1))


def empty(storage: Storage) -> None:
    for disk in storage.shelf.disks:
        disk.path.write_bytes(bytes(8192))


def name_taken(storage: Storage) -> None:
    home = storage.c1.root / "sys/class/block/md11/md"
    (home / "dev-nvme0n1").mkdir(parents=True)
    (home / "array_state").write_text("clean\n")


def partition(storage: Storage) -> None:
    (storage.c1.root / "sys/class/block/sdb/partition").write_text("1\n")


def multipath(storage: Storage) -> None:
    (storage.c1.root / "sys/class/block/sdb/dm").mkdir()


def no_shelf(storage: Storage) -> None:
    for disk in storage.shelf.disks:
        disk.change(dead=True)


@pytest.mark.parametrize(
    "spoil, word",
    [
        (in_use, "wwn-1 is in use by md127"),
        (partition_in_use, "wwn-1 is in use by dm-7"),
        (mounted, "wwn-1 is in use by a file system"),
        (other_cluster, "wwn-1 is reserved by another cluster"),
        (other_program, "wwn-1 is reserved by another cluster or program"),
        (not_shared, "two controllers cannot share it"),
        (other_array, "wwn-1 belongs to the array md21, not to md11"),
        (same_name, "two arrays that are both called md11"),
        (empty, "mdadm --create"),
        (name_taken, "an array of other disks"),
        (partition, "name that"),
        (multipath, "name the disk below it"),
        (no_shelf, "are the shelf and its cables in order"),
    ],
)
def test_a_start_that_is_refused_touches_nothing(storage: Storage, spoil: object, word: str) -> None:
    assert callable(spoil)
    spoil(storage)
    before = [disk.load()["keys"] for disk in storage.shelf.disks]
    code, reason = storage(storage.c1, "start")
    # "Not configured" would also keep the set off the other controller, where multipathd may leave the disks alone.
    assert code == (6 if spoil is partition else 1) and word in reason
    assert [disk.load()["keys"] for disk in storage.shelf.disks] == before
    assert storage.c1.calls() == [] and not list((storage.c1.root / "run").iterdir())
    assert storage(storage.c1, "stop") == (0, "")
    assert [disk.load()["keys"] for disk in storage.shelf.disks] == before and storage.c1.calls() == []


def test_a_disk_that_is_too_small_is_rejected(storage: Storage) -> None:
    assert storage(storage.c1, "validate-all") == (0, "")
    size = storage.c1.root / "sys/class/block/sdc/size"
    size.write_text(f"{500 * MEBIBYTE}\n")
    code, reason = storage(storage.c1, "validate-all")
    assert code == 6 and "wwn-2 has 500 MiB, and md11 needs 513 MiB" in reason
    empty(storage)
    code, reason = storage(storage.c1, "validate-all")
    assert code == 6 and "wwn-2 has 500 MiB, and md11 needs 1013 MiB" in reason


def test_a_damaged_volume_group_fails_the_start(storage: Storage) -> None:
    array = storage.shelf.root / "array"
    whole = array.read_bytes()
    for at in (
        512,
        512 + 32 + 40 + 32,
        4096 + 4,
        4096 + 32,
        4096 + 40,
        4096 + 48,
    ):  # the label, the location and header of the metadata area, and the location of its text
        array.write_bytes(whole[:at] + b"\xff" * 8 + whole[at + 8 :])
        code, reason = storage(storage.c1, "start")
        assert code == 1 and "there is no volume group on" in reason
    assert is_clean(storage, storage.c1)


def test_other_missing_prerequisites_are_reported(storage: Storage) -> None:
    (storage.c1.root / "node").write_text("localhost")
    code, reason = storage(storage.c1, "validate-all")
    assert code == 5 and "LVM's system ID is localhost here, and must be c1" in reason
    storage.c1.unplug(1)
    code, reason = storage(storage.c1, "validate-all")
    assert code == 5 and "both controllers must see every disk" in reason


@pytest.mark.parametrize(
    "parameters, word",
    [
        ({"disks": ""}, "names 0 disks"),
        ({"disks": "/dev/sda"}, "names 1 disks"),
        ({"set": ""}, "either set="),
        ({"set": "data"}, "as in md11"),
        ({"set": "md11/../x"}, "as in md11"),
        ({"disks": "sda sdb"}, "no device"),
        ({"journal": "drbd11"}, "no device"),
        ({"controller": "c1", "set": "md11"}, "either set="),
        ({"controller": "c1", "disks": "/dev/sda"}, "goes without disks="),
        ({"controller": "../c1"}, "no node's name"),
    ],
)
def test_invalid_parameters_are_rejected(storage: Storage, parameters: dict[str, str], word: str) -> None:
    for action in ("start", "monitor", "validate-all"):
        code, reason = storage(storage.c1, action, **parameters)
        assert code == 6 and word in reason


def test_one_disk_under_two_names_is_rejected(storage: Storage) -> None:
    code, reason = storage(storage.c1, "start", disks=f"{storage.c1.disk(0)} {storage.c1.root}/dev/sda")
    assert code == 6 and reason.endswith("are the same disk")


def run(action: str, tmp_path: Path, **parameters: str) -> subprocess.CompletedProcess[str]:
    """Run the agent as on a machine that has neither the tools nor the disks."""
    environment = {"PATH": "/nonexistent", "HA_RSCTMP": str(tmp_path), "OCF_RESKEY_CRM_meta_on_node": "c1"}
    environment |= {f"OCF_RESKEY_{name}": value for name, value in parameters.items()}
    return subprocess.run(
        [AGENT, action], env=environment, capture_output=True, text=True, check=False, timeout=PATIENCE_SECONDS
    )


def test_the_agent_runs_on_a_machine_that_is_not_a_controller(tmp_path: Path) -> None:
    parameters = {"set": "md4711", "disks": "/dev/disk/by-id/no-1 /dev/disk/by-id/no-2", "journal": "/dev/drbd4711"}
    assert run("monitor", tmp_path, **parameters).returncode == 7
    stopped = run("stop", tmp_path, **parameters)
    assert (stopped.returncode, stopped.stderr) == (0, "")
    started = run("start", tmp_path, **parameters)
    assert started.returncode == 1 and "are the shelf and its cables in order?" in started.stderr
    assert [entry.name for entry in tmp_path.iterdir()] == ["compiled"]


def test_a_truncated_pyc_file_does_no_harm(tmp_path: Path) -> None:
    """Python writes partial .pyc files when the file system is full, and a failed stop would get the node fenced."""
    for name in ("ocf_contract", "raid_set"):
        run("stop", tmp_path, controller="c1")
        (compiled,) = tmp_path.rglob(f"{name}.*.pyc")
        os.truncate(compiled, 4096)
        stopped = run("stop", tmp_path, controller="c1")
        assert (stopped.returncode, stopped.stderr) == (0, "")


def test_metadata_names_its_actions_and_parameters(tmp_path: Path) -> None:
    root = ElementTree.fromstring(run("meta-data", tmp_path).stdout)
    actions = {action.get("name") for action in root.iter("action")}
    assert actions == {"start", "stop", "monitor", "reload-agent", "meta-data", "validate-all"}
    assert {item.get("name"): item.get("reloadable") for item in root.iter("parameter")} == {
        "set": None,
        "disks": "1",
        "journal": None,
        "former": None,
        "controller": None,
    }
    assert run("nonsense", tmp_path).returncode == 3
    assert os.access(AGENT, os.X_OK) and not any(os.access(item, os.X_OK) for item in AGENT.parent.glob("*.py"))


def test_the_distributions_agents_of_the_same_provider_come_first(rig: AgentRig) -> None:
    """Users already have the `heartbeat` provider. The modules next to the agent must not count as agents."""
    own = AGENT.parents[1]
    settings = msgspec.structs.replace(rig.settings, resource_directories=(own,))
    theirs = rig.program("ocf/resource.d/heartbeat/IPaddr2", "")
    assert [
        entry.name for entry in sorted(AGENT.parent.iterdir()) if entry.is_file() and os.access(entry, os.X_OK)
    ] == ["makeRAID"]
    assert find(settings, "ocf", "heartbeat", "IPaddr2") == str(theirs)
    assert find(settings, "ocf", "heartbeat", "makeRAID") == str(AGENT)
    another = rig.program("ocf/resource.d/heartbeat/makeRAID", "")
    assert find(settings, "ocf", "heartbeat", "makeRAID") == str(another)
