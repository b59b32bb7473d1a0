"""Ends this machine's keepalived so that its addresses stay, and starts it again as it was started before.

An ordinary stop would remove the addresses and call the notify scripts, so the processes are killed. The VRRP child
gets SIGTERM when its parent dies, and the parent restarts a dead child. So all are frozen first, and the parent dies
last.
"""

from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Collection, Iterator, Sequence
from pathlib import Path

import msgspec

from quorate.base import kernel
from quorate.base.checks import programs
from quorate.migration.old_cluster import COMMAND_TIMEOUT_SECONDS
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.installation import stand_ins
from quorate.tools.installation.layout import LOCAL_UNIT_DIR, has_systemd, is_masked
from quorate.tools.installation.programs import run_command

from .files import CONF_NAME, DIRECTORY

ROOT = Path("/")
PROGRAM = "keepalived"
UNIT = "keepalived.service"
_DIRECTOR_ARGUMENT = b"--pid=/run/keepalived-ipvs.pid"
_SUPERVISORS = ("runsv", "s6-supervise", "supervise", "supervise-daemo", "supervisord")  # As the kernel shortens them.
_EXIT_SECONDS = 10
_POLL_SECONDS = 0.02


class Process(msgspec.Struct, frozen=True, kw_only=True):
    """One process of keepalived."""

    pid: int
    parent_pid: int


class Startup(msgspec.Struct, frozen=True, kw_only=True):
    """How keepalived was started on this machine."""

    program: str = ""  # "" if it was not running.
    arguments: tuple[str, ...] = ()
    directory: str = "/"
    has_unit: bool = False
    is_unit_enabled: bool = False
    is_unit_active: bool = False


def find_processes(*, of_director: bool = False) -> list[Process]:
    """Return this user's keepalived processes in this network namespace, children before their parents.

    `of_director` selects the keepalived that `ocf:quorate:ipvs` runs, instead of the administrator's.
    """
    processes = list(_scan_processes(of_director))
    pids = {process.pid for process in processes}
    return sorted(processes, key=lambda process: process.parent_pid not in pids)


def _scan_processes(of_director: bool) -> Iterator[Process]:
    own_network = os.readlink("/proc/self/ns/net")
    for entry in Path("/proc").iterdir():
        try:
            if not entry.name.isdecimal() or Path(_program_of(entry)).name != PROGRAM:
                continue
            if (_DIRECTOR_ARGUMENT in (entry / "cmdline").read_bytes().split(b"\0")) != of_director:
                continue
            status = _status_of(entry)
            if int(status["Uid"].split()[0]) == os.getuid() and os.readlink(entry / "ns/net") == own_network:
                yield Process(pid=int(entry.name), parent_pid=int(status["PPid"]))
        except OSError:
            continue  # It has exited, is a kernel thread, or belongs to another user.


def environment_of(pid: int) -> dict[str, str]:
    """Return the variables with which a process was started. Raises OSError."""
    entries = kernel.decode_name(Path(f"/proc/{pid}/environ").read_bytes()).split("\0")
    return dict(entry.split("=", 1) for entry in entries if "=" in entry)


def _status_of(process_directory: Path) -> dict[str, str]:
    lines = (process_directory / "status").read_text(errors="replace").splitlines()
    return dict(line.split(":", 1) for line in lines if ":" in line)


def _program_of(process_directory: Path) -> str:
    return os.readlink(process_directory / "exe").removesuffix(" (deleted)")  # The package may have been upgraded.


