"""Errors that say what is wrong as a code with fields."""

from __future__ import annotations

from quorate.model.sentences import Said

from . import in_words


class SaidError(ValueError):
    """An error with a sentence. Its text is the English sentence, made when somebody reads it."""

    def __init__(self, said: Said) -> None:
        super().__init__(said)
        self.said = said

    def __str__(self) -> str:
        return in_words(self.said)


def said_by(error: BaseException) -> Said:
    """The sentence, or the text of an error that has none: one of Python or of a library."""
    said: Said | None = getattr(error, "said", None)
    return str(error) if said is None else said
