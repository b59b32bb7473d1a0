"""Tests of ocf:heartbeat:makeRAID when disks were replaced or respond late, and `disks=` lists the original ones."""

from __future__ import annotations

import json

import pytest

from .storage_shelf import DEGRADED, Storage, is_clean, md_superblock, members, write

BROKEN = 0xFFFE
ABORTED = (0x0B, 0x4B, 0x03)  # sense key ABORTED COMMAND


@pytest.fixture
def replaced(storage: Storage) -> Storage:
    """Return storage in which d3 has replaced d1, which is still in the shelf."""
    for disk, number in ((0, 0), (2, 2), (3, 3)):
        write(storage, disk, md_superblock("md11", "u11", number, (0, BROKEN, 2, 1), events=90))
    return storage


def test_a_start_takes_the_disks_that_the_array_has(replaced: Storage) -> None:
    assert replaced(replaced.c2, "start") == (0, "")
    assert members(replaced) == {"sda", "sdc", "sdd"}
    assert not any("--run" in call for call in replaced.c2.calls())
    assert not replaced.shelf.disks[3].may_write("c1")
    assert replaced(replaced.c2, "stop") == (0, "") and is_clean(replaced, replaced.c2)


def test_a_start_finds_them_when_the_old_ones_are_gone(replaced: Storage) -> None:
    replaced.c2.unplug(1)
    assert replaced(replaced.c2, "start") == (0, "")
    assert members(replaced) == {"sda", "sdc", "sdd"}


def test_a_replaced_disk_may_be_another_sets_by_now(replaced: Storage) -> None:
    """The other set may run on this controller or on its peer."""
    write(replaced, 1, md_superblock("md31", "u31", 0))
    key = replaced.modules["scsi_reservations"].key_of("storage", "c1")
    replaced.shelf.disks[1].change(keys={"c1": key}, holder="c1", type=5)
    assert replaced(replaced.c2, "start") == (0, "")
    assert replaced(replaced.c2, "monitor") == replaced(replaced.c2, "stop") == (0, "")
    assert replaced.shelf.disks[1].holder_key == key

    key = replaced.modules["scsi_reservations"].key_of("storage", "c2")
    replaced.shelf.disks[1].change(keys={"c2": key}, holder="c2", type=5)
    (replaced.c2.root / "sys/class/block/sdb/holders/md31").touch()
    assert replaced(replaced.c2, "start") == replaced(replaced.c2, "stop") == (0, "")
    assert replaced.shelf.disks[1].holder_key == key


def test_the_configuration_follows_the_array(replaced: Storage) -> None:
    """The agent rewrites `disks=` with the same kind of device names."""
    c2 = replaced.c2
    replaced(c2, "start")
    c2.calls()
    assert replaced(c2, "monitor") == (0, "")
    written = (c2.root / "disks").read_text()
    assert set(written.split()) == {c2.disk(0), c2.disk(2), c2.disk(3)}
    assert replaced(c2, "monitor", disks=written) == (0, "")
    assert len(c2.calls()) == 1


def test_the_configuration_is_not_updated_during_a_change_or_on_every_monitor(replaced: Storage) -> None:
    c2 = replaced.c2
    replaced(c2, "start")
    c2.calls()
    c2.md("degraded").write_text("1\n")
    assert replaced(c2, "monitor")[0] == DEGRADED and c2.calls() == []
    c2.md("degraded").write_text("0\n")
    c2.breaks("crm_resource")
    assert replaced(c2, "monitor") == replaced(c2, "monitor") == (0, "")
    assert [call.split()[0] for call in c2.calls()] == ["crm_resource"]


def test_a_disk_leaves_the_configuration_when_a_named_spare_has_its_place(replaced: Storage) -> None:
    c2 = replaced.c2
    named = " ".join(c2.disk(number) for number in range(4))
    assert replaced(c2, "start", disks=named) == replaced(c2, "monitor", disks=named) == (0, "")
    assert set((c2.root / "disks").read_text().split()) == {c2.disk(0), c2.disk(2), c2.disk(3)}


def test_the_monitor_reports_a_copy_in_progress_though_no_disk_is_missing(storage: Storage) -> None:
    """Otherwise an operator might remove the old disk too early."""
    c1 = storage.c1
    storage(c1, "start")
    for name in ("sdb", "sdc"):
        c1.md(f"dev-{name}/slot").write_text("1\n")
    c1.md("dev-sdc/state").write_text("spare,replacement\n")
    c1.md("raid_disks").write_text("2\n")
    assert storage(c1, "monitor") == (DEGRADED, f"md11 runs, but {c1.disk(1)} is being copied: leave it in its place")
    c1.md("dev-sdc/state").write_text("in_sync\n")
    c1.md("reshape_position").write_text("2048\n")
    assert storage(c1, "monitor")[1].startswith("md11 runs, but it grows")


def test_a_replacement_disk_does_not_stay_a_spare_in_its_superblock(storage: Storage) -> None:
    """Otherwise the copy would be abandoned when the controller loses power."""
    c1 = storage.c1
    storage(c1, "start")
    spare = md_superblock("md11", "u11", 2, (0, 1, 0xFFFF))
    write(storage, 2, spare)
    c1.md("dev-sdc/state").write_text("spare\n")
    storage(c1, "monitor")
    assert spare in storage.shelf.disks[2].path.read_bytes()
    c1.md("dev-sdc/state").write_text("spare,replacement\n")
    storage(c1, "monitor")
    assert spare not in storage.shelf.disks[2].path.read_bytes()


