"""One call of a command, as a value: arguments, place, environment and streams.

Commands never touch `sys` or `os.environ`: many calls run at once in the tool server, each with its caller's directory
and environment. Relative file names are the caller's.
"""

from __future__ import annotations

import io
import os
import sys
import time
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, BinaryIO, Protocol

import msgspec

from quorate.model.harmless import at_terminal, harmless, one_line
from quorate.model.zones import LocalTime, Zone, find_zone

if TYPE_CHECKING:
    from .client import Wire

# The names under which the commands in `pacemaker_commands` are called and installed.
COMMANDS = (
    "attrd_updater", "cibadmin", "cibsecret", "crm", "corosync-cfgtool", "corosync-cmapctl", "corosync-quorumtool",
    "crm_attribute", "crm_diff", "crm_error", "crm_failcount", "crm_master", "crm_mon", "crm_node", "crm_report",
    "crm_resource", "crm_rule", "crm_shadow", "crm_simulate", "crm_standby", "crm_ticket", "crm_verify", "crmadmin",
    "iso8601", "stonith_admin",
)  # fmt: skip
# What pcs and crmsh call in the directory of Pacemaker's daemons. Nobody types these.
DAEMONS = ("pacemaker-based", "pacemaker-controld", "pacemaker-fenced", "pacemaker-schedulerd")

INPUT_BYTES_MAX = 64 * 1024 * 1024
STDIN = "-"  # as the name of a file


class Sink(Protocol):
    def write(self, text: str, /) -> object: ...


class Terminal(msgspec.Struct, frozen=True):
    """What a command writes there, documents for programs included, does nothing to it."""

    sink: Sink

    def write(self, text: str, /) -> None:
        self.sink.write(at_terminal(text))


class Invocation(msgspec.Struct, kw_only=True):
    """One call of a command: its arguments, environment and streams. `out`: for documents and values that programs read, as they are. What
    is said to people goes through `print`, `line` and `error`."""

    name: str
    args: list[str]
    out: Sink
    err: Sink
    cwd: str = "/"
    environ: Mapping[str, str] = msgspec.field(default_factory=dict)
    read_input: Callable[[], bytes] = bytes
    user: str = ""  # the real user, when the process that runs the command stands in for another
    out_is_tty: bool = False
    stdin_is_tty: bool = False
    interactive: bool = False  # runs in the caller's own process: may refresh, may ask
    wall: Callable[[], float] = time.time
    wire: Wire | None = None  # to a manager that is reached otherwise than by its socket
    asks_agents: bool = (
        True  # for their metadata. Not where the configuration is a stranger's, and nothing that it names may run
    )

    def now(self) -> LocalTime:
        """The wall clock's seconds with the caller's time zone, for rules with dates."""
        return LocalTime(self.wall(), self.zone())

    @property
    def wants_colours(self) -> bool:
        """Whether the output is coloured: at a terminal that has them, unless NO_COLOR is set (https://no-color.org)."""
        return self.out_is_tty and not self.environ.get("NO_COLOR") and self.environ.get("TERM", "dumb") != "dumb"

    @property
    def node_of_attributes(self) -> str | None:
        """The node whose attributes are meant when an agent names none: the one on which it runs, or the machine of its container
        (`container-attribute-target`)."""
        is_for_host = self.environ.get("OCF_RESKEY_CRM_meta_container_attribute_target") == "host"
        host = self.environ.get("OCF_RESKEY_CRM_meta_physical_host") if is_for_host else None
        return host or self.environ.get("OCF_RESKEY_CRM_meta_on_node")

    def zone(self) -> Zone:
        return find_zone(self.environ.get("TZ"), _read_zone)

    def path(self, name: str) -> str:
        return os.path.join(self.cwd, name)

    def read_file(self, name: str) -> bytes:
        """Contents of the caller's file, unpacked where they are compressed. Pipes work too (no seeking). Raises OSError."""
        if name == STDIN:
            return self.read_input()
        with open(self.path(name), "rb") as file:
            data = bounded(file, name)
        if is_packed(data):
            data = unpacked(data, name)
        if len(data) > INPUT_BYTES_MAX:
            raise OSError(f"{name} is larger than {INPUT_BYTES_MAX // 2**20} MiB")
        return data

    def print(self, text: str = "") -> None:
        """Lines that are meant as such."""
        self.out.write(harmless(text) + "\n")

    def line(self, text: str) -> None:
        """Print one line that may have names and values of others in it."""
        self.out.write(one_line(text) + "\n")

    def value(self, text: str) -> None:
        """Alone, for scripts: as it is, and in one line at a terminal."""
        self.out.write((one_line(text) if self.out_is_tty else text) + "\n")

    def error(self, text: str) -> None:
        self.err.write(harmless(text) + "\n")

    def derived(self, name: str, args: list[str], *, out: Sink | None = None, err: Sink | None = None) -> Invocation:
        """The same caller, another command (crm_standby is crm_attribute with other words)."""
        return Invocation(
            name=name,
            args=args,
            out=out or self.out,
            err=err or self.err,
            cwd=self.cwd,
            environ=self.environ,
            read_input=self.read_input,
            user=self.user,
            out_is_tty=self.out_is_tty and out is None,
            stdin_is_tty=self.stdin_is_tty,
            interactive=self.interactive,
            wall=self.wall,
            wire=self.wire,
            asks_agents=self.asks_agents,
        )


