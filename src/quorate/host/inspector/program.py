"""Inspects the file systems, log files and ports of a service that has failed, and prints one line of JSON for each.

This is a separate program, because it may hang on a dead disk, and because the Filesystem agent kills whatever has a
file open on its mount. It uses only the standard library. In `host/agents/failures`, `targets` describes its input,
and `findings` its output.
"""

from __future__ import annotations

import contextlib
import json
import os
import re
import sys

from . import service_log

IN_USE = re.compile(r"(?i)already in use|address in use|EADDRINUSE")
_PORT = re.compile(r"(?i)(?:\bport:? ?|(?:\.\d+|[\]*:]|localhost):)(\d{1,5})\b")
_LOG_LINES_MAX = 5


def main() -> None:
    targets = json.load(sys.stdin)
    for path in targets["paths"]:
        with contextlib.suppress(OSError):  # There is then no fact about this path.
            _inspect_file_system(path)
    errors = targets["agent_errors"]
    for path in targets["log_files"]:
        if lines := service_log.find_errors(path, targets["since"])[:_LOG_LINES_MAX]:
            _print_finding("log", path=path, lines=lines)
            errors = "\n".join((errors, *lines))
    named_ports = set(map(int, _PORT.findall(errors))) if IN_USE.search(errors) else set[int]()
    if ports := named_ports or targets["ports"]:
        from .listeners import find_listeners  # Its imports would double the time of most inspections.

        for listener in find_listeners(ports):
            _print_finding("listener", **listener)


def _inspect_file_system(path: str) -> None:
    mount_point = real_path = os.path.realpath(path)
    if os.path.isfile(real_path) and os.access(real_path, os.X_OK):
        return  # A service does not write to its programs.
    while not os.path.ismount(mount_point):
        mount_point = os.path.dirname(mount_point)
    usage = os.statvfs(mount_point)
    _print_finding(
        "file-system",
        path=path,
        mount_point=mount_point,
        is_mount_point=mount_point == real_path,
        total_bytes=usage.f_blocks * usage.f_frsize,
        free_bytes=usage.f_bavail * usage.f_frsize,
        lacks_inodes=usage.f_files > 0 and usage.f_favail == 0,
        is_read_only=bool(usage.f_flag & os.ST_RDONLY),
    )


def _print_finding(kind: str, **fields: object) -> None:
    print(json.dumps({"type": kind, **fields}), flush=True)
