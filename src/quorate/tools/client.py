"""The client connection to the manager.

Requests are blocking, have timeouts, and go over the Unix socket `RUN_DIR/manager.sock`.

Request ids are generated here. If the reply to a change is lost because the manager restarts, the client reconnects and
asks for the outcome of that request. It resends the change, under the same id, only if the manager does not know the
id, so nothing is executed twice (see rule 11 of the log in DESIGN.md).
"""

from __future__ import annotations

import os
import secrets
import socket
import time
from collections.abc import Mapping
from typing import Protocol, TypeVar

import msgspec

from quorate.base import frames
from quorate.base.locations import config_file
from quorate.model.files.saved_text import text_of
from quorate.model.files.toml import values_of
from quorate.model.messages import protocol

from .failure import CommandFailed, Exit

RUN_DIR_DEFAULT = "/run/quorate"
CONFIG_BYTES_MAX = 1 << 20
SOCKET_NAME = "manager.sock"
CONNECT_TIMEOUT_SECONDS = 5.0  # also how long to wait for a crashed manager to restart
REPLY_TIMEOUT_SECONDS = 30.0
RECONNECT_SECONDS = 10.0  # how long to wait for a restarting manager after a lost reply
_SHORTEST_WAIT_SECONDS = 0.001  # a timeout of 0 would make the socket non-blocking

AnswerT = TypeVar("AnswerT", bound=msgspec.Struct)


def run_dir(environ: Mapping[str, str]) -> str:
    """Return the runtime directory of the node to talk to.

    That is $QUORATE_RUN if it is set, else the key `run_dir` in quorate.toml, else the default.
    """
    if environ.get("QUORATE_RUN"):
        return environ["QUORATE_RUN"]
    path = config_file(environ)
    try:
        configured_dir = raw_settings(path).get("run_dir")
    except FileNotFoundError:
        if environ.get("QUORATE_CONFIG"):
            raise CommandFailed(Exit.NOINPUT, f"There is no configuration file {path} (from QUORATE_CONFIG)") from None
        return RUN_DIR_DEFAULT
    except (OSError, ValueError) as error:
        raise CommandFailed(Exit.CONFIG, f"Cannot read {path}: {error}; `quorate check` says more") from None
    return configured_dir if isinstance(configured_dir, str) and configured_dir else RUN_DIR_DEFAULT


def raw_settings(path: str) -> dict[str, object]:
    """Return the content of a quorate.toml without validating it. Raises OSError, ValueError."""
    with open(path, "rb") as file:
        return values_of(text_of(file.read(CONFIG_BYTES_MAX)))


def no_permission_error(socket_path: str) -> CommandFailed:
    """Return the error for a user who may not open the manager's socket."""
    message = f"No permission to talk to the cluster on {socket_path}: be root or a member of the group haclient"
    return CommandFailed(Exit.INSUFFICIENT_PRIV, message)


def new_request_id() -> str:
    return secrets.token_hex(12)


class ManagerTransport(Protocol):
    """The interface for sending requests to a manager. `Connection` implements it over the manager's socket."""

    client: str
    user: str

    def new_key(self) -> str: ...
    def next_serial(self) -> int: ...
    def ask(
        self, request: protocol.Request, answer: type[AnswerT], *, timeout: float = REPLY_TIMEOUT_SECONDS
    ) -> AnswerT: ...
    def change(
        self, request: protocol.Request, request_key: str, *, timeout: float = REPLY_TIMEOUT_SECONDS
    ) -> protocol.Reply: ...
    def close(self) -> None: ...


