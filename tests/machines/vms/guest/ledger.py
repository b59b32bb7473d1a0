"""ledger.py DIRECTORY [PORT]: a service that appends each line that it receives to DIRECTORY/ledger.

It sends the line back once it is on the disk. It holds a lock while it writes, so that several machines can share the
file on a cluster file system.
"""

import fcntl
import os
import socket
import sys

PORT = 7001


def serve(connection: socket.socket, ledger: int) -> None:
    for line in connection.makefile("rb"):
        fcntl.flock(ledger, fcntl.LOCK_EX)
        os.write(ledger, line)
        os.fdatasync(ledger)
        fcntl.flock(ledger, fcntl.LOCK_UN)
        connection.sendall(line)


def main(directory: str, port: int) -> None:
    if not os.path.ismount(directory):
        sys.exit(f"{directory} is not mounted")
    ledger = os.open(f"{directory}/ledger", os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
    os.fsync(ledger)
    listener = socket.create_server(("", port))
    while True:
        connection, _ = listener.accept()
        with connection:
            connection.settimeout(5)  # a client that has given up must not block the next one
            try:
                serve(connection, ledger)
            except (ConnectionError, TimeoutError):
                continue


main(sys.argv[1], int(sys.argv[2]) if sys.argv[2:] else PORT)
