"""observer.py PORT: answer each byte with a line that names the devices on which this kernel has a file system.

A file system counts until its last use, also after a lazy unmount or in another mount namespace.
"""

import contextlib
import os
import socket
import sys


def name_device(device: str) -> str:
    """Return the name that the device mapper has for a device, or else the kernel's."""
    try:
        with open(f"/sys/block/{device}/dm/name") as file:
            return file.read().strip()
    except OSError:
        return device


def main(port: int) -> None:
    listener = socket.create_server(("", port))
    while True:
        connection, _ = listener.accept()
        with connection, contextlib.suppress(ConnectionError, TimeoutError):
            connection.settimeout(5)
            while connection.recv(1):
                devices = [*os.listdir("/sys/fs/ext4"), *os.listdir("/sys/fs/xfs")]
                names = [name_device(device) for device in devices if device.startswith(("dm-", "drbd"))]
                connection.sendall(" ".join(names).encode() + b"\n")


main(int(sys.argv[1]))
