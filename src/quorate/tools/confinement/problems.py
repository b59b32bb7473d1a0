"""What is not confined, and what was denied, each with the commands that mend it. For the doctor and for `quorate confinement`."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

import msgspec

from quorate.base import kernel
from quorate.core.doctor import MachineProblem
from quorate.model import confinement
from quorate.model.confinement import APPARMOR, Need, Unconfined
from quorate.model.sentences import Said, say, with_remedy
from quorate.model.untrusted import decode_json

# The processes of this machine that should be confined, and whether they are, as /proc tells.


ROOT = Path("/")
_NOTE_BYTES_MAX = 16 * 1024
_ROLES = {f"quorate-{role}": role for role in confinement.ROLES}


class ConfinedProcess(msgspec.Struct, frozen=True, kw_only=True):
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


def active_module(root: Path = ROOT) -> str:
    return confinement.active(lambda path: text_of(path, root))


def running_processes(active: str, root: Path = ROOT) -> list[ConfinedProcess]:
    """The running processes, of each role the oldest: the console has forks. Not those of containers and test clusters."""
    found = (_process(active, int(name), root) for name in os.listdir(root / "proc") if name.isdecimal())
    oldest = {each.role: each for each in sorted(filter(None, found), key=lambda each: (-each.began, -each.id))}
    return [oldest[role] for role in confinement.ROLES if role in oldest]


def _process(active: str, number: int, root: Path) -> ConfinedProcess | None:
    role = _ROLES.get(text_of(f"/proc/{number}/comm", root).strip())
    if role is None:
        return None
    words = text_of(f"/proc/{number}/cmdline", root).split("\0")
    if "quorate.host.engine.corosync" in words or (role in ("arbiter", "witness") and "run" not in words):
        return None  # Corosync has the network; a command such as `check`
    status = kernel.split_lines(text_of(f"/proc/{number}/status", root))
    numbers = next((line.split()[1:] for line in status if line.startswith("NSpid:")), [])
    fields = text_of(f"/proc/{number}/stat", root).rpartition(")")[2].split()
    if len(numbers) > 1 or len(fields) < 20 or fields[0] == "Z":
        return None
    age = time.clock_gettime(time.CLOCK_BOOTTIME) - int(fields[19]) / os.sysconf(
        "SC_CLK_TCK"
    )  # proc_pid_stat(5): starttime
    label = next(filter(None, (text_of(file, root) for file in confinement.label_files(active, number))), "").strip(
        "\0\n"
    )
    if not label:
        return None  # it has ended, or this user may not look
    is_enforced = (
        "(complain)" not in label if active == APPARMOR else text_of(confinement.SELINUX_ENFORCE, root).strip() == "1"
    )
    return ConfinedProcess(
        role=role,
        id=number,
        began=time.time() - age,
        label=label,
        is_confined=confinement.name_of(active, role) in label,
        is_enforced=is_enforced,
        outside=_note(root / f"proc/{number}/fd"),
    )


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
                    return decode_json(file.read(_NOTE_BYTES_MAX) or b"", Unconfined)
        except (OSError, msgspec.DecodeError):
            continue  # it was closed meanwhile, or is of another release
    return None


# What SELinux or AppArmor has denied quorate's processes, from the audit log, or from the journal where no audit daemon runs.


AUDIT_LOG = Path("/var/log/audit/audit.log")
JOURNAL = (
    "journalctl",
    "--quiet",
    "--boot",
    "--output=short-unix",
    "--lines=5000",
    "_TRANSPORT=audit",
    "_TRANSPORT=kernel",
)
_TAIL_BYTES = 4 * 1024 * 1024
_SECONDS = 5
_FIELD = re.compile(r'\b(\w+)=("[^"]*"|\S+)')
_TIME = re.compile(r"audit\((\d+\.\d+):"), re.compile(r"^(\d+\.\d+) ")
_RIGHTS = re.compile(r"avc: +denied +\{ ([^{}]*) \}")
_OF_SELINUX, _OF_APPARMOR = re.compile(r":quorate_([a-z]+)_t\b"), re.compile(r"\bquorate-([a-z]+)")


class Denial(msgspec.Struct, frozen=True):
    """An access that SELinux or AppArmor has denied. `at`: wall seconds. `what`: the access and its object, in the kernel's words."""

    role: str
    at: float
    what: str


def _recent_denials(log: Path = AUDIT_LOG) -> list[Denial]:
    """The oldest first. Empty for a user who may read neither."""
    return sorted(parse_denials([*_tail(log), *_journal()]), key=lambda denial: denial.at)


def parse_denials(lines: Iterable[str]) -> Iterator[Denial]:
    """The denials in lines of a log, without what was only logged, and without the denials of trials."""
    for line in lines:
        if "quorate" not in line:
            continue
        fields = {name: _value(name, value) for name, value in _FIELD.findall(line)}
        at = next(filter(None, (each.search(line) for each in _TIME)), None)
        target = fields.get("path") or fields.get("name") or ""
        if (rights := _RIGHTS.search(line)) and fields.get("permissive") != "1":
            role = _OF_SELINUX.search(fields.get("scontext", ""))
            words = [
                rights[1],
                fields.get("tclass", ""),
                target,
                f"({':'.join(fields.get('tcontext', '').split(':')[2:3])})",
            ]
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


