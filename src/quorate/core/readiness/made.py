"""What a service or the machine makes while it works: it is on one node and not on the other, and nothing is wrong."""

from __future__ import annotations

_AT_RUNTIME = ("/run/", "/var/run/", "/var/lock/", "/var/cache/", "/var/spool/", "/var/log/", "/tmp/", "/var/tmp/")
_VOLATILE = ("/run/", "/var/run/", "/var/lock/", "/tmp/", "/var/tmp/")
_ENDS = (".pid", ".sock", ".socket", ".log", ".lock", ".state", ".err", ".rdb", ".aof")


def is_made(path: str, kind: str) -> bool:
    """Whether a service or the machine makes this path while it works. Of folders, only those count that do not outlive a boot."""
    if kind == "folder":
        return path.startswith(_VOLATILE)
    return kind in ("socket", "pipe") or path.startswith(_AT_RUNTIME) or path.endswith(_ENDS)
