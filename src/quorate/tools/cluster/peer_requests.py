"""Lets a command send a request to the cluster's nodes, for example to collect their logs or to store a secret.

The request goes over a Unix socket to this node's *peer RPC service*, which forwards it to the other nodes.

Each call sends one request and waits for one reply, with a timeout. The reply holds one answer for each node. A `nodes`
argument of None means all nodes.

The module also uses these calls to change secrets on all nodes. A secret is a parameter value that is stored on the
nodes instead of in the CIB. Its `changed_at` field is its version.
"""

from __future__ import annotations

import os
import socket
import time
from collections.abc import Callable, Mapping, Sequence

import msgspec

from quorate.base import frames
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.messages import peer_requests
from quorate.model.secrets import SUPERSEDED, Secret, next_version
from quorate.model.sentences import say

from ..client import run_dir
from ..failure import CommandFailed, Exit

RETRY_SECONDS = 20.0  # how long to retry; a membership change may take this long
_RETRY_PAUSE_SECONDS = 0.5
# message codes of the answers that mean "the node left" and "the node did not answer in time"
_LOST_ANSWER_REASONS = (peer_requests.NODE_LEFT_PROBLEM.code, "errands.late")
_RETRY_EXIT_CODES = (Exit.TIMEOUT, Exit.PROTOCOL)
# Added to the socket timeout. When the request's own timeout expires, the service still sends a reply that names the
# nodes that did not answer, and that reply must have time to arrive.
_TIMEOUT_MARGIN_SECONDS = 10.0
_PING_MARGIN_SECONDS = 0.1  # short, because DRBD suspends I/O while its fence handler waits for a ping
_NOT_STORED_ANSWER = peer_requests.encode(0)  # the answer of a node that did not store a secret

SendRequest = Callable[..., peer_requests.PeerAnswers]  # a replacement for `ask_peers`


def _boottime_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def store_secret(
    environ: Mapping[str, str], secret: Secret, request_sender: SendRequest | None = None
) -> peer_requests.PeerAnswers:
    """Change one secret on all nodes that are up, as `store_secrets` does."""
    return store_secrets(environ, [secret], request_sender)[0]


def store_secrets(
    environ: Mapping[str, str], secrets: Sequence[Secret], request_sender: SendRequest | None = None
) -> list[peer_requests.PeerAnswers]:
    """Change secrets on all nodes that are up, and return the nodes' answers for each secret.

    Each secret gets a version higher than any that these nodes hold for it, so the change takes effect regardless of
    their clocks. If a node still keeps another value, its answer has `problem` set.
    """
    versions: dict[tuple[str, str], list[int]] = {}
    for stored_secret in stored_secrets(environ, request_sender):
        versions.setdefault(stored_secret.key, []).append(stored_secret.changed_at)
    outcomes = []
    for secret in secrets:
        change = msgspec.structs.replace(secret, changed_at=next_version(versions.get(secret.key, ()), time.time_ns()))
        outcome = ask_until_answered(
            environ, peer_requests.StoreSecretsRequest(secrets=(change,)), None, request_sender
        )
        refusals = _find_refusals(environ, change, outcome, request_sender)
        outcomes.append(msgspec.structs.replace(outcome, answers={**outcome.answers, **refusals}))
    return outcomes


def stored_secrets(environ: Mapping[str, str], request_sender: SendRequest | None = None) -> list[Secret]:
    """Return the secrets of all nodes that answer, including deletion records. A secret appears once for each node that
    has it.
    """
    answers = ask_until_answered(environ, peer_requests.ListSecretsRequest(), None, request_sender).answers
    return [secret for answer in answers.values() if not answer.problem for secret in _secrets_in(answer)]


def _secrets_in(answer: peer_requests.NodeAnswer) -> list[Secret]:
    return decode_msgpack(answer.data, list[Secret])


def _find_refusals(
    environ: Mapping[str, str], change: Secret, outcome: peer_requests.PeerAnswers, request_sender: SendRequest | None
) -> dict[str, peer_requests.NodeAnswer]:
    """Return a refusal for each node that did not accept the change.

    A node that reports storing nothing has either rejected the change or already has the value (for example because the
    request was repeated). Its secrets are read back to find out which.
    """
    nodes = tuple(
        node for node, answer in outcome.answers.items() if not answer.problem and answer.data == _NOT_STORED_ANSWER
    )
    if not nodes:
        return {}
    refusals = {}
    for node, answer in ask_until_answered(
        environ, peer_requests.ListSecretsRequest(), nodes, request_sender
    ).answers.items():
        if answer.problem or [secret.value for secret in _secrets_in(answer) if secret.key == change.key] != [
            change.value
        ]:
            refusals[node] = peer_requests.refusal_answer(
                # the message says that the node kept another value
                say(SUPERSEDED, parameter=change.parameter, resource=change.resource)
            )
    return refusals


