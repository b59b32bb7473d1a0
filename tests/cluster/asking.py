"""`asking.py USER` runs inside a node and sends requests to its manager as the given user.

Standard input holds the requests, each prefixed with a four-byte length. The first reply to each is written to standard
output in the same form, with length 0 if the user could not connect. The script uses only the standard library, because
the user may be unable to read the project's directory.
"""

import os
import pwd
import socket
import struct
import sys

MANAGER = "/run/quorate/manager.sock"
PATIENCE_SECONDS = 120


def become(name: str) -> None:
    account = pwd.getpwnam(name)
    os.initgroups(name, account.pw_gid)
    os.setresgid(account.pw_gid, account.pw_gid, account.pw_gid)
    os.setresuid(account.pw_uid, account.pw_uid, account.pw_uid)


def received(connection: socket.socket, length: int) -> bytes:
    data = b""
    while len(data) < length:
        piece = connection.recv(length - len(data))
        if not piece:
            raise ConnectionError(f"closed after {len(data)} of {length} bytes")
        data += piece
    return data


def answer(request: bytes) -> bytes:
    with socket.socket(socket.AF_UNIX) as connection:
        connection.settimeout(PATIENCE_SECONDS)
        try:
            connection.connect(MANAGER)
        except PermissionError:
            return b""
        connection.sendall(struct.pack(">I", len(request)) + request)
        return received(connection, struct.unpack(">I", received(connection, 4))[0])


def main() -> None:
    become(sys.argv[1])
    while header := sys.stdin.buffer.read(4):
        reply = answer(sys.stdin.buffer.read(struct.unpack(">I", header)[0]))
        sys.stdout.buffer.write(struct.pack(">I", len(reply)) + reply)
        sys.stdout.buffer.flush()


if __name__ == "__main__":
    main()
