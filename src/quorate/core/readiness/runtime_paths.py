"""Recognizes the paths that a service or the system creates at run time. They may exist on one node and not on another."""

from __future__ import annotations

import re

_RUNTIME_DIRECTORIES = (
    "/run/",
    "/var/run/",
    "/var/lock/",
    "/var/cache/",
    "/var/spool/",
    "/var/log/",
    "/tmp/",
    "/var/tmp/",
)
_VOLATILE_DIRECTORIES = ("/run/", "/var/run/", "/var/lock/", "/tmp/", "/var/tmp/")
_RUNTIME_SUFFIXES = (".pid", ".sock", ".socket", ".log", ".lock", ".state", ".err", ".rdb", ".aof", ".leases")
_OUTPUT_WORDS = frozenset(
    "log logs out err pid pids pidfile lock sock socket cache tmp temp run state status stats".split()
)


def has_runtime_name(path: str) -> bool:
    return path.endswith(_RUNTIME_SUFFIXES)


def is_temporary_directory(path: str) -> bool:
    """Return whether a directory holds logs, caches and the like, which a service does not need to start."""
    return f"{path}/".startswith(_RUNTIME_DIRECTORIES)


def is_created_at_runtime(path: str, kind: str) -> bool:
    """Return whether a service or the system creates this path at run time. A directory counts only if it does not
    survive a reboot.
    """
    if kind == "folder":
        return path.startswith(_VOLATILE_DIRECTORIES)
    return kind in ("socket", "pipe") or path.startswith(_RUNTIME_DIRECTORIES) or path.endswith(_RUNTIME_SUFFIXES)


def may_be_left_over(path: str) -> bool:
    """Return whether a word in a path, as in `logs/access` or `error_log.1`, suggests that an earlier run wrote it."""
    return not _OUTPUT_WORDS.isdisjoint(re.split(r"[/._-]", path.lower()))
