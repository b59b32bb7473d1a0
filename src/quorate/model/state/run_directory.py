"""The thresholds at which the run directory counts as full, and the node attribute in which a node reports that."""

from __future__ import annotations

RUN_DIRECTORY_FULL = "#run-directory-full"  # its value is the directory
FREE_BYTES_MIN = 16 * 1024 * 1024  # with less in /run, systemd refuses to reload its units
FREE_INODES_MIN = 100


def is_nearly_full(free_bytes: int, total_bytes: int, free_inodes: int, total_inodes: int) -> bool:
    """Return whether a file system is about to run out of space or inodes.

    For a small file system, as in a container, the thresholds are lowered to a tenth of its size. A total of 0 means
    that there is no limit.
    """
    return free_bytes < min(FREE_BYTES_MIN, total_bytes // 10) or free_inodes < min(FREE_INODES_MIN, total_inodes // 10)
