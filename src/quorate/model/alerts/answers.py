"""Signed tokens with which an operator answers an alert.

A cluster can be set to ask before it fails over the services of a lost node. The alert then contains one token for each
possible answer, and the operator sends one of them back.

Each token is valid for one decision, one recipient and a limited time. It names the lost node and its boot ID, the
decision ("now" to fail over, or "no"), the recipient, and the expiry time. A node can be lost several times, so the
token also identifies the loss that it refers to.

This module defines the format of a token, and checks that it is genuine, unexpired and from this cluster. Whether the
question is still open is checked later, when the cluster records the decision. Only the first decision for each loss
counts.

A token is the base64url of the payload, a dot, and the base64url of its HMAC-SHA256 (truncated to 128 bits). The key is
derived from the cluster's key, so any node can verify a token from any other, and the key can sign nothing else.
"""

from __future__ import annotations

import base64
import binascii
import email
import hashlib
import hmac
from collections.abc import Sequence

import msgspec

from quorate.model.encoding.decoding import decoded
from quorate.model.sentences import LocalizedText, say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.words import in_words

DECISIONS = ("now", "no")
USER = "quorate-answers"  # The receiver of answers runs as this user, if it exists.
TOKEN_CHARACTERS_MAX = 1_000
PATTERN = lazy_pattern(r"[A-Za-z0-9_-]{20,900}\.[A-Za-z0-9_-]{22}")
# Matches the sentence that precedes the tokens in an alert, however a mail program has wrapped it in a reply.
_ALERT_QUOTE = lazy_pattern(r"You\s+are\s+asked,\s+and\s+one\s+answer")
_MAC_BYTES = 16


class SignedAnswer(msgspec.Struct, frozen=True, array_like=True):
    """The payload of an answer token."""

    cluster: str
    target: str  # The lost node.
    boot_id: str
    decision: str = msgspec.field(name="word")  # "now" or "no".
    recipient: str = msgspec.field(name="by")  # The recipient's value, such as an address.
    expires_at: int = msgspec.field(name="until")  # The expiry, in wall-clock seconds.
    loss_id: int = msgspec.field(default=0, name="loss")  # Identifies which loss of the node is meant.

    @property
    def request_id(self) -> str:
        """Return the ID under which the cluster records this answer. Sending a token twice gives the same ID."""
        return "answer-" + hashlib.sha256(_encoder.encode(self)).hexdigest()[:24]


class AnswerError(Exception):
    """A token was rejected. `code` is malformed, forged, foreign or late. The message is one sentence for the sender."""

    def __init__(self, code: str, localized_message: LocalizedText) -> None:
        super().__init__(code, localized_message)
        self.code, self.localized_message = code, localized_message

    def __str__(self) -> str:
        return in_words(self.localized_message)


_encoder = msgspec.msgpack.Encoder()
_decoder: msgspec.msgpack.Decoder[SignedAnswer] = msgspec.msgpack.Decoder(SignedAnswer)


def derive_key(secret: bytes) -> bytes:
    """Derive the signing key for answers from a cluster key."""
    return hmac.digest(secret, b"quorate answers 1", "sha256")


def sign(answer: SignedAnswer, key: bytes) -> str:
    payload = _encoder.encode(answer)
    return f"{_base64url(payload)}.{_base64url(_mac(payload, key))}"


def read(token: str, keys: Sequence[bytes], cluster: str, wall_seconds: int) -> SignedAnswer:
    """Verify a token and return its answer. Raises AnswerError.

    Any of `keys` may have signed it, because the cluster's key may be in rotation.
    """
    stripped_token = token.strip()
    if not PATTERN.fullmatch(stripped_token) or len(stripped_token) > TOKEN_CHARACTERS_MAX:
        raise AnswerError("malformed", say("answers.no-token"))
    payload, _, signature = stripped_token.partition(".")
    try:
        data, mac = _decode_base64url(payload), _decode_base64url(signature)
    except (binascii.Error, ValueError):
        raise AnswerError("malformed", say("answers.no-token")) from None
    if not any(hmac.compare_digest(mac, _mac(data, key)) for key in keys):
        raise AnswerError("forged", say("answers.forged"))
    try:
        answer = decoded(_decoder, data)
    except msgspec.DecodeError:
        raise AnswerError("malformed", say("answers.other-version")) from None
    if answer.cluster != cluster or answer.decision not in DECISIONS:
        raise AnswerError("foreign", say("answers.foreign", cluster=answer.cluster))
    if wall_seconds > answer.expires_at:
        raise AnswerError("late", say("answers.late", node=answer.target))
    return answer


def find_token(mail: bytes) -> str:
    """Return the one token in a mail that replies to an alert, ignoring the quoted alert itself. Raises AnswerError."""
    parts = [part for part in email.message_from_bytes(mail).walk() if part.get_content_maintype() == "text"]
    body = next((part for part in parts if part.get_content_subtype() == "plain"), parts[0] if parts else None)
    text = None if body is None else body.get_payload(decode=True)
    lines = text.decode("ascii", "replace").splitlines() if isinstance(text, bytes) else []
    unquoted_text = "\n".join(line for line in lines if not line.lstrip().startswith((">", "|")))
    tokens = dict.fromkeys(
        match.group() for match in PATTERN.finditer(_ALERT_QUOTE.split(unquoted_text, maxsplit=1)[0])
    )
    if len(tokens) != 1:
        raise AnswerError("malformed", say("answers.several-written") if tokens else say("answers.none-written"))
    return next(iter(tokens))


def _mac(payload: bytes, key: bytes) -> bytes:
    return hmac.digest(key, payload, "sha256")[:_MAC_BYTES]


def _base64url(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode("ascii")


def _decode_base64url(text: str) -> bytes:
    data = base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
    if _base64url(data) != text:
        raise ValueError("not canonical")
    return data
