"""Writes and removes the stand-ins: units with the old stack's names that start, stop and report quorate.service.

A stand-in is a unit of its own without a process, so it can be added while quorate runs. It
overrides the packaged unit, which `systemctl unmask` does not change. `stand_in.sh` forwards its starts and stops.
Decision 0972 says why systemd's dependencies cannot do that. The callers reload systemd.
"""

from __future__ import annotations

import os
import time
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path

from quorate.base import directories

from ..node.node_files import write_atomically
from .layout import (
    LOCAL_UNIT_DIR,
    NEEDRESTART_DIR,
    PACKAGE_UNIT_DIRS,
    UNIT_NAME,
    has_packaged_unit,
    is_masked,
    is_unit_running,
    path_in_root,
)

NAMES = ("pacemaker", "corosync")
_POLL_SECONDS, _POLLS_MAX = 0.05, 200
_HEADER = (
    "# Part of quorate's stand-ins for the old stack's units. Undoing the switch, or removing quorate, deletes it.\n"
)
# The script is copied, so that it works during an upgrade and after a downgrade.
_SCRIPT = LOCAL_UNIT_DIR / f"{UNIT_NAME}.d/stand-in.sh"
_DROP_IN_NAME = "zz-stand-in.conf"  # The last drop-in wins.
_OVERRIDING_DIR = Path("/etc/systemd/system.control")  # A drop-in here hides all others of its name.
# needrestart runs this instead of a restart, which it wants for the daemons that Pacemaker has left in the unit's cgroup.
_NEEDRESTART_HOOK = NEEDRESTART_DIR / "pacemaker.service"
# Once enabled, sbd would start with a stand-in. The others would start a stand-in, and so quorate, at boot.
_COMPANIONS = {"pacemaker": ("sbd",), "corosync": ("corosync-qdevice", "corosync-notifyd")}

_UNIT = """\
[Unit]
Description=Stand-in for quorate.service
Documentation=man:quorate(8)
StopWhenUnneeded=yes
StartLimitIntervalSec=0
"""
# The empty values undo drop-ins that are added later. [Install] is not in the unit file, where deb-systemd-helper would
# read it, and would disable quorate when the old package is purged. The daemons that Pacemaker's agents have started are
# still in the unit's cgroup, so the stand-in must neither kill nor limit them.
_DROP_IN = """\
[Service]
Type=oneshot
RemainAfterExit=yes
Restart=no
TimeoutSec=infinity
KillMode=process
TasksMax=infinity
OOMPolicy=continue
SuccessExitStatus=SIGTERM
ExecStartPre=
ExecStart=
ExecStartPost=
ExecStop=
ExecStopPost=
ExecStart=/bin/sh {script} start %n
ExecStopPost=/bin/sh {script} stop %n
[Install]
WantedBy=quorate.service
"""
# As in the old stack, only pacemaker.service decides whether services start at boot.
_PACEMAKER_LINES = """\
Also=quorate.service
[Service]
# Checkmk's agent runs crm_mon only if it finds this socket, or a process of Pacemaker.
RuntimeDirectory=crm
ExecStartPost=-/bin/ln -sfn "{socket}" /run/crm/cib_ro
"""
_QUORATE_DROP_IN = """\
[Unit]
Wants={units}
[Service]
ExecStop=-/bin/sh {script} follow pacemaker.service
ExecStopPost=-/bin/sh {script} release {units}
[Install]
Also={units}
"""
_COMPANION_UNIT = """\
[Unit]
Description=Replaced by quorate.service
AssertPathExists=!/
[Service]
ExecStart=/bin/false
[Install]
WantedBy=multi-user.target
"""
_REFUSAL = """\
[Unit]
Description=Replaced by quorate: use `systemctl stop quorate` or `systemctl start quorate`
RefuseManualStart=yes
RefuseManualStop=yes
AssertPathExists=!/
"""


def is_own_file(file: Path) -> bool:
    """Return whether this module has written a file. Raises OSError."""
    if file.is_symlink() or not file.is_file() or not os.access(file, os.R_OK):
        return False
    with file.open("rb") as stream:
        return stream.read(len(_HEADER)) == _HEADER.encode()


def has_stand_in(root: Path, name: str) -> bool:
    return is_own_file(path_in_root(root, _unit_path(name)))


def can_start_old_unit(root: Path, name: str) -> bool:
    """Return whether this name still leads to the packaged unit."""
    return has_packaged_unit(root, name) and not is_masked(root, name) and not has_stand_in(root, name)


def wait_until_stopped(root: Path) -> None:
    """Wait briefly for the stand-ins to follow a node that has stopped. Until then, starting them has no effect."""
    for _ in range(_POLLS_MAX):
        if not any(has_stand_in(root, name) and is_unit_running(root, f"{name}.service") for name in NAMES):
            return
        time.sleep(_POLL_SECONDS)


