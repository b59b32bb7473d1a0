"""Finds quorate processes that SELinux or AppArmor does not confine, and accesses that were denied.

`quorate doctor` and `quorate confinement` show these problems, each with the commands that fix it. A *role* is a kind
of quorate process that has its own SELinux domain or AppArmor profile, such as "console".
"""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

import msgspec

from quorate.base import kernel, optional_files
from quorate.base.process_stat import read_stat
from quorate.diagnosis.doctor import MachineProblem
from quorate.model.access import confinement
from quorate.model.access.confinement import APPARMOR, Need, Unconfined
from quorate.model.encoding.untrusted import decode_json
from quorate.model.sentences import LocalizedText, say, with_remedy

ROOT = Path("/")
_REASON_BYTES_MAX = 16 * 1024
_ROLE_BY_PROCESS_NAME = {f"quorate-{role}": role for role in confinement.CONFINED_ROLES}


class ConfinedProcess(msgspec.Struct, frozen=True, kw_only=True):
    """A running process and its confinement."""

    role: str
    pid: int
    started_at: float  # The start time, in seconds since the epoch.
    label: str  # Its SELinux context or AppArmor profile.
    is_confined: bool
    is_enforced: bool  # Violations are denied, not only logged.
    unconfined_reason: Unconfined | None = None  # Why it is not confined; None if the process gives no reason.


def read_text_or_empty(path: str, root: Path = ROOT) -> str:
    """Return the text of a file, or "" if it cannot be read."""
    return optional_files.read_text_or_empty(root / path.lstrip("/"))


def active_security_module(root: Path = ROOT) -> str:
    """Return the security module that the kernel uses (SELinux or AppArmor), or ""."""
    return confinement.active(lambda path: read_text_or_empty(path, root))


def running_processes(security_module: str, root: Path = ROOT) -> list[ConfinedProcess]:
    """Return the main process of each role: the oldest one, since a process may fork workers.

    Processes in containers and test clusters are left out.
    """
    processes = (
        _describe_process(security_module, int(name), root) for name in os.listdir(root / "proc") if name.isdecimal()
    )
    oldest_by_role = {
        process.role: process
        for process in sorted(filter(None, processes), key=lambda process: (-process.started_at, -process.pid))
    }
    return [oldest_by_role[role] for role in confinement.CONFINED_ROLES if role in oldest_by_role]


def _describe_process(security_module: str, pid: int, root: Path) -> ConfinedProcess | None:
    """Describe the process with this PID, or return None if it is not one that should be confined."""
    role = _ROLE_BY_PROCESS_NAME.get(read_text_or_empty(f"/proc/{pid}/comm", root).strip())
    if role is None:
        return None
    argv = read_text_or_empty(f"/proc/{pid}/cmdline", root).split("\0")
    if "quorate.host.engine.corosync" in argv or (role in ("arbiter", "witness") and "run" not in argv):
        return None  # neither the Corosync adapter nor a one-off command such as `check` is confined
    status = kernel.split_lines(read_text_or_empty(f"/proc/{pid}/status", root))
    namespace_pids = next((line.split()[1:] for line in status if line.startswith("NSpid:")), [])
    stat = read_stat(pid, str(root / "proc"))
    if len(namespace_pids) > 1 or stat is None or stat.state == "Z":
        return None
    age = time.clock_gettime(time.CLOCK_BOOTTIME) - stat.start_ticks / os.sysconf("SC_CLK_TCK")
    label = next(
        filter(None, (read_text_or_empty(file, root) for file in confinement.label_files(security_module, pid))), ""
    ).strip("\0\n")
    if not label:
        return None  # the process has exited, or this user may not inspect it
    is_enforced = (
        "(complain)" not in label
        if security_module == APPARMOR
        else read_text_or_empty(confinement.SELINUX_ENFORCE, root).strip() == "1"
    )
    return ConfinedProcess(
        role=role,
        pid=pid,
        started_at=time.time() - age,
        label=label,
        is_confined=confinement.name_of(security_module, role) in label,
        is_enforced=is_enforced,
        unconfined_reason=_read_unconfined_reason(root / f"proc/{pid}/fd"),
    )


