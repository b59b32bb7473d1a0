"""`Invocation` describes one call of a command: its arguments, working directory, environment and streams.

Commands never use `sys` or `os.environ` directly, because they normally run in the *tool server*, a resident process
that serves many calls at once, each with its caller's directory and environment. Relative file names are resolved
against the caller's directory.
"""

from __future__ import annotations

import io
import os
import sys
import time
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, BinaryIO, Protocol

import msgspec

from quorate.base.local_time import read_zone
from quorate.base.manual import with_installed_pages
from quorate.model.dates.zones import LocalTime, Zone
from quorate.model.text.escaping import allows_colour, escape_for_terminal, escape_lines, escape_one_line

if TYPE_CHECKING:
    from .client import ManagerTransport

# The names under which the commands in `pacemaker_commands` are called and installed.
COMPAT_COMMANDS = (
    "attrd_updater", "cibadmin", "cibsecret", "crm", "corosync-cfgtool", "corosync-cmapctl", "corosync-quorumtool",
    "crm_attribute", "crm_diff", "crm_error", "crm_failcount", "crm_master", "crm_mon", "crm_node", "crm_report",
    "crm_resource", "crm_rule", "crm_shadow", "crm_simulate", "crm_standby", "crm_ticket", "crm_verify", "crmadmin",
    "iso8601", "stonith_admin",
)  # fmt: skip
# The commands that are only on the agents' PATH. In /usr/sbin, the name belongs to a package that stays installed.
AGENT_COMMANDS = ("dlm_stonith",)
# The programs that pcs and crmsh call in the directory of Pacemaker's daemons. Users do not run them directly.
PACEMAKER_DAEMONS = ("pacemaker-based", "pacemaker-controld", "pacemaker-fenced", "pacemaker-schedulerd")
PACEMAKERD = "pacemakerd"  # Agents call this program to learn Pacemaker's version.
DIVERTED_DIR = "/usr/lib/quorate-diverted"  # where Pacemaker's own programs are after `quorate import switch`

INPUT_BYTES_MAX = 64 * 1024 * 1024
STDIN = "-"  # the file name that means standard input


class TextSink(Protocol):
    """An output stream for text."""

    def write(self, text: str, /) -> object: ...


class TerminalSink(msgspec.Struct, frozen=True):
    """An output stream to a terminal. It escapes control characters in all output, even in XML or JSON, so that no text
    can control the terminal.
    """

    sink: TextSink

    def write(self, text: str, /) -> None:
        self.sink.write(escape_for_terminal(text))


class Invocation(msgspec.Struct, kw_only=True):
    """One call of a command: its arguments, environment and streams.

    Text for users goes through `print`, `print_line` and `print_error`, which escape it. Only documents and values for
    programs are written directly to `out`, because they must stay unchanged.
    """

    name: str
    args: list[str]
    out: TextSink
    err: TextSink
    cwd: str = "/"
    environ: Mapping[str, str] = msgspec.field(default_factory=dict)
    read_input: Callable[[], bytes] = bytes
    user: str = ""  # the real user, if the process runs the command on another user's behalf
    out_is_tty: bool = False
    stdin_is_tty: bool = False
    interactive: bool = False  # runs in the caller's own process, so it may refresh the screen and prompt
    wall_clock: Callable[[], float] = msgspec.field(default=time.time, name="wall")
    pause: Callable[[float], None] = time.sleep  # lets this many seconds pass
    # The connection to the manager (the node's cluster daemon). None means that its Unix socket is used.
    manager_transport: ManagerTransport | None = msgspec.field(default=None, name="wire")
    # Whether agents may be run to get their metadata. False for an untrusted configuration, which could name any
    # program.
    may_run_agents: bool = msgspec.field(default=True, name="asks_agents")
    # Whether the shell stops a service before it deletes it. The simulator leaves that to the core, as cibadmin does.
    stops_before_removal: bool = True
    is_standby_checked: bool = False  # A calling command has already checked what its standby does to the services.
    has_own_preview: bool = False  # The caller times the outages itself, so the command prints no estimate.
    shell_words: tuple[str, ...] = ()  # The command of the crm shell on whose behalf this command runs, if any.

    def now(self) -> LocalTime:
        """Return the wall-clock time in seconds with the caller's time zone, for date-based rules."""
        return LocalTime(self.wall_clock(), self.zone())

    @property
    def uses_colour(self) -> bool:
        """Return whether to colour the output: on a terminal that supports it, unless NO_COLOR is set
        (https://no-color.org).
        """
        return self.out_is_tty and allows_colour(self.environ)

    @property
    def default_attribute_node(self) -> str | None:
        """Return the node to use when a resource agent reads or sets an attribute without naming a node.

        That is the node on which the agent runs. With `container-attribute-target=host`, it is the container's host.
        """
        is_for_host = self.environ.get("OCF_RESKEY_CRM_meta_container_attribute_target") == "host"
        host = self.environ.get("OCF_RESKEY_CRM_meta_physical_host") if is_for_host else None
        return host or self.environ.get("OCF_RESKEY_CRM_meta_on_node")

    def zone(self) -> Zone:
        return read_zone(self.environ)

    def resolve_path(self, name: str) -> str:
        return os.path.join(self.cwd, name)

    def read_file(self, name: str) -> bytes:
        """Return the contents of the caller's file, decompressed if necessary. Pipes work too (no seeking). Raises
        OSError.
        """
        if name == STDIN:
            return self.read_input()
        with open(self.resolve_path(name), "rb") as file:
            data = read_bounded(file, name)
        if is_bzip2(data):
            data = decompress_bzip2(data, name)
        if len(data) > INPUT_BYTES_MAX:
            raise OSError(f"{name} is larger than {INPUT_BYTES_MAX // 2**20} MiB")
        return data

    def print(self, text: str = "") -> None:
        """Print text that may span several lines, with control characters escaped."""
        self.out.write(escape_lines(text) + "\n")

    def print_line(self, text: str) -> None:
        """Print exactly one line. Use this for text that contains untrusted names or values."""
        self.out.write(escape_one_line(text) + "\n")

    def print_value(self, text: str) -> None:
        """Print a bare value for scripts. It is unchanged, except that on a terminal it is escaped to one line."""
        self.out.write((escape_one_line(text) if self.out_is_tty else text) + "\n")

    def print_error(self, text: str) -> None:
        self.flush_output()
        self.err.write(escape_lines(with_installed_pages(text)) + "\n")

    def flush_output(self) -> None:
        """Write out what a pipe or file has not got yet, so that a log of both streams has it before a warning."""
        if not self.interactive:
            return
        import signal  # imported late, because most commands print no warning

        # A closed pipe must neither hide the warning nor end the command halfway. The flush at the exit reports it.
        blocked = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGPIPE})
        try:
            sys.stdout.flush()
        except OSError:
            signal.sigtimedwait({signal.SIGPIPE}, 0)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, blocked)

    def for_command(
        self, name: str, args: list[str], *, out: TextSink | None = None, err: TextSink | None = None
    ) -> Invocation:
        """Return an invocation of another command by the same caller.

        For example, crm_standby uses this to run crm_attribute.
        """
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
            wall_clock=self.wall_clock,
            pause=self.pause,
            manager_transport=self.manager_transport,
            may_run_agents=self.may_run_agents,
            stops_before_removal=self.stops_before_removal,
            is_standby_checked=self.is_standby_checked,
            has_own_preview=self.has_own_preview,
            shell_words=self.shell_words,
        )


