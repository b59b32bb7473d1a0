"""The simulated disks that two storage controllers share.

The model tracks which controller may write, what was written, and what was acknowledged to the client. It can thus
detect data corruption.

Every write carries a sequence number for its block. There are two violations:
- "ghost-write": a block's number goes backwards, because an old request was forwarded too late and overwrote newer
  data.
- "lost-write": a block holds a lower number than was acknowledged to the client.

Blocks are written atomically here; torn blocks are a concern of real disks.
"""

from __future__ import annotations

from quorate.simulation.world import Violation

BLOCK_COUNT = 6


class DiskShelf:
    """The disk shelf that both controllers see."""

    def __init__(self) -> None:
        self.owner = ""  # the controller whose writes the disks accept (a reservation)
        # The controllers that have the volume active, including one that lost its reservation while it was frozen.
        self.active_controllers: set[str] = set()
        self.journal_copies = 2  # the number of good copies of the write journal
        self.blocks = [0] * BLOCK_COUNT  # the sequence number that each block holds
        self.acknowledged_numbers = [0] * BLOCK_COUNT  # the highest acknowledged sequence number of each block
        self.write_back = False
        self._on_disk_content: dict[
            int, int
        ] = {}  # by block: the older content that it reverts to if the journal's only copy is lost

    def start(self, name: str, others_are_off: bool) -> bool:
        """Take the reservation and activate the volume. Return whether that succeeded.

        It fails if another controller has the reservation, has the volume active, and is not known to be off. A
        controller that has rebooted no longer has the volume active, so its old reservation can be taken.
        """
        if self.owner not in ("", name) and self.owner in self.active_controllers and not others_are_off:
            return False
        self.owner = name
        self.active_controllers.add(name)
        self.write_back = False
        return True

    def stop(self, name: str) -> None:
        self.active_controllers.discard(name)
        if self.owner == name:
            self.owner = ""

    def lose_power(self, name: str) -> None:
        """Handle a controller's power loss. The owner's journal is lost, but its reservation stays until another
        controller takes it.
        """
        self.active_controllers.discard(name)
        if self.owner == name:
            for block, number in self._on_disk_content.items():
                self.blocks[block] = number
            self._on_disk_content.clear()
            self.write_back = False

    def write(self, name: str, block: int, number: int) -> bool:
        """Write a block. Return False on a reservation conflict."""
        if self.owner != name or name not in self.active_controllers:
            return False
        if number < self.blocks[block]:
            raise Violation("ghost-write", f"{name} writes {number} over {self.blocks[block]} in block {block}")
        if self.write_back and self.journal_copies < 2:
            self._on_disk_content.setdefault(block, self.blocks[block])
        self.blocks[block] = number
        return True

    def acknowledge(self, block: int, number: int) -> None:
        self.acknowledged_numbers[block] = max(self.acknowledged_numbers[block], number)
        if self.blocks[block] < number:
            raise Violation(
                "lost-write", f"block {block} was acknowledged with {number} and holds {self.blocks[block]}"
            )

    def set_write_back(self, on: bool) -> None:
        self.write_back = on
        if not on:
            self._on_disk_content.clear()

    def check_no_lost_writes(self) -> None:
        """Check that every block holds at least its last acknowledged write."""
        for block, number in enumerate(self.acknowledged_numbers):
            if self.blocks[block] < number:
                raise Violation(
                    "lost-write", f"block {block} holds {self.blocks[block]}, and {number} was acknowledged"
                )
