"""Tests of ocf:heartbeat:makeRAID on two simulated controllers: which one may write, and what the agent reports."""

from __future__ import annotations

import time
from collections.abc import Callable
from types import SimpleNamespace

import pytest

from tests.waiting import PATIENCE_SECONDS

from .storage_commands import read_group, write_group
from .storage_shelf import DEGRADED, Storage, is_clean, md_superblock, writers


def test_a_set_moves_and_only_its_owner_may_write(storage: Storage) -> None:
    storage.starts_programs = True
    c1, c2 = storage.c1, storage.c2
    assert storage(c1, "monitor", interval=0) == (7, "")
    for here, there in ((c1, c2), (c2, c1), (c1, c2)):
        assert storage(here, "start") == (0, "")
        assert storage(here, "monitor") == (0, "")
        assert writers(storage) == here.name
        assert read_group(storage.shelf.root / "array")[1] == here.name
        assert storage(there, "monitor", interval=0) == (7, "")
        assert storage(here, "stop") == (0, "")
        assert writers(storage) == "-" and is_clean(storage, here)
        assert storage(here, "monitor", interval=0) == (7, "")


def test_start_and_stop_are_idempotent(storage: Storage) -> None:
    storage(storage.c1, "start")
    storage.c1.calls()
    assert storage(storage.c1, "start") == (0, "")
    assert storage(storage.c1, "monitor") == (0, "")
    assert storage.c1.calls() == []
    assert storage(storage.c1, "stop") == (0, "")
    storage.c1.calls()
    assert storage(storage.c1, "stop") == (0, "")
    assert storage.c1.calls() == []


def test_a_takeover_starts_few_processes(storage: Storage) -> None:
    """Each process adds to the time that clients wait."""
    storage(storage.c2, "start")
    calls = [" ".join(call.split()[:2]) for call in storage.c2.calls()]
    # The volume group belonged to the other controller.
    assert calls == [
        "mdadm --assemble",
        "lvm /dev/stdin",
        "vgchange --quiet",
        "vgchange --quiet",
    ]
    storage(storage.c2, "stop")
    assert [call.split()[0] for call in storage.c2.calls()] == ["vgchange", "mdadm"]


def test_controllers_may_have_long_names(storage: Storage, monkeypatch: pytest.MonkeyPatch) -> None:
    """The names appear in LVM scripts, whose line length is limited."""
    former, own = ("-".join([name, *["rack"] * 12]) for name in ("c1", "c2"))
    write_group(storage.shelf.root / "array", "vmd11", former, ["lun"])
    monkeypatch.setattr(storage.modules["raid_set"], "system_id", lambda: own)
    (storage.c2.root / "node").write_text(own)
    assert storage(storage.c2, "start") == (0, "")
    assert read_group(storage.shelf.root / "array")[1] == own


def test_a_set_that_nobody_writes_to_is_rebuilt(storage: Storage) -> None:
    """md does not start a rebuild before the first write."""
    assert storage(storage.c2, "start") == (0, "")
    assert (storage.c2.root / "sys/class/block/md11/md/array_state").read_text() == "active"


def test_lvm_scans_only_the_array_and_does_not_wait_for_udev(storage: Storage) -> None:
    storage(storage.c2, "start")
    own, active = [call for call in storage.c2.calls() if call.startswith("vgchange")]
    device = f"--devices {storage.c2.root}/dev/md11"
    assert device in own and 'extra_system_ids=["c1"]' in own and own.endswith("--yes --systemid c2 vmd11")
    assert device in active and "udev_rules=0" in active and active.endswith("--activate y --noudevsync vmd11")


def test_a_dead_controllers_disks_are_claimed_and_nothing_else(storage: Storage) -> None:
    c1, c2 = storage.c1, storage.c2
    third, free = storage.shelf.disks[3:]
    third.change(keys={"x": 0x1234}, holder="x", type=5)
    assert storage(c1, "start", controller="c1") == storage(c1, "start") == (0, "")
    (c2.root / "members").write_text("c2 ")
    assert storage(c2, "start", controller="c1") == (0, "")
    assert writers(storage) == "c2"
    assert third.load()["keys"] == {"x": 0x1234} and free.load()["keys"] == {}
    assert storage(c2, "monitor", controller="c1") == storage(c2, "start") == (0, "")
    code, reason = storage(c1, "monitor")  # c1 was only frozen, and now resumes
    assert code == 1 and "may not write to md11 any more" in reason


