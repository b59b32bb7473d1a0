"""The disks that both controllers see: who may write, what was written, and what a client was told.

Every write has a running number for its block, so a block that goes back shows a request that was sent on too late. A block is written
whole here; torn blocks are a matter of the real disks.
"""

from __future__ import annotations

from quorate.simulation.world import Violation

BLOCKS = 6


class Shelf:
    """The shelf of disks that both controllers see.

    `owner`: whose writes the disks accept (a reservation). `active`: the controllers that have the volume: one that stood still while its
    right was taken has it too. `copies`: good copies of the journal.
    """

    def __init__(self) -> None:
        self.owner = ""
        self.active: set[str] = set()  # membership only
        self.copies = 2
        self.blocks = [0] * BLOCKS
        self.acknowledged = [0] * BLOCKS
        self.write_back = False
        self._one_copy: dict[
            int, int
        ] = {}  # block -> what is on the disks, while its newest data is in one journal only

    def start(self, name: str, others_are_off: bool) -> bool:
        """An owner that has started anew, without the set, gives its old reservation back."""
        if self.owner not in ("", name) and self.owner in self.active and not others_are_off:
            return False
        self.owner = name
        self.active.add(name)
        self.write_back = False
        return True

    def stop(self, name: str) -> None:
        self.active.discard(name)
        if self.owner == name:
            self.owner = ""

    def lose_power(self, name: str) -> None:
        """The owner's journal goes with it; the right stays until somebody takes it."""
        self.active.discard(name)
        if self.owner == name:
            for block, number in self._one_copy.items():
                self.blocks[block] = number
            self._one_copy.clear()
            self.write_back = False

    def write(self, name: str, block: int, number: int) -> bool:
        """Writes a block. Returns False for a reservation conflict."""
        if self.owner != name or name not in self.active:
            return False
        if number < self.blocks[block]:
            raise Violation("ghost-write", f"{name} writes {number} over {self.blocks[block]} in block {block}")
        if self.write_back and self.copies < 2:
            self._one_copy.setdefault(block, self.blocks[block])
        self.blocks[block] = number
        return True

    def acknowledge(self, block: int, number: int) -> None:
        self.acknowledged[block] = max(self.acknowledged[block], number)
        if self.blocks[block] < number:
            raise Violation(
                "lost-write", f"block {block} was acknowledged with {number} and holds {self.blocks[block]}"
            )

    def set_write_back(self, on: bool) -> None:
        self.write_back = on
        if not on:
            self._one_copy.clear()

    def check(self) -> None:
        for block, number in enumerate(self.acknowledged):
            if self.blocks[block] < number:
                raise Violation(
                    "lost-write", f"block {block} holds {self.blocks[block]}, and {number} was acknowledged"
                )