def _read_unconfined_reason(fd_directory: Path) -> Unconfined | None:
    """Read the memfd in which a process records why it is not confined. Only root can read it."""
    try:
        fd_paths = list(fd_directory.iterdir())
    except OSError:
        return None
    for descriptor in fd_paths:
        try:
            if os.path.basename(os.readlink(descriptor)).startswith(f"memfd:{confinement.NOTE_NAME}"):
                with open(os.open(descriptor, os.O_RDONLY | os.O_NONBLOCK), "rb") as file:
                    return decode_json(file.read(_REASON_BYTES_MAX) or b"", Unconfined)
        except (OSError, msgspec.DecodeError):
            continue  # it was closed in the meantime, or another release wrote it
    return None


# The accesses that SELinux or AppArmor denied to quorate's processes. They come from the audit log, or from the journal
# if no audit daemon runs.


AUDIT_LOG = Path("/var/log/audit/audit.log")
JOURNAL_COMMAND = (
    "journalctl",
    "--quiet",
    "--boot",
    "--output=short-unix",
    "--lines=5000",
    "_TRANSPORT=audit",
    "_TRANSPORT=kernel",
)
_TAIL_BYTES = 4 * 1024 * 1024
_JOURNAL_TIMEOUT_SECONDS = 5
_FIELD = re.compile(r'\b(\w+)=("[^"]*"|\S+)')
# the time in a line of the audit log, and in a line of the journal
_TIME_PATTERNS = re.compile(r"audit\((\d+\.\d+):"), re.compile(r"^(\d+\.\d+) ")
_DENIED_PERMISSIONS = re.compile(r"avc: +denied +\{ ([^{}]*) \}")
_SELINUX_ROLE, _APPARMOR_ROLE = re.compile(r":quorate_([a-z]+)_t\b"), re.compile(r"\bquorate-([a-z]+)")


class Denial(msgspec.Struct, frozen=True):
    """An access that SELinux or AppArmor denied."""

    role: str
    at: float  # Seconds since the epoch.
    access: str  # The access and its object, as the kernel logged them.


def _recent_denials(log: Path = AUDIT_LOG) -> list[Denial]:
    """Return the logged denials, oldest first. The list is empty for a user who can read neither the audit log nor the
    journal.
    """
    return sorted(parse_denials([*_read_log_tail(log), *_read_journal()]), key=lambda denial: denial.at)


def parse_denials(lines: Iterable[str]) -> Iterator[Denial]:
    """Yield the denials in log lines.

    Violations that were only logged are skipped. So are the denials of the short-lived child with which a process tests
    the policy before it confines itself.
    """
    for line in lines:
        if "quorate" not in line:
            continue
        fields = {name: _decode_field(name, value) for name, value in _FIELD.findall(line)}
        time_match = next(filter(None, (pattern.search(line) for pattern in _TIME_PATTERNS)), None)
        target = fields.get("path") or fields.get("name") or ""
        if (permissions := _DENIED_PERMISSIONS.search(line)) and fields.get("permissive") != "1":
            role_match = _SELINUX_ROLE.search(fields.get("scontext", ""))
            parts = [
                permissions[1],
                fields.get("tclass", ""),
                target,
                f"({':'.join(fields.get('tcontext', '').split(':')[2:3])})",
            ]
        elif fields.get("apparmor") == "DENIED":
            role_match = _APPARMOR_ROLE.search(fields.get("profile", ""))
            parts = [fields.get("operation", ""), target or fields.get("capname") or fields.get("family", "")]
        else:
            continue
        if (
            time_match
            and role_match
            and role_match[1] in confinement.CONFINED_ROLES
            and fields.get("comm") != confinement.TRIAL_NAME
        ):
            yield Denial(role_match[1], float(time_match[1]), " ".join(filter(None, parts)))


