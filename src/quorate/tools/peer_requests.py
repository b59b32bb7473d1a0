"""Asking the courier of this node for what other nodes have to do or to send: one errand, one answer, with a limit."""

from __future__ import annotations

import os
import socket
import time
from collections.abc import Callable, Mapping

import msgspec

from quorate import frames
from quorate.model.messages import courier
from quorate.model.secrets import Secret

from .client import run_dir
from .failure import CommandFailed, Exit

AGAIN_SECONDS = 20.0  # so long a change of the view may take
_PAUSE_SECONDS = 0.5
_LOST = (courier.WENT_AWAY.code, "errands.late")
_LOST_HERE = (Exit.TIMEOUT, Exit.PROTOCOL)
_MARGIN_SECONDS = 10.0  # the courier answers in time or says who did not


def _boottime_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def keep_secret(environ: Mapping[str, str], secret: Secret, ask: Callable[..., courier.PeerAnswers] | None = None) -> courier.PeerAnswers:
    """Store a secret on all nodes that are up. A change of the view can lose answers of what was done: those nodes are asked again, and
    keep the same secret once."""
    errand, work = ask or ask_peers, courier.KeepSecrets(secrets=(secret,))
    nodes: tuple[str, ...] | None = None
    answers: dict[str, courier.NodeAnswer] = {}
    deadline = _boottime_s() + AGAIN_SECONDS
    while True:
        try:
            outcome = errand(environ, work, nodes)
        except CommandFailed as failure:
            if failure.code not in _LOST_HERE or _boottime_s() > deadline:
                raise
        else:
            answers |= outcome.answers
            nodes = tuple(name for name, answer in answers.items() if answer.reason in _LOST)
            if not nodes or _boottime_s() > deadline:
                return msgspec.structs.replace(outcome, answers=answers)
        time.sleep(_PAUSE_SECONDS)


def ask_peers(
    environ: Mapping[str, str], work: courier.Work, nodes: tuple[str, ...] | None, *, seconds: float = 30.0
) -> courier.PeerAnswers:
    """The answers by node. Raises CommandFailed(102) when the cluster does not run here, (4) without permission."""
    path = os.path.join(run_dir(environ), courier.SOCKET_NAME)
    body = courier.encode(courier.PeerRequest(work=work, nodes=nodes, timeout_ms=int(seconds * 1000)))
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(seconds + _MARGIN_SECONDS)
        try:
            connection.connect(path)
            connection.sendall(frames.frame(body), socket.MSG_NOSIGNAL)  # commands end by SIGPIPE
            outcome = courier.decode_outcome(frames.receive(connection, courier.FRAME_BYTES_MAX))
        except PermissionError:
            raise CommandFailed(Exit.INSUFFICIENT_PRIV, f"No permission to ask {path}: be root") from None
        except TimeoutError:
            raise CommandFailed(Exit.TIMEOUT, f"The courier of this node did not answer within {seconds:g} s") from None
        except (EOFError, frames.FrameTooLong, msgspec.MsgspecError) as error:
            raise CommandFailed(Exit.PROTOCOL, f"The courier's answer makes no sense: {error}") from None
        except OSError as error:
            raise CommandFailed(
                Exit.DISCONNECT, f"The cluster is not running on this node ({path}: {error.strerror or error})"
            ) from None
    if outcome.problem and not outcome.answers:
        raise CommandFailed(Exit.UNAVAILABLE, outcome.problem)
    return outcome
