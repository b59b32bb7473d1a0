"""Answers to clients, with Pacemaker's exit codes."""

from __future__ import annotations

from typing import Any

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.messages import protocol
from quorate.model.sentences import Said, Sentence
from quorate.model.words import in_words

RC_ERROR, RC_PERMISSION, RC_USAGE, RC_DATA, RC_CONFIGURATION = 1, 4, 64, 65, 78
RC_DISCONNECTED, RC_NO_SUCH, RC_QUORUM, RC_UNSAFE, RC_INDETERMINATE, RC_TIMEOUT = 102, 105, 106, 107, 112, 124


def reply(event: ev.Asked, rc: int = 0, message: Said = "", data: Any = None) -> fx.Answer:
    """To what was asked just now."""
    return answer(event.client, event.request.serial, rc, message, data)


def answer(client: int, serial: int, rc: int, message: Said, data: Any) -> fx.Answer:
    """The effect that answers a client. It has the message in words, and beside them the sentence where there is one."""
    said = message if isinstance(message, Sentence) else None
    return fx.Answer(
        client=client, answer=protocol.Reply(serial=serial, rc=rc, message=in_words(message), data=data, said=said)
    )
