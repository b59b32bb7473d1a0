"""Answers to questions that an alert has put to a person: signed words, each good for one thing, one person, one time.

Decided here: the form of a token and whether it is genuine, in time, and of this cluster. A token names the node that was
lost, its boot id and which loss of it is meant, the word ("now" or "no"), to whom it was sent and until when it is good. It is not
decided here whether the word may still be given: that is the log's (`entries.TakeoverWord`), once for each loss of a node.

A token is the base64url of the payload, a dot, and the base64url of its HMAC-SHA256 (truncated to 128 bits) under a key
that is derived from the cluster's: any node can check what any other has sent, and nothing else can be signed with it.
"""

from __future__ import annotations

import base64
import binascii
import email
import hashlib
import hmac
from collections.abc import Sequence

import msgspec

from quorate.model.decoding import decoded
from quorate.model.patterns import lazy_pattern
from quorate.model.sentences import Said, say
from quorate.model.words import in_words

WORDS = ("now", "no")
USER = "quorate-answers"  # as which the receiver of answers runs, where there is such a user
TOKEN_CHARACTERS_MAX = 1_000
PATTERN = lazy_pattern(r"[A-Za-z0-9_-]{20,900}\.[A-Za-z0-9_-]{22}")
_ASKED = lazy_pattern(r"You\s+are\s+asked,\s+and\s+one\s+answer")  # before the tokens in an alert, quoted however
_MAC_BYTES = 16


class SignedAnswer(msgspec.Struct, frozen=True, array_like=True):
    """What the token of an answer says. `until`: wall seconds. `by`: the recipient's value, as an address. `loss`: of the node, which one
    is meant."""

    cluster: str
    target: str
    boot_id: str
    word: str
    by: str
    until: int
    loss: int = 0

    @property
    def request(self) -> str:
        """The id under which its act is known in the log: the same token twice is the same request."""
        return "answer-" + hashlib.sha256(_encoder.encode(self)).hexdigest()[:24]


class AnswerError(Exception):
    """A token that is not acted upon. `code`: malformed, forged, foreign, late. The text is one sentence for who sent it."""

    def __init__(self, code: str, said: Said) -> None:
        super().__init__(code, said)
        self.code, self.said = code, said

    def __str__(self) -> str:
        return in_words(self.said)


_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[SignedAnswer] = msgspec.msgpack.Decoder(SignedAnswer)


def derived(secret: bytes) -> bytes:
    """The key for answers from a key of the cluster."""
    return hmac.digest(secret, b"quorate answers 1", "sha256")


def sign(answer: SignedAnswer, key: bytes) -> str:
    payload = _encoder.encode(answer)
    return f"{_text(payload)}.{_text(_mac(payload, key))}"


def read(token: str, keys: Sequence[bytes], cluster: str, wall: int) -> SignedAnswer:
    """Check a token and return the answer in it. Raises AnswerError. `keys`: any of them may have signed it (the cluster's key may be
    changing)."""
    plain = token.strip()
    if not PATTERN.fullmatch(plain) or len(plain) > TOKEN_CHARACTERS_MAX:
        raise AnswerError("malformed", say("answers.no-token"))
    payload, _, signature = plain.partition(".")
    try:
        data, mac = _bytes(payload), _bytes(signature)
    except (binascii.Error, ValueError):
        raise AnswerError("malformed", say("answers.no-token")) from None
    if not any(hmac.compare_digest(mac, _mac(data, key)) for key in keys):
        raise AnswerError("forged", say("answers.forged"))
    try:
        answer = decoded(_decoder, data)
    except msgspec.DecodeError:
        raise AnswerError("malformed", say("answers.other-version")) from None
    if answer.cluster != cluster or answer.word not in WORDS:
        raise AnswerError("foreign", say("answers.foreign", cluster=answer.cluster))
    if wall > answer.until:
        raise AnswerError("late", say("answers.late", node=answer.target))
    return answer


def find(mail: bytes) -> str:
    """The one token in a mail that answers an alert: not in what is quoted of the alert itself. Raises AnswerError."""
    parts = [part for part in email.message_from_bytes(mail).walk() if part.get_content_maintype() == "text"]
    body = next((part for part in parts if part.get_content_subtype() == "plain"), parts[0] if parts else None)
    text = None if body is None else body.get_payload(decode=True)
    lines = text.decode("ascii", "replace").splitlines() if isinstance(text, bytes) else []
    own = "\n".join(line for line in lines if not line.lstrip().startswith((">", "|")))
    found = dict.fromkeys(match.group() for match in PATTERN.finditer(_ASKED.split(own, maxsplit=1)[0]))
    if len(found) != 1:
        raise AnswerError("malformed", say("answers.several-written") if found else say("answers.none-written"))
    return next(iter(found))


def _mac(payload: bytes, key: bytes) -> bytes:
    return hmac.digest(key, payload, "sha256")[:_MAC_BYTES]


def _text(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode("ascii")


def _bytes(text: str) -> bytes:
    decoded = base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
    if _text(decoded) != text:
        raise ValueError("not canonical")
    return decoded
