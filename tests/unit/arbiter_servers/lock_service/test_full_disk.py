"""A cluster may only query its lock for months, so nobody notices a full disk before the first grant is needed."""

from __future__ import annotations

import io
import os
import shutil
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from unittest import mock

import pytest

from quorate.arbiter_servers.core.locks import Lock
from quorate.arbiter_servers.lock_service.disk_reserve import FREE_PAGES
from quorate.arbiter_servers.lock_service.server import log_line
from quorate.arbiter_servers.lock_service.sqlite_store import FILE_NAME, SqliteStore
from quorate.arbiter_servers.lock_service.store import WriteBatch

PRELUDE = """
import contextlib, json, os, pathlib, sys
from quorate.arbiter_servers.core.locks import Lock
from quorate.arbiter_servers.lock_service.sqlite_store import SqliteStore
from quorate.arbiter_servers.lock_service.store import StoreError, WriteBatch
from quorate.arbiter_servers.witness import record

directory = pathlib.Path(sys.argv[1])

def fill():
    with contextlib.suppress(OSError), open(directory / "filler", "ab", buffering=0) as file:
        while True:
            file.write(bytes(4096))

def use_up_inodes():
    with contextlib.suppress(OSError):
        while True:
            (directory / os.urandom(8).hex()).touch()

def grant(store, name, token):
    lock = Lock(name=name, client="c" * 64, owner="n" * 64, token=token, lease_ms=8000)
    store.write(WriteBatch(locks=[lock], plain_locks=[], last_token=token, is_settled=False))
    return lock
"""


def run_on_small_disk(directory, program):
    script = 'mount -t tmpfs -o size=12m,nr_inodes=32 disk "$1" && exec "$2" -c "$3" "$1"'
    options = "-m" if os.geteuid() == 0 else "-rm"  # A chroot allows no user namespace, and root needs none.
    command = ["unshare", options, "sh", "-c", script, "sh", directory, sys.executable, PRELUDE + program]
    subprocess.run(command, check=True)


@pytest.mark.namespaces
def test_locks_are_stored_after_the_disk_has_filled_up(tmp_path):
    """That includes new locks, and starts after a stop or a crash."""
    program = """
SqliteStore(directory).close()
for run in range(6):
    fill()
    if not os.fork():
        store = SqliteStore(directory)
        assert max((lock.token for lock in store.load().locks), default=0) == run * 1000
        for token in range(run * 1000 + 1, run * 1000 + 1001):
            grant(store, f"{token % 1000:064}", token)
        if run % 3:
            store.close()
        os._exit(0)
    assert os.wait()[1] == 0
"""
    run_on_small_disk(tmp_path, program)


@pytest.mark.namespaces
def test_the_store_and_the_audit_log_open_without_a_free_inode(tmp_path):
    program = """
SqliteStore(directory).close()
use_up_inodes()
grant(SqliteStore(directory), "web", 1)
use_up_inodes()
record.AuditLog(directory)
"""
    run_on_small_disk(tmp_path, program)


@pytest.mark.namespaces
def test_an_event_that_did_not_fit_is_reported_and_does_not_spoil_the_next(tmp_path):
    program = """
log = record.AuditLog(directory)
log.write("first", "c")
fill()
with contextlib.suppress(OSError):
    log.write("long" * 2000, "c")
    sys.exit("a part of the line counts as written")
(directory / "filler").unlink()
log.write("last", "c")
assert json.loads(record.last_lines(directory)[-1])["what"] == "last"
"""
    run_on_small_disk(tmp_path, program)


@pytest.mark.namespaces
def test_a_read_only_disk_is_named(tmp_path):
    program = """
SqliteStore(directory).close()
assert os.system(f"mount -o remount,ro {directory}") == 0
try:
    SqliteStore(directory)
except StoreError as error:
    sys.exit("read-only" not in str(error))
sys.exit(1)
"""
    run_on_small_disk(tmp_path, program)


@pytest.mark.parametrize("is_full", [False, True])
def test_a_forbidden_link_has_its_own_warning_and_the_rest_is_reserved(tmp_path, monkeypatch, is_full):
    monkeypatch.setattr(Path, "hardlink_to", mock.Mock(side_effect=PermissionError(13, "Permission denied")))
    if is_full:
        monkeypatch.setattr(os, "posix_fallocate", mock.Mock(side_effect=OSError(28, "No space left on device")))
    with closing(SqliteStore(tmp_path)) as store:
        warnings = " ".join(store.maintain())
    assert "quorate confinement on" in warnings and ("Make room" in warnings) == is_full
    with closing(sqlite3.connect(tmp_path / FILE_NAME)) as connection:
        assert is_full or connection.execute("PRAGMA freelist_count").fetchone()[0] >= FREE_PAGES // 2


def test_the_kept_log_is_never_applied_to_another_file(tmp_path):
    def grant(directory, token):
        with closing(SqliteStore(directory)) as store:
            lock = Lock(name="web", owner="n1", token=token, lease_ms=8000)
            store.write(WriteBatch(locks=[lock], plain_locks=[], last_token=token, is_settled=False))

    grant(tmp_path / "old", 1)
    grant(tmp_path / "new", 2)
    shutil.copy(tmp_path / "new" / FILE_NAME, tmp_path / "old")
    with closing(SqliteStore(tmp_path / "old")) as store:
        assert [lock.token for lock in store.load().locks] == [2]


def test_a_log_file_on_a_full_disk_stops_nothing(monkeypatch):
    with io.TextIOWrapper(io.FileIO("/dev/full", "w")) as full:
        monkeypatch.setattr(sys, "stderr", full)
        log_line("info", "listening")
