"""Watchdog devices, which reset this machine unless they are fed in time.

A kernel watchdog (`/dev/watchdog`, hardware or the softdog module) is armed by opening it. Its timeout is set and it is
fed by ioctl. Writing the character V before closing disarms it ("magic close"). If it is closed without the V, or if
the driver has nowayout set, it resets the machine. So the driver's limits are checked before opening: a nowayout
watchdog that turns out to be unusable would still reset the machine.

An armed watchdog can be handed to another process as an open descriptor, so that it is never closed in between.

A path that is a Unix socket is a simulated watchdog, for nodes that are namespaces or containers and have their
watchdog outside. It receives `T<milliseconds>` and a newline as its timeout, is fed with `.`, and is disarmed with `V`.
It must kill the node when the feeding stops or the connection closes without a V.

Source: the kernel's Documentation/watchdog/watchdog-api.rst.
"""

from __future__ import annotations

import errno
import fcntl
import os
import select
import signal
import socket
import stat
import struct
from pathlib import Path
from typing import Protocol

import msgspec

from quorate.base import softdog, watchdog_sysfs
from quorate.host import sockets
from quorate.host.linux import ioctl
from quorate.host.process.spare import START_SIGNAL, show_as_ready
from quorate.host.sockets.admission import is_allowed
from quorate.model.access.table import WATCHDOG
from quorate.model.encoding.untrusted import decode_json
from quorate.model.self_fencing import watchdog_driver
from quorate.model.words import in_words

_IDENTITY = struct.Struct("=II32s")
_GETSUPPORT = ioctl.request("W", 0, _IDENTITY.size, reads=True)  # linux/watchdog.h: WDIOC_*
_KEEPALIVE = ioctl.request("W", 5, 4, reads=True)
_SETTIMEOUT = ioctl.request("W", 6, 4, reads=True, writes=True)
_SETPRETIMEOUT = ioctl.request("W", 8, 4, reads=True, writes=True)
_GETPRETIMEOUT = ioctl.request("W", 9, 4, reads=True)
_CONNECT_SECONDS = 2.0


class WatchdogError(Exception):
    """The watchdog cannot be used. The message is one sentence and includes the remedy."""


class Watchdog(Protocol):
    """An armed watchdog."""

    name: str  # The identity that the device reports.
    timeout_ms: int  # The timeout that is actually in effect.
    nowayout_reason: str  # Why it resets the machine even after it was disarmed; "" if it can be disarmed.

    def feed(self) -> None: ...

    def set_timeout(self, timeout_ms: int) -> None:
        """Request another timeout, which also feeds the watchdog. The device may choose a longer one. Raises OSError."""

    def disarm(self) -> None: ...

    def fileno(self) -> int: ...


class WatchdogHandover(msgspec.Struct, frozen=True):
    """The description of an armed watchdog that is handed over to another process. The fields are as in `Watchdog`.

    The authorization table (`model/access/table.py`) lists the handover request under this class's name.
    """

    is_simulated: bool
    name: str
    timeout_ms: int
    nowayout_reason: str = msgspec.field(name="stays")
    fed_at: int  # When it was last fed (CLOCK_BOOTTIME).


