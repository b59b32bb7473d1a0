"""Send the output of `quorate storage status --json` to each connection on a loopback port.

This runs on a controller. Starting Python takes four seconds on these machines, and the tests poll constantly.
"""

from __future__ import annotations

import contextlib
import io
import socket
import sys

from quorate.cli.storage import storage


def answer() -> bytes:
    """Return the command's standard output, which is empty if it fails."""
    output = io.StringIO()
    with contextlib.redirect_stdout(output), contextlib.suppress(SystemExit):
        storage.main(["status", "--json"])
    return output.getvalue().encode()


def serve(port: int) -> None:
    with socket.create_server(("127.0.0.1", port)) as server:
        while True:
            with server.accept()[0] as connection, contextlib.suppress(ConnectionError):
                connection.sendall(answer())


if __name__ == "__main__":
    serve(int(sys.argv[1]))
