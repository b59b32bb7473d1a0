"""Receive SIGTERM and SIGINT together with their sender, which Python's signal handlers do not report.

The signals stay blocked and are read from a descriptor. The supervisor (the node's parent process) forwards such a
signal to the manager. It uses sigqueue, and puts the original sender's PID into the signal's value. Source:
signalfd(2), sigqueue(3).
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
import struct

from quorate.base.optional_files import read_text_or_empty
from quorate.model.entries import StopSignal

STOP_SIGNALS = frozenset({signal.SIGTERM, signal.SIGINT})
# Kills the manager in a reload. The manager has no handler for it, so it stops no service.
REPLACEMENT_SIGNAL = signal.SIGUSR2
# The fields of signalfd_siginfo that are used: signal, code, sender, value.
_SIGINFO = struct.Struct("=I4xiI28xi80x")
_SI_QUEUE = -1
_NUMBER_BITS = 8  # A value has the signal's number in its low bits, and above them the PID, which needs at most 22.


class StopSignals:
    """The descriptor from which blocked stop signals are read. Raises OSError.

    `supervisor_pid` is the process that forwards signals to this one, or 0.
    """

    def __init__(self, supervisor_pid: int = 0) -> None:
        self._supervisor_pid = supervisor_pid
        libc, mask = ctypes.CDLL(None, use_errno=True), ctypes.create_string_buffer(128)
        for number in STOP_SIGNALS:
            libc.sigaddset(mask, int(number))
        self._descriptor: int = libc.signalfd(-1, mask, os.O_CLOEXEC | os.O_NONBLOCK)
        if self._descriptor < 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))

    def fileno(self) -> int:
        return self._descriptor

    def read(self) -> list[StopSignal]:
        """Return the signals that are pending."""
        try:
            data = os.read(self._descriptor, _SIGINFO.size * len(STOP_SIGNALS))
        except BlockingIOError:
            return []
        stop_signals = []
        for number, code, sender, value in _SIGINFO.iter_unpack(data):
            is_from_adopter = code == _SI_QUEUE and self._supervisor_pid not in (0, os.getppid())
            if (
                sender == self._supervisor_pid != 0 or is_from_adopter
            ):  # A forwarded signal. An earlier release forwards without a value, so the sender is then unknown (0).
                sender, original_number = divmod(value, 1 << _NUMBER_BITS) if code == _SI_QUEUE else (0, number)
                number = original_number if original_number in STOP_SIGNALS else number
            stop_signals.append(StopSignal(name=signal.Signals(number).name, pid=sender, process=_process_name(sender)))
        return stop_signals

    def close(self) -> None:
        os.close(self._descriptor)


def forward_to_manager(stop_signal: StopSignal, manager_pid: int) -> None:
    """Send SIGTERM to the manager, with the original signal and its sender. The sender is omitted if another program
    has reused its PID.
    """
    sender = stop_signal.pid if _process_name(stop_signal.pid) in ("", stop_signal.process) else 0
    value = sender << _NUMBER_BITS | signal.Signals[stop_signal.name]
    if ctypes.CDLL(None).sigqueue(manager_pid, int(signal.SIGTERM), ctypes.c_void_p(value)) != 0:
        with contextlib.suppress(ProcessLookupError):  # An adopted manager leaves no zombie.
            os.kill(manager_pid, signal.SIGTERM)  # The signal queue may be full, and a plain kill needs no space there.


def _process_name(pid: int) -> str:
    """Return the name of a process, made safe for a terminal, or "" if it has exited."""
    name = read_text_or_empty(f"/proc/{pid}/comm").strip()
    return "".join(character if character.isprintable() else "?" for character in name)