def test_an_array_on_unlisted_disks_is_reported_but_not_used(storage: Storage) -> None:
    for number in (3, 4):
        write(storage, number, md_superblock("md11", "old", number - 3, (0, 1)))
    for number in range(3):
        write(storage, number, b"")
    code, reason = storage(storage.c1, "start")
    assert code == 1 and "mdadm --create" in reason
    assert f"{storage.c1.disk(3)}, {storage.c1.disk(4)}: if it is the right one" in reason


def test_a_set_starts_without_a_missing_replacement_disk(storage: Storage) -> None:
    for disk, number in ((0, 0), (2, 2)):
        write(storage, disk, md_superblock("md11", "u11", number, (0, BROKEN, 2, 1), events=90))
    (storage.shelf.root / "array.json").write_text(json.dumps({"disks": 3}))
    storage.c2.unplug(1)
    assert storage(storage.c2, "start") == (0, "")
    assert any("--run" in call for call in storage.c2.calls())


@pytest.fixture
def dead(storage: Storage) -> Storage:
    """Return storage in which c1 served the set and then lost power."""
    storage(storage.c1, "start")
    (storage.c2.root / "members").write_text("c2 ")
    return storage


def test_an_aborted_scsi_command_is_retried(dead: Storage, monkeypatch: pytest.MonkeyPatch) -> None:
    disk, injected = dead.modules["scsi_reservations"].Disk, []
    claim = disk.claim

    def claimed(*words: object) -> object:
        if not injected:
            injected.append(dead.shelf.disks[0].change(told={"c2": [ABORTED]}))
        return claim(*words)

    dead.shelf.disks[1].change(told={"c2": [ABORTED] * 2})
    monkeypatch.setattr(disk, "claim", claimed)
    assert dead(dead.c2, "start") == dead(dead.c2, "monitor") == (0, "")


def test_a_disk_that_responds_late_does_not_fail_the_set(dead: Storage) -> None:
    """The set was started without the disk, so it still has the dead controller's reservation."""
    dead.shelf.disks[1].change(dead=True)
    assert dead(dead.c2, "start")[0] == 0 and members(dead) == {"sda", "sdc"}
    assert dead(dead.c2, "monitor")[0] == DEGRADED
    dead.shelf.disks[1].change(dead=False)
    assert dead(dead.c2, "monitor")[0] == DEGRADED
    assert not dead.shelf.disks[1].may_write("c1")


def test_the_recovery_command_is_reported_with_its_risk(storage: Storage) -> None:
    storage.starts_programs = True
    mdadm_error = (
        "mdadm: /dev/md11 assembled from 2 drives - not enough to start the array while not clean - consider --force."
    )
    (storage.c1.root / "bin/mdadm").write_text(f"#!/bin/sh\necho '{mdadm_error}' >&2; exit 1\n")
    storage.c1.unplug(1)
    code, reason = storage(storage.c1, "start")
    array, disks = f"{storage.c1.root}/dev/md11", " ".join(f"{storage.c1.root}/dev/sd{letter}" for letter in "ac")
    assert code == 1 and "may be damaged" in reason
    assert (
        f"mdadm --assemble --run --force {array} {disks} && mdadm --stop {array}; then crm resource cleanup md11"
        in reason
    )


@pytest.mark.parametrize("policy, is_told", [("bitmap", True), ("resync", True), ("ppl", False), ("journal", False)])
def test_the_monitor_reports_what_the_set_cannot_tolerate(storage: Storage, policy: str, is_told: bool) -> None:
    storage(storage.c1, "start")
    storage.c1.md("degraded").write_text("1\n")
    storage.c1.md("consistency_policy").write_text(f"{policy}\n")
    for action in ("idle", "recover"):
        storage.c1.md("sync_action").write_text(f"{action}\n")
        code, reason = storage(storage.c1, "monitor")
        assert (
            code == DEGRADED and ("be taken over from a controller that dies while clients write" in reason) == is_told
        )


def test_a_set_that_was_renamed_gets_its_new_name_on_the_disks(storage: Storage) -> None:
    """Whichever controller starts the set first renames it. Renaming it back works too."""
    assert storage(storage.c1, "start") == storage(storage.c1, "stop") == (0, "")
    assert "belongs to the array md11, not to md12" in storage(storage.c2, "start", set="md12")[1]
    for controller, name, former in ((storage.c2, "md12", "md11"), (storage.c1, "md11", "md12")):
        for action in ("start", "monitor", "stop", "start", "stop"):
            assert storage(controller, action, set=name, former=former) == (0, ""), (name, action)
        assert is_clean(storage, controller)
        named = [call for call in controller.calls() if "--update=name" in call or call.startswith("vgrename")]
        assert [call.split()[0] for call in named] == ["mdadm", "vgrename"] and named[1].endswith(f"v{former} v{name}")
        assert all(f"any:{name}\0".encode() in disk.path.read_bytes() for disk in storage.shelf.disks[:3])


def test_an_interrupted_rename_is_resumed(storage: Storage) -> None:
    """One disk has the new name, while the other disks and the volume group still have the old one."""
    write(storage, 1, md_superblock("md12", "u11", 1))
    storage.c1.breaks("^vgrename")
    assert "vgrename failed" in storage(storage.c1, "start", set="md12", former="md11")[1] and is_clean(
        storage, storage.c1
    )
    storage.c1.breaks()
    assert storage(storage.c1, "start", set="md12", former="md11") == (0, "")
