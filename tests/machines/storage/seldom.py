"""What storage administrators meet seldom, and expect to work. Each event begins with the sets at home and whole."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from .cases import begin, chosen, volume
from .disks import Disks
from .exports import SHELF, Volume, place_of
from .machines import CONTROLLERS, Trouble, other_than
from .rounds import Event, Rounds
from .stack import Stack, until
from .takeovers import Takeovers

STRANGER = "0x1234"  # a key that is not of this cluster
SLOW_MS = 2000
# The shelf offers a free disk anew, by a device that can delay it.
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


class Seldom:
    def __init__(self, stack: Stack, export: Volume) -> None:
        self._stack, self._machines, self._export = stack, stack.machines, export
        self._takeovers, self._disks = Takeovers(stack), Disks(stack, export)

    def all(self) -> Iterator[tuple[str, Event]]:
        yield "a disk is copied, then power", self.copied
        yield "the set grows, then a move and power", self.growing
        yield "a check of the array, then a move", self.scrub
        yield "a slow disk, then moves", self.slow
        yield "a snapshot, then moves", self.snapshot
        yield "a thin pool is full, then moves", self.thin_pool
        yield "a stranger's reservation", self.stranger
        yield "a port comes and goes", self.flapping
        yield "large frames are lost", self.frames
        yield "the clock is changed", self.clock
        yield "the other controller reboots", lambda: self.reboot("c2")
        yield "the serving controller reboots", lambda: self.reboot("c1")
        yield "the client reboots in a move", self.client
        yield "both off while a disk is missing", self.both

    def _run(self, script: str) -> str:
        return self._machines.run(self._export.node, script.format(set=self._export.name))

    def _told(self, text: str) -> None:
        """By status, crm_mon and doctor."""
        for command in ("quorate storage status", "crm_mon -1", "quorate doctor"):
            until(
                f"`{command}` says `{text}`",
                lambda: text in " ".join(self._machines.ask(self._export.node, command)[1].split()),  # noqa: B023
                90,
            )

    def _there_and_back(self) -> None:
        with self._takeovers.unfenced():
            for to in ("c2", "c1"):
                self._takeovers.move(self._export, to)
                self._takeovers.back()

    def _power(self) -> None:
        self._takeovers.power(self._export.node)
        self._takeovers.back()

    def copied(self) -> None:
        self._disks.replace(self._disks.working()[0])
        self._told("is being copied")
        self._power()
        self._told("is being copied")
        self._disks.mend()

    def growing(self) -> None:
        """The command is cut off, and is typed again on the controller that has the set at last."""
        self._run(f"systemd-run -q --collect --unit growing quorate storage grow {{set}} {self._disks.new()} --yes")
        self._told("it grows")
        self._takeovers.move(self._export, "c2")
        self._takeovers.back()
        self._power()
        self._told("it grows")
        self._disks.hurry()
        self._run("quorate storage grow {set} --yes; grep -qx ppl /sys/block/{set}/md/consistency_policy")
        self._disks.mend()

    def scrub(self) -> None:
        """A move ends it. The next one finds no parity that is wrong."""
        self._run("echo check > /sys/block/{set}/md/sync_action")
        self._there_and_back()
        self._disks.hurry()
        self._run("echo check > /sys/block/{set}/md/sync_action")
        self._disks.hurry()
        if (wrong := self._disks.about("mismatch_cnt")) != "0":
            raise Trouble(f"the parity of {wrong} sectors is wrong")

    def slow(self) -> None:
        disk = self._disks.new()
        about = {"number": SHELF.index(disk), "place": place_of(disk)}
        self._machines.run("shelf", _DELAYABLE.format(**about))
        self._run(f"quorate storage replace {{set}} {self._disks.working()[0]} {disk} --yes")
        self._disks.mend()
        self._machines.run("shelf", _DELAY.format(**about, ms=SLOW_MS))
        try:
            self._there_and_back()
        finally:
            self._machines.run("shelf", _DELAY.format(**about, ms=0))

    def both(self) -> None:
        self._disks.fail()
        self._told("disks are missing")
        for order in ("off", "on"):
            for each in CONTROLLERS:
                self._machines.order(order, each)
        self._takeovers.back()
        self._disks.mend()

    def stranger(self) -> None:
        """On a disk that is to become a spare. It is refused, and taken after what docs/agents.md says."""
        disk = self._disks.new()
        register = f"sg_persist --out --register-ignore --param-sark={STRANGER} {disk}"
        self._machines.run(
            "c2", f"{register} && sg_persist --out --reserve --param-rk={STRANGER} --prout-type=5 {disk}"
        )
        spare = f"quorate storage spare {self._export.name} {disk} --dry-run"
        if "reserved by another cluster or program" not in (said := self._machines.ask("c1", spare)[1]):
            raise Trouble(f"a stranger's disk is not refused: {said}")
        self._run(
            f"sg_persist --out --register-ignore --param-sark=1 {disk} && sg_persist --out --clear --param-rk=1 {disk} && {spare}"
        )

    def snapshot(self) -> None:
        self._run(f"lvcreate --snapshot --name before --size 8M v{{set}}/{self._export.volume}")
        look = "dd if=/dev/v{set}/before bs=1M count=4 iflag=direct status=none | md5sum"
        before = self._run(look)
        self._there_and_back()
        if self._run(look) != before:
            raise Trouble("the snapshot has changed")
        self._run("lvremove --yes v{set}/before")

    def thin_pool(self) -> None:
        """Beside the client's volume."""
        self._run("lvcreate --yes --type thin-pool --size 4M --poolmetadataspare n --name pool v{set}")
        self._run("lvcreate --yes --thin --virtualsize 16M --name thin v{set}/pool")
        self._run("! dd if=/dev/zero of=/dev/v{set}/thin bs=1M count=8 oflag=direct")
        self._there_and_back()
        self._run("lvremove --yes v{set}/pool")

    def flapping(self) -> None:
        """Each time for less than the port's patience, so the set stays."""
        with self._takeovers.unfenced():
            self._run("for turn in 1 2 3 4 5 6; do ip link set san1 down; sleep 4; ip link set san1 up; sleep 4; done")
            self._takeovers.back()
        if self._export.node != "c1":
            raise Trouble("the set has moved")

    def frames(self) -> None:
        """As with jumbo frames that a switch does not pass: the link is up, and small packets arrive."""
        with self._takeovers.unfenced():
            self._machines.run(self._export.node, _SMALL_FRAMES)
            self._takeovers.back()

    def clock(self) -> None:
        self._machines.run("c1", "date -s '+2 days'")
        self._there_and_back()
        self._machines.run("c1", "date -s '-2 days'")
        self._there_and_back()

    def reboot(self, controller: str) -> None:
        """As planned: nobody is fenced for it."""
        other = other_than(controller)
        fencings = f"stonith_admin --history {controller}"
        before = self._machines.run(other, fencings)
        self._stack.was_off(controller)
        with self._takeovers.unfenced(other):
            self._machines.ask(controller, "systemctl poweroff")  # after `reboot`, these machines have no network
            self._stack.wait(other, f"{controller} has gone", f"! ping -c 1 -W 1 {controller} > /dev/null")
            self._machines.order("off", controller)
            self._takeovers.back()
        if (found := self._machines.run(other, fencings)) != before:
            raise Trouble(f"{controller} was fenced: {found}")

    def client(self) -> None:
        """Its power goes while the set moves. It finds again what it has written."""
        self._export.writes.end()
        self._run("crm resource move {set} c2")
        self._machines.order("reset", "client")
        self._takeovers.comes_to("c2")
        self._machines.run("c2", f"crm resource clear {self._export.name}")
        self._machines.order("up", "client")
        self._export.begin()


def seldom(rounds: Rounds, count: int, words: Sequence[str] = ()) -> None:
    """Each once. With `words`, those that have one of them in their name, `count` times."""
    export = volume(rounds)
    takeovers = begin(rounds, export)
    for name, event in chosen(list(Seldom(rounds.stack, export).all()), words) * (count if words else 1):
        rounds.watch(name, event)
        rounds.watch("at home", takeovers.home)
