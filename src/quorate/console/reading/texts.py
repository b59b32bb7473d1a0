"""Builds the console's `Text` values from localized messages and from plain strings, masking secrets where an agent may
be quoted.
"""

from __future__ import annotations

from quorate.model.sentences import Field, Said, Sentence, say, with_texts
from quorate.model.words import in_words
from quorate.tools.masks import Masks

from ..values import Level, Text


def told(level: Level, code: str, /, *, command: str = "", **fields: Field) -> Text:
    """Return the text for a message in `quorate.model.words.english.cluster`."""
    return _text(level, say(f"cluster.{code}", **fields), command)


def effect(level: Level, code: str, /, *, command: str = "", **fields: Field) -> Text:
    """Return the text for a message in `quorate.model.words.english.effects`."""
    return _text(level, say(f"effects.{code}", **fields), command)


def _text(level: Level, said: Sentence, command: str) -> Text:
    return Text(text=in_words(said), level=level, code=said.code, said=said, command=command)


def plain(text: str, level: Level = "notice", command: str = "") -> Text:
    return Text(text=text, level=level, command=command)


def of_manager(text: str, said: Sentence | None, level: Level) -> Text:
    """Return the text for a message from the manager. `message` is None if the text has no code, or the manager sends
    none.
    """
    if said is None:
        return plain(masked(text), level)
    return Text(text=masked(text), level=level, code=said.code, said=with_texts(said, masked))


def of_sentence(said: Sentence, level: Level) -> Text:
    """Return the text for a message that may quote an agent."""
    return _text(level, with_texts(said, masked), "")


def of_explain(said: Sentence, command: str = "") -> Text:
    """Return the text for a message in `quorate.model.words.english.why`, which may quote an agent."""
    return _text("notice", with_texts(said, masked), command)


def quoted(said: Said) -> Said:
    """Mask the secrets in a message that may quote an agent."""
    return with_texts(said, masked) if isinstance(said, Sentence) else masked(said)


def masked(text: str) -> str:
    """Mask the secrets in a string. An agent's output may contain the parameters that were passed to it."""
    return Masks().text(text) if text else ""
