"""Lets an ordinary user run a lab (a test cluster in Linux namespaces) without sudo.

The command re-executes itself in a user namespace, in which the user is root. That is enough, because the lab's nodes
are namespaces too.

All labs of a user share one user namespace, because a node cannot be entered from outside that namespace.
"""

from __future__ import annotations

import contextlib
import glob
import json
import os
import pwd
import shlex
import shutil
import signal
import socket
import stat
import struct
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator

# The options of `unshare`. `--map-auto` maps the range from /etc/subuid, so that the nodes can have users other than
# root.
UNSHARE_OPTIONS = ("--user", "--map-root-user", "--map-auto")
# In the namespace the host's directories appear to belong to nobody, so this variable passes their owners in.
OWNERS_VARIABLE = "QUORATE_LABORATORY_OWNERS"
COPIED_DIRECTORY_GLOBS = (
    "/run/*",
    "/var/lib/*",
    "/var/lib/*/*",
    "/var/log/*",
    "/var/log/*/*",
)  # The directories that a new node starts with.
# Each file, with the usermod option that extends it.
SUBID_FILES = {"/etc/subuid": "--add-subuids", "/etc/subgid": "--add-subgids"}
_FIRST_ID, _RANGE_SIZE = 100_000, 65_536  # As useradd allocates them.
RUN_AS_ROOT_ADVICE = "Type the same as root (sudo)."  # The advice at the end of each error message.


def enter_user_namespace(control_sockets: Iterable[str]) -> str | None:
    """Re-execute this command as root in the user namespace.

    Return None if this process is root already, or a sentence with the reason if the namespace is not available.
    `control_sockets` are the control sockets of the labs that this user has left running.
    """
    if os.geteuid() == 0:
        return None
    if problem := _namespace_problem():
        return problem
    os.environ[OWNERS_VARIABLE] = json.dumps(dict(_directory_owners()))
    keeper_pid = next(filter(None, map(_keeper_pid, control_sockets)), 0)
    launcher = ["nsenter", "--target", str(keeper_pid), "--user"] if keeper_pid else ["unshare", *UNSHARE_OPTIONS]
    os.execvp(launcher[0], [*launcher, "--", *sys.orig_argv])


def host_directory_owners() -> dict[str, tuple[int, int]]:
    """Return the uid and gid of the host's directories, which a process in the user namespace cannot see for itself."""
    return {path: (user, group) for path, (user, group) in json.loads(os.environ.get(OWNERS_VARIABLE, "{}")).items()}


def _directory_owners() -> Iterator[tuple[str, tuple[int, int]]]:
    for path in (path for pattern in COPIED_DIRECTORY_GLOBS for path in glob.iglob(pattern)):
        with contextlib.suppress(OSError):  # It has been removed.
            info = os.lstat(path)
            if stat.S_ISDIR(info.st_mode) and (info.st_uid or info.st_gid):
                yield path, (info.st_uid, info.st_gid)


def _namespace_problem() -> str | None:
    """Return why this user cannot create the user namespace, or None if they can."""
    if shutil.which("unshare") is None or shutil.which("newuidmap") is None:
        return (
            "Without root, the lab needs the commands unshare and newuidmap: "
            f"apt-get install util-linux uidmap. {RUN_AS_ROOT_ADVICE}"
        )
    with tempfile.TemporaryFile(
        "w+"
    ) as output:  # Not a pipe: a refused `unshare` leaves a child that would keep it open forever.
        probe = subprocess.Popen(
            ["unshare", *UNSHARE_OPTIONS, "--net", "true"], stdout=output, stderr=output, start_new_session=True
        )
        code = probe.wait()
        with contextlib.suppress(ProcessLookupError):
            os.killpg(probe.pid, signal.SIGKILL)
        output.seek(0)
        last_line = output.read().strip().splitlines()[-1:] or [f"exit code {code}"]
    if code and (range_message := _missing_range_message()):
        return range_message
    if code:
        return (
            "The lab needs root, or a system that lets users have namespaces. "
            f"This one does not ({last_line[0]}). {RUN_AS_ROOT_ADVICE}"
        )
    return None


def _missing_range_message() -> str | None:
    """Return a message if this user has no subordinate ids (subuid(5)). The range that it suggests lies above all
    allocated ones.
    """
    try:
        name = pwd.getpwuid(os.getuid()).pw_name
    except KeyError:
        return None
    rows = {file: _read_ranges(file) for file in SUBID_FILES}
    files_without_range = [
        file for file, entries in rows.items() if not any(owner in (name, str(os.getuid())) for owner, _, _ in entries)
    ]
    if not files_without_range:
        return None
    first_id = max((_FIRST_ID, *(int(begin) + int(count) for entries in rows.values() for _, begin, count in entries)))
    options = " ".join(f"{SUBID_FILES[file]} {first_id}-{first_id + _RANGE_SIZE - 1}" for file in files_without_range)
    return (
        f"Without root, the lab needs subordinate ids, and {name} has none in {' and '.join(files_without_range)}: "
        f"sudo usermod {options} {shlex.quote(name)}. Or: {RUN_AS_ROOT_ADVICE[0].lower()}{RUN_AS_ROOT_ADVICE[1:]}"
    )


def _read_ranges(file: str) -> list[list[str]]:
    try:
        with open(file, errors="replace") as lines:
            rows = [line.strip().split(":") for line in lines]
    except OSError:
        return []
    return [row for row in rows if len(row) == 3 and row[1].isdecimal() and row[2].isdecimal()]


def _keeper_pid(control_socket: str) -> int:
    """Return the PID of the lab's supervisor that listens on this control socket, or 0 if it has exited."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        try:
            probe.connect(control_socket)
        except OSError:
            return 0
        pid: int = struct.unpack("3i", probe.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i")))[
            0
        ]
        return pid
