"""A sentence for people as data: a code, and the fields that belong into it. `quorate.model.words` has the words, in each language."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Union

import msgspec


class Sentence(msgspec.Struct, frozen=True):
    """`code`: the part of the program and a name, as in "doctor.no-monitor"."""

    code: str
    fields: Mapping[str, Field]

    def __hash__(self) -> int:
        return hash((self.code, *self.fields.values()))


Said = Union[Sentence, str]  # a text has come ready: from another node, a file, or a part that has no codes yet
Field = Union[Said, int, float, tuple[Said, ...]]


def say(code: str, /, **fields: Field) -> Sentence:
    return Sentence(code, fields)


def with_remedy(problem: Said, remedy: Said) -> Said:
    """What is wrong and, last, what to do about it. `halves` takes the two apart."""
    return say("flaws.and-remedy", problem=problem, remedy=remedy) if remedy else problem


def halves(said: Said) -> tuple[Said, Said]:
    """What is wrong, and what to do about it: "" where the sentence does not say."""
    if isinstance(said, Sentence) and said.code == "flaws.and-remedy":
        problem, remedy = said.fields["problem"], said.fields["remedy"]
        if isinstance(problem, (Sentence, str)) and isinstance(remedy, (Sentence, str)):
            return problem, remedy
    return said, ""


def with_texts(said: Sentence, change: Callable[[str], str]) -> Sentence:
    """The same sentence with each text in its fields changed."""

    def changed(field: Field) -> Field:
        if isinstance(field, tuple):
            return tuple(with_texts(each, change) if isinstance(each, Sentence) else change(each) for each in field)
        return (
            with_texts(field, change)
            if isinstance(field, Sentence)
            else change(field)
            if isinstance(field, str)
            else field
        )

    return Sentence(said.code, {name: changed(field) for name, field in said.fields.items()})
