"""The agent ocf:heartbeat:makeRAID when a step fails, or when a set may not be started at all."""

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

from .storage_shelf import AGENT, MEBIBYTE, Storage, is_clean, md_superblock, writers

STEPS = ("drbdadm primary", "mdadm --assemble", "vgchange .*--systemid", "vgchange .*--activate y")


@pytest.mark.parametrize("step", STEPS)
def test_a_failed_start_gives_back_what_it_took(storage: Storage, step: str, monkeypatch: pytest.MonkeyPatch) -> None:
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


def test_nobody_is_told_to_force_an_array(storage: Storage) -> None:
    """mdadm advises it for an old journal; the other controller has the right one."""
    storage.starts_programs = True
    program = storage.c1.root / "bin/mdadm"
    program.write_text(
        '#!/bin/sh\necho "Not safe to assemble with missing or stale journal device, consider --force." >&2; exit 1\n'
    )
    code, reason = storage(storage.c1, "start")
    assert code == 1 and "stale journal device, --force would lose data" in reason


def test_what_a_failed_start_cannot_undo_is_left_to_the_stop(storage: Storage) -> None:
    """The reservation goes last: as long as the array is there, nobody else may write."""
    storage.c2.breaks("vgchange .*--activate y", "mdadm --stop")
    code, reason = storage(storage.c2, "start")
    assert code == 1 and "could not be undone: mdadm failed" in reason and writers(storage) == "c2"
    storage.c2.breaks("nothing")
    assert storage(storage.c2, "stop") == (0, "")
    assert is_clean(storage, storage.c2)


def test_a_disk_that_another_takes_at_the_same_moment(storage: Storage, monkeypatch: pytest.MonkeyPatch) -> None:
    """It was free when it was looked at."""
    claim = storage.modules["scsi_reservations"].Disk.claim

    def late(disk: object, own: int, others: set[int]) -> None:
        storage.shelf.disks[1].change(keys={"x": 0x1234}, holder="x", type=5)
        claim(disk, own, others)

    monkeypatch.setattr(storage.modules["scsi_reservations"].Disk, "claim", late)
    code, reason = storage(storage.c1, "start")
    assert code == 1 and "wwn-1 is reserved by another" in reason
    assert is_clean(storage, storage.c1) and storage.shelf.disks[1].load()["keys"] == {"x": 0x1234}


@pytest.mark.parametrize("step", ["vgchange .*--activate n", "mdadm --stop", "drbdadm secondary"])
def test_a_stop_that_is_half_done_goes_on_from_there(storage: Storage, step: str) -> None:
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


def test_a_start_goes_on_after_one_that_was_killed(storage: Storage) -> None:
    """The array is there, its volumes are not: whatever else is missing, it is done anew."""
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


def test_a_stop_needs_no_valid_parameters(storage: Storage) -> None:
    """They may have been changed while the set ran."""
    storage(storage.c1, "start")
    assert storage(storage.c1, "stop", disks="") == (0, "")
    assert is_clean(storage, storage.c1)


def test_a_cut_cable_is_no_reservation_given_up(storage: Storage) -> None:
    """The other controller would meet it: this one has to be fenced."""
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
    """fence_scsi registers all nodes, so each of them might write."""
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
    assert code in (1, 6) and word in reason
    assert [disk.load()["keys"] for disk in storage.shelf.disks] == before
    assert storage.c1.calls() == [] and not list((storage.c1.root / "run").iterdir())
    assert storage(storage.c1, "stop") == (0, "")
    assert [disk.load()["keys"] for disk in storage.shelf.disks] == before and storage.c1.calls() == []


def test_disks_of_different_size(storage: Storage) -> None:
    assert storage(storage.c1, "validate-all") == (0, "")
    size = storage.c1.root / "sys/class/block/sdc/size"
    size.write_text(f"{500 * MEBIBYTE}\n")
    code, reason = storage(storage.c1, "validate-all")
    assert code == 6 and "wwn-2 has 500 MiB, and md11 needs 513 MiB" in reason
    empty(storage)
    code, reason = storage(storage.c1, "validate-all")
    assert code == 6 and "wwn-2 has 500 MiB, and md11 needs 1013 MiB" in reason


