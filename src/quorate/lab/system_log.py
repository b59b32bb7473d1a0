"""A minimal syslog daemon inside a lab node. What programs such as agents write to /dev/log is appended to
/var/log/syslog.
"""

from __future__ import annotations

import os
import re
import socket
import time

DEVICE, FILE = "/dev/log", "/var/log/syslog"
BYTES_MAX = 8_192
_SYSLOG_PREFIX = re.compile(
    r"(?:<\d{1,3}>)?(?:[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d )?"
)  # The priority and timestamp that syslog(3) prepends.


def main() -> None:
    with (
        socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as log_socket,
        open(FILE, "a", buffering=1, encoding="utf-8") as file,
    ):
        log_socket.bind(DEVICE)
        os.chmod(DEVICE, 0o666)
        while True:
            text = _SYSLOG_PREFIX.sub("", log_socket.recv(BYTES_MAX).decode(errors="replace").strip("\0\n"), count=1)
            line = " ".join(text.splitlines())
            file.write(f"{time.strftime('%b %e %H:%M:%S')} {os.uname().nodename} {line}\n")


if __name__ == "__main__":
    main()
