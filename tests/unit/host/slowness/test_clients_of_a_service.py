"""Tests, with real local sockets, of which connections count as clients that a service has answered."""

from __future__ import annotations

import contextlib
import os
import socket
import subprocess
import sys
from collections.abc import Iterator

import pytest

from quorate.host.slowness.sockets import last_reply_age_ms
from tests.waiting import PATIENCE_SECONDS, until

CLIENT = """
import socket, sys, time
peer = socket.create_connection((sys.argv[1], int(sys.argv[2])))
peer.sendall(b"?")
peer.recv(99)
print(flush=True)
time.sleep(600)
"""


@contextlib.contextmanager
def client(listener: socket.socket, host: str) -> Iterator[int]:
    """Yield the PID of a client process that has received a greeting from this one."""
    command = [sys.executable, "-IS", "-c", CLIENT, host, str(listener.getsockname()[1])]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        connection, _ = listener.accept()
        with connection:
            connection.recv(99)
            connection.sendall(b"welcome")
            assert process.stdout is not None and process.stdout.readline()
            try:
                yield process.pid
            finally:
                process.kill()


@pytest.mark.parametrize(
    ("address", "host"), [("127.0.0.1", "127.0.0.1"), ("::ffff:127.0.0.1", "127.0.0.1"), ("::1", "::1")]
)
def test_a_greeting_to_the_monitor_is_no_answer_to_a_client(address: str, host: str) -> None:
    """A service that listens on IPv6 sees its IPv4 clients under different addresses than the clients do."""
    is_new = ":" in address
    family, me = socket.AF_INET6 if is_new else socket.AF_INET, os.getpid()
    with socket.create_server((address, 0), family=family, dualstack_ipv6=is_new) as listener:
        listener.settimeout(PATIENCE_SECONDS)
        with client(listener, host) as monitor:
            until(lambda: last_reply_age_ms([me], []) >= 0)
            assert last_reply_age_ms([me], [monitor]) == -1
            with client(listener, host):
                until(lambda: last_reply_age_ms([me], [monitor]) >= 0)
