"""Reboots after updates: whether this machine needs one, which kernel should run afterwards, and the lock that makes a
reboot wait its turn.

No single source knows whether a reboot is needed, so all of them are consulted.
"""

from __future__ import annotations

import asyncio
import os
import re
import shutil
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from quorate.base.package_managers.runner import UpdateProgramRunner
from quorate.model.text.patterns import lazy_pattern
from quorate.model.update import Package

if TYPE_CHECKING:
    from dbus_fast.aio import MessageBus


ROOT = Path("/")
# The files by which packages request a reboot, on Debian and on SUSE.
REBOOT_REQUEST_FILES = ("run/reboot-required", "run/reboot-needed")
_KERNEL_PACKAGE = lazy_pattern(r"linux-image-.*|kernel(-core|-default|-uek)?\.\w+")
_OLD_KERNEL = lazy_pattern(r"(?m)^NEEDRESTART-KSTA: [23]$")


def is_reboot_requested() -> bool:
    return any((ROOT / name).exists() for name in REBOOT_REQUEST_FILES)


def pending_reboot_reason(programs: UpdateProgramRunner) -> str:
    """Return why a reboot is needed, or "" if none is. Raises TaskFailed."""
    if kernel := newer_kernel():
        return f"the kernel {kernel} is installed, and {running_kernel()} runs"
    if is_reboot_requested():
        return "a package has asked for it"
    if shutil.which("needrestart") and _OLD_KERNEL.search(programs.run(["needrestart", "-b", "-k"]).output):
        return "needrestart has found a newer kernel"
    return ""


def expected_reboot_reason(packages: Sequence[Package]) -> str:
    """Return why installing these packages will need a reboot, or "". Other packages may still request one during their
    installation.
    """
    return "a new kernel" if any(_KERNEL_PACKAGE.fullmatch(package.name) for package in packages) else ""


def running_kernel() -> str:
    return os.uname().release


def newer_kernel() -> str:
    """Return the newest installed kernel of the running kernel's flavour, or "" if that one is already running."""
    running_release = running_kernel()
    installed_releases = [path.name.removeprefix("vmlinuz-") for path in (ROOT / "boot").glob("vmlinuz-*")]
    newest = max(
        (name for name in installed_releases if _flavour(name) == _flavour(running_release)),
        key=_version_key,
        default=running_release,
    )
    return newest if _version_key(newest) > _version_key(running_release) else ""


def _flavour(release: str) -> list[str]:
    return re.findall(r"[a-z]+", release)


def _version_key(release: str) -> tuple[list[int], ...]:
    """Return the numbers of a kernel release as a sort key.

    They are grouped at the letters, because a later build may have more numbers before the letters, as in
    `5.14.0-427.13.1.el9_4.x86_64`.
    """
    return tuple([int(number) for number in re.findall(r"\d+", part)] for part in re.split(r"[a-z]+", release))


# The rest of this file holds a systemd-logind inhibitor lock, so that nodes reboot one at a time after automatic
# updates. The lock's mode is `delay`, because root overrides a `block` lock. logind waits at most `InhibitDelayMaxSec`.
# Only a reboot that a package has requested waits. A power-off never does, because a battery may be running out.
# Source: org.freedesktop.login1(5).


SYSTEMD_RUN_DIRECTORY = Path("/run/systemd/system")
RETRY_SECONDS = 60.0
DBUS_TIMEOUT_SECONDS = 20.0
_LOGIND, _PATH, _MANAGER = "org.freedesktop.login1", "/org/freedesktop/login1", "org.freedesktop.login1.Manager"
_SIGNAL = f"type='signal',sender='{_LOGIND}',interface='{_MANAGER}',member='PrepareForShutdown'"
_POWER_OFF_KINDS = ("poweroff", "halt")


