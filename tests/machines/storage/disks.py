"""Take a RAID set through a disk replacement: a disk fails, a new one is rebuilt, and the set is complete again."""

from __future__ import annotations

import random

from .exports import SHELF, Export
from .machines import CONTROLLERS, Trouble
from .stack import Stack, until

MISSING, REBUILT, REPLACED = STAGES = ("a disk is missing", "a disk is being rebuilt", "a disk was replaced")
_MEMBERS = """for disk in /dev/shelf/d*; do
    for each in /sys/block/{name}/md/dev-*; do [ $disk -ef /dev/${{each##*dev-}} ] && read -r state < $each/state && echo $disk $state; done
done; true"""


class Disks:
    """The disks of one set. Commands run on the controller where the set was last seen."""

    def __init__(self, stack: Stack, export: Export) -> None:
        self._stack, self._machines, self._export = stack, stack.machines, export

    def _run(self, script: str) -> str:
        return self._machines.run(self._export.node, script)

    def read_attribute(self, name: str) -> str:
        """Return an attribute of the md array from sysfs."""
        return self._run(f"cat /sys/block/{self._export.name}/md/{name}").strip()

    def members(self) -> dict[str, str]:
        """Return the state of each disk in the array, by disk."""
        return dict(line.split(" ", 1) for line in self._run(_MEMBERS.format(name=self._export.name)).splitlines())

    def configured(self) -> list[str]:
        """Return the disks that the cluster configuration lists for this set."""
        return list(self._stack.sets()[self._export.name]["disks"])

    def working(self) -> list[str]:
        return [disk for disk, state in self.members().items() if "in_sync" in state]

    def free(self) -> list[str]:
        """Return the disks that are neither in an array nor in the configuration of a set."""
        taken = {disk for status in self._stack.sets().values() for disk in status["disks"]}
        taken |= {disk for export in self._stack.exports for disk in Disks(self._stack, export).members()}
        return [disk for disk in SHELF if disk not in taken]

    def take_blank_disk(self) -> str:
        """Pick a free disk and erase its start, so that it looks like a new one."""
        disk = random.choice(self.free())
        for controller in CONTROLLERS:  # one of them may still hold a reservation on it
            if self._machines.ask(controller, f"dd if=/dev/zero of={disk} bs=64k count=1 oflag=direct")[0] == 0:
                return disk
        raise Trouble(f"{disk} is in no set, and no controller can write to it")

    def fail(self) -> str:
        """Mark a random working disk as failed, and return it."""
        disk = random.choice(self.working())
        self._run(f"mdadm /dev/{self._export.name} --fail {disk}")
        self._export.has_all_disks = False
        return disk

    def replace(self, old: str = "") -> None:
        """Start replacing the disk `old` with a new one. By default, replace the disk that has failed."""
        old = old or next(iter(set(self.configured()) - set(self.working())))
        self._run(f"quorate storage replace {self._export.name} {old} {self.take_blank_disk()} --yes")
        self._export.has_all_disks = False

    def finish_sync(self) -> None:
        """Lift md's speed limit, and wait until the array is complete and idle."""
        sysfs = f"/sys/block/{self._export.name}/md"
        self._run(f"echo 20000 | tee {sysfs}/sync_speed_m??")
        is_done = f"read -r a < {sysfs}/degraded; read -r b < {sysfs}/sync_action; [ $a$b = 0idle ]"
        self._stack.wait(self._export.node, f"{self._export.name} is complete and idle", is_done)
        self._run(f"echo system | tee {sysfs}/sync_speed_m??")
        self._export.has_all_disks = True

    def repair(self) -> None:
        """Repair the array from any stage, and wait until the configuration lists its current disks."""
        if self.stage() == MISSING:
            self.replace()
        self.finish_sync()

        def is_configured() -> bool:
            self._export.disks = self.configured()
            return {disk for disk, state in self.members().items() if "faulty" not in state} == set(self._export.disks)

        until(f"the configuration lists the disks of {self._export.name}", is_configured)

    def stage(self) -> str:
        """Return the current stage. Every array that is not degraded counts as REPLACED."""
        if self.read_attribute("degraded") == "0":
            return REPLACED
        return REBUILT if "spare" in self.members().values() else MISSING

    def advance_stage(self) -> str:
        """Advance to the next stage, and return it."""
        stage = STAGES[(STAGES.index(self.stage()) + 1) % len(STAGES)]
        if stage == MISSING:
            self.repair()
            self.fail()
        elif stage == REBUILT:
            self.replace()
        else:
            self.finish_sync()
        return stage

    def check(self, stage: str) -> None:
        """Raise `Trouble` unless the array is still at this stage."""
        if (actual := self.stage()) != stage:
            raise Trouble(f"{self._export.name}: expected `{stage}`, found `{actual}`: {self._run('cat /proc/mdstat')}")
