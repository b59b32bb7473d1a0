"""The write-back journal of a RAID set: md's RAID 5 or 6 journal on a device that DRBD mirrors to the other controller."""

from __future__ import annotations

import re

from .system import System

DRBD = "/proc/drbd"


class Journal:
    def __init__(self, system: System, array: str) -> None:
        self._system, self._array = system, array

    def _block(self) -> str:
        """The kernel's name (mdN) of the array: its own name, or what /dev/md/NAME leads to."""
        if self._system.exists(f"/sys/block/{self._array}/md"):
            return self._array
        link = self._system.path(f"/dev/md/{self._array}")
        return link.resolve().name if link.is_symlink() else self._array

    def _mode(self) -> str:
        """The journal's mode, "" without a journal. md tells the mode only when it has nothing else to do, so it is not asked in vain."""
        if self._system.read(f"/sys/block/{self._block()}/md/consistency_policy") not in ("", "journal"):
            return ""
        return self._system.read(f"/sys/block/{self._block()}/md/journal_mode")

    def is_write_back(self) -> bool:
        return "[write-back]" in self._mode()

    def set_write_back(self, on: bool) -> None:
        self._system.write(f"/sys/block/{self._block()}/md/journal_mode", "write-back" if on else "write-through")

    def copies(self) -> int | None:
        """The number of good copies of the journal. One at most where the array lacks a disk: md refuses to write back then, and so does
        the agent. None without a journal, and with a DRBD that does not tell them in /proc: version 9. Then the set's agent alone switches,
        which asks drbdadm."""
        if not self._mode():
            return None
        mirrors = [each for each in self._system.list(f"/sys/block/{self._block()}/slaves") if each.startswith("drbd")]
        if not mirrors or self._system.read(f"/sys/block/{self._block()}/md/degraded") not in ("", "0"):
            return 1
        told = self._system.read(DRBD)
        if not told.startswith("version: 8"):
            return None
        states = re.search(rf"^\s*{mirrors[0][4:]}: .*\bds:(\S+)", told, re.MULTILINE)
        return states[1].split("/").count("UpToDate") if states else 0
