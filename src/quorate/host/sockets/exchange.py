"""Send one request to a process of this node over its Unix socket. This is for commands that ask once and exit."""

from __future__ import annotations

from pathlib import Path

from quorate.base import frames
from quorate.host import sockets


class NotRunning(Exception):
    """No process listens on a socket. The message names the socket and the system's reason."""


class NotPermitted(NotRunning):
    """This user may not open the socket, so it is unknown whether a process listens on it."""


def exchange(path: Path, request: bytes, *, max_bytes: int, seconds: float) -> bytes | None:
    """Send a request and return the first frame (length-prefixed message) of the reply, or None if the peer closed the
    connection without one.

    `max_bytes` limits the size of the frame, and `seconds` is the timeout of each step. Raises NotRunning, OSError
    (TimeoutError among them), and ValueError for data that is not a valid frame.
    """
    try:
        connection = sockets.connect(path)
    except PermissionError as error:
        raise NotPermitted(f"{path}: {error.strerror}: be root or a member of the group haclient") from None
    except OSError as error:
        raise NotRunning(f"{path}: nobody answers ({error.strerror}); is the node running?") from None
    with connection:
        connection.settimeout(seconds)
        connection.sendall(frames.frame(request))
        try:
            return frames.receive(connection, max_bytes)
        except EOFError:
            return None
