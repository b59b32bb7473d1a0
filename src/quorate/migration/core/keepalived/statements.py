"""Takes values from statements as tolerantly as keepalived does, and collects what there is to say about them."""

from __future__ import annotations

from collections.abc import Iterable

from quorate.migration.core import MigrationError, import_error
from quorate.model.files.keepalived import SourceLine, Statement
from quorate.model.sentences import Sentence, say
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import parse_digits

from .differences import Difference, Grade

SECONDS_MAX = 86_400
_REMARKS_MAX = 1000
_LEADING_NUMBER = lazy_pattern(r" *([-+]?)([0-9]*)")
_DECIMAL = lazy_pattern(r"\+?([0-9]*)(?:\.([0-9]*))?")


class Remarks:
    """The differences that one file leads to, each with the first place that causes it."""

    def __init__(self) -> None:
        self.differences: dict[Sentence, Difference] = {}

    def add(self, statement: Statement, consequence: Sentence, grade: Grade = Grade.COSMETIC) -> None:
        """Record a difference. Raises MigrationError if there are too many for anybody to read."""
        if len(self.differences) == _REMARKS_MAX:
            raise error_at(statement.line, say("conversion.many-remarks", most=_REMARKS_MAX))
        place = f"{format_place(statement.line)} ({statement.words[0]})"
        self.differences.setdefault(consequence, Difference(place=place, consequence=consequence, grade=grade))

    def add_ignored(self, statement: Statement, words: Iterable[str]) -> None:
        """Record that keepalived skips these words of a statement, and so the import does."""
        self.add(statement, say("conversion.ignored", words=" ".join(words)))

    def add_replaced(self, statement: Statement, text: str, value: object) -> None:
        """Record that keepalived uses another value than the one that is written, and so the import does."""
        self.add(statement, say("conversion.replaced", text=text, value=str(value)))


def whole_number(statement: Statement, text: str, valid: range, default: int, remarks: Remarks) -> int:
    """Return the number at the start of `text`, or `default` if it is not valid. A text without digits counts as 0."""
    match = _LEADING_NUMBER.match(text)
    assert match is not None
    number = parse_digits(match[2] or "0") * (-1 if match[1] == "-" else 1)
    value = number if number in valid else default
    if value != number or match[0] != text:
        remarks.add_replaced(statement, text, value)
    return value


def milliseconds(statement: Statement | None, valid_ms: range, default_ms: int, remarks: Remarks) -> int:
    """Return an argument that is given in seconds, or `default_ms` if it is missing or not valid."""
    if statement is None:
        return default_ms
    if match := _DECIMAL.fullmatch(argument(statement)):
        value_ms = parse_digits(match[1] + (match[2] or "").ljust(3, "0")[:3])
        if value_ms in valid_ms:
            return value_ms
    remarks.add_replaced(statement, argument(statement), f"{default_ms / 1000:g}")
    return default_ms


def children(section: Statement, *keywords: str) -> list[Statement]:
    return [child for child in section.block or () if child.words[0] in keywords]


def last_child(section: Statement, *keywords: str) -> Statement | None:
    """Return the statement that counts if an option is repeated."""
    return next(reversed(children(section, *keywords)), None)


def entries(section: Statement, *keywords: str) -> list[Statement]:
    """Return the lines of all lists with these keywords."""
    return [entry for child in children(section, *keywords) for entry in child.block or ()]


def argument(statement: Statement) -> str:
    """Return the first argument. Raises MigrationError, because keepalived does not start without it."""
    if len(statement.words) < 2 or not statement.words[1]:
        raise error_at(statement.line, say("conversion.no-value", keyword=statement.words[0]))
    return statement.words[1]


def is_switched_off(statement: Statement) -> bool:
    return statement.words[1:2] in (["false"], ["off"], ["no"])


def format_place(line: SourceLine) -> str:
    return f"{line.file}:{line.number}"


def error_at(line: SourceLine, problem: Sentence) -> MigrationError:
    return import_error(format_place(line), problem)
