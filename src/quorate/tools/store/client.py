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
from quorate.model.store.requests import why_not
from quorate.model.words import in_words

from ..client import run_dir
from ..failure import CommandFailed, Exit

ANSWER_SECONDS = 10.0


class Absent(CommandFailed):
    """The store on this node does not respond."""


class StoreConnection:
    """A connection to the local store. Use it as a context manager, or call `close`.

    It connects on the first request, and reconnects after `StoreUnreachable`.

    `is_claim_in_doubt` is true if a claim (a named lock) was requested and no reply has said since whether it was
    granted.
    """

    def __init__(self, environ: Mapping[str, str], seconds: float = ANSWER_SECONDS) -> None:
        self._seconds = seconds
        self.path = os.path.join(run_dir(environ), requests.SOCKET_NAME)
        self._socket: socket.socket | None = None
        self._number = 0
        self.is_claim_in_doubt = False

    def __enter__(self) -> StoreConnection:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def looks(self) -> requests.StoreState:
        """Request the current state of the store, and return it."""
        answer = self.ask(requests.AskState())
        if not isinstance(answer, requests.StoreState):
            raise failure(answer)
        return answer

    def ask(
        self, request: requests.Request | requests.AskState | requests.Accept | requests.Part
    ) -> requests.Reply | requests.StoreState:
        """Send a request to the store, and return its reply. Raises StoreUnreachable(102), or CommandFailed(4) if
        permission is denied.
        """
        self._number += 1
        try:
            if self._socket is None:
                self._socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
                self._socket.settimeout(self._seconds)
                self._socket.connect(self.path)
            was_in_doubt = self.is_claim_in_doubt
            self.is_claim_in_doubt |= isinstance(request, requests.Claim)
            self._socket.sendall(
                frames.frame(requests.encode(requests.StoreQuestion(self._number, request))), socket.MSG_NOSIGNAL
            )
            while True:
                answered = requests.decode_answer(frames.receive(self._socket, requests.FRAME_BYTES_MAX))
                answer = answered.answer
                if answered.number == self._number and not isinstance(
                    answer, requests.Watching | requests.Seen | requests.WatchEnded
                ):
                    if isinstance(answer, requests.Unavailable) and answer.code == "many-programs":
                        self.close()  # the store closes its end too
                    if isinstance(answer, requests.Claimed):
                        self.is_claim_in_doubt = False
                    elif not (isinstance(answer, requests.Unavailable) and answer.may_count):
                        self.is_claim_in_doubt = was_in_doubt
                    if isinstance(answer, requests.Refused) and answer.code == "not-permitted":
                        raise CommandFailed(Exit.INSUFFICIENT_PRIV, sentence(answer))
                    return answer
        except PermissionError:
            self.close()
            raise CommandFailed(
                Exit.INSUFFICIENT_PRIV, f"No permission to ask {self.path}: be root, or in the group haclient"
            ) from None
        except (EOFError, OSError, msgspec.MsgspecError) as error:
            self.close()
            why = getattr(error, "strerror", None) or str(error) or "no answer"
            remedy = "is quorate running, and has its quorate.toml a table [store]?"
            raise Absent(Exit.DISCONNECT, f"No store answers on this node ({self.path}: {why}); {remedy}") from None


def sentence(answer: requests.Unavailable | requests.Refused) -> str:
    """Return the message that explains why the store did not execute a request."""
    if isinstance(answer, requests.Refused):
        return in_words(say(f"store.{answer.code}", node=answer.about))
    return in_words(why_not(answer))


def failure(answer: requests.Reply | requests.StoreState) -> CommandFailed:
    """Return the error to raise for a reply that is not the expected result of the request."""
    if isinstance(answer, requests.Unavailable):
        return CommandFailed(Exit.TEMPFAIL, sentence(answer))
    if isinstance(answer, requests.Refused):
        return CommandFailed(Exit.ERROR, sentence(answer))
    return CommandFailed(Exit.PROTOCOL, "The store's answer makes no sense: is it of another version?")
