"""Tells a passing shortage of processes, threads, descriptors or memory from a failure.

A shortage says nothing about a service or about this node's software, so the work is tried again or skipped.
"""

from __future__ import annotations

import errno
import os
import threading
import time
from collections.abc import Callable

RETRY_SECONDS = 0.1
_ACCEPT_PAUSE_SECONDS = 0.005
_ERRNOS = frozenset({errno.EAGAIN, errno.ENOMEM, errno.EMFILE, errno.ENFILE, errno.ENOBUFS})


class TryAgain(Exception):
    """The work has not begun, because of a shortage or a disk that has not answered yet. The message says which.

    This is no OSError, so that nobody takes it for a missing file.
    """


def is_shortage(error: BaseException) -> bool:
    if isinstance(error, OSError):
        return error.errno in _ERRNOS
    if isinstance(error, RuntimeError):
        return str(error) == "can't start new thread"  # Python has no class for this.
    return isinstance(error, MemoryError | TryAgain)


def require_descriptors(count: int) -> None:
    """Raise TryAgain unless this process can open so many more files."""
    descriptors = []
    try:
        for _ in range(count):
            descriptors.append(os.eventfd(0))
    except OSError as error:
        raise TryAgain(error.strerror) from error
    finally:
        for descriptor in descriptors:
            os.close(descriptor)


def pause_after_failed_accept(error: OSError) -> None:
    """Keep a loop from spinning while a client waits that it has no descriptor for."""
    if is_shortage(error) and not isinstance(error, BlockingIOError):
        time.sleep(_ACCEPT_PAUSE_SECONDS)


def try_start_thread(name: str, target: Callable[..., object], *arguments: object) -> threading.Thread | None:
    """Start a daemon thread. Return None if the system has none to spare."""
    try:
        thread = threading.Thread(target=target, args=arguments, name=name, daemon=True)
        thread.start()
    except (RuntimeError, MemoryError):
        return None
    return thread
