"""Confinement by SELinux or AppArmor: the names that the processes, the policies and `quorate doctor` share.

The policies are in share/quorate/confinement. Each process enters its own confinement (`host/process/confinement`), and
`tools/confinement` inspects it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal

import msgspec

APPARMOR, SELINUX = "AppArmor", "SELinux"
# The confined processes: the membership daemon ("engine"), the web console, the HTTP service that receives operators'
# answers to alerts, the etcd gateway, and two tie-breakers (the lock service and the witness). `ps` shows them as
# quorate-ROLE.
CONFINED_ROLES = ("engine", "console", "answers", "etcd", "arbiter", "witness")
OFF_FILE = "/etc/quorate/unconfined"  # While this file exists, no process enters its confinement.
# The name of the forked process that tests a policy first. Its denials are harmless.
TRIAL_NAME = "quorate-probe"
NOTE_NAME = "quorate-unconfined"  # The name of the in-memory file in which a process stores its `Unconfined`.
SELINUX_ENFORCE = "/sys/fs/selinux/enforce"
_APPARMOR_ENABLED = "/sys/module/apparmor/parameters/enabled"

PathUse = Literal["read", "code", "log", "device", "run", "state", "store"]


class Need(msgspec.Struct, frozen=True):
    """A path that a process needs, and how it uses it. The policy must allow that access.

    `read` is a file to read, `code` a Python module, `log` a log file, and `device` a serial line. `run` and `state`
    are a node's run and state directories. `store` is the data directory of the lock service or the witness.
    """

    use: PathUse
    path: str
    descriptor: int | None = None  # The descriptor, if the path is already open.


class Unconfined(msgspec.Struct, frozen=True):
    """Why a process is not confined.

    "off": `OFF_FILE` exists. "container": it runs in a container. "not-loaded": the policy is not loaded. "need": the
    policy would deny an access that the process needs. "failed": entering the confinement failed.
    """

    why: Literal["off", "container", "not-loaded", "need", "failed"]
    need: Need | None = None  # The access that the policy would deny.
    error: str = ""  # The system's error message.


def active(read_file: Callable[[str], str]) -> str:
    """Return the security module that this kernel uses, or "" for none. `read_file` returns the text of a file, or ""
    if it is missing.
    """
    if read_file(SELINUX_ENFORCE):
        return SELINUX
    return APPARMOR if read_file(_APPARMOR_ENABLED).strip() == "Y" else ""


def name_of(module: str, role: str) -> str:
    """Return the AppArmor profile or the SELinux type of a role."""
    return f"quorate-{role}" if module == APPARMOR else f"quorate_{role}_t"


def label_files(module: str, pid: int | str) -> tuple[str, ...]:
    """Return the files that may hold a process's label; the first that exists counts. AppArmor has had its own file
    since Linux 5.8.
    """
    generic_file = f"/proc/{pid}/attr/current"
    return (f"/proc/{pid}/attr/apparmor/current", generic_file) if module == APPARMOR else (generic_file,)