class Connection:
    """A connection to the manager that sends one request at a time. Use it as a context manager, or call `close`.

    `time_limit_seconds` bounds all requests together, including reconnections, and replaces their own timeouts.
    """

    def __init__(self, directory: str, *, client: str, user: str = "", time_limit_seconds: float | None = None) -> None:
        self.path = os.path.join(directory, SOCKET_NAME)
        self.client = client
        self.user = user
        self._socket: socket.socket | None = None
        self._serial = 0
        self._time_limit_seconds = time_limit_seconds
        self._opened_at_ns = _boottime_ns()

    def __enter__(self) -> Connection:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def new_key(self) -> str:
        """Return a new id for a request that must be executed only once."""
        return new_request_id()

    def next_serial(self) -> int:
        self._serial += 1
        return self._serial

    def ask(
        self, request: protocol.Request, answer: type[AnswerT], *, timeout: float = REPLY_TIMEOUT_SECONDS
    ) -> AnswerT:
        """Send a read-only request and return the reply. Raises CommandFailed(102) if there is no manager, or (124) on
        a timeout.
        """
        try:
            return _require_reply_type(self._roundtrip(request, timeout), answer)
        except _ConnectionLost:
            self._reconnect(_boottime_ns() + int(RECONNECT_SECONDS * 1e9))
            try:
                return _require_reply_type(self._roundtrip(request, timeout), answer)
            except _ConnectionLost as error:
                raise CommandFailed(
                    Exit.DISCONNECT, f"Connection to the cluster on {self.path} was lost: {error}"
                ) from None

    def change(
        self, request: protocol.Request, request_key: str, *, timeout: float = REPLY_TIMEOUT_SECONDS
    ) -> protocol.Reply:
        """Send a change so that it is executed at most once. If the reply is lost, reconnect and ask for the outcome."""
        try:
            return _require_reply_type(self._roundtrip(request, timeout), protocol.Reply)
        except _ConnectionLost:
            pass
        deadline = _boottime_ns() + int(RECONNECT_SECONDS * 1e9)
        while True:
            self._reconnect(deadline)
            try:
                outcome_reply = _require_reply_type(
                    self._roundtrip(
                        # `Fate` asks for the outcome of an earlier request.
                        protocol.Fate(
                            serial=self.next_serial(), request=request_key, user=self.user, client=self.client
                        ),
                        timeout,
                    ),
                    protocol.Reply,
                )
                if outcome_reply.rc == 0 and isinstance(outcome_reply.data, dict) and outcome_reply.data.get("known"):
                    return protocol.Reply(
                        serial=outcome_reply.serial,
                        rc=int(outcome_reply.data.get("rc", 0)),
                        message=str(outcome_reply.data.get("message", "")),
                        data=outcome_reply.data.get("data"),
                    )
                return _require_reply_type(self._roundtrip(request, timeout), protocol.Reply)
            except _ConnectionLost as error:
                if _boottime_ns() > deadline or self._is_out_of_time():
                    raise CommandFailed(
                        Exit.INDETERMINATE,
                        f"The answer was lost and the cluster on {self.path} does not come back ({error}): "
                        "it is not known whether the change was made",
                    ) from None

    def _connect(self) -> socket.socket:
        if self._socket is None:
            try:
                return self._open_socket()
            except ConnectionRefusedError:  # a crashed manager left the socket behind, and is being restarted
                return self._reconnect(_boottime_ns() + int(CONNECT_TIMEOUT_SECONDS * 1e9))
            except OSError as error:
                raise self._connect_error(error) from None
        return self._socket

    def _reconnect(self, deadline: int) -> socket.socket:
        """Reconnect, retrying until the manager listens again. Fail with CommandFailed(102) at `deadline` (monotonic
        nanoseconds).
        """
        self.close()
        while True:
            try:
                return self._open_socket()
            except OSError as error:
                if isinstance(error, PermissionError) or _boottime_ns() > deadline or self._is_out_of_time():
                    raise self._connect_error(error) from None
            time.sleep(0.05)

    def _seconds_left(self, default: float) -> float:
        """Return what is left of the time limit, or `default` if there is no limit. The result is always positive."""
        if self._time_limit_seconds is None:
            return default
        return max(self._time_limit_seconds - (_boottime_ns() - self._opened_at_ns) / 1e9, _SHORTEST_WAIT_SECONDS)

    def _is_out_of_time(self) -> bool:
        return self._seconds_left(REPLY_TIMEOUT_SECONDS) <= _SHORTEST_WAIT_SECONDS

    def _open_socket(self) -> socket.socket:
        connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        connection.settimeout(CONNECT_TIMEOUT_SECONDS)
        try:
            connection.connect(self.path)
        except OSError:
            connection.close()
            raise
        self._socket = connection
        return connection

    def _connect_error(self, error: OSError) -> CommandFailed:
        if isinstance(error, PermissionError):
            return no_permission_error(self.path)
        message = f"The cluster is not running on this node ({self.path}: {error.strerror or error}; not connected)"
        return CommandFailed(Exit.DISCONNECT, message)

    def _roundtrip(self, request: protocol.Request, timeout: float) -> protocol.Answer:
        connection = self._connect()
        connection.settimeout(self._seconds_left(timeout))
        data = protocol.encode(request)
        if len(data) > protocol.FRAME_BYTES_MAX:
            raise CommandFailed(Exit.DATAERR, f"The request is larger than {protocol.FRAME_BYTES_MAX // 2**20} MiB")
        try:
            connection.sendall(frames.frame(data), socket.MSG_NOSIGNAL)  # SIGPIPE would kill the command
            while True:
                answer = protocol.decode_answer(frames.receive(connection, protocol.FRAME_BYTES_MAX))
                if not isinstance(answer, protocol.ChangeNotification) and answer.serial == request.serial:
                    return answer
        except TimeoutError:
            self.close()
            waited = self._time_limit_seconds or timeout
            raise CommandFailed(
                Exit.TIMEOUT, f"The cluster did not answer within {waited:g} s; the request may still take effect"
            ) from None
        except (msgspec.DecodeError, msgspec.ValidationError) as error:
            self.close()
            raise CommandFailed(
                Exit.PROTOCOL, f"The manager's answer cannot be decoded ({error}): are both from the same version?"
            ) from None
        except (OSError, EOFError) as error:
            self.close()
            raise _ConnectionLost(str(error)) from None


def _boottime_ns() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


class _ConnectionLost(Exception):
    """The connection broke before the reply was complete."""


def _require_reply_type(answer: protocol.Answer, expected_type: type[AnswerT]) -> AnswerT:
    if isinstance(answer, expected_type):
        return answer
    if isinstance(answer, protocol.Reply):  # a refusal arrives as a plain `Reply`
        raise CommandFailed(answer.rc or Exit.PROTOCOL, answer.message or "The cluster refused the request")
    raise CommandFailed(Exit.PROTOCOL, f"The manager answered with a {type(answer).__name__}")