def inspect_startup() -> Startup:
    """Return how keepalived was started, and check that it can be ended for good. Raises CommandFailed, OSError."""
    unit = _unit_properties()
    startup = Startup(
        has_unit=unit.get("LoadState") == "loaded",
        is_unit_enabled=unit.get("UnitFileState") == "enabled",
        is_unit_active=unit.get("ActiveState") == "active",
    )
    if (LOCAL_UNIT_DIR / UNIT).is_file() and startup.has_unit:
        raise CommandFailed(
            Exit.CONFIG,
            f"{LOCAL_UNIT_DIR / UNIT} keeps this unit from being masked; move it to /usr/local/lib/systemd/system, and "
            "run `systemctl daemon-reload` and `systemctl reenable keepalived`",
        )
    if daemons := list(adopted_daemons(Path("/proc"))):
        raise CommandFailed(
            Exit.UNSAFE,
            f"a script of keepalived has started {', '.join(daemons)}, which systemd would end with {UNIT}; start it from "
            "a unit of its own, and run this again",
        )
    processes = find_processes()
    pids = {process.pid for process in processes}
    parents = [Path(f"/proc/{process.pid}") for process in processes if process.parent_pid not in pids]
    if not parents:
        return startup
    if len(parents) > 1 or os.readlink(parents[0] / "ns/pid") != os.readlink("/proc/self/ns/pid"):
        raise CommandFailed(
            Exit.UNSAFE,
            f"keepalived runs more than once or in a container (PID {', '.join(path.name for path in parents)}), so it "
            "cannot be ended from here; stop it yourself, which removes its addresses, and run this again",
        )
    arguments = (parents[0] / "cmdline").read_bytes().rstrip(b"\0").split(b"\0")[1:]
    return msgspec.structs.replace(
        startup,
        program=_program_of(parents[0]),
        arguments=tuple(map(os.fsdecode, arguments)),
        directory=os.readlink(parents[0] / "cwd"),
    )


def check_is_unsupervised(proc: Path, main: Process) -> None:
    """Check that no supervisor and no other unit would restart a killed keepalived. Raises CommandFailed, OSError."""
    parent = _status_of(proc / str(main.parent_pid))["Name"].strip() if main.parent_pid else ""
    supervisor = parent if parent in _SUPERVISORS else ""
    groups = (proc / f"{main.pid}/cgroup").read_text(errors="replace").splitlines() if has_systemd() else []
    for unit in {line.rpartition("/")[2] for line in groups if line.endswith(".service")} - {UNIT}:
        properties = systemctl("show", "--property=MainPID,Restart", unit).split()
        if f"MainPID={main.pid}" in properties and "Restart=no" not in properties:
            supervisor = unit
    if supervisor:
        raise CommandFailed(
            Exit.UNSAFE,
            f"{supervisor} runs keepalived, and may start it again; turn that off without stopping keepalived"
            + (", and then use --force" if supervisor == parent else ""),
        )


def adopted_daemons(proc: Path) -> Iterator[str]:
    """Yield the other programs in keepalived's unit that have detached from the script that started them."""
    for entry in sorted(proc.glob("[0-9]*")):
        try:
            if not any(
                line.endswith(f"/{UNIT}") for line in (entry / "cgroup").read_text(errors="replace").splitlines()
            ):
                continue
            status = _status_of(entry)
            if int(status["PPid"]) == 1 and Path(_program_of(entry)).name != PROGRAM:
                yield f"{status['Name'].strip()} (PID {entry.name})"
        except OSError:
            continue  # It has exited.


def _unit_properties() -> dict[str, str]:
    if not has_systemd():
        return {}
    output = systemctl("show", "--property=LoadState,UnitFileState,ActiveState", UNIT)
    return dict(line.split("=", 1) for line in output.splitlines() if "=" in line)


def mask_unit(startup: Startup) -> list[str]:
    """Keep systemd from restarting keepalived, and from starting it at boot. It keeps running."""
    if not startup.has_unit or _unit_properties().get("LoadState") == "masked":
        return []
    systemctl("disable", UNIT)
    systemctl("mask", UNIT)
    return [f"Done: systemctl mask {UNIT}"]


def freeze_and_kill(processes: Sequence[Process]) -> None:
    """Kill processes, which are listed children first, so that none reacts to the death of another."""
    # An interruption must not leave it frozen.
    old_mask = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGINT, signal.SIGTERM, signal.SIGHUP))
    try:
        for number, targets in ((signal.SIGSTOP, processes[::-1]), (signal.SIGKILL, processes)):
            for process in targets:
                with contextlib.suppress(ProcessLookupError):  # It was a fork that has run its script.
                    os.kill(process.pid, number)
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, old_mask)


def kill_processes(startup: Startup) -> bool:
    """Kill keepalived, and return whether it was running. Raises CommandFailed, OSError."""
    processes = find_processes()
    freeze_and_kill(processes)
    deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + _EXIT_SECONDS
    while find_processes():
        if time.clock_gettime(time.CLOCK_BOOTTIME) > deadline:
            raise CommandFailed(
                Exit.UNSAFE,
                "keepalived still runs, or something has started it again; disable that, and run this again",
            )
        time.sleep(_POLL_SECONDS)
    if startup.has_unit and _unit_properties().get("ActiveState") != "inactive":
        systemctl("stop", UNIT)
        if _unit_properties().get("ActiveState") == "failed":
            systemctl("reset-failed", UNIT)
    return bool(processes)