def install(root: Path, names: Sequence[str], manager_socket: Path) -> list[Path]:
    """Put stand-ins in place of these units or their masks, and return the files that changed. Raises OSError."""
    if any(path_in_root(root, LOCAL_UNIT_DIR).glob(f"*.wants/{UNIT_NAME}")):
        for name in names:
            link = _enablement_link(root, name)
            if not has_stand_in(root, name) and not link.is_symlink():
                directories.make(link.parent, 0o755)
                link.symlink_to(_unit_path(name))
    return _write_changed(root, _files(root, names, manager_socket))


def refresh(root: Path, manager_socket: Path) -> list[Path]:
    """Bring the stand-ins of an earlier release up to date, and return the files that changed. Raises OSError."""
    names = [name for name in NAMES if has_stand_in(root, name)]
    return _write_changed(root, _commands(root, names, manager_socket)) if names else []


def _write_changed(root: Path, files: Iterable[tuple[Path, str]]) -> list[Path]:
    changed_paths = []
    for path, text in files:
        file = path_in_root(root, path)
        if not is_own_file(file) or file.read_text(errors="replace") != _HEADER + text:
            write_atomically(file, _HEADER + text, 0o755 if path == _NEEDRESTART_HOOK else 0o644)
            changed_paths.append(path)
    return changed_paths


def remove(root: Path) -> list[Path]:
    """Remove the stand-ins, which must be stopped, and return their files. Raises OSError.

    A packaged unit is masked again, because it would start with an outdated configuration.
    """
    files = [
        file
        for directory in (LOCAL_UNIT_DIR, _OVERRIDING_DIR)
        for pattern in ("*.service", "*.service.d/*")
        for file in sorted(path_in_root(root, directory).glob(pattern))
        if is_own_file(file)
    ]
    for file in files:
        is_stand_in = file.suffix == ".service" and file.stem in NAMES
        if is_stand_in:
            _enablement_link(root, file.stem).unlink(missing_ok=True)
        file.unlink()
        if is_stand_in and has_packaged_unit(root, file.stem):
            file.symlink_to(os.devnull)
        if file.parent.suffix == ".d" and not any(file.parent.iterdir()):
            file.parent.rmdir()
    if is_own_file(hook := path_in_root(root, _NEEDRESTART_HOOK)):
        hook.unlink()
    return [Path("/") / file.relative_to(root) for file in files]


def add_refusal(root: Path, name: str) -> None:
    """Make a stop of a masked unit fail, which would succeed without effect. It also outlasts the mask. Raises OSError."""
    write_atomically(_drop_in_file(root, name), _HEADER + _REFUSAL, 0o644)


def remove_refusal(root: Path, name: str) -> None:
    """Undo `add_refusal`. Raises OSError."""
    if is_own_file(file := _drop_in_file(root, name)):
        file.unlink()


def _drop_in_file(root: Path, name: str) -> Path:
    return path_in_root(root, LOCAL_UNIT_DIR / f"{name}.service.d" / _DROP_IN_NAME)


def _commands(root: Path, names: Sequence[str], manager_socket: Path) -> Iterator[tuple[Path, str]]:
    """Yield the path and text of the script, and of the drop-ins that call it."""
    yield _SCRIPT, Path(__file__).with_name("stand_in.sh").read_text(errors="strict")
    units = " ".join(f"{name}.service" for name in NAMES if name in names or has_stand_in(root, name))
    yield _SCRIPT.with_name(_DROP_IN_NAME), _QUORATE_DROP_IN.format(script=_SCRIPT, units=units)
    hook = path_in_root(root, _NEEDRESTART_HOOK)
    if hook.parent.is_dir() and (is_own_file(hook) or not os.path.lexists(hook)):
        yield _NEEDRESTART_HOOK, "exit 0\n"
    for name in names:
        text = _DROP_IN + (_PACEMAKER_LINES if name == "pacemaker" else "")
        yield LOCAL_UNIT_DIR / f"{name}.service.d" / _DROP_IN_NAME, text.format(script=_SCRIPT, socket=manager_socket)


def _files(root: Path, names: Sequence[str], manager_socket: Path) -> Iterator[tuple[Path, str]]:
    """Yield the path and text of each file. The unit files come last, so that a stand-in exists only as a whole."""
    yield from _commands(root, names, manager_socket)
    for name in names:
        directory = f"{name}.service.d"
        for parent in (LOCAL_UNIT_DIR, *PACKAGE_UNIT_DIRS):
            for file in sorted(path_in_root(root, parent / directory).glob("*.conf")):
                if file.name != _DROP_IN_NAME:
                    yield _OVERRIDING_DIR / directory / file.name, "# This hides a drop-in of the old unit.\n"
        for companion in _COMPANIONS[name]:
            if has_packaged_unit(root, companion) and not os.path.lexists(path_in_root(root, _unit_path(companion))):
                yield _unit_path(companion), _COMPANION_UNIT
    for name in names:
        yield _unit_path(name), _UNIT


def _unit_path(name: str) -> Path:
    return LOCAL_UNIT_DIR / f"{name}.service"


def _enablement_link(root: Path, name: str) -> Path:
    """Return the link by which `systemctl is-enabled` answers for a stand-in. It has no other effect."""
    return path_in_root(root, LOCAL_UNIT_DIR / f"{UNIT_NAME}.wants/{name}.service")
