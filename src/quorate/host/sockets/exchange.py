"""One question to a process of this node over its socket, for commands that ask once and end."""

from __future__ import annotations

from pathlib import Path

from quorate.base import frames
from quorate.host import sockets


class NotRunning(Exception):
    """Nobody listens on a socket; the text names the socket and the system's reason."""


def exchange(path: Path, question: bytes, *, longest: int, seconds: float) -> bytes | None:
    """The first frame of the answer; None when the other side ended the connection without one.

    `longest`: bytes of a frame, `seconds`: for each step. Raises NotRunning, OSError (TimeoutError among them), and ValueError
    for what is no frame."""
    try:
        connection = sockets.connect(path)
    except OSError as error:
        raise NotRunning(f"{path}: nobody answers ({error.strerror}); is the node running?") from None
    with connection:
        connection.settimeout(seconds)
        connection.sendall(frames.frame(question))
        try:
            return frames.receive(connection, longest)
        except EOFError:
            return None
