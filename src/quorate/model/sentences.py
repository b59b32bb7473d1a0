"""Localized messages as data: a message code, and the fields to fill into its text.

`quorate.model.words` has the text for each code in each language, and formats messages for display.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Union

import msgspec


class Sentence(msgspec.Struct, frozen=True):
    """A localized message that is not formatted yet."""

    code: str  # the component and a name, such as "doctor.no-monitor"
    fields: Mapping[str, Field]

    def __hash__(self) -> int:
        return hash((self.code, *self.fields.values()))


# A localized message, or text that is already formatted because it comes from another node, a file, or code without
# message codes.
LocalizedText = Union[Sentence, str]
Field = Union[LocalizedText, int, float, tuple[LocalizedText, ...]]


def say(code: str, /, **fields: Field) -> Sentence:
    """Create the localized message with this code and these fields. Nothing is printed."""
    return Sentence(code, fields)


def with_remedy(problem: LocalizedText, remedy: LocalizedText) -> LocalizedText:
    """Combine a problem and its remedy into one message. `unpack_remedy` separates them again."""
    return say("flaws.and-remedy", problem=problem, remedy=remedy) if remedy else problem


def unpack_remedy(message: LocalizedText) -> tuple[LocalizedText, LocalizedText]:
    """Return the problem and the remedy in a message. The remedy is "" if there is none."""
    if isinstance(message, Sentence) and message.code == "flaws.and-remedy":
        problem, remedy = message.fields["problem"], message.fields["remedy"]
        if isinstance(problem, (Sentence, str)) and isinstance(remedy, (Sentence, str)):
            return problem, remedy
    return message, ""


def map_texts(message: Sentence, transform: Callable[[str], str]) -> Sentence:
    """Return a copy of the message with `transform` applied to every string in its fields, recursively."""

    def map_field(field: Field) -> Field:
        if isinstance(field, tuple):
            return tuple(
                map_texts(item, transform) if isinstance(item, Sentence) else transform(item) for item in field
            )
        return (
            map_texts(field, transform)
            if isinstance(field, Sentence)
            else transform(field)
            if isinstance(field, str)
            else field
        )

    return Sentence(message.code, {name: map_field(field) for name, field in message.fields.items()})
