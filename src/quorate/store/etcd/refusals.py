"""What etcd's clients are told where the store does not do what they ask: an HTTP status, a code of gRPC, and one sentence.

Patroni compares the sentences of etcd itself, and else the codes: 14 is tried again.
"""

from __future__ import annotations

from collections.abc import Mapping

from quorate.model.sentences import Field, Said, say
from quorate.model.store import requests
from quorate.model.store.requests import why_not
from quorate.model.words import in_words

INVALID, PERMISSION_DENIED, EXHAUSTED, FAILED_PRECONDITION, UNIMPLEMENTED, UNAVAILABLE = 3, 7, 8, 9, 12, 14

_REFUSED = {
    "no-lease": (404, 5, "etcdserver: requested lease not found"),
    "too-large": (413, INVALID, "etcdserver: request is too large"),
}


class Refusal(Exception):
    def __init__(self, status: int, code: int, text: str) -> None:
        super().__init__(text)
        self.status, self.code, self.text = status, code, text

    def told(self) -> Mapping[str, str | int]:
        return {"error": self.text, "message": self.text, "code": self.code}


def invalid(text: str) -> Refusal:
    return Refusal(400, INVALID, text)


def missing(code: str, **fields: Field) -> Refusal:
    """The refusal of something that etcd has, and this store does not."""
    return Refusal(501, UNIMPLEMENTED, in_words(say(f"store.{code}", **fields)))


def denied(code: str, **fields: Field) -> Refusal:
    return Refusal(403, PERMISSION_DENIED, in_words(say(f"store.{code}", **fields)))


def unavailable(why: Said) -> Refusal:
    return Refusal(503, UNAVAILABLE, in_words(why))


def of(answer: requests.Unavailable | requests.Refused) -> Refusal:
    """The store's own."""
    if isinstance(answer, requests.Unavailable):
        return unavailable(why_not(answer))
    status, code, text = _REFUSED.get(answer.code, (429, EXHAUSTED, ""))
    return Refusal(status, code, text or in_words(say(f"store.{answer.code}", node=answer.about)))
