"""A disk that is frozen or has become read-only affects the health of its node."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from quorate.core import events
from quorate.host.manager.disk_health import FROZEN_AFTER_NS, DiskChecker, DiskHealthMonitor, DiskProblem, health_colour
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.storage.mounts import disk_mounts, mount_of

TABLE = """\
22 1 254:0 / / rw,relatime - ext4 /dev/vda1 rw,discard
23 22 0:21 / /proc rw - proc proc rw
30 22 253:2 / /srv/db rw,relatime - xfs /dev/mapper/db rw
31 22 8:17 / /mnt/back\\040up rw,relatime - ext4 /dev/sdb1 rw
32 22 7:0 / /snap/x ro,nodev - squashfs /dev/loop0 ro
33 22 8:33 / /mnt/archive ro,relatime - ext4 /dev/sdc1 ro
34 22 0:50 / /mnt/win rw - fuseblk /dev/sdd1 ro
"""


class Machine:
    def __init__(self, root: Path) -> None:
        self.root = root
        self.mounts(TABLE)
        for device in ("254:0", "253:2", "8:17", "8:33"):
            self.stat(device)

    def mounts(self, text: str) -> None:
        (self.root / "proc/self").mkdir(parents=True, exist_ok=True)
        (self.root / "proc/self/mountinfo").write_text(text)

    def stat(self, device: str, answered: int = 10, waiting: int = 0, suspended: bool = False) -> None:
        place = self.root / "sys/dev/block" / device
        (place / "dm").mkdir(parents=True, exist_ok=True)
        (place / "stat").write_text(f"{answered} 0 0 0 5 0 0 0 {waiting} 0 0\n")
        (place / "dm/suspended").write_text(f"{int(suspended)}\n")


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    return Machine(tmp_path)


@pytest.fixture
def disks(machine: Machine) -> DiskChecker:
    return DiskChecker(("/var/lib/quorate",), machine.root)


def test_a_disk_that_answers_nothing_for_half_a_minute_is_frozen(machine: Machine, disks: DiskChecker) -> None:
    machine.stat("253:2", waiting=3)
    results = [disks.check(("/srv/db",), second * SECOND) for second in (0, 10, 20, 31)]
    assert results == [
        [],
        [],
        [],
        [DiskProblem(mount_point="/srv/db", condition="frozen", is_needed=True, may_recover=True)],
    ]
    machine.stat("253:2", answered=11, waiting=3)
    assert disks.check(("/srv/db",), 41 * SECOND) == []


def test_a_busy_disk_is_not_frozen(machine: Machine, disks: DiskChecker) -> None:
    for second in range(0, 200, 10):
        machine.stat("254:0", answered=second, waiting=200)
        assert disks.check((), second * SECOND) == []


def test_a_suspended_disk_needs_no_requests(machine: Machine, disks: DiskChecker) -> None:
    machine.stat("253:2", suspended=True)
    assert disks.check((), 0) == []
    assert disks.check((), FROZEN_AFTER_NS) == [
        DiskProblem(mount_point="/srv/db", condition="suspended", is_needed=False, may_recover=True)
    ]


@pytest.mark.parametrize("told", ["ro,errors=remount-ro", "rw,emergency_ro", "rw,shutdown"])
def test_a_file_system_that_an_error_has_made_read_only(machine: Machine, disks: DiskChecker, told: str) -> None:
    machine.mounts(TABLE.replace("/dev/vda1 rw,discard", f"/dev/vda1 {told}"))
    assert disks.check((), 0) == [DiskProblem(mount_point="/", condition="read-only", is_needed=True)]


def test_a_read_only_remount_by_an_administrator_is_healthy(machine: Machine, disks: DiskChecker) -> None:
    machine.mounts(
        TABLE.replace("/srv/db rw,relatime - xfs /dev/mapper/db rw", "/srv/db ro,relatime - xfs /dev/mapper/db ro")
    )
    assert disks.check((), 0) == []


def remounted(*more: str) -> str:
    """Return the mount table after `mount -o remount,ro /srv/db`."""
    return TABLE.replace(
        "/srv/db rw,relatime - xfs /dev/mapper/db rw", "/srv/db ro,relatime - xfs /dev/mapper/db ro"
    ) + "".join(more)


def test_another_mount_of_what_an_administrator_has_made_read_only(machine: Machine, disks: DiskChecker) -> None:
    for top in ("/", "/data"):
        machine.mounts(remounted(f"40 22 253:2 {top} /home/db rw,relatime - xfs /dev/mapper/db ro\n"))
        assert disks.check((), 0) == []


def test_a_read_only_bind_mount_hides_no_error(machine: Machine, disks: DiskChecker) -> None:
    """A container has a read-only bind mount of a directory on the disk."""
    part = "40 22 254:0 /srv/www /var/lib/container/www ro,relatime - ext4 /dev/vda1 ro,discard\n"
    machine.mounts(TABLE.replace("/dev/vda1 rw,discard", "/dev/vda1 ro,discard") + part)
    assert disks.check((), 0) == [
        DiskProblem(
            mount_point="/", condition="read-only", is_needed=True, other_mount_points=("/var/lib/container/www",)
        )
    ]


@pytest.mark.parametrize("part", ["/@snap /mnt/snap", "/@ /mnt/read"])
def test_a_mount_that_was_read_only_before_the_error_does_not_hide_it(
    machine: Machine, disks: DiskChecker, part: str
) -> None:
    """The mount is a subvolume, or a second mount of the whole file system."""
    later = "41 22 254:0 /@old /mnt/old ro - ext4 /dev/vda1 ro,discard\n"  # mounted to salvage data
    well = TABLE.replace("254:0 / /", "254:0 /@ /") + f"40 22 254:0 {part} ro,relatime - ext4 /dev/vda1 rw,discard\n"
    machine.mounts(well)
    assert disks.check((), 0) == []
    for second, more in ((10, ""), (20, ""), (30, later), (40, later)):
        machine.mounts(well.replace("/dev/vda1 rw,discard", "/dev/vda1 ro,discard") + more)
        assert disks.check((), second * SECOND) == [
            DiskProblem(
                mount_point="/",
                condition="read-only",
                is_needed=True,
                other_mount_points=(part.split()[1], *more.split()[4:5]),
            )
        ]
    machine.mounts(well)
    assert disks.check((), 50 * SECOND) == []


def test_an_administrators_remount_beside_a_mount_that_was_read_only(machine: Machine, disks: DiskChecker) -> None:
    more = (
        "40 22 253:2 /@snap /mnt/snap ro - xfs /dev/mapper/db {0}\n41 22 253:2 / /home/db rw - xfs /dev/mapper/db {0}\n"
    )
    machine.mounts(TABLE + more.format("rw"))
    assert disks.check((), 0) == []
    machine.mounts(remounted(more.format("ro")))
    assert disks.check((), 10 * SECOND) == []


def test_missing_or_unreadable_kernel_files_give_no_problems(tmp_path: Path) -> None:
    assert DiskChecker((), tmp_path).check((), 0) == []
    Machine(tmp_path).stat("254:0")
    (tmp_path / "sys/dev/block/254:0/stat").write_text("?")
    assert DiskChecker((), tmp_path).check((), 0) == []


def test_mount_points_with_spaces_and_the_mount_of_a_path() -> None:
    mounts = list(disk_mounts(TABLE))
    assert [mount.mount_point for mount in mounts] == ["/", "/srv/db", "/mnt/back up", "/mnt/archive"]
    assert [holder.mount_point for path in ("/srv/db/x", "/srv/dbx", "/") if (holder := mount_of(mounts, path))] == [
        "/srv/db",
        "/",
        "/",
    ]


def test_only_disks_that_are_needed_make_a_node_red() -> None:
    spare, needed = (
        DiskProblem(mount_point="/", condition="frozen", is_needed=is_needed) for is_needed in (False, True)
    )
    assert [health_colour([]), health_colour([spare]), health_colour([spare, needed])] == [None, "yellow", "red"]


class Turns:
    def call_later(self, delay: float, callback: Callable[..., Any], *args: Any) -> None:
        pass

    def call_soon_threadsafe(self, callback: Callable[..., Any], *args: Any) -> None:
        pass


def test_a_disk_problem_is_published_and_logged_once(disks: DiskChecker) -> None:
    posted: list[str | None] = []
    logged: list[tuple[str, str]] = []

    def post(event: events.Event) -> None:
        assert isinstance(event, events.Asked) and isinstance(event.request, protocol.AttributeSet)
        assert event.request.name in ("#health-disk", "#health-disk-mounts") and not event.request.private
        posted.append(event.request.value)

    monitor = DiskHealthMonitor(
        Turns(), disks, dict, post, lambda severity, code, fields: logged.append((code, fields["place"]))
    )
    trouble = [DiskProblem(mount_point="/srv/db", condition="frozen", is_needed=True)]
    monitor.on_result([])
    monitor.forget()  # this must not delete the attribute of a health agent
    for result in ([], trouble, trouble, []):
        monitor.on_result(result)
    assert posted == [None, None, "/srv/db", "red", None, None]
    assert logged == [("disk-frozen", "/srv/db"), ("disk-well", "/srv/db")]
    monitor.on_result(trouble)
    monitor.forget()  # the view has changed
    monitor.on_result(trouble)
    assert posted[6:] == ["/srv/db", "red"] * 2


@pytest.mark.parametrize(("stall_s", "values"), [(180, []), (310, ["/srv/db", "red"])])
def test_the_failover_of_a_storage_array_moves_nothing(machine, disks, stall_s, values):
    posted, logged = [], []
    monitor = DiskHealthMonitor(Turns(), disks, dict, posted.append, lambda _, code, fields: logged.append(code))
    for second in range(0, 400, 10):
        machine.stat("253:2", answered=max(second, stall_s), waiting=3)
        monitor.on_result(disks.check(("/srv/db",), second * SECOND))
    assert [event.request.value for event in posted if event.request.value] == values
    assert logged == ["disk-frozen", "disk-well"]
