"""A fake store and a helper that finds guardians, shared by test_claim_command.py and other test files."""

from __future__ import annotations

import contextlib
import socket
import threading
from collections.abc import Callable
from pathlib import Path

from quorate.base import frames
from quorate.model.store import requests as rq

Answers = Callable[[object], object]


class Played:
    """A fake store on a Unix socket that answers each request by calling `answer`."""

    def __init__(self, directory: Path) -> None:
        self.answer: Answers = lambda request: rq.ClaimStatus("backup", "n1", is_held_by_requester=True)
        self.asked: list[object] = []
        self.breaks_off = False  # close the connection on the next request
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(str(directory / rq.SOCKET_NAME))
        self.listener.listen()
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self._serve, args=(connection,), daemon=True).start()

    def _serve(self, connection: socket.socket) -> None:
        with connection, contextlib.suppress(ConnectionError):  # a command may be killed before it gets its reply
            while True:
                try:
                    question = rq.decode_request(frames.receive(connection, 1 << 20))
                except (EOFError, OSError):
                    return
                self.asked.append(question.request)
                if self.breaks_off:
                    self.breaks_off = False
                    return
                connection.sendall(
                    frames.frame(rq.encode(rq.NumberedReply(question.number, self.answer(question.request))))
                )  # type: ignore[arg-type]


def guardians(run_dir: Path) -> list[int]:
    """Return the PIDs of the guardians that use the store in `run_dir`."""
    pids = []
    for directory in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            is_guardian = b"quorate.tools.store.guardian" in (directory / "cmdline").read_bytes().split(b"\0")
            if is_guardian and f"QUORATE_RUN={run_dir}\0".encode() in (directory / "environ").read_bytes():
                pids.append(int(directory.name))
    return pids
