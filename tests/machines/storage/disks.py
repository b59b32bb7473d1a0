"""The disks of a set in its years: one fails, another one is rebuilt in its place, and then the set is whole with other disks."""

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
    """Of one set, on the controller where it was seen last."""

    def __init__(self, stack: Stack, export: Export) -> None:
        self._stack, self._machines, self._export = stack, stack.machines, export

    def _run(self, script: str) -> str:
        return self._machines.run(self._export.node, script)

    def about(self, what: str) -> str:
        return self._run(f"cat /sys/block/{self._export.name}/md/{what}").strip()

    def members(self) -> dict[str, str]:
        """Disk -> its state in the array."""
        return dict(line.split(" ", 1) for line in self._run(_MEMBERS.format(name=self._export.name)).splitlines())

    def named(self) -> list[str]:
        """In the configuration."""
        return list(self._stack.sets()[self._export.name]["disks"])

    def working(self) -> list[str]:
        return [disk for disk, state in self.members().items() if "in_sync" in state]

    def free(self) -> list[str]:
        """Disks that no set has or names."""
        taken = {disk for told in self._stack.sets().values() for disk in told["disks"]}
        taken |= {disk for each in self._stack.exports for disk in Disks(self._stack, each).members()}
        return [disk for disk in SHELF if disk not in taken]

    def new(self) -> str:
        """A free disk, as it comes from the shop."""
        disk = random.choice(self.free())
        for each in CONTROLLERS:  # one of them may still have the right to it
            if self._machines.ask(each, f"dd if=/dev/zero of={disk} bs=64k count=1 oflag=direct")[0] == 0:
                return disk
        raise Trouble(f"{disk} is in no set, and no controller can write to it")

    def fail(self) -> str:
        disk = random.choice(self.working())
        self._run(f"mdadm /dev/{self._export.name} --fail {disk}")
        self._export.is_whole = False
        return disk

    def replace(self, old: str = "") -> None:
        """`old` "": the one that has failed."""
        old = old or next(iter(set(self.named()) - set(self.working())))
        self._run(f"quorate storage replace {self._export.name} {old} {self.new()} --yes")
        self._export.is_whole = False

    def hurry(self) -> None:
        """Until md has copied all."""
        about = f"/sys/block/{self._export.name}/md"
        self._run(f"echo 20000 | tee {about}/sync_speed_m??")
        is_done = f"read -r a < {about}/degraded; read -r b < {about}/sync_action; [ $a$b = 0idle ]"
        self._stack.wait(self._export.node, f"{self._export.name} is whole", is_done)
        self._run(f"echo system | tee {about}/sync_speed_m??")
        self._export.is_whole = True

    def mend(self) -> None:
        """Whatever was done to it. Then the configuration names its disks."""
        if self.stage() == MISSING:
            self.replace()
        self.hurry()

        def is_named() -> bool:
            self._export.disks = self.named()
            return {disk for disk, state in self.members().items() if "faulty" not in state} == set(self._export.disks)

        until(f"the configuration names the disks of {self._export.name}", is_named)

    def stage(self) -> str:
        """REPLACED for every array that is whole."""
        if self.about("degraded") == "0":
            return REPLACED
        return REBUILT if "spare" in self.members().values() else MISSING

    def go_on(self) -> str:
        """To the next stage, which it gives."""
        stage = STAGES[(STAGES.index(self.stage()) + 1) % len(STAGES)]
        if stage == MISSING:
            self.mend()
            self.fail()
        elif stage == REBUILT:
            self.replace()
        else:
            self.hurry()
        return stage

    def check(self, stage: str) -> None:
        """That the array is still at this stage. Raises Trouble."""
        if (found := self.stage()) != stage:
            raise Trouble(
                f"{self._export.name} should be as when {stage}, and is as when {found}: {self._run('cat /proc/mdstat')}"
            )
