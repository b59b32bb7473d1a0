"""Builds the effects that send replies to clients."""

from __future__ import annotations

from typing import Any

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.messages import protocol
from quorate.model.sentences import LocalizedText, Sentence
from quorate.model.words import in_words


def reply_to_request(event: ev.Asked, rc: int = 0, message: LocalizedText = "", data: Any = None) -> fx.AnswerClient:
    """Return the effect that replies to the request in `event`."""
    return reply_to_client(event.client, event.request.serial, rc, message, data)


def reply_to_client(client: int, serial: int, rc: int, message: LocalizedText, data: Any) -> fx.AnswerClient:
    """Return the effect that replies to a client's request with this serial number.

    The reply carries the message as plain text. If `message` is a localized message (`Sentence`), the reply also
    carries that, in `localized_message`.
    """
    localized = message if isinstance(message, Sentence) else None
    return fx.AnswerClient(
        client=client,
        answer=protocol.Reply(serial=serial, rc=rc, message=in_words(message), data=data, localized_message=localized),
    )
