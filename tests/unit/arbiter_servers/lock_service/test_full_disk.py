"""A cluster may only query its lock for months, so nobody notices a full disk before the first grant is needed."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest

PROGRAM = """
import contextlib, pathlib, sys
from quorate.arbiter_servers.core.locks import Lock
from quorate.arbiter_servers.lock_service.sqlite_store import SqliteStore
from quorate.arbiter_servers.lock_service.store import WriteBatch

directory = pathlib.Path(sys.argv[1])
store = SqliteStore(directory)
with contextlib.suppress(OSError):
    (directory / "filler").write_bytes(bytes(16 << 20))
for token in range(1, 2001):
    lock = Lock(name="web", owner="n1", token=token, lease_ms=8000)
    store.write(WriteBatch(locks=[lock], plain_locks=[], last_token=token, is_settled=False))
store.close()
assert SqliteStore(directory).load().locks == (lock,)
"""


@pytest.mark.namespaces
def test_locks_are_stored_after_the_disk_has_filled_up(tmp_path):
    script = 'mount -t tmpfs -o size=8m disk "$1" && exec "$2" -c "$3" "$1"'
    options = "-m" if os.geteuid() == 0 else "-rm"  # A chroot allows no user namespace, and root needs none.
    subprocess.run(["unshare", options, "sh", "-c", script, "sh", tmp_path, sys.executable, PROGRAM], check=True)
