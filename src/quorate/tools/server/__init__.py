"""The tool server: a long-running process on each node that has all commands imported and runs them for thin clients.

`python -m quorate.tools.server --config FILE` listens on RUN_DIR/tools.sock. A call carries its arguments, working
directory and environment. Its output is streamed back, followed by its exit code. Each call runs in its own thread, and
calls share no state.

This module limits the number of concurrent calls and the size of their output. It also decides when the client must run
the command itself:

- The caller is not root. This ensures that no file is opened with privileges that the caller lacks.
- The command cannot run on behalf of another process, because it refreshes a screen or starts an editor.
- quorate was upgraded under a node that has no copy of its build. Modules imported now would not match the loaded ones.
- Too many calls wait for a piped CIB. The `cibadmin` at the other end of each pipe needs this server too.

In both directions, a frame is a one-character kind, a 4-byte big-endian length, and the data. The client sends `C` (the
call) and `I` (standard input; empty at its end). The server sends `1` and `2` (output), `I` (a request for standard
input), `0` (the exit code in decimal) and `X` (run the command yourself).
"""

from __future__ import annotations

import os
import select
import signal
import socket
import struct
import sys
import threading
import time
import traceback
from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec

from quorate import _build
from quorate.base import directories
from quorate.base.shortages import RETRY_SECONDS, is_shortage, try_start_thread
from quorate.model.access.rules import Role
from quorate.model.access.table import CONNECTIONS, TOOLS

from ..client import run_dir
from ..failure import CommandFailed, Exit
from ..invocation import INPUT_BYTES_MAX, Invocation, TerminalSink
from .workers import WorkerPool

# The most concurrent calls; further ones wait to be accepted. `TOOLS` holds this socket's access rules and limits.
CALLS_MAX = TOOLS.limits[CONNECTIONS].root
PIPED_CALLS_MAX = CALLS_MAX // 2
CALL_BYTES_MAX = 4 * 1024 * 1024
OUTPUT_BYTES_MAX = 128 * 1024 * 1024
FLUSH_BYTES = 32 * 1024
CLIENT_TIMEOUT_SECONDS = 60.0  # a client that neither reads nor writes for this long is dropped
UMASK = 0o022  # this process's umask; a caller with a different one writes its files itself
# Time for running calls to finish at shutdown. The supervisor (the process that starts and restarts this server) waits
# five seconds.
SHUTDOWN_GRACE_SECONDS = 4.0
FRAME_TIMEOUT_SECONDS = 30.0  # time limit for receiving one frame; for the first frame it starts at the accept
SOCKET_NAME = "tools.sock"
_CREDENTIALS = struct.Struct("iII")


def installed_code_fingerprint() -> tuple[int, int]:
    """Return a fingerprint of the installed code, or (0, 0) if it has been removed.

    An installation replaces every file, so the inode and modification time of one file are enough.
    """
    try:
        file_stat = os.stat(_FINGERPRINT_FILE)
    except OSError:
        return (0, 0)
    return (file_stat.st_ino, file_stat.st_mtime_ns)


_FINGERPRINT_FILE = os.path.join(_build.installed_directory(), "__init__.py")
# The fingerprint of the code that is loaded. The supervisor imports this module at startup, and a restarted server is a
# fork of the supervisor, so the value also holds after a restart.
_LOADED_CODE_FINGERPRINT = installed_code_fingerprint()


class CallerDisconnected(Exception):
    """The caller disconnected or violated the framing protocol, which aborts its call."""


class ClientCall(msgspec.Struct, frozen=True, kw_only=True):
    """A command invocation as sent by a thin client."""

    name: str
    args: list[str]
    environ: dict[str, str]
    cwd: str
    stdin_tty: bool
    stdout_tty: bool
    umask: int = UMASK


def parse_call(body: bytes) -> ClientCall:
    """Parse the body of a call. Raises CallerDisconnected when it is not a call."""
    fields = [field.decode(errors="surrogateescape") for field in body.split(b"\0")]
    try:
        arg_count = int(fields[0])
        argv = fields[1 : 1 + arg_count]
        environ_count = int(fields[1 + arg_count])
        environ = dict(entry.partition("=")[::2] for entry in fields[2 + arg_count : 2 + arg_count + environ_count])
        cwd, flags = fields[2 + arg_count + environ_count], fields[3 + arg_count + environ_count]
        if len(argv) != arg_count or arg_count < 1 or len(fields) != 4 + arg_count + environ_count:
            raise ValueError(f"{len(fields)} fields")
        umask = int(flags[3:], 8) if flags[3:] else UMASK
    except (ValueError, IndexError) as error:
        raise CallerDisconnected(f"malformed call: {error}") from None
    return ClientCall(
        name=argv[0],
        args=argv[1:],
        environ=environ,
        cwd=cwd,
        stdin_tty=flags[:1] == "1",
        stdout_tty=flags[1:2] == "1",
        umask=umask,
    )


