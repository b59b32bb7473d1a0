"""A blocking client for this node's instance of the two-node key-value store. It sends one request at a time, with a
timeout.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Mapping

import msgspec

from quorate.base import frames
from quorate.model.sentences import say
from quorate.model.store import requests
from quorate.model.store.requests import unavailable_message
from quorate.model.words import in_words

from ..client import run_dir
from ..failure import CommandFailed, Exit

REPLY_TIMEOUT_SECONDS = 10.0


class StoreUnreachable(CommandFailed):
    """The store on this node does not respond."""


class StoreConnection:
    """A connection to the local store. Use it as a context manager, or call `close`.

    It connects on the first request, and reconnects after `StoreUnreachable`.

    `is_claim_in_doubt` is true if a request for a claim (a named lock) got no definite reply, so that this node may or
    may not hold the claim.
    """

    def __init__(self, environ: Mapping[str, str], timeout_seconds: float = REPLY_TIMEOUT_SECONDS) -> None:
        self._timeout_seconds = timeout_seconds
        self.path = os.path.join(run_dir(environ), requests.SOCKET_NAME)
        self._socket: socket.socket | None = None
        self._request_number = 0
        self.is_claim_in_doubt = False

    def __enter__(self) -> StoreConnection:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def query_state(self) -> requests.StoreState:
        """Request the current state of the store, and return it."""
        answer = self.send_request(requests.StoreStateRequest())
        if not isinstance(answer, requests.StoreState):
            raise reply_error(answer)
        return answer

    def send_request(
        self,
        request: requests.StoreRequest
        | requests.StoreStateRequest
        | requests.AcceptLossRequest
        | requests.LeaveStoreRequest,
    ) -> requests.StoreReply | requests.StoreState:
        """Send a request to the store, and return its reply. Raises StoreUnreachable(102), or CommandFailed(4) if
        permission is denied.
        """
        self._request_number += 1
        try:
            if self._socket is None:
                self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
                self._socket.settimeout(self._timeout_seconds)
                self._socket.connect(self.path)
            was_in_doubt = self.is_claim_in_doubt
            self.is_claim_in_doubt |= isinstance(request, requests.ClaimRequest)
            self._socket.sendall(
                frames.frame(requests.encode(requests.NumberedRequest(self._request_number, request))),
                socket.MSG_NOSIGNAL,
            )
            while True:
                envelope = requests.decode_reply(frames.receive(self._socket, requests.FRAME_BYTES_MAX))
                answer = envelope.reply
                if envelope.number == self._request_number and not isinstance(
                    answer, requests.WatchStarted | requests.WatchEvents | requests.WatchEnded
                ):
                    # too many programs of this node use the store, so it closes the connection
                    if isinstance(answer, requests.UnavailableReply) and answer.code == "many-programs":
                        self.close()  # the store closes its end too
                    if isinstance(answer, requests.ClaimStatus):
                        self.is_claim_in_doubt = False
                    elif not (isinstance(answer, requests.UnavailableReply) and answer.may_take_effect):
                        self.is_claim_in_doubt = was_in_doubt
                    if isinstance(answer, requests.RefusedReply) and answer.code == "not-permitted":
                        raise CommandFailed(Exit.INSUFFICIENT_PRIV, format_refusal(answer))
                    return answer
        except PermissionError:
            self.close()
            raise CommandFailed(
                Exit.INSUFFICIENT_PRIV,
                f"No permission to connect to {self.path}: run as root, or join the group haclient",
            ) from None
        except (EOFError, OSError, msgspec.MsgspecError) as error:
            self.close()
            reason = getattr(error, "strerror", None) or str(error) or "no answer"
            remedy = "is quorate running, and does its quorate.toml have a [store] table?"
            raise StoreUnreachable(
                Exit.DISCONNECT, f"No store answers on this node ({self.path}: {reason}); {remedy}"
            ) from None


def format_refusal(answer: requests.UnavailableReply | requests.RefusedReply) -> str:
    """Return the message that explains why the store did not execute a request."""
    if isinstance(answer, requests.RefusedReply):
        if answer.job is not None and answer.job.has_command_exited:
            return f"{format_job(answer.subject, answer.job)}; {in_words(say('store.stop-processes'))}"
        reason = in_words(say(f"store.{answer.code}", node=answer.subject))
        return reason if answer.job is None else f"{reason}: {format_job(answer.subject, answer.job)}"
    return in_words(unavailable_message(answer))


def format_job(name: str, job: requests.ClaimJob) -> str:
    return in_words(requests.job_message(name, job))


def reply_error(answer: requests.StoreReply | requests.StoreState) -> CommandFailed:
    """Return the error to raise for a reply that is not the expected result of the request."""
    if isinstance(answer, requests.UnavailableReply):
        return CommandFailed(Exit.TEMPFAIL, format_refusal(answer))
    if isinstance(answer, requests.RefusedReply):
        return CommandFailed(Exit.ERROR, format_refusal(answer))
    return CommandFailed(Exit.PROTOCOL, "The store sent an unexpected reply: does it run another version?")