UNCONFINED, DENIED = "unconfined", "denied"
DENIALS_SECONDS = 24 * 3600
ON = "quorate confinement on"
_LOCAL = "/etc/apparmor.d/local/quorate"
_FOLDERS = ("run", "state", "store")
_RULES = {"read": "r", "log": "w", "device": "rwk"}
_TYPES = {"read": "etc_t", "code": "lib_t", "log": "var_log_t", "device": "tty_device_t"}
_SHOW = {
    APPARMOR: "grep -hs 'DENIED.*quorate-' /var/log/audit/audit.log; journalctl -b -g 'DENIED.*quorate-'",
    confinement.SELINUX: "ausearch -m avc -ts today -i | grep quorate_",
}


def problems() -> list[MachineProblem]:
    """The problems with confinement on this machine. There are none where its kernel has neither SELinux nor AppArmor."""
    module = active_module()
    running = running_processes(module) if module else []
    return list(judged(module, running, _recent_denials() if any(each.is_confined for each in running) else ()))


def judged(module: str, running: Sequence[ConfinedProcess], denied: Sequence[Denial]) -> Iterator[MachineProblem]:
    """The problems of processes that are not confined, or were denied something. A denial counts for a day, or until the process is
    replaced."""
    alike: dict[tuple[Said, Said, tuple[str, ...]], list[str]] = {}
    for process in running:
        if not process.is_confined and (told := _outside(module, process)) is not None:
            alike.setdefault(told, []).append(process.role)
    for (why, remedy, lines), roles in alike.items():
        what = say("confinement.outside", module=module, names=tuple(f"quorate-{role}" for role in roles), why=why)
        again = dict.fromkeys(_again(role) for role in roles)
        yield MachineProblem(
            code=UNCONFINED, place=module, said=with_remedy(what, remedy), lines=(*lines, *again), fatal=False
        )
    for process in running:
        since = max(process.began, time.time() - DENIALS_SECONDS)
        if own := [each for each in denied if each.role == process.role and each.at >= since]:
            what = say("confinement.denied", module=module, name=f"quorate-{process.role}", access=own[-1].what)
            said = with_remedy(what, say("confinement.see-denials"))
            yield MachineProblem(code=DENIED, place=module, said=said, lines=(_SHOW[module],), fatal=False)


def _again(role: str) -> str:
    return f"systemctl restart quorate-{role}" if role in ("arbiter", "witness") else "quorate reload"


def _outside(module: str, process: ConfinedProcess) -> tuple[Said, Said, tuple[str, ...]] | None:
    """Why, the remedy, and its commands."""
    outside = process.outside
    if outside is not None and outside.why == "container":
        return None
    if os.path.exists(confinement.OFF_FILE):
        return say("confinement.is-off"), say("confinement.switch-on"), (ON,)
    if outside is None or outside.why in ("off", "not-loaded"):
        return say("confinement.not-loaded"), say("confinement.load"), (ON,)
    if outside.need is None:
        return outside.error, say("confinement.load"), (ON,)
    need = outside.need
    if not need.path.startswith("/") or not need.path.isprintable():  # a pipe or a socket, as its standard error
        return say("confinement.would-deny", path=ascii(need.path)), say("confinement.use-systemd"), ()
    lines = _for_apparmor(process.role, need) if module == APPARMOR else _for_selinux(process.role, need)
    remedy = say("confinement.allow-folder") if need.use in _FOLDERS else say("confinement.allow")
    return say("confinement.would-deny", path=need.path), remedy, lines


def _for_apparmor(role: str, need: Need) -> tuple[str, ...]:
    path = re.sub(r'([\\"*?\[\]{}^@])', r"\\\1", _place(need))
    if need.use in _FOLDERS:
        variable = f"quorate_{role}_store" if need.use == "store" else f"quorate_{need.use}"
        line, file = f'@{{{variable}}} += "{path}"', _LOCAL
    else:
        line, file = (
            f'"{path}/{{,**}}" mr,' if need.use == "code" else f'"{path}" {_RULES[need.use]},',
            f"{_LOCAL}-{role}",
        )
    return f"echo {shlex.quote(line)} >> {file}", ON


def _for_selinux(role: str, need: Need) -> tuple[str, ...]:
    """The commands that give a file its SELinux label. In its usual place a file has only lost its label."""
    usual = {"run": "/run/quorate", "state": "/var/lib/quorate", "store": f"/var/lib/quorate-{role}"}.get(need.use)
    place = _place(need)
    relabel = f"restorecon -R {shlex.quote(place)}"
    if re.match(r"/(etc|run|var/lib)/(private/)?quorate(-arbiter|-witness)?(/|$)", place):
        return (relabel,)
    if usual is not None:
        return f"semanage fcontext -a -e {usual} {shlex.quote(place)}", relabel
    pattern = re.escape(place) + ("(/.*)?" if need.use == "code" else "")
    return f"semanage fcontext -a -t {_TYPES[need.use]} {shlex.quote(pattern)}", relabel


def _place(need: Need) -> str:
    """The path that needs a rule. For a module, that is the folder that has all modules."""
    if need.use != "code":
        return need.path
    path = Path(need.path)
    return str(
        path.parents[2]
        if path.parent.name == "model"
        else path.parents[1]
        if path.name == "__init__.py"
        else path.parent
    )