def _decode_field(name: str, value: str) -> str:
    """Decode an audit field. The kernel writes a name that has spaces or other special characters in hexadecimal,
    without quotes.
    """
    if name in ("name", "path", "comm") and re.fullmatch(r"(?:[0-9A-F]{2})+", value):
        return "".join(char if char.isprintable() else "?" for char in bytes.fromhex(value).decode(errors="replace"))
    return value.strip('"')


def _read_log_tail(log: Path) -> list[str]:
    try:
        with open(log, "rb") as file:
            file.seek(max(0, file.seek(0, os.SEEK_END) - _TAIL_BYTES))
            return file.read().decode(errors="replace").split("\n")
    except OSError:
        return []


def _read_journal() -> list[str]:
    try:
        result = subprocess.run(
            JOURNAL_COMMAND,
            capture_output=True,
            timeout=_JOURNAL_TIMEOUT_SECONDS,
            check=False,
            stdin=subprocess.DEVNULL,
        )
    except (OSError, subprocess.TimeoutExpired):
        return []
    return result.stdout.decode(errors="replace").split("\n")


UNCONFINED, DENIED = "unconfined", "denied"
DENIAL_MAX_AGE_SECONDS = 24 * 3600
ENABLE_COMMAND = "quorate confinement on"
_LOCAL_PROFILE = "/etc/apparmor.d/local/quorate"
_DIRECTORY_USES = ("run", "state", "store")
# A `Need` is a path that a process must access, and `Need.use` says what for. These tables give the AppArmor
# permissions and the SELinux type for each use.
_APPARMOR_PERMISSIONS = {"read": "r", "log": "w", "device": "rwk"}
_SELINUX_TYPES = {"read": "etc_t", "code": "lib_t", "log": "var_log_t", "device": "tty_device_t"}
_SHOW_DENIALS_COMMANDS = {
    APPARMOR: "grep -hs 'DENIED.*quorate-' /var/log/audit/audit.log; journalctl -b -g 'DENIED.*quorate-'",
    confinement.SELINUX: "ausearch -m avc -ts today -i | grep quorate_",
}


def confinement_problems() -> list[MachineProblem]:
    """Return the confinement problems of this machine. There are none if its kernel has neither SELinux nor AppArmor."""
    security_module = active_security_module()
    processes = running_processes(security_module) if security_module else []
    return list(
        check_processes(
            security_module, processes, _recent_denials() if any(process.is_confined for process in processes) else ()
        )
    )


def check_processes(
    security_module: str, processes: Sequence[ConfinedProcess], denials: Sequence[Denial]
) -> Iterator[MachineProblem]:
    """Yield a problem for processes that are not confined or were denied something.

    A denial is reported for one day, or until the process is replaced.
    """
    roles_by_diagnosis: dict[tuple[LocalizedText, LocalizedText, tuple[str, ...]], list[str]] = {}
    for process in processes:
        if not process.is_confined and (diagnosis := _diagnose_unconfined(security_module, process)) is not None:
            roles_by_diagnosis.setdefault(diagnosis, []).append(process.role)
    for (reason, remedy, commands), roles in roles_by_diagnosis.items():
        description = say(
            "confinement.outside", module=security_module, names=tuple(f"quorate-{role}" for role in roles), why=reason
        )
        restart_commands = dict.fromkeys(_restart_command(role) for role in roles)
        yield MachineProblem(
            code=UNCONFINED,
            place=security_module,
            localized_message=with_remedy(description, remedy),
            lines=(*commands, *restart_commands),
            is_fatal=False,
        )
    for process in processes:
        since = max(process.started_at, time.time() - DENIAL_MAX_AGE_SECONDS)
        if own_denials := [denial for denial in denials if denial.role == process.role and denial.at >= since]:
            description = say(
                "confinement.denied",
                module=security_module,
                name=f"quorate-{process.role}",
                access=own_denials[-1].access,
            )
            message = with_remedy(description, say("confinement.see-denials"))
            yield MachineProblem(
                code=DENIED,
                place=security_module,
                localized_message=message,
                lines=(_SHOW_DENIALS_COMMANDS[security_module],),
                is_fatal=False,
            )


