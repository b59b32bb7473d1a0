"""The processes of this machine that should be confined, and whether they are, as /proc tells."""

from __future__ import annotations

import os
import time
from pathlib import Path

import msgspec

from quorate.model import confinement
from quorate.model.confinement import APPARMOR, Unconfined

ROOT = Path("/")
_NOTE_BYTES_MAX = 16 * 1024
_ROLES = {f"quorate-{role}": role for role in confinement.ROLES}


class Process(msgspec.Struct, frozen=True, kw_only=True):
    """A running process and its confinement. `began`: wall seconds. `is_enforced`: denials are not only logged. `outside`: why it is not
    confined; None: it does not say."""

    role: str
    id: int
    began: float
    label: str
    is_confined: bool
    is_enforced: bool
    outside: Unconfined | None = None


def text_of(path: str, root: Path = ROOT) -> str:
    """The text of a file; "" where it cannot be read."""
    try:
        return (root / path.lstrip("/")).read_text(errors="replace")
    except OSError:
        return ""


def module(root: Path = ROOT) -> str:
    return confinement.active(lambda path: text_of(path, root))


def running(active: str, root: Path = ROOT) -> list[Process]:
    """The running processes, of each role the oldest: the console has forks. Not those of containers and test clusters."""
    found = (_process(active, int(name), root) for name in os.listdir(root / "proc") if name.isdecimal())
    oldest = {each.role: each for each in sorted(filter(None, found), key=lambda each: (-each.began, -each.id))}
    return [oldest[role] for role in confinement.ROLES if role in oldest]


def _process(active: str, number: int, root: Path) -> Process | None:
    role = _ROLES.get(text_of(f"/proc/{number}/comm", root).strip())
    if role is None:
        return None
    words = text_of(f"/proc/{number}/cmdline", root).split("\0")
    if "quorate.host.engine.corosync" in words or (role in ("arbiter", "witness") and "run" not in words):
        return None  # Corosync has the network; a command such as `check`
    numbers = next((line.split()[1:] for line in text_of(f"/proc/{number}/status", root).splitlines() if line.startswith("NSpid:")), [])
    fields = text_of(f"/proc/{number}/stat", root).rpartition(")")[2].split()
    if len(numbers) > 1 or len(fields) < 20 or fields[0] == "Z":
        return None
    age = time.clock_gettime(time.CLOCK_BOOTTIME) - int(fields[19]) / os.sysconf("SC_CLK_TCK")  # proc_pid_stat(5): starttime
    label = next(filter(None, (text_of(file, root) for file in confinement.label_files(active, number))), "").strip("\0\n")
    if not label:
        return None  # it has ended, or this user may not look
    is_enforced = "(complain)" not in label if active == APPARMOR else text_of(confinement.SELINUX_ENFORCE, root).strip() == "1"
    return Process(
        role=role, id=number, began=time.time() - age, label=label, is_confined=confinement.name_of(active, role) in label,
        is_enforced=is_enforced, outside=_note(root / f"proc/{number}/fd"),
    )  # fmt: skip


def _note(descriptors: Path) -> Unconfined | None:
    """The note in which a process says why it is not confined. Only root may look."""
    try:
        names = list(descriptors.iterdir())
    except OSError:
        return None
    for each in names:
        try:
            if os.path.basename(os.readlink(each)).startswith(f"memfd:{confinement.NOTE_NAME}"):
                with open(os.open(each, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
                    return msgspec.json.decode(file.read(_NOTE_BYTES_MAX) or b"", type=Unconfined)
        except (OSError, msgspec.DecodeError):
            continue  # it was closed meanwhile, or is of another release
    return None
