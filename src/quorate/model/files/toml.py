"""Read TOML files in three steps: bytes to text, text to plain values, and those to a typed value.

Every error (a `Mistake`) has its line, its key and a remedy. `read` takes a msgspec Struct as the schema, and a
function `validate` for the conditions between fields. That function yields (path, problem, remedy) for each error, with
a path such as ("nodes", 0, "address"). quorate.toml uses a table of keys instead of a Struct
(`model/settings/parser.py`).

A problem or a remedy is a localized message, or plain text.
"""

from __future__ import annotations

import difflib
import re
import tomllib
from collections.abc import Callable, Iterable
from itertools import islice
from typing import Any, TypeVar

import msgspec
from msgspec import inspect

from quorate.model.files.problems import Mistake, SettingsError
from quorate.model.sentences import Sentence, say
from quorate.model.text.patterns import lazy_pattern

from . import saved_text
from .problems import KeyPath, format_key_path, key_line_numbers, line_of

FILE_BYTES_MAX = saved_text.CONFIGURATION_BYTES_MAX
ERRORS_MAX = 100  # A file of the maximum size can have so many errors that listing them takes seconds.
NAME_PARTS_MAX = 32  # The most parts of a dotted key or table name. No file of quorate needs nearly as many.
CORRECT_IT = say("mistakes.correct-it")
WRONG_FILE_REMEDY = say("mistakes.name-file")

Finding = tuple[KeyPath, Sentence | str, Sentence | str]  # (key path, problem, remedy)
_T = TypeVar("_T")

# Strings and comments are matched only to skip them. Closing quotes are optional, so that no text is scanned twice.
_TOKEN_PATTERN = lazy_pattern(
    r'"""(?:[^"\\]++|\\[\s\S]|"(?!""))*+"{0,5}'
    r"|'''(?:[^']++|'(?!''))*+'{0,5}"
    r'|"(?:[^"\\\n]++|\\.)*+"?'
    r"|'[^'\n]*+'?"
    r"|#[^\n]*+"
    r"|(?P<dot>\.)"
    r"|(?P<boundary>[=,\n])"
)


class TomlSyntaxError(ValueError):
    """The text is not valid TOML. The exception's own message is the parser's, and `problem` is the error for users."""

    def __init__(self, error: str, problem: Mistake) -> None:
        super().__init__(error)
        self.problem = problem


class TomlTooDeepError(TomlSyntaxError):
    """The text nests lists or tables more deeply than the parser can follow, or has a name with too many parts."""


# Do not rename this function. A process that outlives an upgrade (such as the one that serves exported volumes) may
# import the new version of this file, and calls this function by name.
def text_of(data: bytes, source: str, too_long_remedy: Sentence | str = WRONG_FILE_REMEDY) -> str:
    """Decode the content of a file, of which the caller has read up to FILE_BYTES_MAX + 1 bytes. Raises SettingsError."""
    if len(data) > FILE_BYTES_MAX:
        raise SettingsError([_file_error(source, say("mistakes.too-long", most=FILE_BYTES_MAX), too_long_remedy)])
    try:
        return saved_text.text_of(data)
    except saved_text.NotText as error:
        raise SettingsError([_file_error(source, error.localized_message, saved_text.REMEDY)]) from None


def values_of(text: str, source: str = "") -> dict[str, Any]:
    """Parse TOML into plain values, without checking the keys. Raises TomlSyntaxError.

    Every reader of TOML calls this function, because tomllib's time and memory grow with the square of a name's parts.
    """
    if line := _find_overlong_name(text):
        raise TomlTooDeepError(
            f"A name has more than {NAME_PARTS_MAX} parts (at line {line})",
            _file_error(source, say("mistakes.too-deep"), WRONG_FILE_REMEDY, line),
        )
    try:
        return tomllib.loads(text)
    except RecursionError as error:
        raise TomlTooDeepError(str(error), _file_error(source, say("mistakes.too-deep"), WRONG_FILE_REMEDY)) from None
    except ValueError as error:  # A TOMLDecodeError, or a number with thousands of digits.
        position = re.search(r"at line (\d+), column (\d+)", str(error))
        line = int(position[1]) if position else text.count("\n") + 1
        problem = say("mistakes.no-toml", error=re.sub(r"(?<!\s)\s*+\(at [^()]*\)", "", str(error)))
        raise TomlSyntaxError(str(error), _file_error(source, problem, say("mistakes.correct-line"), line)) from None


def _find_overlong_name(text: str) -> int:
    """Return the line of the first key or table name with more than `NAME_PARTS_MAX` parts, or 0 if there is none.

    Outside strings and comments, a value has at most one dot, so a longer run of dots can only be a name.
    """
    dots = 0
    for token in _TOKEN_PATTERN.finditer(text):
        if token.lastgroup == "boundary":
            dots = 0
        elif token.lastgroup == "dot":
            dots += 1
            if dots == NAME_PARTS_MAX:
                return text.count("\n", 0, token.start()) + 1
    return 0