class ClientChannel:
    """The connection to the client of one call. It sends and receives frames in order and enforces the size limits."""

    def __init__(self, connection: socket.socket) -> None:
        self.connection = connection
        self._output_buffer: list[bytes] = []
        self._buffered_frame_kind = b"1"
        self._buffered_bytes = 0
        self._sent_bytes = 0

    def receive(self, limit: int, *, allow_idle: bool = True) -> tuple[bytes, bytes]:
        """Read one frame and return its kind and data.

        With `allow_idle`, allow `CLIENT_TIMEOUT_SECONDS` for the first byte before the frame's own time limit starts,
        because a person may be typing.
        """
        kind = self._read_exactly(1, _boottime() + CLIENT_TIMEOUT_SECONDS) if allow_idle else b""
        deadline = _boottime() + FRAME_TIMEOUT_SECONDS
        header = kind + self._read_exactly(5 - len(kind), deadline)
        length = int.from_bytes(header[1:], "big")
        if length > limit:
            raise CallerDisconnected(f"a frame of {length} bytes")
        data = self._read_exactly(length, deadline)
        self.connection.settimeout(CLIENT_TIMEOUT_SECONDS)
        return header[:1], data

    def _read_exactly(self, count: int, deadline: float) -> bytes:
        data = bytearray()
        while len(data) < count:
            seconds_left = deadline - _boottime()
            if seconds_left <= 0:
                raise CallerDisconnected("too slow")
            self.connection.settimeout(seconds_left)
            piece = self.connection.recv(min(count - len(data), 1 << 20))
            if not piece:
                raise CallerDisconnected("closed")
            data += piece
        return bytes(data)

    def write(self, kind: bytes, text: str) -> None:
        data = text.encode(errors="surrogateescape")
        if kind != self._buffered_frame_kind:
            self.flush()
            self._buffered_frame_kind = kind
        self._output_buffer.append(data)
        self._buffered_bytes += len(data)
        if self._buffered_bytes >= FLUSH_BYTES:
            self.flush()

    def flush(self) -> None:
        if self._output_buffer:
            data = b"".join(self._output_buffer)
            self._output_buffer.clear()
            self._buffered_bytes = 0
            self._sent_bytes += len(data)
            if self._sent_bytes > OUTPUT_BYTES_MAX:
                raise CallerDisconnected("too much output")
            self._send(self._buffered_frame_kind, data)

    def read_input(self) -> bytes:
        self.flush()
        self._send(b"I", b"")
        pieces: list[bytes] = []
        total = 0
        while True:
            kind, data = self.receive(1 << 20)
            if kind != b"I":
                raise CallerDisconnected(f"frame {kind!r} instead of input")
            if not data:
                return b"".join(pieces)
            total += len(data)
            if total > INPUT_BYTES_MAX:
                raise CommandFailed(Exit.DATAERR, f"Standard input is larger than {INPUT_BYTES_MAX // 2**20} MiB")
            pieces.append(data)

    def finish(self, code: int) -> None:
        """Send the remaining output and the exit code in a single write."""
        tail = _frame(b"0", b"%d" % code)
        if self._output_buffer:
            data = b"".join(self._output_buffer)
            self._output_buffer.clear()
            tail = _frame(self._buffered_frame_kind, data) + tail
        self._send_bytes(tail)

    def send_run_locally(self) -> None:
        """Tell the client to run the command itself."""
        self._send(b"X", b"")

    def _send(self, kind: bytes, data: bytes) -> None:
        self._send_bytes(_frame(kind, data))

    def _send_bytes(self, data: bytes) -> None:
        try:
            self.connection.sendall(data)
        except OSError as error:
            raise CallerDisconnected(str(error)) from None


class ChannelSink(msgspec.Struct, frozen=True):
    """A text stream that writes to the client's standard output (`kind` 1) or standard error (`kind` 2)."""

    channel: ClientChannel
    kind: bytes

    def write(self, text: str, /) -> None:
        self.channel.write(self.kind, text)


def _boottime() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def _frame(kind: bytes, data: bytes) -> bytes:
    return kind + len(data).to_bytes(4, "big") + data


