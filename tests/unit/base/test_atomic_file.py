import errno
import os
import stat
import threading
import time
from pathlib import Path

import pytest

from quorate.base import atomic_file


def rights(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


@pytest.fixture(params=[0o022, 0o077, 0])
def umask(request):
    former = os.umask(request.param)
    yield request.param
    os.umask(former)


@pytest.mark.parametrize("durable", [True, False])
def test_the_mode_is_as_asked_whatever_the_umask(tmp_path: Path, umask: int, durable: bool) -> None:
    atomic_file.write(tmp_path / "a", b"1", 0o640, durable=durable)
    assert rights(tmp_path / "a") == 0o640
    atomic_file.write(tmp_path / "a", b"2", 0o666, durable=durable, is_masked=True)
    assert rights(tmp_path / "a") == 0o666 & ~umask and (tmp_path / "a").read_bytes() == b"2"


def test_a_symlink_planted_by_another_user_is_not_followed(tmp_path: Path) -> None:
    """Root writes the status page into a web server's directory, whose user can predict the temporary name."""
    others, page = tmp_path / "shadow", tmp_path / "www"
    page.mkdir()
    others.write_text("kept")
    for name in ("status.html", f".new-status.html.{threading.get_native_id()}"):
        (page / name).symlink_to(others)
    atomic_file.write(page / "status.html", b"all well", 0o644)
    assert others.read_text() == "kept" and [entry.name for entry in page.iterdir()] == ["status.html"]
    assert (page / "status.html").read_text() == "all well"


@pytest.mark.parametrize("failing", ["fsync", "replace", "fchmod"])
def test_after_an_error_the_former_content_is_whole_and_nothing_is_left(
    tmp_path: Path, monkeypatch, failing: str
) -> None:
    def fail(*arguments: object) -> None:
        raise OSError(28, "No space left on device")

    path = tmp_path / "state"
    path.write_text("former")
    with monkeypatch.context() as patched:
        patched.setattr(os, failing, fail)
        with pytest.raises(OSError, match="No space"):
            atomic_file.write(path, b"new", 0o600)
    assert path.read_text() == "former" and list(tmp_path.iterdir()) == [path]


def test_enospc_is_not_masked_by_a_failing_cleanup(tmp_path: Path, monkeypatch) -> None:
    """The manager frees space and retries only for this error."""

    def fail(number: int) -> None:
        raise OSError(number, os.strerror(number))

    def flush(descriptor: int) -> None:
        monkeypatch.setattr(Path, "unlink", lambda path, missing_ok: fail(errno.EIO))
        fail(errno.ENOSPC)

    monkeypatch.setattr(os, "fsync", flush)
    with pytest.raises(OSError, match="No space"):
        atomic_file.write(tmp_path / "state", b"new", 0o600)


def test_a_write_succeeds_though_the_directory_cannot_be_listed(tmp_path: Path, monkeypatch) -> None:
    def fail(path: Path, pattern: str) -> None:
        raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(Path, "glob", fail)
    atomic_file.write(tmp_path / "state", b"new", 0o600)
    assert (tmp_path / "state").read_bytes() == b"new"


def test_a_durable_write_also_makes_the_name_durable(tmp_path: Path, monkeypatch) -> None:
    """Otherwise a counter could go back after a power loss, although its new value was flushed."""
    synced: list[bool] = []
    flush = os.fsync
    monkeypatch.setattr(
        os, "fsync", lambda descriptor: (synced.append(stat.S_ISDIR(os.fstat(descriptor).st_mode)), flush(descriptor))
    )
    atomic_file.write(tmp_path / "counter", b"5", 0o600)
    assert synced == [False, True]


def test_a_new_file_is_durable_and_has_no_second_name(tmp_path: Path, umask: int, monkeypatch) -> None:
    synced: list[bool] = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(stat.S_ISDIR(os.fstat(descriptor).st_mode)))
    path = tmp_path / "key"
    atomic_file.create(path, b"secret", 0o440)
    assert path.read_bytes() == b"secret" and rights(path) == 0o440 & ~umask
    assert synced == [False, True] and list(tmp_path.iterdir()) == [path]


def test_a_new_file_replaces_neither_a_file_nor_a_link(tmp_path: Path) -> None:
    key, link = tmp_path / "key", tmp_path / "link"
    key.write_text("kept")
    link.symlink_to(tmp_path / "nothing")
    for path in (key, link):
        with pytest.raises(FileExistsError) as raised:
            atomic_file.create(path, b"new", 0o600)
        assert str(raised.value) == f"[Errno 17] File exists: '{path}'"
    assert key.read_text() == "kept" and set(tmp_path.iterdir()) == {key, link}


def test_a_partly_created_file_is_removed(tmp_path: Path, monkeypatch) -> None:
    """It would stay forever, because an existing file is never replaced."""

    def full(descriptor: int) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "fsync", full)
    with pytest.raises(OSError, match="No space"):
        atomic_file.create(tmp_path / "key", b"secret", 0o400)
    assert not list(tmp_path.iterdir())


def test_stale_temporary_files_are_removed_and_active_ones_stay(tmp_path: Path) -> None:
    left, busy, other = (tmp_path / name for name in (".new-a[1].77", ".new-a[1].78", ".new-a1.79"))
    for file in (left, busy, other):
        file.write_text("half")
        assert atomic_file.is_unfinished(file.name)
    for file in (left, other):
        os.utime(file, (time.time() - 7200,) * 2)
    atomic_file.write(tmp_path / "a[1]", b"whole", 0o600)
    assert {file.name for file in tmp_path.iterdir()} == {"a[1]", busy.name, other.name}
