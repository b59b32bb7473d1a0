"""A program that answers as `quorate storage status --json` does, to each connection at a port of the loopback.

It runs on a controller. A new Python takes these machines four seconds, and the rounds ask all the time.
"""

from __future__ import annotations

import contextlib
import io
import socket
import sys

from quorate.cli.storage import storage


def answer() -> bytes:
    """What the command prints; nothing if it fails."""
    said = io.StringIO()
    with contextlib.redirect_stdout(said), contextlib.suppress(SystemExit):
        storage.main(["status", "--json"])
    return said.getvalue().encode()


def serve(port: int) -> None:
    with socket.create_server(("127.0.0.1", port)) as server:
        while True:
            with server.accept()[0] as asker, contextlib.suppress(ConnectionError):
                asker.sendall(answer())


if __name__ == "__main__":
    serve(int(sys.argv[1]))