class KernelWatchdog:
    """A kernel watchdog device, which is armed as soon as it is open."""

    def __init__(self, path: Path, timeout_ms: int, driver: watchdog_driver.DriverLimits) -> None:
        if problem := watchdog_driver.timeout_problem(driver, timeout_ms):
            # `in_words` renders a localized message as English text.
            raise WatchdogError(f"{path}{driver.identity_suffix}: {in_words(problem)}")
        self.nowayout_reason = in_words(watchdog_driver.nowayout_problem(driver, timeout_ms))
        try:
            self._descriptor = os.open(path, os.O_WRONLY | os.O_CLOEXEC)
        except OSError as error:
            remedy = (
                "another program has it; stop that one"
                if error.errno == errno.EBUSY
                else "load its driver (modprobe softdog)"
            )
            raise WatchdogError(f"{path}: cannot be opened: {error.strerror}; {remedy}") from None
        self._path = path
        try:
            self._set_up(timeout_ms)
        except OSError as error:
            self.disarm()
            raise WatchdogError(f"{path}: is not a watchdog ({error.strerror}); name the device of one") from None
        except WatchdogError:
            self.disarm()
            raise

    def _set_up(self, timeout_ms: int) -> None:
        options, _, name = _IDENTITY.unpack(fcntl.ioctl(self._descriptor, _GETSUPPORT, bytes(_IDENTITY.size)))
        self.name = name.rstrip(b"\0").decode(errors="replace") or str(self._path)
        if self.name == watchdog_driver.SOFTDOG and softdog.ignores_expiry():
            raise WatchdogError(f"{self._path}: {in_words(watchdog_driver.noboot_problem())}")
        if options & watchdog_driver.ALARM_ONLY_OPTION:  # Older kernels do not show this in sysfs.
            raise WatchdogError(f"{self._path} ({self.name}): {in_words(watchdog_driver.alarm_only_problem())}")
        if options & watchdog_driver.PRETIMEOUT_OPTION or self.name == watchdog_driver.IPMI:
            self._clear_pretimeout()
        requested_s = watchdog_driver.whole_seconds(timeout_ms)
        try:
            (actual_s,) = struct.unpack("i", fcntl.ioctl(self._descriptor, _SETTIMEOUT, struct.pack("i", requested_s)))
        except OSError as error:
            raise WatchdogError(
                f"{self._path} ({self.name}): cannot wait {requested_s} s ({error.strerror}); set a timeout that its driver supports under "
                "[watchdog] on all nodes (timeout_ms), or use softdog"
            ) from None
        self.timeout_ms = actual_s * 1000
        if problem := watchdog_driver.timeout_problem(watchdog_driver.DriverLimits(min_timeout_s=actual_s), timeout_ms):
            raise WatchdogError(f"{self._path}: {in_words(problem)}")

    def _clear_pretimeout(self) -> None:
        """Keep the driver from stopping the kernel some seconds before the timeout, as hpwdt does by default."""
        zero = struct.pack("i", 0)
        try:
            if fcntl.ioctl(self._descriptor, _GETPRETIMEOUT, zero) != zero:
                fcntl.ioctl(self._descriptor, _SETPRETIMEOUT, zero)
        except OSError as error:
            raise WatchdogError(
                f"{self._path} ({self.name}): its pretimeout cannot be cleared ({error.strerror}); "
                "load its driver without one, or use another watchdog"
            ) from None

    def set_timeout(self, timeout_ms: int) -> None:
        """Set the shortest timeout of at least `timeout_ms` that the driver accepts. If it accepts none, the current
        one stays.
        """
        for requested_s in range(
            watchdog_driver.whole_seconds(timeout_ms), max(timeout_ms, self.timeout_ms) // 1000 + 1
        ):
            try:
                (actual_s,) = struct.unpack(
                    "i", fcntl.ioctl(self._descriptor, _SETTIMEOUT, struct.pack("i", requested_s))
                )
            except OSError as error:
                if error.errno != errno.EINVAL:
                    raise
            else:
                self.timeout_ms = actual_s * 1000
                return

    def feed(self) -> None:
        fcntl.ioctl(self._descriptor, _KEEPALIVE, 0)

    def disarm(self) -> None:
        try:
            os.write(self._descriptor, b"V")
        finally:
            os.close(self._descriptor)

    def fileno(self) -> int:
        return self._descriptor

    @classmethod
    def from_handover(cls, descriptor: int, handover: WatchdogHandover) -> KernelWatchdog:
        watchdog = cls.__new__(cls)
        watchdog._descriptor = descriptor
        watchdog.name, watchdog.timeout_ms, watchdog.nowayout_reason = (
            handover.name,
            handover.timeout_ms,
            handover.nowayout_reason,
        )
        return watchdog


class SimulatedWatchdog:
    """A watchdog that is simulated by a process behind a Unix socket."""

    def __init__(self, path: Path, timeout_ms: int) -> None:
        self.name = f"simulated watchdog at {path}"
        self.timeout_ms = timeout_ms
        self.nowayout_reason = ""
        self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_CLOEXEC)
        self._socket.settimeout(_CONNECT_SECONDS)
        try:
            self._socket.connect(str(path))
            self._socket.sendall(b"T%d\n" % timeout_ms)
        except OSError as error:
            self._socket.close()
            raise WatchdogError(
                f"{path}: no simulated watchdog answers ({error.strerror or error}); start it first"
            ) from None

    def set_timeout(self, timeout_ms: int) -> None:
        self._socket.sendall(b"T%d\n" % timeout_ms)
        self.timeout_ms = timeout_ms

    def feed(self) -> None:
        self._socket.sendall(b".")

    def disarm(self) -> None:
        try:
            self._socket.sendall(b"V")
        finally:
            self._socket.close()

    def fileno(self) -> int:
        return self._socket.fileno()

    @classmethod
    def from_handover(cls, descriptor: int, handover: WatchdogHandover) -> SimulatedWatchdog:
        watchdog = cls.__new__(cls)
        watchdog._socket = socket.socket(fileno=descriptor)
        watchdog._socket.settimeout(_CONNECT_SECONDS)
        watchdog.name, watchdog.timeout_ms, watchdog.nowayout_reason = (
            handover.name,
            handover.timeout_ms,
            handover.nowayout_reason,
        )
        return watchdog


