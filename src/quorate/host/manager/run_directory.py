"""The manager's check of its run directory. A full or unwritable directory stops no service, but operators must learn
of it.

It is reported in the log, with an alert, and in a node attribute that appears as a warning in the status on every node.
"""

from __future__ import annotations

import os
from collections.abc import Callable
from pathlib import Path

from quorate.base import atomic_file
from quorate.base.shortages import TryAgain, require_descriptors
from quorate.core import events
from quorate.host import run_reserve
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.state.run_directory import RUN_DIRECTORY_FULL, is_nearly_full
from quorate.model.words.reports import format_report

from .own_attributes import AttributePublisher

CHECK_INTERVAL_NS = 5 * SECOND
# A problem counts as resolved after this long without a recurrence. A rotating journal frees space only briefly.
RECOVERY_DELAY_NS = 15 * SECOND
_PROBE_FILE = "write-probe"
_NO_CLIENT = -1  # no client waits for the reply


def find_run_directory_problem(run_dir: Path) -> str:
    """Return why the run directory cannot take more files, or "" if it can."""
    try:
        atomic_file.write(run_dir / _PROBE_FILE, b"\n", 0o600, durable=False)
        (run_dir / _PROBE_FILE).unlink()
        filesystem = os.statvfs(run_dir)
    except OSError as error:
        return error.strerror or str(error)
    if is_nearly_full(
        filesystem.f_bavail * filesystem.f_frsize,
        filesystem.f_blocks * filesystem.f_frsize,
        filesystem.f_favail,
        filesystem.f_files,
    ):
        return f"{filesystem.f_bavail * filesystem.f_frsize // 1024} KiB and {filesystem.f_favail} inodes are left"
    return ""


class RunDirectoryCheck:
    """Reports a full run directory, and refills the directory's space reserve when there is room. Call `check`
    regularly.
    """

    def __init__(
        self, run_dir: Path, post: Callable[[events.Event], None], log: Callable[[str, str, dict[str, str]], None]
    ) -> None:
        self._run_dir, self._post, self._log = run_dir, post, log
        self._attribute = AttributePublisher(RUN_DIRECTORY_FULL, post)
        self._next_check_at = 0
        # time of the last check that found a problem; None once it is resolved
        self._failed_at: int | None = None
        run_reserve.fill(run_dir)

    def forget(self) -> None:
        self._attribute.forget()

    def check(self, now: int) -> None:
        # Delay the first check, so that the manager has time to join the cluster.
        self._next_check_at = self._next_check_at or now + CHECK_INTERVAL_NS
        if now < self._next_check_at:
            return
        self._next_check_at = now + CHECK_INTERVAL_NS
        try:
            require_descriptors(2)
        except TryAgain:
            return  # The directory cannot be examined now.
        if problem := find_run_directory_problem(self._run_dir):
            if self._failed_at is None:
                self._report("warning", "run-directory-full", {"directory": str(self._run_dir), "error": problem})
            self._failed_at = now
        else:
            run_reserve.fill(self._run_dir)
            if self._failed_at is not None and now - self._failed_at >= RECOVERY_DELAY_NS:
                self._failed_at = None
                self._report("notice", "run-directory-room", {"directory": str(self._run_dir)})
        self._attribute.publish(None if self._failed_at is None else str(self._run_dir))

    def _report(self, severity: str, code: str, fields: dict[str, str]) -> None:
        self._log(severity, code, fields)
        alert = protocol.RaiseAlertRequest(
            serial=0, kind="storage", task=code, text=format_report(code, fields, with_unused_fields=False)
        )
        self._post(events.Asked(client=_NO_CLIENT, uid=0, user="root", request=alert))