def test_a_set_starts_before_the_claim_for_its_dead_controller(storage: Storage) -> None:
    """The order between claims and sets is only optional, and a set that left its home controller follows no claim."""
    storage(storage.c1, "start")
    (storage.c2.root / "members").write_text("c2 ")
    assert storage(storage.c2, "start") == (0, "")
    assert writers(storage) == "c2"


def test_the_disks_of_a_controller_that_is_up_are_not_taken(storage: Storage) -> None:
    c1, c2 = storage.c1, storage.c2
    storage(c1, "start")
    before = [disk.load()["keys"] for disk in storage.shelf.disks]
    for parameters in ({}, {"controller": "c1"}):
        code, reason = storage(c2, "start", **parameters)
        assert code == 1 and "c1" in reason and "is up" in reason
        assert [disk.load()["keys"] for disk in storage.shelf.disks] == before
    for answer in ("", "c1 "):  # unknown membership does not mean that the peer is dead
        (c2.root / "members").write_text(answer)
        code, reason = storage(c2, "start")
        assert code == 1 and "does not say who is up" in reason
    c2.breaks("crm_node")
    assert storage(c2, "start")[0] == 1
    assert [disk.load()["keys"] for disk in storage.shelf.disks] == before


def test_a_claim_on_its_home_controller_reserves_nothing(storage: Storage) -> None:
    storage(storage.c1, "start")
    before = storage.shelf.holders()
    assert storage(storage.c1, "monitor", controller="c1") == (7, "")
    assert storage(storage.c1, "start", controller="c1") == (0, "")
    assert storage(storage.c1, "monitor", controller="c1") == (0, "")
    assert storage(storage.c1, "stop", controller="c1") == (0, "")
    assert storage(storage.c1, "monitor", controller="c1") == (7, "")
    assert storage.shelf.holders() == before


def test_stopping_a_claim_keeps_the_reservations_in_use(storage: Storage) -> None:
    """A set that was not restarted on the other controller is released for its owner."""
    c1, c2 = storage.c1, storage.c2
    storage(c1, "start")
    (c2.root / "members").write_text("c2 ")
    storage(c2, "start", controller="c1")
    assert storage(c2, "stop", controller="c1") == (0, "") and writers(storage) == "-"
    storage(c1, "monitor")
    c1.restart()
    storage(c1, "start")
    storage(c2, "start", controller="c1")
    storage(c2, "start")
    assert storage(c2, "stop", controller="c1") == (0, "") and writers(storage) == "c2"


def test_a_controller_that_comes_back_may_not_write_until_it_is_given_the_set(storage: Storage) -> None:
    c1, c2 = storage.c1, storage.c2
    storage(c1, "start")
    (c2.root / "members").write_text("c2 ")
    storage(c2, "start")
    c1.restart()
    c1.login = "c1 again"
    (c2.root / "members").write_text("c1 c2 ")
    assert storage(c1, "monitor", interval=0) == (7, "")
    assert not any(disk.may_write("c1 again") for disk in storage.shelf.disks[:3])
    storage(c2, "stop")
    assert storage(c1, "start") == (0, "")


def test_a_controller_finds_its_own_reservation_after_a_power_cut(storage: Storage) -> None:
    """The disks see a new initiator, because their reservation belongs to the previous login."""
    storage(storage.c1, "start")
    storage.c1.restart()
    storage.c1.login = "c1 again"
    assert storage(storage.c1, "start") == (0, "")
    assert all(list(disk.load()["keys"]) == ["c1 again"] for disk in storage.shelf.disks[:3])
    storage.c1.login = "third"  # a cable was briefly unplugged
    assert storage(storage.c1, "stop") == (0, "")
    assert storage.shelf.holders()[:3] == [None] * 3


def test_a_controller_that_was_frozen_stops_though_lvm_can_read_nothing(storage: Storage) -> None:
    c1, c2 = storage.c1, storage.c2
    storage(c1, "start")
    (c2.root / "members").write_text("c2 ")
    storage(c2, "start")
    for name in ("sda", "sdb", "sdc"):  # md hit a reservation conflict on each disk
        c1.md(f"dev-{name}/state").write_text("faulty\n")
    assert storage(c1, "monitor")[0] == 1
    c1.breaks("vgchange")
    c1.calls()
    assert storage(c1, "stop") == (0, "")
    assert "dmsetup remove --noudevsync vmd11-lun vmd11-home" in [
        call.replace("home vmd11-lun", "lun vmd11-home") for call in c1.calls()
    ]
    assert writers(storage) == "c2"