def open_watchdog(path: Path, timeout_ms: int) -> Watchdog:
    """Open a watchdog, which arms it. Raises WatchdogError."""
    try:
        status = os.stat(path)
        mode = status.st_mode
    except OSError as error:
        raise WatchdogError(
            f"{path}: {error.strerror}; load the watchdog's driver (modprobe softdog), or correct `device`"
        ) from None
    if stat.S_ISSOCK(mode):
        return SimulatedWatchdog(path, timeout_ms)
    if not stat.S_ISCHR(mode):
        raise WatchdogError(
            f"{path}: is not a watchdog; `device` under [watchdog] must name a character device such as /dev/watchdog"
        )
    return KernelWatchdog(path, timeout_ms, watchdog_sysfs.read_limits(watchdog_sysfs.find_directory(status.st_rdev)))


# Handover from one feeder (the process that feeds the watchdog) to the next. The open descriptor is passed over a
# socket, so the watchdog is never closed. The new feeder listens; the old one sends the descriptor, and exits when the
# receipt is acknowledged. Without an acknowledgement the old one keeps feeding, and both may then feed until the
# supervisor (their parent process) stops one of them.


ORPHANED_SIGNAL = signal.SIGUSR1  # Tells a feeder that its supervisor has exited while services may still be running.
HANDOVER_SIGNAL = signal.SIGUSR2  # Tells a feeder that its successor is listening.
_HANDOVER_SOCKET = "watchdog.next"
# The watchdog is not fed during a handover, so this must be well below any watchdog timeout.
_HANDOVER_TIMEOUT_SECONDS = 0.5
_POLL_SECONDS = 0.02
_BYTES_MAX = 4096
_ACK, _NO_WATCHDOG = b"+", b"-"


def hand_over_watchdog(run_dir: Path, watchdog: Watchdog | None, fed_at: int) -> bool:
    """Pass the watchdog to the next feeder, and return whether it acknowledged. `watchdog` is None if none is armed
    yet.
    """
    try:
        with sockets.connect(run_dir / _HANDOVER_SOCKET) as connection:
            connection.settimeout(_HANDOVER_TIMEOUT_SECONDS)
            if watchdog is None:
                connection.sendall(_NO_WATCHDOG)
            else:
                is_simulated = isinstance(watchdog, SimulatedWatchdog)
                handover = WatchdogHandover(
                    is_simulated, watchdog.name, watchdog.timeout_ms, watchdog.nowayout_reason, fed_at
                )
                socket.send_fds(connection, [msgspec.json.encode(handover)], [watchdog.fileno()])
            return connection.recv(1) == _ACK
    except OSError:
        return False


def take_over_watchdog(run_dir: Path) -> tuple[Watchdog, int] | None:
    """Wait for the running feeder to hand over, and return its watchdog and the time of the last feeding.

    Return None if the running feeder had no armed watchdog. Also return None on `START_SIGNAL`, by which the supervisor
    says that the running feeder has exited. It also follows a handover. In both cases the caller must consume it.
    """
    signal.pthread_sigmask(signal.SIG_BLOCK, {START_SIGNAL})
    path = run_dir / _HANDOVER_SOCKET
    try:
        with sockets.listen(path) as listener, show_as_ready():
            while START_SIGNAL not in signal.sigpending():
                if select.select([listener], [], [], _POLL_SECONDS)[0]:
                    connection, _ = listener.accept()
                    if is_allowed(WATCHDOG, connection, WatchdogHandover.__name__):
                        return _receive_watchdog(connection)
                    connection.close()
    finally:
        path.unlink(missing_ok=True)
    return None


def _receive_watchdog(connection: socket.socket) -> tuple[Watchdog, int] | None:
    with connection:
        connection.settimeout(_HANDOVER_TIMEOUT_SECONDS)
        data, descriptors, _, _ = socket.recv_fds(connection, _BYTES_MAX, 1)
        received_watchdog = None
        if descriptors:
            os.set_inheritable(descriptors[0], False)
            handover = decode_json(data, WatchdogHandover)
            watchdog_class = SimulatedWatchdog if handover.is_simulated else KernelWatchdog
            received_watchdog = watchdog_class.from_handover(descriptors[0], handover), handover.fed_at
        connection.sendall(_ACK)
        return received_watchdog
