"""The declaration of an option, and the parsers that convert its text to a typed value."""

from __future__ import annotations

import enum
from collections.abc import Callable

import msgspec

from quorate.model.dates.time import parse_interval_ms
from quorate.model.sentences import say
from quorate.model.values import INFINITY, boolean, clamp_score, parse_integer
from quorate.model.words import LocalizedError

NO_MINIMUM = -(1 << 62)  # Use this as `minimum` if negative values are meaningful.
_INFINITIES = {"INFINITY": INFINITY, "+INFINITY": INFINITY, "-INFINITY": -INFINITY}

OptionValue = bool | int | str | None


class OptionError(LocalizedError):
    """The text is not a valid value for the option. The error carries a translatable message."""


class ValueKind(enum.Enum):
    """The type of an option. The enum value is the type's name in agent and daemon metadata."""

    STRING = "string"
    INTEGER = "integer"
    BOOLEAN = "boolean"
    TIME = "time"  # parsed to milliseconds, unless it is one of the option's `values`
    PERCENTAGE = "percentage"  # parsed to a whole percentage
    SELECT = "select"
    SCORE = "score"  # INFINITY is 1000000


class Option(msgspec.Struct, frozen=True, kw_only=True):
    """The declaration of an option."""

    name: str
    kind: ValueKind
    default: str | None  # as a user would write it; None if there is no default
    summary: str = msgspec.field(name="short")  # the one-line description
    description: str = msgspec.field(default="", name="long")  # further description
    values: tuple[str, ...] = ()  # the allowed keywords
    # pairs of an alternative keyword and the entry of `values` that it means
    synonyms: tuple[tuple[str, str], ...] = ()
    newer_names: tuple[str, ...] = msgspec.field(default=(), name="newer")  # aliases that take precedence over `name`
    older_names: tuple[str, ...] = msgspec.field(
        default=(), name="older"
    )  # aliases that apply only if neither `name` nor a newer alias is set
    minimum: int | None = None
    is_case_sensitive: bool = msgspec.field(default=False, name="is_exact")  # Applies to keywords.
    fallback: str | None = msgspec.field(
        default=None, name="otherwise"
    )  # the value that replaces an invalid one; None means the default
    advanced: bool = False
    generated: bool = False  # written by the cluster; a user's value is overwritten
    deprecated: bool = False

    @property
    def names(self) -> tuple[str, ...]:
        """Return all names of the option, highest precedence first."""
        return (*self.newer_names, self.name, *self.older_names)

    def parse(self, text: str) -> OptionValue:
        """Return the typed value. Raises OptionError if the text is invalid."""
        value = _PARSERS[self.kind](self, text)
        minimum = 0 if self.minimum is None and self.kind is ValueKind.TIME else self.minimum
        if minimum is not None and isinstance(value, int) and value < minimum:
            raise OptionError(say("values.minimum", name=self.name, value=text, minimum=minimum))
        return value

    @property
    def default_value(self) -> OptionValue:
        return None if self.default is None else self.parse(self.default)

    @property
    def fallback_value(self) -> OptionValue:
        """Return the value that applies if the configured text is invalid."""
        return self.default_value if self.fallback is None else self.parse(self.fallback)


def _parse_string(option: Option, text: str) -> str:
    return text


def _parse_boolean(option: Option, text: str) -> bool:
    value = boolean(text)
    if value is None:
        raise OptionError(say("values.truth", name=option.name, value=text))  # the value is not a boolean
    return value


def _parse_number(option: Option, text: str) -> int:
    value = _INFINITIES.get(text, parse_integer(text))
    if value is None:
        # the value is not a whole number
        raise OptionError(say("values.whole", name=option.name, value=text))
    return value


def _parse_score(option: Option, text: str) -> int:
    value = _INFINITIES.get(text, parse_integer(text))
    if value is None:
        raise OptionError(say("values.score", name=option.name, value=text))
    return clamp_score(value)


def _parse_time(option: Option, text: str) -> int | str:
    if text.lower() in option.values:
        return text.lower()
    value = parse_interval_ms(text)
    if value is None and option.values:
        raise OptionError(say("values.time-or-listed", name=option.name, value=text, values=option.values))
    if value is None:
        raise OptionError(say("values.time", name=option.name, value=text))
    return value


def _parse_percentage(option: Option, text: str) -> int:
    value = parse_integer(text.removesuffix("%"))
    if value is None:
        raise OptionError(say("values.percentage", name=option.name, value=text))
    return value


def _parse_select(option: Option, text: str) -> str:
    for keyword, value in (*((value, value) for value in option.values), *option.synonyms):
        if keyword == text or (not option.is_case_sensitive and keyword.lower() == text.lower()):
            return value
    # the value is not one of the allowed keywords
    raise OptionError(say("values.listed", name=option.name, value=text, values=option.values))


_PARSERS: dict[ValueKind, Callable[[Option, str], OptionValue]] = {
    ValueKind.STRING: _parse_string,
    ValueKind.INTEGER: _parse_number,
    ValueKind.BOOLEAN: _parse_boolean,
    ValueKind.TIME: _parse_time,
    ValueKind.PERCENTAGE: _parse_percentage,
    ValueKind.SELECT: _parse_select,
    ValueKind.SCORE: _parse_score,
}
