"""Atomic files and new directories survive a power cut, and the disk model notices careless writers."""

from __future__ import annotations

import errno
import os
from unittest.mock import Mock

import pytest

from quorate.base import atomic_file, directories
from tests.power_cuts import assert_durable, read_file


def test_a_file_is_created_replaced_and_removed(tmp_path):
    def write(root):
        yield None
        atomic_file.create(root / "file", b"one", 0o600)
        yield b"one"
        atomic_file.write(root / "file", b"two", 0o600)
        yield b"two"
        atomic_file.remove(root / "file")
        yield None

    assert_durable("base/atomic_file.py", tmp_path, write, lambda root: read_file(root / "file"))


def test_a_new_directory_and_its_parents(tmp_path):
    def write(root):
        yield False
        directories.own(root / "a/b", 0o700)
        yield True

    assert_durable("base/directories.py", tmp_path, write, lambda root: (root / "a/b").is_dir())


@pytest.mark.parametrize("code", [errno.EINVAL, errno.EACCES])
def test_a_directory_is_made_where_none_can_be_flushed(tmp_path, monkeypatch, code):
    monkeypatch.setattr(os, "fsync", Mock(side_effect=OSError(code, os.strerror(code))))
    directories.make(tmp_path / "a/b", 0o700)
    assert (tmp_path / "a/b").is_dir()


@pytest.mark.parametrize(("flushes", "complaint"), [(False, "was acknowledged"), (True, "a cut after open")])
def test_a_write_in_place_breaks_the_contract(tmp_path, flushes, complaint):
    def write(root):
        (root / "file").write_bytes(b"old")
        yield b"old"
        with open(root / "file", "wb", buffering=0, opener=os.open) as file:
            file.write(b"new")
            if flushes:
                os.fsync(file.fileno())
        yield b"new"

    with pytest.raises(AssertionError, match=complaint):
        assert_durable("", tmp_path, write, lambda root: read_file(root / "file"))