def test_an_array_that_udev_assembled_at_boot_is_not_the_set(storage: Storage) -> None:
    """If the probe returned an error, the cluster would restart the set where it is running."""
    c1, c2 = storage.c1, storage.c2
    storage(c1, "start")
    for volume in (c1.md("..") / "holders").iterdir():
        volume.unlink()
    (c1.root / "run/makeRAID-md11").unlink()
    (c2.root / "members").write_text("c2 ")
    storage(c2, "start")
    assert storage(c1, "monitor", interval=0) == (7, "")
    storage(c2, "stop")
    assert storage(c1, "start") == (0, "") and storage(c1, "monitor") == (0, "")


def test_a_degraded_set_runs_and_says_so(storage: Storage) -> None:
    c1 = storage.c1
    storage.shelf.disks[1].change(dead=True)
    assert storage(c1, "start") == (0, "")
    assert "--run" in next(call for call in c1.calls() if "--assemble" in call)
    code, reason = storage(c1, "monitor")
    assert code == DEGRADED and "1 of 3 disks are missing" in reason and c1.disk(1) in reason
    assert storage(c1, "start")[0] == 0
    storage.shelf.disks[1].change(dead=False)  # the disk is back: no other host may write to it before it is re-added
    assert storage(c1, "monitor")[0] == DEGRADED
    assert writers(storage) == "c1"
    c1.md("sync_action").write_text("recover\n")
    assert "is being rebuilt" in storage(c1, "monitor")[1]
    assert storage(c1, "stop") == (0, "") and writers(storage) == "-"


def asleep(storage: Storage, monkeypatch: pytest.MonkeyPatch, what: Callable[[], object]) -> None:
    """Call `what` whenever the agent sleeps while waiting for a disk."""
    module = storage.modules["raid_set"]
    monkeypatch.setattr(module, "LATE_SECONDS", PATIENCE_SECONDS)
    waiting = SimpleNamespace(
        sleep=lambda seconds: what(), clock_gettime=time.clock_gettime, CLOCK_BOOTTIME=time.CLOCK_BOOTTIME
    )
    monkeypatch.setattr(module, "time", waiting)


def test_a_late_disk_is_waited_for(storage: Storage, monkeypatch: pytest.MonkeyPatch) -> None:
    """Starting without the disk would force a rebuild of the array."""
    storage.c1.unplug(1)
    asleep(storage, monkeypatch, lambda: storage.c1.plug(1))
    assert storage(storage.c1, "start") == storage(storage.c1, "monitor") == (0, "")


def test_a_disk_that_the_array_lost_before_is_not_waited_for(storage: Storage, monkeypatch: pytest.MonkeyPatch) -> None:
    for number in (0, 2):
        block = md_superblock("md11", "u11", number, (0, 0xFFFE, 2), events=50)
        storage.shelf.disks[number].path.write_bytes(bytes(4096) + block)
    storage.c1.unplug(1)
    (storage.shelf.root / "array.json").write_text('{"disks": 2}')
    asleep(storage, monkeypatch, lambda: pytest.fail("it waits"))
    assert storage(storage.c1, "start") == (0, "")
    assert not any("--run" in call for call in storage.c1.calls())


def test_a_disk_is_replaced_while_the_set_runs(storage: Storage) -> None:
    c1 = storage.c1
    storage(c1, "start")
    disks = " ".join(c1.disk(disk_number) for disk_number in (0, 1, 3))
    assert storage(c1, "reload-agent", disks=disks) == (0, "")
    assert not storage.shelf.disks[3].may_write("c2")
    assert storage(c1, "stop", disks=disks) == (0, "")
    assert storage.shelf.holders() == [None] * 5


@pytest.mark.parametrize(
    "name, value, word",
    [
        ("array_state", "inactive", "in part only"),
        ("array_state", "broken", "more disks"),
        ("dev-sda/state", "faulty", "more disks"),
    ],
)
def test_the_monitor_detects_a_faulty_array(storage: Storage, name: str, value: str, word: str) -> None:
    storage(storage.c1, "start")
    storage.c1.md("dev-sdb/state").write_text("faulty\n")
    storage.c1.md(name).write_text(f"{value}\n")
    code, reason = storage(storage.c1, "monitor")
    assert code == 1 and word in reason


