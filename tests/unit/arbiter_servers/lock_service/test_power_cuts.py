"""The lock store's file survives a power cut. SQLite flushes the contents itself, if it is told to."""

from __future__ import annotations

from contextlib import closing

from quorate.arbiter_servers.lock_service import disk_reserve
from quorate.arbiter_servers.lock_service.sqlite_store import FILE_NAME, SqliteStore
from tests.power_cuts import assert_durable, read_file

SYNCHRONOUS_FULL = 2


def test_the_file_keeps_its_name_and_each_commit_is_flushed(tmp_path):
    def write(root):
        yield False
        with closing(SqliteStore(root / "locks", is_first_use=True, run_directory=tmp_path)) as store:
            assert store._connection.execute("PRAGMA synchronous").fetchone() == (SYNCHRONOUS_FULL,)
            assert store._connection.execute("PRAGMA journal_mode").fetchone() == ("wal",)
            yield True

    assert_durable(
        "arbiter_servers/lock_service/sqlite_store.py",
        tmp_path,
        write,
        lambda root: (root / "locks" / FILE_NAME).exists(),
    )


def test_the_spare_never_becomes_a_log_with_its_old_header(tmp_path):
    def write(root):
        (root / "locks-spare").write_bytes(b"header")
        yield False
        with disk_reserve.reusing_log(root / "locks"):
            assert (root / "locks-wal").exists()
            yield False

    def has_header(root):
        return any(read_file(root / "locks-wal") or b"")

    assert_durable("arbiter_servers/lock_service/disk_reserve.py", tmp_path, write, has_header)
