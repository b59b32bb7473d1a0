"""`fill_logs.py PIPE` fills that pipe and the queue of /dev/log. Their readers are stopped, so the next line blocks."""

import contextlib
import os
import select
import socket
import sys

pipe = os.open(sys.argv[1], os.O_WRONLY | os.O_NONBLOCK)
with contextlib.suppress(BlockingIOError):
    while True:
        os.write(pipe, b"\n".rjust(select.PIPE_BUF))
with contextlib.suppress(BlockingIOError):
    while True:  # A single sender's own buffer could be full before the queue is.
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK) as sender:
            sender.sendto(b"filler", "/dev/log")
