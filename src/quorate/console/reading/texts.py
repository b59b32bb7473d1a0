"""Texts for people: sentences with their codes, and texts that have come ready."""

from __future__ import annotations

from quorate.model.sentences import Field, Said, Sentence, say, with_texts
from quorate.model.words import in_words
from quorate.tools.masks import Masks

from ..values import Level, Text


def told(level: Level, code: str, /, *, command: str = "", **fields: Field) -> Text:
    """A sentence of `quorate.model.words.english.cluster`."""
    return _text(level, say(f"cluster.{code}", **fields), command)


def effect(level: Level, code: str, /, *, command: str = "", **fields: Field) -> Text:
    """One of `quorate.model.words.english.effects`."""
    return _text(level, say(f"effects.{code}", **fields), command)


def _text(level: Level, said: Sentence, command: str) -> Text:
    return Text(text=in_words(said), level=level, code=said.code, said=said, command=command)


def plain(text: str, level: Level = "notice", command: str = "") -> Text:
    return Text(text=text, level=level, command=command)


def of_manager(text: str, said: Sentence | None, level: Level) -> Text:
    """`said` None: a text that has no code, or comes from a manager that gives none."""
    if said is None:
        return plain(masked(text), level)
    return Text(text=masked(text), level=level, code=said.code, said=with_texts(said, masked))


def of_sentence(said: Sentence, level: Level) -> Text:
    """One that may quote an agent."""
    return _text(level, with_texts(said, masked), "")


def of_explain(said: Sentence, command: str = "") -> Text:
    """One of `quorate.model.words.english.why`: it may quote an agent."""
    return _text("notice", with_texts(said, masked), command)


def quoted(said: Said) -> Said:
    """What may quote an agent, without secrets."""
    return with_texts(said, masked) if isinstance(said, Sentence) else masked(said)


def masked(text: str) -> str:
    """What an agent wrote may hold what it was given."""
    return Masks().text(text) if text else ""