class ToolServer:
    """The tool server.

    The constructor takes these callbacks:
    - `run` executes one command (`pacemaker_commands.execute`).
    - `needs_client` returns whether only the client itself can run a call.
    - `is_allowed` returns whether a UID is served.
    - `needs_worker` returns whether a call is long-running and belongs in the pool of worker processes.
    """

    def __init__(
        self,
        directory: str,
        run: Callable[[Invocation], int],
        needs_client: Callable[[ClientCall], bool],
        *,
        is_allowed: Callable[[int], bool] = lambda uid: TOOLS.allows(
            Role.ROOT if uid == 0 else Role.OTHER, ClientCall.__name__
        ),
        needs_worker: Callable[[ClientCall], bool] = lambda call: False,
    ) -> None:
        self.directory = directory
        self.path = os.path.join(directory, SOCKET_NAME)
        self._run = run
        self._needs_client = needs_client
        self._is_allowed = is_allowed
        self._needs_worker = needs_worker
        self._pool: WorkerPool | None = None
        self._call_slots = threading.BoundedSemaphore(CALLS_MAX)
        self._piped_call_slots = threading.BoundedSemaphore(PIPED_CALLS_MAX)
        self._listener: socket.socket | None = None
        self._has_served = False
        self._open_connections: set[socket.socket] = set()
        self._last_call_ended_at = 0.0

    def use_pool(self, pool: WorkerPool) -> None:
        self._pool = pool

    def listen(self) -> None:
        directories.own(Path(self.directory), 0o755)
        listener = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        temporary_path = f"{self.path}.{os.getpid()}"
        try:
            os.unlink(temporary_path)
        except FileNotFoundError:
            pass
        old_umask = os.umask(0o177)  # mode 0600: only root is served, so other users must not use up connections
        try:
            listener.bind(temporary_path)
        finally:
            os.umask(old_umask)
        listener.listen(128)
        os.rename(temporary_path, self.path)  # atomically replaces the socket of a dead server
        self._listener = listener

    def serve(self, idle_seconds: float | None = None) -> bool:
        """Serve calls until `close`, then give the calls in flight up to `SHUTDOWN_GRACE_SECONDS` to finish.

        Return True earlier if there have been calls, and then none for `idle_seconds`. A process that shares the
        listener can then take over.
        """
        listener = self._listener
        assert listener is not None
        with listener:
            while True:
                if idle_seconds is not None and self._has_served and not self._wait_for_call(listener, idle_seconds):
                    return True
                self._call_slots.acquire()
                try:
                    connection, _ = listener.accept()
                except OSError as error:
                    self._call_slots.release()
                    if isinstance(error, BlockingIOError) or not is_shortage(error):
                        break  # the listener is closed and its backlog is empty
                    time.sleep(RETRY_SECONDS)
                    continue
                self._has_served = True
                self._open_connections.add(connection)
                while try_start_thread("call", self._serve_connection, connection) is None:
                    time.sleep(RETRY_SECONDS)
        if self._pool is not None:
            self._pool.close()
        deadline = _boottime() + SHUTDOWN_GRACE_SECONDS
        for _ in range(CALLS_MAX):
            self._call_slots.acquire(timeout=max(0.0, deadline - _boottime()))
        return False

    def _wait_for_call(self, listener: socket.socket, idle_seconds: float) -> bool:
        """Wait until `accept` would not block. Return False instead once no call has run for `idle_seconds`."""
        poller = select.poll()
        poller.register(listener, select.POLLIN)
        while True:
            is_busy = bool(self._open_connections)  # read first, because a call sets the time before it is removed
            seconds_left = idle_seconds if is_busy else self._last_call_ended_at + idle_seconds - _boottime()
            if poller.poll(max(0.0, seconds_left) * 1000):
                return True
            if seconds_left <= 0:
                return False

    def close(self) -> None:
        """Stop accepting new calls."""
        if self._listener is not None:
            self._listener.shutdown(socket.SHUT_RDWR)

    def _serve_connection(self, connection: socket.socket) -> None:
        try:
            with connection:
                self._dispatch_call(connection)
        except (CallerDisconnected, OSError):
            pass  # the client is gone, so there is no one to report to
        except Exception:  # a bug: abort only this call, and send the traceback to the journal
            traceback.print_exc()
        finally:
            self._last_call_ended_at = _boottime()
            self._open_connections.discard(connection)
            self._call_slots.release()

    def _dispatch_call(self, connection: socket.socket) -> None:
        connection.settimeout(CLIENT_TIMEOUT_SECONDS)
        _pid, uid, _gid = _CREDENTIALS.unpack(
            connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
        )
        channel = ClientChannel(connection)
        kind, body = channel.receive(CALL_BYTES_MAX, allow_idle=False)
        if kind != b"C":
            raise CallerDisconnected(f"frame {kind!r} instead of a call")
        call = parse_call(body)
        if (
            not self._is_allowed(uid)
            or (_build.pinned_copy() is None and installed_code_fingerprint() != _LOADED_CODE_FINGERPRINT)
            or self._needs_client(call)
        ):
            channel.send_run_locally()
            return
        # the time zone is process-wide, so a caller with a different time zone needs a worker process
        if self._needs_worker(call) or call.environ.get("TZ") != os.environ.get("TZ"):
            if self._pool is None or not self._pool.submit_call(connection, body):
                channel.send_run_locally()
            return
        if call.environ.get("CIB_file") != "-":
            self.run_call(channel, call)
        elif self._piped_call_slots.acquire(blocking=False):
            try:
                self.run_call(channel, call)
            finally:
                self._piped_call_slots.release()
        else:
            channel.send_run_locally()

    def run_call_in_worker(self, connection: socket.socket, body: bytes) -> None:
        """Run one call in a worker process dedicated to it, using the caller's time zone."""
        connection.settimeout(CLIENT_TIMEOUT_SECONDS)
        call = parse_call(body)
        os.environ.pop("TZ", None)
        if "TZ" in call.environ:
            os.environ["TZ"] = call.environ["TZ"]
        time.tzset()
        try:
            self.run_call(ClientChannel(connection), call)
        except (CallerDisconnected, OSError):
            pass  # the client is gone, so there is no one to report to

    def run_call(self, channel: ClientChannel, call: ClientCall) -> None:
        """Run the call's command, and send its output and exit code to the client."""
        out = ChannelSink(channel, b"1")
        invocation = Invocation(
            name=call.name,
            args=call.args,
            out=TerminalSink(out) if call.stdout_tty else out,
            err=ChannelSink(channel, b"2"),
            cwd=call.cwd,
            environ={**call.environ, "QUORATE_RUN": self.directory},
            read_input=channel.read_input,
            out_is_tty=call.stdout_tty,
            stdin_is_tty=call.stdin_tty,
        )
        try:
            code = self._run(invocation)
        except (CallerDisconnected, OSError):
            raise
        except Exception as error:  # a bug
            traceback.print_exc()
            invocation.print_error(
                f"{call.name}: an internal error ({type(error).__name__}) ended the command, so check what it has "
                "changed. This is a bug in quorate; please report it, with the traceback from `journalctl -u quorate`"
            )
            code = Exit.SOFTWARE
        channel.finish(code)


