"""The words for what the core and the model say as codes with fields: one table for each language and part of the program.

A table is loaded when its first sentence is wanted, so that a process which shows none has none in memory. A template names its
fields as `str.format` has them. Behind the colon stands a format of the language (`FORMATS`), two words for one and for several
(`{names:is|are}`), or what `format` understands. Where a template has a line break, what to do begins: `problem_and_remedy` takes the
two apart, and other texts go on in the same line. How reports look in a node's log is in `reports`.
"""

from __future__ import annotations

import importlib
import string
from collections.abc import Mapping
from functools import cache
from typing import Any

from quorate.model.harmless import one_line
from quorate.model.sentences import Said, Sentence

LANGUAGES = ("english", "chinese")
_BREAK = "\n"
_PROBLEM, _REMEDY = "/problem", "/remedy"  # behind the code of a sentence: this part of it alone


def in_words(said: Said, language: str = LANGUAGES[0]) -> str:
    """A sentence in the words of a language. A text is given back as it is."""
    if isinstance(said, str):
        return said
    return _Writer(language).vformat(_template(said.code, language), (), said.fields)


def problem_and_remedy(said: Said) -> tuple[Said, Said]:
    """What is wrong, and what to do about it: "" where the template does not part them."""
    if isinstance(said, str) or _BREAK not in _whole_template(said.code, LANGUAGES[0]):
        return said, ""
    return Sentence(said.code + _PROBLEM, said.fields), Sentence(said.code + _REMEDY, said.fields)


def _template(code: str, language: str) -> str:
    whole = _whole_template(code.removesuffix(_PROBLEM).removesuffix(_REMEDY), language)
    problem, _, remedy = whole.partition(_BREAK)
    if code.endswith(_PROBLEM):
        return problem.rstrip(" .。")
    return remedy if code.endswith(_REMEDY) else problem + remedy


def _whole_template(code: str, language: str) -> str:
    part, _, name = code.partition(".")
    return table(language, part)[name]


@cache
def table(language: str, part: str) -> Mapping[str, str]:
    found: Mapping[str, str] = importlib.import_module(f"{__name__}.{language}.{part}").SENTENCES
    return found


def has_words(said: Said, language: str) -> bool:
    """Whether the language has this sentence with its fields, and those within it. One from another release may be unknown here."""
    if isinstance(said, str):
        return True
    part, _, name = said.code.removesuffix(_PROBLEM).removesuffix(_REMEDY).partition(".")
    template = table(language, part).get(name) if _has_table(language, part) else None
    if template is None or not fields_of(template) <= said.fields.keys():
        return False
    fields = (each for field in said.fields.values() for each in (field if isinstance(field, tuple) else (field,)))
    return all(has_words(each, language) for each in fields if isinstance(each, Sentence))


@cache
def _has_table(language: str, part: str) -> bool:
    try:
        table(language, part)
    except ImportError:
        return False
    return True


def readable(said: object, text: str) -> Said:
    """The sentence, or the text beside it if this release cannot say it: another release has written it, or a person."""
    if not isinstance(said, Sentence):
        return text
    try:
        in_words(said)
    except (LookupError, TypeError, ValueError, AttributeError, ImportError, RecursionError):
        return text
    return said


def fields_of(template: str) -> set[str]:
    return {field for _, field, _, _ in string.Formatter().parse(template) if field}


class _Writer(string.Formatter):
    def __init__(self, language: str) -> None:
        self._language = language
        self._formats = importlib.import_module(f"{__name__}.{language}").FORMATS

    def format_field(self, value: Any, format_spec: str) -> str:
        if isinstance(value, Sentence):
            value = in_words(value, self._language)
        elif isinstance(value, tuple):
            value = tuple(one_line(in_words(each, self._language)) for each in value)
        elif isinstance(value, str):
            value = one_line(value)
        if (known := self._formats.get(format_spec)) is not None:
            return str(known(value))
        if "|" in format_spec:
            one, several = format_spec.split("|")
            return one if value == 1 or (isinstance(value, tuple) and len(value) == 1) else several
        return str(super().format_field(value, format_spec))


# Errors that say what is wrong as a code with fields.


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