def read(
    data: bytes,
    source: str,
    schema: type[_T],
    validate: Callable[[_T], Iterable[Finding]],
    *,
    remedy: Sentence | str = CORRECT_IT,
) -> _T:
    """Read a TOML file into a value of type `schema`. Raises SettingsError with the first `ERRORS_MAX` errors.

    `remedy` is the advice for a value of the wrong type.
    """
    text = text_of(data, source)
    lines = key_line_numbers(text)

    def make_error(path: KeyPath, problem: Sentence | str, advice: Sentence | str) -> Mistake:
        return Mistake(source=source, line=line_of(path, lines), key=format_key_path(path), what=problem, remedy=advice)

    try:
        plain_values = values_of(text, source)
    except TomlTooDeepError as error:
        raise SettingsError([error.problem]) from None
    except TomlSyntaxError as error:
        raise SettingsError(
            [make_error((), say("mistakes.other-than-toml", error=str(error)), say("mistakes.correct-text"))]
        ) from None
    try:
        value = msgspec.convert(plain_values, schema)
    except msgspec.ValidationError as error:
        raise SettingsError([make_error(*_explain_error(str(error), schema, remedy))]) from None
    errors = [make_error(path, problem, advice) for path, problem, advice in islice(validate(value), ERRORS_MAX + 1)]
    if len(errors) > ERRORS_MAX:
        errors[-1] = _file_error(source, say("mistakes.many", most=ERRORS_MAX), say("mistakes.correct-first"))
    if errors:
        raise SettingsError(errors)
    return value


def _file_error(source: str, problem: Sentence | str, remedy: Sentence | str, line: int = 0) -> Mistake:
    return Mistake(source=source, line=line, key="", what=problem, remedy=remedy)


_TYPE_MESSAGES = {  # For each type: the message for finding such a value, and the advice for writing one.
    "int": (say("mistakes.is-whole"), say("mistakes.write-number")),
    "float": (say("mistakes.is-number"), say("mistakes.write-any-number")),
    "str": (say("mistakes.is-text"), say("mistakes.write-quoted")),
    "bool": (say("mistakes.is-switch"), say("mistakes.write-true")),
    "array": (say("mistakes.is-list"), say("mistakes.write-a-list")),
    "object": (say("mistakes.is-table"), say("mistakes.write-a-table")),
}
_TYPE_MISMATCH_PATTERN = lazy_pattern(r"[Ee]xpected `(\w++)[^`]*+`, got `(\w+)`")
_BOUND_PATTERN = lazy_pattern(r"[Ee]xpected `(?:int|float)` (>=|<=|>|<) (-?[\d.]+)")
_BOUND_REMEDIES = {
    ">=": "mistakes.use-least",
    "<=": "mistakes.use-most",
    ">": "mistakes.use-above",
    "<": "mistakes.use-below",
}


def _explain_error(error: str, schema: Any, remedy: Sentence | str) -> Finding:
    """Translate a msgspec validation error into a message for users, with the values that would be allowed."""
    problem, _, path_text = error.partition(" - at `$")
    path: KeyPath = tuple(int(part) if part.isdecimal() else part for part in re.findall(r"[A-Za-z0-9_-]+", path_text))
    expected_type = _type_at(inspect.type_info(schema), path)
    if unknown_field := re.search(r"unknown field `(.*)`", problem):
        choices = (
            [field.encode_name for field in expected_type.fields]
            if isinstance(expected_type, inspect.StructType)
            else []
        )
        return (
            (*path, unknown_field[1]),
            say("mistakes.no-key"),
            _suggestion(unknown_field[1], choices) or say("mistakes.correct-spelling"),
        )
    if missing_field := re.search(r"missing required field `(.*)`", problem):
        name = missing_field[1]
        advice = (
            say("mistakes.add-table", name=name)
            if _is_table_array(_type_at(expected_type, (name,)))
            else say("mistakes.add-key", name=name)
        )
        return path, say("mistakes.key-missing", name=name), advice
    if value := re.search(r"(?s)[Ii]nvalid enum value '?(.*?)'?$", problem):
        choices = (
            [str(choice) for choice in expected_type.values] if isinstance(expected_type, inspect.LiteralType) else []
        )
        return path, say("mistakes.no-value", value=repr(value[1])), _suggestion(value[1], choices) or remedy
    if bound := _BOUND_PATTERN.search(problem):
        return path, say("mistakes.beyond"), say(_BOUND_REMEDIES[bound[1]], limit=bound[2])
    if (
        (type_mismatch := _TYPE_MISMATCH_PATTERN.search(problem))
        and type_mismatch[1] in _TYPE_MESSAGES
        and type_mismatch[2] in _TYPE_MESSAGES
    ):
        if type_mismatch[1] == "array" and type_mismatch[2] == "object":
            return path, say("mistakes.one-table"), say("mistakes.write-list", name=str(path[-1]) if path else "")
        return path, _TYPE_MESSAGES[type_mismatch[2]][0], _TYPE_MESSAGES[type_mismatch[1]][1]
    return path, problem[:1].lower() + problem[1:], remedy


def _suggestion(text: str, choices: list[str]) -> Sentence | None:
    if matches := difflib.get_close_matches(text, choices, n=1, cutoff=0.6):
        return say("mistakes.perhaps", name=matches[0])
    return say("mistakes.use-one", names=tuple(choices)) if choices else None


def _type_at(type_info: inspect.Type | None, path: KeyPath) -> inspect.Type | None:
    """Return the type that the schema has at a path, or None if it has none."""
    for part in path:
        if isinstance(type_info, inspect.StructType):
            type_info = next((field.type for field in type_info.fields if field.encode_name == part), None)
        elif isinstance(type_info, inspect.VarTupleType | inspect.ListType):
            type_info = type_info.item_type
        else:
            return None
        if isinstance(type_info, inspect.UnionType):
            type_info = next((member for member in type_info.types if not isinstance(member, inspect.NoneType)), None)
    return type_info


def _is_table_array(type_info: inspect.Type | None) -> bool:
    """Return whether a type is an array of tables."""
    return isinstance(type_info, inspect.VarTupleType | inspect.ListType) and isinstance(
        type_info.item_type, inspect.StructType
    )


def quote_toml_string(text: str) -> str:
    """Return the text as a quoted TOML string."""
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return '"' + "".join(char if char >= " " and char != "\x7f" else f"\\u{ord(char):04x}" for char in escaped) + '"'