def test_a_volume_group_that_is_damaged(storage: Storage) -> None:
    array = storage.shelf.root / "array"
    whole = array.read_bytes()
    for at in (
        512,
        512 + 32 + 40 + 32,
        4096 + 4,
        4096 + 32,
        4096 + 40,
        4096 + 48,
    ):  # label, place and head of the area, its text's place
        array.write_bytes(whole[:at] + b"\xff" * 8 + whole[at + 8 :])
        code, reason = storage(storage.c1, "start")
        assert code == 1 and "there is no volume group on" in reason
    assert is_clean(storage, storage.c1)


def test_what_else_a_controller_lacks(storage: Storage) -> None:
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
def test_parameters_that_cannot_be(storage: Storage, parameters: dict[str, str], word: str) -> None:
    for action in ("start", "monitor", "validate-all"):
        code, reason = storage(storage.c1, action, **parameters)
        assert code == 6 and word in reason


def test_one_disk_by_two_names(storage: Storage) -> None:
    code, reason = storage(storage.c1, "start", disks=f"{storage.c1.disk(0)} {storage.c1.root}/dev/sda")
    assert code == 6 and reason.endswith("are the same disk")


def run(action: str, tmp_path: Path, **parameters: str) -> subprocess.CompletedProcess[str]:
    """On a machine that has neither the tools nor the disks."""
    environment = {"PATH": "/nonexistent", "HA_RSCTMP": str(tmp_path), "OCF_RESKEY_CRM_meta_on_node": "c1"}
    environment |= {f"OCF_RESKEY_{name}": value for name, value in parameters.items()}
    return subprocess.run(
        [AGENT, action], env=environment, capture_output=True, text=True, check=False, timeout=PATIENCE_SECONDS
    )


def test_a_machine_that_is_no_controller(tmp_path: Path) -> None:
    given = {"set": "md4711", "disks": "/dev/disk/by-id/no-1 /dev/disk/by-id/no-2", "journal": "/dev/drbd4711"}
    assert run("monitor", tmp_path, **given).returncode == 7
    stopped = run("stop", tmp_path, **given)
    assert (stopped.returncode, stopped.stderr) == (0, "")
    started = run("start", tmp_path, **given)
    assert started.returncode == 1 and "are the shelf and its cables in order?" in started.stderr
    assert [each.name for each in tmp_path.iterdir()] == ["compiled"]


def test_a_compiled_module_that_was_cut_off_does_no_harm(tmp_path: Path) -> None:
    """Python writes them in part when the file system is full. A stop that fails would be a reason for fencing."""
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
    assert {each.get("name"): each.get("reloadable") for each in root.iter("parameter")} == {
        "set": None,
        "disks": "1",
        "journal": None,
        "former": None,
        "controller": None,
    }
    assert run("nonsense", tmp_path).returncode == 3
    assert os.access(AGENT, os.X_OK) and not any(os.access(each, os.X_OK) for each in AGENT.parent.glob("*.py"))


def test_the_distributions_agents_of_the_same_provider_come_first(rig: AgentRig) -> None:
    """The provider is one that users have already; the modules beside the agent are no agents."""
    own = AGENT.parents[1]
    settings = msgspec.structs.replace(rig.settings, resource_directories=(own,))
    theirs = rig.program("ocf/resource.d/heartbeat/IPaddr2", "")
    assert [each.name for each in sorted(AGENT.parent.iterdir()) if each.is_file() and os.access(each, os.X_OK)] == [
        "makeRAID"
    ]
    assert find(settings, "ocf", "heartbeat", "IPaddr2") == str(theirs)
    assert find(settings, "ocf", "heartbeat", "makeRAID") == str(AGENT)
    another = rig.program("ocf/resource.d/heartbeat/makeRAID", "")
    assert find(settings, "ocf", "heartbeat", "makeRAID") == str(another)
