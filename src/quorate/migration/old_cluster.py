"""Access to the old Corosync and Pacemaker cluster for `quorate import`: its files, its commands, and whether it runs
here.

quorate's commands have the same names as Pacemaker's, so Pacemaker's own programs are always called by their full path.
"""

from __future__ import annotations

import contextlib
import os
import socket
from pathlib import Path

import msgspec

from quorate.migration.core import MigrationError
from quorate.model.cib import Cib, CibError
from quorate.model.settings import corosync as corosync_conf
from quorate.model.settings.corosync import Section
from quorate.model.text.escaping import replace_invisible
from quorate.tools.cluster.group_facts import real_command_path
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.installation.programs import run_command
from quorate.tools.invocation import Invocation

from .small_files import decode_file, require_decoded

SAVED_CIB = "/var/lib/pacemaker/cib/cib.xml"
CONF_BYTES_MAX = 1 << 20
COMMAND_TIMEOUT_SECONDS = 60
_FAMILIES_BY_IP_VERSION = {
    "ipv4": (socket.AF_INET,),
    "ipv6": (socket.AF_INET6,),
    "ipv4-6": (socket.AF_INET, socket.AF_INET6),
    "ipv6-4": (socket.AF_INET6, socket.AF_INET),
}


class CibSource(msgspec.Struct, frozen=True, kw_only=True):
    """Pacemaker's CIB and its origin."""

    cib: Cib
    name: str  # A description of the origin, for the user.
    is_running: bool = False  # `cib` comes from the running Pacemaker and includes its status.


def read_corosync_conf(path: Path) -> Section:
    """Read a corosync.conf. Any line endings, and comments in any encoding, are accepted. Raises CommandFailed."""
    try:
        with open(path, "rb") as file:
            data = file.read(CONF_BYTES_MAX + 1)
    except FileNotFoundError:
        raise CommandFailed(Exit.NOINPUT, f"there is no file {path}; name Corosync's with --corosync-conf") from None
    except OSError as error:
        raise CommandFailed(Exit.NOINPUT, f"{path} cannot be read: {error.strerror}") from None
    if len(data) > CONF_BYTES_MAX:
        limit = f"{CONF_BYTES_MAX // 1024} KiB"
        raise CommandFailed(
            Exit.DATAERR, f"{path} is longer than {limit}; shorten it, or name another file with --corosync-conf"
        )
    text = decode_file(data, path)
    if "\0" in text:
        raise CommandFailed(Exit.DATAERR, f"{path} is not a corosync.conf; name the right file with --corosync-conf")
    text = replace_invisible(text)
    for number, line in enumerate(text.splitlines(), start=1):
        if not line.lstrip().startswith("#"):
            require_decoded(line, f"{path}:{number}")
    try:
        return corosync_conf.parse_conf(text, str(path))
    except corosync_conf.ConfError as error:
        raise CommandFailed(Exit.CONFIG, str(error)) from None


def find_cib(call: Invocation, path: str | None) -> CibSource:
    """Return the CIB from the file `path`, else from the running Pacemaker, else the one that Pacemaker saved. Raises
    CommandFailed.
    """
    if path is None:
        live_cib = running_cib()
        if live_cib is not None:
            return CibSource(cib=live_cib, name="the running Pacemaker", is_running=True)
        path = SAVED_CIB
    try:
        data = call.read_file(path)
    except FileNotFoundError:
        problem = "Pacemaker does not run here, and there is no file" if path == SAVED_CIB else "there is no file"
        raise CommandFailed(Exit.NOINPUT, f"{problem} {path}; name its CIB with --cib") from None
    except OSError as error:
        raise CommandFailed(Exit.NOINPUT, f"{path} cannot be read: {error.strerror or error}") from None
    return CibSource(cib=_parse_cib(data, path), name=path)


def _parse_cib(data: bytes, source: str) -> Cib:
    try:
        return Cib.parse(data)
    except CibError as error:
        raise CommandFailed(Exit.DATAERR, f"{source} is not a usable CIB: {error}") from None


def running_cib() -> Cib | None:
    """Return the CIB of the running Pacemaker, or None if Pacemaker is not running here or not installed."""
    if real_command_path("cibadmin") is None or not is_process_running("pacemakerd"):
        return None
    return _parse_cib(run_pacemaker_command("cibadmin", "--query").encode(), "the running Pacemaker's answer")


def run_pacemaker_command(name: str, *arguments: str, timeout_seconds: int = COMMAND_TIMEOUT_SECONDS) -> str:
    """Run Pacemaker's own command of this name, and return its output. Raises CommandFailed with its error message."""
    real_path = real_command_path(name)
    if real_path is None:
        raise CommandFailed(
            Exit.NOT_INSTALLED, f"Pacemaker's {name} is not installed here; run this on one of its nodes"
        )
    return run_command([real_path, *arguments], timeout_seconds)


def is_process_running(program: str) -> bool:
    """Return whether a process with this name (as in /proc/PID/comm) is running."""
    for entry in os.scandir("/proc"):
        if entry.name.isdecimal():
            try:
                if Path(entry.path, "comm").read_text(errors="replace").strip() == program[:15]:
                    return True
            except OSError:
                continue  # it has exited in the meantime
    return False


def resolve_host(host: str, ip_version: str = "") -> str:
    """Return the first address of a host name that suits Corosync's `ip_version`, or "" if there is none."""
    for family in _FAMILIES_BY_IP_VERSION.get(ip_version, (socket.AF_UNSPEC,)):
        with contextlib.suppress(OSError, UnicodeError):
            return str(socket.getaddrinfo(host, None, family, socket.SOCK_DGRAM)[0][4][0])
    return ""


__all__ = [
    "CibSource",
    "MigrationError",
    "find_cib",
    "is_process_running",
    "read_corosync_conf",
    "resolve_host",
    "run_command",
    "run_pacemaker_command",
    "running_cib",
]
