"""Fake the disks and network ports of a storage controller with files."""

from __future__ import annotations

from pathlib import Path


class Machine:
    """A file tree that presents disks as /dev and sysfs do."""

    def __init__(self, root: Path) -> None:
        self.root = root
        (root / "dev/disk/by-id").mkdir(parents=True)
        (root / "sys/class/net/san1").mkdir(parents=True)

    def disk(self, kernel: str, *names: str, size: int = 100 << 30, sector: int = 512) -> None:
        (self.root / "dev" / kernel).touch()
        for name in names:
            (self.root / f"dev/disk/by-id/{name}").symlink_to(f"../../{kernel}")
        about = self.root / f"sys/class/block/{kernel}"
        (about / "queue").mkdir(parents=True)
        (about / "queue/logical_block_size").write_text(f"{sector}\n")
        (about / "size").write_text(f"{size // 512}\n")