class RebootInhibitor:
    """Holds the logind lock that delays a reboot. `report_error` is called with the reason if the lock cannot be taken,
    once per reason.
    """

    def __init__(self, report_error: Callable[[str], None]) -> None:
        self._report_error = report_error
        self._last_error = ""
        self._descriptor: int | None = None
        self._lock = threading.Lock()
        self.is_delaying_reboot = False  # A reboot is being delayed until `release` is called.

    def start(self) -> None:
        if SYSTEMD_RUN_DIRECTORY.is_dir():
            threading.Thread(target=lambda: asyncio.run(self._serve()), daemon=True).start()

    def release(self) -> None:
        with self._lock:
            descriptor, self._descriptor, self.is_delaying_reboot = self._descriptor, None, False
        if descriptor is not None:
            os.close(descriptor)

    async def _serve(self) -> None:
        from dbus_fast import DBusFastError

        while True:
            try:
                await self._hold_lock()
            except (OSError, EOFError, TimeoutError, DBusFastError) as error:
                if (text := str(error) or type(error).__name__) != self._last_error:
                    self._last_error = text
                    self._report_error(text)
            if not self.is_delaying_reboot:
                self.release()
            await asyncio.sleep(RETRY_SECONDS)

    async def _hold_lock(self) -> None:
        """Hold the lock until the bus disconnects. logind signals a failed shutdown with False; the lock is then taken
        again.
        """
        from dbus_fast import BusType
        from dbus_fast.aio import MessageBus

        bus = await asyncio.wait_for(
            MessageBus(bus_type=BusType.SYSTEM, negotiate_unix_fd=True).connect(), DBUS_TIMEOUT_SECONDS
        )
        shutdown_signals: asyncio.Queue[bool | None] = asyncio.Queue()
        bus.add_message_handler(
            lambda message: (
                shutdown_signals.put_nowait(message.body[0]) if message.member == "PrepareForShutdown" else None
            )
        )
        disconnection = asyncio.ensure_future(bus.wait_for_disconnect())  # type: ignore[no-untyped-call]
        disconnection.add_done_callback(lambda _: shutdown_signals.put_nowait(None))
        try:
            await _call_dbus_method(
                bus, "org.freedesktop.DBus", "/org/freedesktop/DBus", "org.freedesktop.DBus", "AddMatch", _SIGNAL
            )
            is_shutting_down: bool | None = False
            while is_shutting_down is not None:
                if not is_shutting_down:
                    await self._acquire(bus)
                elif await _should_delay(bus):
                    self.is_delaying_reboot = self._descriptor is not None
                else:
                    self.release()
                is_shutting_down = await shutdown_signals.get()
            await disconnection
        finally:
            bus.disconnect()

    async def _acquire(self, bus: MessageBus) -> None:
        self.release()
        reason = "A reboot after an update waits for its turn in the cluster"
        reply = await _call_dbus_method(
            bus, _LOGIND, _PATH, _MANAGER, "Inhibit", "shutdown", "quorate", reason, "delay"
        )
        os.set_inheritable(reply.unix_fds[0], False)
        self._descriptor = reply.unix_fds[0]


async def _should_delay(bus: MessageBus) -> bool:
    """Return whether the shutdown that is starting has to wait.

    Before version 251, logind reveals the kind of a shutdown only if the shutdown was scheduled.
    """
    if not is_reboot_requested():
        return False
    reply = await _call_dbus_method(
        bus, _LOGIND, _PATH, "org.freedesktop.DBus.Properties", "Get", _MANAGER, "ScheduledShutdown"
    )
    kind: str = reply.body[0].value[0]
    return bool(kind) and kind not in _POWER_OFF_KINDS


async def _call_dbus_method(
    bus: MessageBus, destination: str, path: str, interface: str, member: str, *string_arguments: str
) -> Any:
    """Call a method on the bus. Raises OSError."""
    from dbus_fast import Message, MessageType

    message = Message(
        destination=destination,
        path=path,
        interface=interface,
        member=member,
        signature="s" * len(string_arguments),
        body=[*string_arguments],
    )
    reply = await asyncio.wait_for(bus.call(message), DBUS_TIMEOUT_SECONDS)
    if reply is None or reply.message_type is not MessageType.METHOD_RETURN:
        raise OSError(f"{member}: {' '.join(map(str, reply.body)) if reply is not None else 'no answer'}")
    return reply
