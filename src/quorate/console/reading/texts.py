"""Builds the web console's `Text` values from localized messages and from plain strings, masking secrets where a
resource agent may be quoted.

A message (`Sentence`) is a code with fields, which a table for each language turns into text.
"""

from __future__ import annotations

from quorate.model.masking.masks import mask_message as mask_message
from quorate.model.masking.masks import mask_secrets as mask_secrets
from quorate.model.sentences import Field, Sentence, map_texts, say
from quorate.model.words import in_words

from ..values import Level, Text


def cluster_text(level: Level, code: str, /, *, command: str = "", **fields: Field) -> Text:
    """Return the text for a message in `quorate.model.words.english.cluster`."""
    return _text(level, say(f"cluster.{code}", **fields), command)


def effect_text(level: Level, code: str, /, *, command: str = "", **fields: Field) -> Text:
    """Return the text for a message in `quorate.model.words.english.effects`."""
    return _text(level, say(f"effects.{code}", **fields), command)


def _text(level: Level, message: Sentence, command: str) -> Text:
    return Text(text=in_words(message), level=level, code=message.code, localized_text=message, command=command)


def plain_text(text: str, level: Level = "notice", command: str = "") -> Text:
    return Text(text=text, level=level, command=command)


def manager_text(text: str, message: Sentence | None, level: Level) -> Text:
    """Return the text for a message from the manager, the node's main daemon.

    `text` is the English text. `message` is its localized form, or None if the manager sent only plain text.
    """
    if message is None:
        return plain_text(mask_secrets(text), level)
    return Text(
        text=mask_secrets(text), level=level, code=message.code, localized_text=map_texts(message, mask_secrets)
    )


def message_text(message: Sentence, level: Level) -> Text:
    """Return the text for a message that may quote an agent."""
    return _text(level, map_texts(message, mask_secrets), "")


def explanation_text(message: Sentence, command: str = "") -> Text:
    """Return the text for a message in `quorate.model.words.english.why`, which may quote an agent."""
    return _text("notice", map_texts(message, mask_secrets), command)
