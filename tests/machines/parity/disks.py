"""Disks that can stall and fail: ext4 on loop devices, mounted only in the player's own mount namespace."""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path

SIZE_BYTES = 300 << 20
FIFREEZE = 0xC0045877


class Disk:
    """A new file system at `path`. Its loop device goes away with its last mount."""

    def __init__(self, path: Path) -> None:
        self.path, image = path, path.with_suffix(".img")
        path.mkdir()
        with image.open("wb") as file:
            file.truncate(SIZE_BYTES)
        subprocess.run(["mkfs.ext4", "-q", "-m", "0", "-e", "remount-ro", image], check=True)
        subprocess.run(["mount", "-o", "loop", image, path], check=True)
        image.unlink()
        # The descriptor makes sure that no other file system is ever frozen, whatever happens to the mount.
        self._descriptor = os.open(path, os.O_RDONLY)
        device = os.fstat(self._descriptor).st_dev
        self.device_number = f"{os.major(device)}:{os.minor(device)}"

    def close(self) -> None:
        os.close(self._descriptor)
        subprocess.run(["umount", "--lazy", self.path], check=True)

    def make_read_only(self) -> None:
        """Raise an I/O error, after which ext4 refuses all writes."""
        name = Path("/sys/dev/block", self.device_number).resolve().name
        Path("/sys/fs/ext4", name, "trigger_fs_error").write_text("parity test")

    @contextlib.contextmanager
    def freeze(self) -> Iterator[None]:
        """Stall all writes. A child thaws the disk when its input is closed, which happens even if this process dies."""
        argv = ["sh", "-c", f"read -r _; fsfreeze --unfreeze /proc/self/fd/{self._descriptor}"]
        with subprocess.Popen(argv, stdin=subprocess.PIPE, pass_fds=[self._descriptor], start_new_session=True) as thaw:
            fcntl.ioctl(self._descriptor, FIFREEZE, 0)
            yield
        if thaw.returncode:
            raise subprocess.CalledProcessError(thaw.returncode, argv)

    @contextlib.contextmanager
    def fill(self) -> Iterator[None]:
        with (self.path / "filler").open("wb") as filler:
            try:
                os.posix_fallocate(filler.fileno(), 0, SIZE_BYTES)
            except OSError as error:
                if error.errno != errno.ENOSPC:
                    raise
        yield
        (self.path / "filler").unlink()