def test_the_monitor_fails_if_another_controller_owns_the_volume_group(storage: Storage) -> None:
    storage(storage.c1, "start")
    # The metadata wraps around the end of the ring buffer.
    write_group(storage.shelf.root / "array", "vmd11", "c2", ["lun"], at=65536 - 40)
    code, reason = storage(storage.c1, "monitor")
    assert code == 1 and reason == "the volume group vmd11 belongs to c2, not to c1"


def test_a_volume_group_gets_its_system_id_later_and_a_slow_lvm_moves_no_set(storage: Storage) -> None:
    c2 = storage.c2
    storage(c2, "start")
    # The state after a takeover that skipped the LVM commands.
    write_group(storage.shelf.root / "array", "vmd11", "c1", ["lun", "home"])
    (c2.root / "run/makeRAID-md11-former").write_text("c1 0\n")
    c2.breaks("vgchange .*--systemid")
    assert storage(c2, "monitor") == storage(c2, "monitor") == (0, "")
    c2.breaks()
    c2.calls()
    assert storage(c2, "monitor") == (0, "") and any("--systemid c2" in call for call in c2.calls())
    assert storage(c2, "monitor") == (0, "") and not any("--systemid" in call for call in c2.calls())


def test_the_write_cache_answers_only_while_two_controllers_have_it(storage: Storage) -> None:
    c1 = storage.c1
    journal = c1.mirror()
    assert storage(c1, "start", journal=journal) == (0, "")
    calls = [call for call in c1.calls() if call.startswith(("drbdadm", "mdadm"))]
    assert calls[0] == "drbdadm primary minor-11" and calls[1].endswith(journal)
    mode = c1.md("journal_mode")
    assert mode.read_text() == "[write-through] write-back\n"
    assert storage(c1, "monitor", journal=journal) == (0, "") and mode.read_text() == "write-back"
    mode.write_text("write-through [write-back]\n")
    for state in ("UpToDate/DUnknown", "UpToDate/Inconsistent", "Diskless/UpToDate"):
        c1.mirror(state, "Primary")
        code, reason = storage(c1, "monitor", journal=journal)
        assert code == DEGRADED and state in reason and mode.read_text() == "write-through"
    c1.mirror(role="Primary")
    c1.md("degraded").write_text("1\n")  # md refuses write-back on a degraded array
    assert storage(c1, "monitor", journal=journal)[0] == DEGRADED and mode.read_text() == "write-through"


def test_an_old_copy_of_the_journal_is_never_used(storage: Storage) -> None:
    """md accepts a journal that is one change behind, and would overwrite new data with old."""
    c1, c2 = storage.c1, storage.c2
    journal = c1.mirror()
    storage(c1, "start", journal=journal)
    c1.mirror("UpToDate/DUnknown", "Primary")
    assert storage(c1, "monitor", journal=journal)[0] == DEGRADED
    (c2.root / "members").write_text("c2 ")  # c1 dies, and c2 has not seen it since the mirror was lost
    journal = c2.mirror("UpToDate/DUnknown")
    code, reason = storage(c2, "start", journal=journal)
    assert code == 1 and "stale journal" in reason and "Start the other controller" in reason
    assert not any(call.startswith(("drbdadm primary", "mdadm")) for call in c2.calls())
    c2.mirror()  # the mirror has reconnected
    assert storage(c2, "start", journal=journal) == (0, "")


def test_a_write_cache_that_cannot_be_switched_off_is_an_error(storage: Storage) -> None:
    c1 = storage.c1
    journal = c1.mirror()
    storage(c1, "start", journal=journal)
    c1.mirror("UpToDate/DUnknown", "Primary")
    c1.md("journal_mode").unlink()
    c1.md("journal_mode").mkdir()
    code, reason = storage(c1, "monitor", journal=journal)
    assert code == 1 and "one good copy only" in reason


def test_a_newer_drbd_is_queried_with_drbdadm(storage: Storage) -> None:
    c1 = storage.c1
    c1.mirror()
    (c1.root / "dev/drbd/by-res/cache").mkdir(parents=True)
    journal = c1.root / "dev/drbd/by-res/cache/0"
    journal.symlink_to(c1.root / "dev/drbd11")
    storage(c1, "start", journal=journal)
    (c1.root / "dstate").write_text("UpToDate/Outdated")
    (c1.root / "proc/drbd").write_text("version: 9.1.12\n")
    c1.calls()
    code, reason = storage(c1, "monitor", journal=journal)
    assert code == DEGRADED and "UpToDate/Outdated" in reason
    assert c1.calls() == ["drbdadm dstate cache"]
