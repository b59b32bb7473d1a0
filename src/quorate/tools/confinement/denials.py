"""What SELinux or AppArmor has denied quorate's processes, from the audit log, or from the journal where no audit daemon runs."""

from __future__ import annotations

import os
import re
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path

import msgspec

from quorate.model import confinement

AUDIT_LOG = Path("/var/log/audit/audit.log")
JOURNAL = ("journalctl", "--quiet", "--boot", "--output=short-unix", "--lines=5000", "_TRANSPORT=audit", "_TRANSPORT=kernel")
_TAIL_BYTES = 4 * 1024 * 1024
_SECONDS = 5
_FIELD = re.compile(r'\b(\w+)=("[^"]*"|\S+)')
_TIME = re.compile(r"audit\((\d+\.\d+):"), re.compile(r"^(\d+\.\d+) ")
_RIGHTS = re.compile(r"avc: +denied +\{ ([^}]*) \}")
_OF_SELINUX, _OF_APPARMOR = re.compile(r":quorate_([a-z]+)_t\b"), re.compile(r"\bquorate-([a-z]+)")


class Denial(msgspec.Struct, frozen=True):
    """An access that SELinux or AppArmor has denied. `at`: wall seconds. `what`: the access and its object, in the kernel's words."""

    role: str
    at: float
    what: str


def recent(log: Path = AUDIT_LOG) -> list[Denial]:
    """The oldest first. Empty for a user who may read neither."""
    return sorted(parse([*_tail(log), *_journal()]), key=lambda denial: denial.at)


def parse(lines: Iterable[str]) -> Iterator[Denial]:
    """The denials in lines of a log, without what was only logged, and without the denials of trials."""
    for line in lines:
        if "quorate" not in line:
            continue
        fields = {name: _value(name, value) for name, value in _FIELD.findall(line)}
        at = next(filter(None, (each.search(line) for each in _TIME)), None)
        target = fields.get("path") or fields.get("name") or ""
        if (rights := _RIGHTS.search(line)) and fields.get("permissive") != "1":
            role = _OF_SELINUX.search(fields.get("scontext", ""))
            words = [rights[1], fields.get("tclass", ""), target, f"({':'.join(fields.get('tcontext', '').split(':')[2:3])})"]
        elif fields.get("apparmor") == "DENIED":
            role = _OF_APPARMOR.search(fields.get("profile", ""))
            words = [fields.get("operation", ""), target or fields.get("capname") or fields.get("family", "")]
        else:
            continue
        if at and role and role[1] in confinement.ROLES and fields.get("comm") != confinement.TRIAL_NAME:
            yield Denial(role[1], float(at[1]), " ".join(filter(None, words)))


def _value(name: str, value: str) -> str:
    """The kernel writes a name with spaces or other special characters in hexadecimal, without quotes."""
    if name in ("name", "path", "comm") and re.fullmatch(r"(?:[0-9A-F]{2})+", value):
        return "".join(each if each.isprintable() else "?" for each in bytes.fromhex(value).decode(errors="replace"))
    return value.strip('"')


def _tail(log: Path) -> list[str]:
    try:
        with open(log, "rb") as file:
            file.seek(max(0, file.seek(0, os.SEEK_END) - _TAIL_BYTES))
            return file.read().decode(errors="replace").split("\n")
    except OSError:
        return []


def _journal() -> list[str]:
    try:
        done = subprocess.run(JOURNAL, capture_output=True, timeout=_SECONDS, check=False, stdin=subprocess.DEVNULL)
    except (OSError, subprocess.TimeoutExpired):
        return []
    return done.stdout.decode(errors="replace").split("\n")