# Runs a command by its name and returns the exit code. `pacemaker_commands.execute` implements this.
CommandExecutor = Callable[[Invocation], int]


def read_bounded(file: BinaryIO, name: str) -> bytes:
    """Read a whole file. Raises OSError, without reading the rest, if it exceeds INPUT_BYTES_MAX, which no cluster
    would accept.
    """
    data = file.read(INPUT_BYTES_MAX + 1)
    if len(data) > INPUT_BYTES_MAX:
        raise OSError(f"{name} is larger than {INPUT_BYTES_MAX // 2**20} MiB")
    return data


def write_private_file(path: str, data: str | bytes) -> None:
    """Write a file that holds a configuration, and so may hold passwords.

    A new file is accessible to its owner only, whatever the umask. An existing file keeps its permissions. Raises
    OSError.
    """
    with open(path, "wb", opener=private_opener) as file:
        file.write(data.encode() if isinstance(data, str) else data)


def private_opener(path: str, flags: int) -> int:
    """Open a file that only its owner may read; for use as the `opener` of `open`.

    Root writes shadow CIBs into a directory that hacluster owns. hacluster could put a symbolic link there, to make
    root overwrite some other file. `open_file` therefore follows another user's link only if that user also owns its
    target.
    """
    from quorate.base.checks.links import open_file  # imported late, because most commands write no file

    return open_file(path, flags, 0o600)


def is_bzip2(data: bytes) -> bool:
    """Return whether the data is compressed with bzip2, as scheduler inputs are. The file name does not matter."""
    return data.startswith(b"BZh")


def decompress_bzip2(data: bytes, name: str) -> bytes:
    """Decompress bzip2 data, up to INPUT_BYTES_MAX + 1 bytes. Raises OSError."""
    import bz2

    decompressor = bz2.BZ2Decompressor()
    try:
        text = decompressor.decompress(data, INPUT_BYTES_MAX + 1)
    except OSError:
        text = b""
    if not decompressor.eof and len(text) <= INPUT_BYTES_MAX:
        raise OSError(f"{name} is a damaged or truncated compressed file; get another copy of it")
    return text


def invocation_from_process(name: str, args: list[str]) -> Invocation:
    """Return the invocation for which this process was started."""
    is_tty = sys.stdout.isatty()
    return Invocation(
        name=name,
        args=args,
        out=TerminalSink(sys.stdout) if is_tty else sys.stdout,
        err=sys.stderr,
        cwd=_working_directory(),
        environ=dict(os.environ),
        read_input=_read_stdin,
        out_is_tty=is_tty,
        stdin_is_tty=sys.stdin is not None and sys.stdin.isatty(),
        interactive=True,
    )


def _working_directory() -> str:
    """Return the working directory.

    If it was deleted, return its former name with " (deleted)" appended, so that no relative file name resolves.
    """
    try:
        return os.getcwd()
    except FileNotFoundError:
        return os.readlink("/proc/self/cwd")


def _read_stdin() -> bytes:
    return read_bounded(sys.stdin.buffer, "standard input")


def capturing_invocation(
    name: str, *args: str, environ: Mapping[str, str] | None = None, stdin: bytes = b"", cwd: str = "/"
) -> tuple[Invocation, io.StringIO, io.StringIO]:
    """Return an invocation whose output is captured, with its two output buffers. This is for tests."""
    out, err = io.StringIO(), io.StringIO()
    call = Invocation(
        name=name, args=list(args), out=out, err=err, cwd=cwd, environ=environ or {}, read_input=lambda: stdin
    )
    return call, out, err