def _serve_until_closed(server: ToolServer) -> int:
    server.serve()
    return 0


def run(
    environ: Mapping[str, str], directory: str = "", serve: Callable[[ToolServer], int] = _serve_until_closed
) -> int:
    """Run the server in a newly forked or started process, and return its exit code.

    `directory` overrides the configured socket directory. `serve` is called when the server listens, before it has any
    threads, and returns the exit code.
    """
    os.umask(UMASK)
    try:
        directory = directory or run_dir(environ)
    except CommandFailed as failure:
        print(f"quorate tool server: {failure.message}", file=sys.stderr)
        return failure.code
    from .. import pacemaker_commands as cli
    from . import preloaded  # noqa: F401 - the commands are loaded before the first call

    server = ToolServer(
        directory,
        cli.execute,
        lambda call: (
            cli.needs_caller_process(call.name, call.args, call.stdout_tty)
            or (call.umask != UMASK and cli.writes_file(call.name, call.args))
        ),
        needs_worker=lambda call: cli.is_cpu_heavy(call.name, call.args),
    )
    server.use_pool(WorkerPool.start(server.run_call_in_worker))
    try:
        server.listen()
    except OSError as error:
        print(f"quorate tool server: cannot listen on {server.path}: {error}", file=sys.stderr)
        return Exit.OSERR
    signal.signal(signal.SIGTERM, lambda *_: server.close())
    signal.signal(signal.SIGINT, lambda *_: server.close())
    return serve(server)


def main(argv: list[str] | None = None) -> int:
    import argparse  # imported lazily: the supervisor also loads this module and never parses arguments

    parser = argparse.ArgumentParser(prog="quorate-tools", description="Runs the short commands for their thin clients")
    parser.add_argument("--config", help="quorate.toml of this node")
    parser.add_argument("--run-dir", default="", help="directory of the sockets, instead of the configuration's")
    options = parser.parse_args(argv)
    return run({**os.environ, "QUORATE_CONFIG": options.config} if options.config else os.environ, options.run_dir)