def refuse_unit_commands(startup: Startup) -> None:
    """Make `systemctl stop keepalived` fail, because it no longer moves the addresses. Raises CommandFailed, OSError."""
    if startup.has_unit and is_masked(ROOT, PROGRAM):
        stand_ins.add_refusal(ROOT, PROGRAM)
        systemctl("daemon-reload")


def remove_firewall_rules(ips: Collection[str]) -> Iterator[str]:
    """Remove the nftables tables that a killed keepalived leaves behind, and warn about its rules in iptables."""
    tables, rules = list_firewall()
    for line in tables:
        if line.split()[2:] == [PROGRAM]:
            run_command(["nft", "delete", *line.split()], COMMAND_TIMEOUT_SECONDS)
            yield f"Done: nft delete {line}"
    for line in rules:
        words = [word.partition("/")[0] for word in line.split()]
        if words[-1:] == ["DROP"] and any(word in ips or word.startswith(PROGRAM) for word in words):
            yield f"warning: this rule may be keepalived's, and may block the address; if so, delete it: {line}"


def list_firewall() -> tuple[list[str], list[str]]:
    """Return the tables of nftables and the rules of iptables. A missing firewall has none. Raises OSError."""
    try:
        rules = programs.output(["iptables-save"]) + programs.output(["ip6tables-save"])
        return programs.output(["nft", "list", "tables"]).splitlines(), rules.splitlines()
    except programs.NotChecked as error:
        raise OSError(f"the firewall could not be checked for keepalived's rules: {error}") from None


def check_can_start(startup: Startup) -> None:
    """Check that keepalived's program and its configuration are still there. Raises CommandFailed."""
    if not startup.program:
        return
    path = conf_path(startup)
    if not os.access(startup.program, os.X_OK) or not path.is_file():
        missing = startup.program if path.is_file() else path
        raise CommandFailed(
            Exit.NOT_INSTALLED, f"keepalived could not start here, and nothing was changed; restore {missing} first"
        )


def conf_path(startup: Startup) -> Path:
    """Return the file that a keepalived reads which was started so."""
    path = Path(startup.directory, _conf_argument(startup.arguments) or DIRECTORY / CONF_NAME)
    local_path = Path("/usr/local", path.relative_to("/"))  # It may have been built from source.
    return local_path if local_path.is_file() and not path.is_file() else path


def _conf_argument(arguments: tuple[str, ...]) -> str:
    for word, next_word in zip(arguments, (*arguments[1:], ""), strict=False):
        if word == "--use-file" or (word.startswith("-") and not word.startswith("--") and word.endswith("f")):
            return word[2:] if word.startswith("-f") and word != "-f" else next_word
        if word.startswith("-f"):
            return word[2:]
        if word.startswith("--use-file="):
            return word.partition("=")[2]
    return ""


def restore_unit(startup: Startup) -> list[str]:
    """Undo `mask_unit` and `refuse_unit_commands`."""
    if not startup.has_unit:
        return []
    stand_ins.remove_refusal(ROOT, PROGRAM)
    systemctl("unmask", UNIT)
    if startup.is_unit_enabled:
        systemctl("enable", UNIT)
    return [f"Done: systemctl unmask {UNIT}"]


def start(startup: Startup) -> None:
    """Start keepalived as it was started before. Raises CommandFailed, OSError."""
    if startup.is_unit_active:
        systemctl("start", UNIT)
        return
    # The shell leaves it to init, whether it stays in the foreground or not.
    launcher = 'cd "$0" && { setsid "$@" >/dev/null 2>&1 & }'
    run_command(
        ["/bin/sh", "-c", launcher, startup.directory, startup.program, *startup.arguments], COMMAND_TIMEOUT_SECONDS
    )
    deadline = time.clock_gettime(time.CLOCK_BOOTTIME) + _EXIT_SECONDS
    while len(find_processes()) < 2:  # It runs once it has a child.
        if time.clock_gettime(time.CLOCK_BOOTTIME) > deadline:
            raise CommandFailed(Exit.ERROR, f"{startup.program} has not started; see its log, and run this again")
        time.sleep(_POLL_SECONDS)


def systemctl(*arguments: str) -> str:
    """Run systemctl, and return its output. Raises CommandFailed."""
    return run_command(["systemctl", *arguments], COMMAND_TIMEOUT_SECONDS)
