"""A disk that forgets what was not flushed, and the contract that every durable writer keeps on it.

The disk promises no more than fsync(2) does. Contents need a flush of their file, and a name needs a flush of its
directory. Unflushed names, unflushed contents, or both may also survive. The disk sees only calls of the module `os`,
and it does not tear a single write.
"""

from __future__ import annotations

import contextlib
import fcntl
import inspect
import itertools
import os
import stat
import tempfile
import threading
import traceback
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

Content = tuple[bytes, int, int]  # The data, the mode and the modification time.
Image = tuple[tuple[str, "Content | None"], ...]  # The paths on a disk, parents first. A directory has no content.

_FLUSHES = ("fsync", "fdatasync")
_WRITES = ("write", "pwrite")
_OTHER_CHANGES = ("open", "ftruncate", "replace", "rename", "link", "unlink", "mkdir", "rmdir")
_open = os.open


class ForgetfulDisk:
    """Follows what a power cut would leave of the tree at `root`. Use `mount` to get one."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.cuts: dict[Image, str] = {}  # What a cut could have left so far, with the call at which it could.
        self.flushing_files: set[str] = set()  # The source files that were on the stack at a flush.
        self._lock = threading.RLock()
        self._descriptors: dict[int, int] = {}  # By inode. They keep the numbers from being used again.
        self._names: dict[int, dict[str, int]] = {}
        self._contents: dict[int, Content] = {}
        self.flush_all()

    def flush_all(self) -> None:
        for path in (self.root, *self.root.rglob("*")):
            self._flush(self._pin(path))

    def list_images(self) -> list[Image]:
        """Return what a power cut could leave now. The first image has only what was flushed."""
        with self._lock:
            choices = itertools.product((False, True), repeat=2)
            return list(dict.fromkeys(tuple(self._walk(self._pin(self.root), "", *choice)) for choice in choices))

    def restore(self, image: Image) -> Path:
        """Return a new directory, beside the root, that holds an image."""
        directory = Path(tempfile.mkdtemp(dir=self.root.parent))
        for name, content in image:
            path = directory / name
            if content is None:
                path.mkdir(mode=0o700)
            else:
                data, mode, modified_at = content
                path.write_bytes(data)
                path.chmod(mode)
                os.utime(path, ns=(modified_at, modified_at))
        return directory

    def copy_flushed(self) -> Path:
        return self.restore(self.list_images()[0])

    def watch(self, name: str) -> Callable[..., Any]:
        """Return a replacement for a function of `os`, which notes what a cut before or after it would leave."""
        function = getattr(os, name)

        def call(target: Any, *arguments: Any, **options: Any) -> Any:
            path = Path(os.path.realpath(f"/proc/self/fd/{target}" if isinstance(target, int) else os.fsdecode(target)))
            if not path.is_relative_to(self.root):
                return None if name in _FLUSHES else function(target, *arguments, **options)
            with self._lock:
                self._note_cut(f"before {name} of {path.name}")
                result = None if name in _FLUSHES else function(target, *arguments, **options)
                if name in _FLUSHES or (name in _WRITES and fcntl.fcntl(target, fcntl.F_GETFL) & os.O_DSYNC):
                    self._flush(self._pin(f"/proc/self/fd/{target}"))
                    self.flushing_files.update(
                        frame.f_code.co_filename for frame, _ in traceback.walk_stack(inspect.currentframe())
                    )
                self._note_cut(f"after {name} of {path.name}")
                return result

        return call

    def close(self) -> None:
        for descriptor in self._descriptors.values():
            os.close(descriptor)

    def _note_cut(self, moment: str) -> None:
        for image in self.list_images():
            self.cuts.setdefault(image, moment)

    def _pin(self, path: Path | str, parent: int | None = None) -> int:
        inode = os.stat(path, dir_fd=parent).st_ino
        if inode not in self._descriptors:
            self._descriptors[inode] = _open(path, os.O_RDONLY, dir_fd=parent)
        return inode

    def _is_directory(self, inode: int) -> bool:
        return stat.S_ISDIR(os.fstat(self._descriptors[inode]).st_mode)

    def _read_names(self, inode: int) -> dict[str, int]:
        descriptor = self._descriptors[inode]
        return {name: self._pin(name, descriptor) for name in sorted(os.listdir(f"/proc/self/fd/{descriptor}"))}

    def _read_content(self, inode: int) -> Content:
        status = os.fstat(self._descriptors[inode])
        return os.pread(self._descriptors[inode], status.st_size, 0), stat.S_IMODE(status.st_mode), status.st_mtime_ns

    def _flush(self, inode: int) -> None:
        if self._is_directory(inode):
            self._names[inode] = self._read_names(inode)
        else:
            self._contents[inode] = self._read_content(inode)

    def _walk(
        self, directory: int, prefix: str, keeps_names: bool, keeps_contents: bool
    ) -> Iterator[tuple[str, Content | None]]:
        names = self._read_names(directory) if keeps_names else self._names.get(directory, {})
        for name, inode in names.items():
            if self._is_directory(inode):
                yield prefix + name, None
                yield from self._walk(inode, f"{prefix}{name}/", keeps_names, keeps_contents)
            elif keeps_contents:
                yield prefix + name, self._read_content(inode)
            else:
                yield prefix + name, self._contents.get(inode, (b"", 0o600, 0))


@contextlib.contextmanager
def mount(tmp_path: Path) -> Iterator[ForgetfulDisk]:
    """Yield an empty disk below `tmp_path`."""
    root = tmp_path.resolve() / "disk"
    root.mkdir()
    with contextlib.closing(ForgetfulDisk(root)) as disk, pytest.MonkeyPatch.context() as patch:
        for name in (*_FLUSHES, *_WRITES, *_OTHER_CHANGES):
            patch.setattr(os, name, disk.watch(name))
        yield disk


class _Killed(BaseException):
    """Ends a writer without running its handlers for disk errors."""


@contextlib.contextmanager
def kill_at_flush(number: int) -> Iterator[None]:
    """End the block just before its flush with this number, counted from 1, as if the process were killed there."""
    numbers, fsync = itertools.count(1), os.fsync

    def flush(descriptor: int) -> None:
        if next(numbers) == number:
            raise _Killed
        fsync(descriptor)

    with pytest.MonkeyPatch.context() as patch, pytest.raises(_Killed):
        for name in _FLUSHES:
            patch.setattr(os, name, flush)
        yield


def assert_durable(
    source: str,
    tmp_path: Path,
    write: Callable[[Path], Iterator[object]],
    read: Callable[[Path], object],
    *,
    interim: tuple[object, ...] = (),
) -> None:
    """Assert that each acknowledged state survives a power cut, and that an earlier cut leaves it or the one before.

    `write` first prepares the directory and yields the initial state, which counts as flushed. It then yields the
    expected state after each acknowledgement. `read` returns the state of a directory. `source` is the file under test,
    below src/quorate. `interim` lists other states that an interrupted write may leave.
    """
    with mount(tmp_path) as disk:
        states = write(disk.root)
        old_state = next(states)
        disk.flush_all()
        disk.cuts.clear()
        disk.flushing_files.clear()
        for new_state in states:
            for image in disk.list_images():
                state = read(disk.restore(image))
                assert state == new_state, f"{new_state!r} was acknowledged, but a cut leaves {state!r}"
                disk.cuts.pop(image, None)
            for image, moment in disk.cuts.items():
                state = read(disk.restore(image))
                assert state in (old_state, new_state, *interim), f"a cut {moment} leaves {state!r}"
            disk.cuts.clear()
            old_state = new_state
        assert any(file.endswith(f"quorate/{source}") for file in disk.flushing_files), f"{source} flushed nothing"


def read_file(path: Path) -> bytes | None:
    return path.read_bytes() if path.exists() else None
