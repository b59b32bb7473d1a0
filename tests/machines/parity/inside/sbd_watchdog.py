"""Connects sbd to the lab's watchdog: `sbd_watchdog.py FIFO SOCKET SECONDS`.

sbd writes to the FIFO as it would to a device: `V` disarms the watchdog, and any other byte feeds it.
"""

import contextlib
import os
import socket
import sys

PRIORITY = 99  # This is sbd's own real-time priority.

if __name__ == "__main__":
    fifo, device, seconds = sys.argv[1:]
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(PRIORITY))
    with open(fifo, "rb", buffering=0) as feeds, socket.socket(socket.AF_UNIX) as watchdog:
        watchdog.connect(device)
        while byte := feeds.read(1):
            watchdog.sendall(b"V" if byte == b"V" else f"T{int(seconds) * 1000}\n".encode())
