"""The case `seldom`: rare situations that storage administrators expect to work.

Each event starts with the set on its home controller and with all its disks.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from .cases import select_events, start_writing, volume
from .disks import Disks
from .exports import SHELF, Volume, shelf_device
from .machines import CONTROLLERS, Trouble, other_than
from .rounds import Event, Rounds
from .stack import Stack, until
from .takeovers import Takeovers

FOREIGN_KEY = "0x1234"  # a reservation key that does not belong to this cluster
SLOW_MS = 2000
# Export a free disk of the shelf again, through a dm-delay device.
_DELAYABLE = """set -e
core=/sys/kernel/config/target/core/iblock_0/d{number}
lun=/sys/kernel/config/target/iscsi/iqn.2000-01.lab:shelf/tpgt_1/lun/lun_{number}
[ ! -e /dev/mapper/slow{number} ] || exit 0
rm $lun/d{number}; rmdir $core
dmsetup create slow{number} --table "0 $(blockdev --getsz {place}) delay {place} 0 0"
mkdir $core; echo udev_path=/dev/mapper/slow{number} > $core/control; echo 1 > $core/enable
echo 5e1f000{number} > $core/wwn/vpd_unit_serial; ln -s $core $lun/d{number}
"""
_DELAY = 'dmsetup load slow{number} --table "0 $(blockdev --getsz {place}) delay {place} 0 {ms}" && dmsetup resume slow{number}'
_SMALL_FRAMES = """set -e
tc qdisc add dev san1 ingress
tc filter add dev san1 ingress matchall action police rate 1gbit burst 10m mtu 1000 drop
sleep 40; tc qdisc delete dev san1 ingress
"""


class RareEvents:
    def __init__(self, stack: Stack, export: Volume) -> None:
        self._stack, self._machines, self._export = stack, stack.machines, export
        self._takeovers, self._disks = Takeovers(stack), Disks(stack, export)

    def all(self) -> Iterator[tuple[str, Event]]:
        yield "a disk is copied, then power", self.cut_power_during_copy
        yield "the set grows, then a move and power", self.interrupt_growth
        yield "a check of the array, then a move", self.move_during_scrub
        yield "a slow disk, then moves", self.move_with_slow_disk
        yield "a snapshot, then moves", self.move_with_snapshot
        yield "a thin pool is full, then moves", self.move_with_full_thin_pool
        yield "a stranger's reservation", self.reserve_with_foreign_key
        yield "a port comes and goes", self.flap_port
        yield "large frames are lost", self.drop_large_frames
        yield "the clock is changed", self.change_clock
        yield "the other controller reboots", lambda: self.reboot("c2")
        yield "the serving controller reboots", lambda: self.reboot("c1")
        yield "the client reboots in a move", self.reset_client_during_move
        yield "both off while a disk is missing", self.power_cycle_degraded

    def _run(self, script: str) -> str:
        return self._machines.run(self._export.node, script.format(set=self._export.name))

    def _wait_until_reported(self, text: str) -> None:
        """Wait until `quorate storage status`, `crm_mon` and `quorate doctor` all print `text`."""
        for command in ("quorate storage status", "crm_mon -1V", "quorate doctor"):
            until(
                f"`{command}` prints `{text}`",
                lambda: text in " ".join(self._machines.ask(self._export.node, command)[1].split()),  # noqa: B023
                90,
            )

    def _move_and_return(self) -> None:
        """Move the set to c2 and back to c1. Neither controller may be fenced."""
        with self._takeovers.expect_no_fencing():
            for target in ("c2", "c1"):
                self._takeovers.move(self._export, target)
                self._takeovers.wait_for_both()

    def _cut_power(self) -> None:
        """Cut the power of the serving controller, and wait until it is back."""
        self._takeovers.cut_power(self._export.node)
        self._takeovers.wait_for_both()

    def cut_power_during_copy(self) -> None:
        """Cut the power while a working disk is being copied to its replacement."""
        self._disks.replace(self._disks.working()[0])
        self._wait_until_reported("is being copied")
        self._cut_power()
        self._wait_until_reported("is being copied")
        self._disks.repair()

    def interrupt_growth(self) -> None:
        """Interrupt `quorate storage grow` by a move and a power cut, and repeat it where the set ends up."""
        self._run(
            f"systemd-run -q --collect --unit growing quorate storage grow {{set}} {self._disks.take_blank_disk()} --yes"
        )
        self._wait_until_reported("it grows")
        self._takeovers.move(self._export, "c2")
        self._takeovers.wait_for_both()
        self._cut_power()
        self._wait_until_reported("it grows")
        self._disks.finish_sync()
        self._run("quorate storage grow {set} --yes; grep -qx ppl /sys/block/{set}/md/consistency_policy")
        self._disks.repair()

    def move_during_scrub(self) -> None:
        """Abort a check of the array by a move. A second check must find no parity mismatch."""
        self._run("echo check > /sys/block/{set}/md/sync_action")
        self._move_and_return()
        self._disks.finish_sync()
        self._run("echo check > /sys/block/{set}/md/sync_action")
        self._disks.finish_sync()
        if (mismatches := self._disks.read_attribute("mismatch_cnt")) != "0":
            raise Trouble(f"the parity of {mismatches} sectors is wrong")

    def move_with_slow_disk(self) -> None:
        """Move the set while one of its disks delays every request."""
        disk = self._disks.take_blank_disk()
        fields = {"number": SHELF.index(disk), "place": shelf_device(disk)}
        self._machines.run("shelf", _DELAYABLE.format(**fields))
        self._run(f"quorate storage replace {{set}} {self._disks.working()[0]} {disk} --yes")
        self._disks.repair()
        self._machines.run("shelf", _DELAY.format(**fields, ms=SLOW_MS))
        try:
            self._move_and_return()
        finally:
            self._machines.run("shelf", _DELAY.format(**fields, ms=0))

    def power_cycle_degraded(self) -> None:
        """Power-cycle both controllers while a disk is missing."""
        self._disks.fail()
        self._wait_until_reported("disks are missing")
        for action in ("off", "on"):
            for controller in CONTROLLERS:
                self._machines.order(action, controller)
        self._takeovers.wait_for_both()
        self._disks.repair()

    def reserve_with_foreign_key(self) -> None:
        """Put a foreign reservation on a disk that is to become a spare.

        The disk must be refused, and then accepted once the reservation is cleared as docs/reference/agents.md describes.
        """
        disk = self._disks.take_blank_disk()
        register = f"sg_persist --out --register-ignore --param-sark={FOREIGN_KEY} {disk}"
        self._machines.run(
            "c2", f"{register} && sg_persist --out --reserve --param-rk={FOREIGN_KEY} --prout-type=5 {disk}"
        )
        spare = f"quorate storage spare {self._export.name} {disk} --dry-run"
        if "reserved by another cluster or program" not in (output := self._machines.ask("c1", spare)[1]):
            raise Trouble(f"a disk with a foreign reservation was not refused: {output}")
        self._run(
            f"sg_persist --out --register-ignore --param-sark=1 {disk} && sg_persist --out --clear --param-rk=1 {disk} && {spare}"
        )

    def move_with_snapshot(self) -> None:
        self._run(f"lvcreate --snapshot --name before --size 8M v{{set}}/{self._export.volume}")
        checksum = "dd if=/dev/v{set}/before bs=1M count=4 iflag=direct status=none | md5sum"
        before = self._run(checksum)
        self._move_and_return()
        if self._run(checksum) != before:
            raise Trouble("the snapshot has changed")
        self._run("lvremove --yes v{set}/before")

    def move_with_full_thin_pool(self) -> None:
        """Move the set while a thin pool next to the client's volume is full."""
        self._run("lvcreate --yes --type thin-pool --size 4M --poolmetadataspare n --name pool v{set}")
        self._run("lvcreate --yes --thin --virtualsize 16M --name thin v{set}/pool")
        self._run("! dd if=/dev/zero of=/dev/v{set}/thin bs=1M count=8 oflag=direct")
        self._move_and_return()
        self._run("lvremove --yes v{set}/pool")

    def flap_port(self) -> None:
        """Take the client port down repeatedly, each time too briefly to count as failed. The set must not move."""
        with self._takeovers.expect_no_fencing():
            self._run("for turn in 1 2 3 4 5 6; do ip link set san1 down; sleep 4; ip link set san1 up; sleep 4; done")
            self._takeovers.wait_for_both()
        if self._export.node != "c1":
            raise Trouble("the set has moved")

    def drop_large_frames(self) -> None:
        """Drop large frames, like a switch without jumbo frames: the link stays up and small packets arrive."""
        with self._takeovers.expect_no_fencing():
            self._machines.run(self._export.node, _SMALL_FRAMES)
            self._takeovers.wait_for_both()

    def change_clock(self) -> None:
        self._machines.run("c1", "date -s '+2 days'")
        self._move_and_return()
        self._machines.run("c1", "date -s '-2 days'")
        self._move_and_return()

    def reboot(self, controller: str) -> None:
        """Shut a controller down cleanly and start it again. No controller may be fenced."""
        other = other_than(controller)
        history = f"stonith_admin --history {controller}"
        before = self._machines.run(other, history)
        self._stack.was_off(controller)
        with self._takeovers.expect_no_fencing(other):
            self._machines.ask(controller, "systemctl poweroff")  # after `reboot`, these machines have no network
            self._stack.wait(other, f"{controller} is down", f"! ping -c 1 -W 1 {controller} > /dev/null")
            self._machines.order("off", controller)
            self._takeovers.wait_for_both()
        if (after := self._machines.run(other, history)) != before:
            raise Trouble(f"{controller} was fenced: {after}")

    def reset_client_during_move(self) -> None:
        """Reset the client while the set moves. Afterwards it must find everything that it wrote."""
        self._export.writes.end()
        self._run("crm resource move {set} c2")
        self._machines.order("reset", "client")
        self._takeovers.wait_for_sets_on("c2")
        self._machines.run("c2", f"crm resource clear {self._export.name}")
        self._machines.order("up", "client")
        self._export.begin()


def seldom(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """Run each event once. With `words`, run the events whose names contain one of them, `count` times."""
    export = volume(rounds)
    takeovers = start_writing(rounds, export)
    for name, event in select_events(list(RareEvents(rounds.stack, export).all()), words) * (count if words else 1):
        rounds.run_event(name, event)
        rounds.run_event("at home", takeovers.bring_home)