Execute = Callable[
    [Invocation], int
]  # runs a command by its name, and gives the exit code: `pacemaker_commands.execute`


def bounded(file: BinaryIO, name: str) -> bytes:
    """All of it. Raises OSError for more than INPUT_BYTES_MAX, which nobody could send to a cluster; the rest is not read then."""
    data = file.read(INPUT_BYTES_MAX + 1)
    if len(data) > INPUT_BYTES_MAX:
        raise OSError(f"{name} is larger than {INPUT_BYTES_MAX // 2**20} MiB")
    return data


def write_private(path: str, data: str | bytes) -> None:
    """Write a file that holds a configuration, and so may hold passwords: for its owner only, whatever the umask. One that is there keeps
    its rights. Raises OSError."""
    with open(path, "wb", opener=private) as file:
        file.write(data.encode() if isinstance(data, str) else data)


def private(path: str, flags: int) -> int:
    """An `opener` for a file that only its owner may read. Root's shadow configurations are in a directory of hacluster."""
    from quorate.checks.links import open_file  # late: most commands write no file

    return open_file(path, flags, 0o600)


def is_packed(data: bytes) -> bool:
    """Whether data is packed by bzip2, as scheduler inputs are; whatever the file is called."""
    return data.startswith(b"BZh")


def unpacked(data: bytes, name: str) -> bytes:
    """Up to INPUT_BYTES_MAX + 1 bytes of it. Raises OSError."""
    import bz2

    unpacker = bz2.BZ2Decompressor()
    try:
        text = unpacker.decompress(data, INPUT_BYTES_MAX + 1)
    except OSError:
        text = b""
    if not unpacker.eof and len(text) <= INPUT_BYTES_MAX:
        raise OSError(f"{name} is compressed and damaged, or cut short; take another copy of it")
    return text


def _read_zone(path: str) -> bytes:
    with open(path, "rb") as file:
        return file.read()


def from_process(name: str, args: list[str]) -> Invocation:
    """The call that this very process was started for."""
    is_tty = sys.stdout.isatty()
    return Invocation(
        name=name,
        args=args,
        out=Terminal(sys.stdout) if is_tty else sys.stdout,
        err=sys.stderr,
        cwd=_directory(),
        environ=dict(os.environ),
        read_input=_read_stdin,
        out_is_tty=is_tty,
        stdin_is_tty=sys.stdin is not None and sys.stdin.isatty(),
        interactive=True,
    )


def _directory() -> str:
    """Where it was deleted: its former name and " (deleted)", under which no relative file name is found."""
    try:
        return os.getcwd()
    except FileNotFoundError:
        return os.readlink("/proc/self/cwd")


def _read_stdin() -> bytes:
    return bounded(sys.stdin.buffer, "standard input")


def captured(
    name: str, *args: str, environ: Mapping[str, str] | None = None, stdin: bytes = b"", cwd: str = "/"
) -> tuple[Invocation, io.StringIO, io.StringIO]:
    """A call whose output is kept, for tests."""
    out, err = io.StringIO(), io.StringIO()
    call = Invocation(
        name=name, args=list(args), out=out, err=err, cwd=cwd, environ=environ or {}, read_input=lambda: stdin
    )
    return call, out, err
