"""No copy on a node's disk has more permissions than its source, whatever the source's owner does meanwhile."""

from __future__ import annotations

import errno
import os
import shutil
import stat
import struct
from pathlib import Path

import pytest

from quorate.lab.machine import copy_directories, copy_tree

USER = 4321
as_root = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files away")


def names(directory: Path) -> list[str]:
    return sorted(str(path.relative_to(directory)) for path in directory.rglob("*"))


@pytest.fixture
def source(tmp_path: Path) -> Path:
    (tmp_path / "etc/service").mkdir(parents=True)
    (tmp_path / "etc/service/file").write_text("text")
    return tmp_path / "etc"


@as_root
def test_a_copy_keeps_its_owner_and_loses_its_privileges(source: Path, tmp_path: Path) -> None:
    file = source / "service/file"
    (source / "service/link").symlink_to("file")
    for path in (file.parent, file, source / "service/link"):
        os.lchown(path, USER, USER)
    file.chmod(0o6755)
    os.setxattr(file, "security.capability", struct.pack("<5I", 0x02000001, 1 << 10, 0, 0, 0))  # CAP_NET_BIND_SERVICE
    os.mknod(source / "service/device", stat.S_IFCHR | 0o666, os.stat(os.devnull).st_rdev)
    os.mkfifo(source / "service/pipe")
    copy_tree(str(source), str(tmp_path / "copy"))
    copy = tmp_path / "copy/service/file"
    assert names(tmp_path / "copy") == ["service", "service/file", "service/link"]
    assert {(path.lstat().st_uid, path.lstat().st_gid) for path in (tmp_path / "copy").rglob("*")} == {(USER, USER)}
    assert (stat.S_IMODE(copy.stat().st_mode), copy.read_text(), os.readlink(copy.with_name("link"))) == (
        0o755,
        "text",
        "file",
    )
    assert "security.capability" not in os.listxattr(copy)


@pytest.mark.parametrize("name", ["service", "service/file"])
def test_an_entry_that_becomes_a_link_is_not_followed(
    source: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str
) -> None:
    (tmp_path / "private/service").mkdir(parents=True)
    (tmp_path / "private/service/file").write_text("secret")
    inode, fstat = (source / name).stat().st_ino, os.fstat

    def replace_after_fstat(descriptor: int) -> os.stat_result:
        status = fstat(descriptor)
        if status.st_ino == inode and not (source / name).is_symlink():
            (source / name).rename(tmp_path / "moved")
            (source / name).symlink_to(tmp_path / "private" / name)
        return status

    monkeypatch.setattr(os, "fstat", replace_after_fstat)
    copy_tree(str(source), str(tmp_path / "copy"))
    assert (source / name).is_symlink() and (tmp_path / "copy/service/file").read_text() == "text"


def test_settings_are_copied_while_a_package_is_being_installed(
    source: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    listdir = os.listdir
    monkeypatch.setattr(os, "listdir", lambda path: [*listdir(path), "gone.dpkg-new"])
    copy_tree(str(source), str(tmp_path / "copy"))
    assert names(tmp_path / "copy") == ["service", "service/file"]


def test_a_file_that_cannot_be_copied_is_reported(
    source: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*files: object) -> None:
        raise OSError(errno.ENOSPC, "full")

    monkeypatch.setattr(shutil, "copyfileobj", fail)
    with pytest.raises(OSError, match="full"):
        copy_tree(str(source), str(tmp_path / "copy"))


def test_directories_of_others_are_left_out(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "lib/open/inner/deep").mkdir(parents=True)
    (tmp_path / "lib/open/file").touch()
    (tmp_path / "lib/closed/inner").mkdir(parents=True)
    listdir = os.listdir

    def list_unless_closed(path: str) -> list[str]:
        if os.path.realpath(path).endswith("/closed"):
            raise PermissionError(errno.EACCES, "closed")
        return listdir(path)

    monkeypatch.setattr(os, "listdir", list_unless_closed)
    copy_directories(str(tmp_path / "lib"), str(tmp_path / "copy"), depth=2)
    assert names(tmp_path / "copy") == ["open", "open/inner"]
