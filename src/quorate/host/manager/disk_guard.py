"""Whether this node resets itself when a fence device takes its disks away: the others count on that, so they are told where it does not.

fence_scsi and fence_mpath leave a node running, with its addresses. Their script for the watchdog daemon sees that the node's key is gone,
and the daemon then resets the machine. It is looked for once such a device is configured.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

from quorate.core import events
from quorate.model.fencing.agents import GUARDS, UNGUARDED, WATCHDOG_SCRIPTS
from quorate.model.ids import SECOND

from .own_word import OwnWord

EVERY_NS = 10 * SECOND
PID_FILE = "/run/watchdog.pid"  # of the watchdog daemon


class DiskGuardLook:
    """Checks whether this node reboots when a fence agent takes its disks away. `used` hears of each fence agent that is configured,
    `look(now)` is called now and then."""

    def __init__(self, post: Callable[[events.Event], None], root: Path = Path("/")) -> None:
        self._word = OwnWord(UNGUARDED, post)
        self._root = root
        self._agents: set[str] = set()
        self._next = 0

    def used(self, agent: str) -> None:
        """Note a fence agent that is configured. `agent` is as the core names it: stonith:fence_scsi."""
        name = agent.removeprefix("stonith:")
        if name in GUARDS:
            self._agents.add(name)
            self._next = 0

    def forget(self) -> None:
        self._word.forget()

    def look(self, now: int) -> None:
        if not self._agents or now < self._next:
            return
        self._next = now + EVERY_NS
        unguarded = [agent for agent in sorted(self._agents) if not self._is_guarded(GUARDS[agent])]
        self._word.say(" ".join(unguarded) or None)

    def _is_guarded(self, script: str) -> bool:
        try:
            process = int((self._root / PID_FILE.lstrip("/")).read_text())
            there = list((self._root / WATCHDOG_SCRIPTS.lstrip("/")).iterdir())
        except (OSError, ValueError):
            return False
        is_running = process > 0 and Path(f"/proc/{process}").exists()
        return is_running and any(each.name.startswith(script) and os.access(each, os.X_OK) for each in there)