def ask_until_answered(
    environ: Mapping[str, str],
    request: peer_requests.PeerTask,
    nodes: tuple[str, ...] | None,
    request_sender: SendRequest | None = None,
) -> peer_requests.PeerAnswers:
    """Send an idempotent request, and repeat it for nodes whose answer was lost.

    An answer can get lost during a membership change, even though the node has executed the request.
    """
    send_request = request_sender or ask_peers
    answers: dict[str, peer_requests.NodeAnswer] = {}
    deadline = _boottime_s() + RETRY_SECONDS
    while True:
        try:
            outcome = send_request(environ, request, nodes)
        except CommandFailed as failure:
            if failure.code not in _RETRY_EXIT_CODES or _boottime_s() > deadline:
                raise
        else:
            answers |= outcome.answers
            nodes = tuple(name for name, answer in answers.items() if answer.message_code in _LOST_ANSWER_REASONS)
            if not nodes or _boottime_s() > deadline:
                return msgspec.structs.replace(outcome, answers=answers)
        time.sleep(_RETRY_PAUSE_SECONDS)


def ping_node(environ: Mapping[str, str], node: str, timeout_seconds: float) -> None:
    """Send a request to `node` and wait for its answer, which proves that the node was alive after this call began.

    Users other than root use the ping socket, which a service of an earlier release lacks.
    Raises CommandFailed(124) if no answer arrives in time, CommandFailed(102) if the node is offline or leaves, and
    whatever `ask_peers` raises.
    """
    try:
        outcome = ask_peers(
            environ,
            peer_requests.PING_TASK,
            (node,),
            timeout_seconds=timeout_seconds,
            margin_seconds=_PING_MARGIN_SECONDS,
        )
    except CommandFailed as failure:
        path = os.path.join(run_dir(environ), peer_requests.PING_SOCKET_NAME)
        if failure.code != Exit.INSUFFICIENT_PRIV or not os.path.exists(path):
            raise
        request = peer_requests.PingRequest(node=node, timeout_ms=int(timeout_seconds * 1000))
        outcome = _exchange(path, peer_requests.encode(request), timeout_seconds, _PING_MARGIN_SECONDS)
    answer = outcome.answers.get(node)
    if answer is None or answer.message_code == "errands.late":
        raise CommandFailed(Exit.TIMEOUT, f"{node} did not answer in time")
    if answer.problem:
        raise CommandFailed(Exit.DISCONNECT, f"{node} does not answer: {answer.problem}")


def ask_peers(
    environ: Mapping[str, str],
    request: peer_requests.PeerTask,
    nodes: tuple[str, ...] | None,
    *,
    timeout_seconds: float = 30.0,
    margin_seconds: float = _TIMEOUT_MARGIN_SECONDS,
) -> peer_requests.PeerAnswers:
    """Send a request to `nodes` through the local peer RPC service, and return the answers by node.

    The service has `margin_seconds` beyond the timeout to report which nodes did not answer.

    Raises CommandFailed(102) if the cluster is not running on this node, and CommandFailed(4) if permission is denied.
    """
    path = os.path.join(run_dir(environ), peer_requests.SOCKET_NAME)
    body = peer_requests.encode(
        peer_requests.PeerRequest(
            work=request,
            nodes=nodes,
            timeout_ms=int(timeout_seconds * 1000),
            is_background=peer_requests.BACKGROUND_VARIABLE in environ,
        )
    )
    return _exchange(path, body, timeout_seconds, margin_seconds)


def _exchange(path: str, body: bytes, timeout_seconds: float, margin_seconds: float) -> peer_requests.PeerAnswers:
    """Send one request to a socket of the peer RPC service, and return its reply."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as connection:
        connection.settimeout(timeout_seconds + margin_seconds)
        try:
            connection.connect(path)
            connection.sendall(frames.frame(body), socket.MSG_NOSIGNAL)  # SIGPIPE would kill the command
            outcome = peer_requests.decode_answers(frames.receive(connection, peer_requests.FRAME_BYTES_MAX))
        except PermissionError:
            raise CommandFailed(Exit.INSUFFICIENT_PRIV, f"No permission to connect to {path}: run as root") from None
        except TimeoutError:
            raise CommandFailed(
                Exit.TIMEOUT, f"The peer RPC service of this node did not answer within {timeout_seconds:g} s"
            ) from None
        except (EOFError, frames.FrameTooLong, msgspec.MsgspecError) as error:
            raise CommandFailed(Exit.PROTOCOL, f"The peer RPC service sent an invalid answer: {error}") from None
        except OSError as error:
            raise CommandFailed(
                Exit.DISCONNECT, f"The cluster is not running on this node ({path}: {error.strerror or error})"
            ) from None
    if outcome.problem and not outcome.answers:
        raise CommandFailed(Exit.UNAVAILABLE, outcome.problem)
    return outcome
