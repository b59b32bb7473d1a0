"""Lets a command show a message of the status that its release lacks, as in a cluster that is being upgraded.

The manager cannot know which messages a command has. So it sends each one in a wrapper that has the English text and
the original. The command takes the original out if it can format it, and otherwise shows the wrapper as plain text.
"""

from __future__ import annotations

from quorate.model.sentences import Field, Sentence
from quorate.model.words import LANGUAGES, can_localize

PLAIN_TEXT_CODE = "why.other"
_ORIGINAL_FIELD = "original"


def wrap(message: Sentence, text: str) -> Sentence:
    """Return the message in a wrapper that shows `text`. A wrapped message stays as it is."""
    if message.code == PLAIN_TEXT_CODE:
        return message
    # Commands take the node that a wait concerns from its message.
    node = {"node": message.fields["node"]} if "node" in message.fields else {}
    return Sentence(PLAIN_TEXT_CODE, {"text": text, _ORIGINAL_FIELD: message, **node})


def unwrap(message: Sentence, text: str) -> Sentence:
    """Undo `wrap`. A message that this release cannot format shows `text`, even if it came without a wrapper."""
    original = _unwrap_nested(message)
    return original if can_localize(original, LANGUAGES[0]) else wrap(message, text)


def _unwrap_nested(message: Sentence) -> Sentence:
    """Take out the originals at any depth: 0.5.0 wraps only some messages, also inside others."""
    original = message.fields.get(_ORIGINAL_FIELD) if message.code == PLAIN_TEXT_CODE else None
    if isinstance(original, Sentence):
        return original if can_localize(original, LANGUAGES[0]) else message
    return Sentence(message.code, {name: _unwrap_field(field) for name, field in message.fields.items()})


def _unwrap_field(field: Field) -> Field:
    if isinstance(field, tuple):
        return tuple(_unwrap_nested(item) if isinstance(item, Sentence) else item for item in field)
    return _unwrap_nested(field) if isinstance(field, Sentence) else field