def _restart_command(role: str) -> str:
    # The two tie-breaker servers run as systemd units of their own.
    return f"systemctl restart quorate-{role}" if role in ("arbiter", "witness") else "quorate reload"


def _diagnose_unconfined(
    security_module: str, process: ConfinedProcess
) -> tuple[LocalizedText, LocalizedText, tuple[str, ...]] | None:
    """Return why a process is not confined, the remedy, and the commands for it. Return None for a process in a
    container.
    """
    reason = process.unconfined_reason
    if reason is not None and reason.why == "container":
        return None
    if os.path.exists(confinement.OFF_FILE):
        return say("confinement.is-off"), say("confinement.switch-on"), (ENABLE_COMMAND,)
    if reason is None or reason.why in ("off", "not-loaded"):
        return say("confinement.not-loaded"), say("confinement.load"), (ENABLE_COMMAND,)
    if reason.need is None:
        return reason.error, say("confinement.load"), (ENABLE_COMMAND,)
    need = reason.need
    # No rule can name a pipe or a socket, such as the process's standard error.
    if not need.path.startswith("/") or not need.path.isprintable():
        return say("confinement.would-deny", path=ascii(need.path)), say("confinement.use-systemd"), ()
    commands = (
        _apparmor_commands(process.role, need) if security_module == APPARMOR else _selinux_commands(process.role, need)
    )
    remedy = say("confinement.allow-folder") if need.use in _DIRECTORY_USES else say("confinement.allow")
    return say("confinement.would-deny", path=need.path), remedy, commands


def _apparmor_commands(role: str, need: Need) -> tuple[str, ...]:
    """Return the commands that add an AppArmor rule for the path that a process needs."""
    path = re.sub(r'([\\"*?\[\]{}^@])', r"\\\1", _rule_path(need))
    if need.use in _DIRECTORY_USES:
        variable = f"quorate_{role}_store" if need.use == "store" else f"quorate_{need.use}"
        line, file = f'@{{{variable}}} += "{path}"', _LOCAL_PROFILE
    else:
        line, file = (
            f'"{path}/{{,**}}" mr,' if need.use == "code" else f'"{path}" {_APPARMOR_PERMISSIONS[need.use]},',
            f"{_LOCAL_PROFILE}-{role}",
        )
    return f"echo {shlex.quote(line)} >> {file}", ENABLE_COMMAND


def _selinux_commands(role: str, need: Need) -> tuple[str, ...]:
    """Return the commands that give a file its SELinux label. A file in its default location only needs relabelling."""
    default_path = {"run": "/run/quorate", "state": "/var/lib/quorate", "store": f"/var/lib/quorate-{role}"}.get(
        need.use
    )
    path = _rule_path(need)
    relabel = f"restorecon -R {shlex.quote(path)}"
    if re.match(r"/(etc|run|var/lib)/(private/)?quorate(-arbiter|-witness)?(/|$)", path):
        return (relabel,)
    if default_path is not None:
        return f"semanage fcontext -a -e {default_path} {shlex.quote(path)}", relabel
    pattern = re.escape(path) + ("(/.*)?" if need.use == "code" else "")
    return f"semanage fcontext -a -t {_SELINUX_TYPES[need.use]} {shlex.quote(pattern)}", relabel


def _rule_path(need: Need) -> str:
    """Return the path that needs a rule. For a Python module, that is the directory that holds all modules."""
    if need.use != "code":
        return need.path
    path = Path(need.path)
    return str(path.parents[1] if path.name == "__init__.py" else path.parent)
