"""What an option is, and what its text means."""

from __future__ import annotations

import enum
from collections.abc import Callable

import msgspec

from quorate.model.sentences import say
from quorate.model.time import parse_interval_ms
from quorate.model.values import INFINITY, boolean, clamp, parse_integer
from quorate.model.words import SaidError

ANY = -(1 << 62)  # as a minimum: negative values have a meaning
_INFINITIES = {"INFINITY": INFINITY, "+INFINITY": INFINITY, "-INFINITY": -INFINITY}

OptionValue = bool | int | str | None


class OptionError(SaidError):
    """Why a text is no value of an option."""


class ValueKind(enum.Enum):
    """The type of an option; the value is the name that metadata of agents and daemons use for it."""

    STRING = "string"
    INTEGER = "integer"
    BOOLEAN = "boolean"
    TIME = "time"  # parsed to milliseconds, unless it is one of the option's `values`
    PERCENTAGE = "percentage"  # parsed to whole per cent
    SELECT = "select"
    SCORE = "score"  # INFINITY is 1000000


class Option(msgspec.Struct, frozen=True, kw_only=True):
    """The declaration of an option. `default` is written as a user would write it; None means that nothing is set. `newer` names win over
    `name` where both are set, `older` ones count only where neither is. `synonyms`: further values, for listed ones. `is_exact`: they count
    in this case of letters only. `otherwise`: what counts for a text that is no value; the default where nothing is given."""

    name: str
    kind: ValueKind
    default: str | None
    short: str
    long: str = ""
    values: tuple[str, ...] = ()
    synonyms: tuple[tuple[str, str], ...] = ()
    newer: tuple[str, ...] = ()
    older: tuple[str, ...] = ()
    minimum: int | None = None
    is_exact: bool = False
    otherwise: str | None = None
    advanced: bool = False
    generated: bool = False  # written by the cluster; a user's value is overwritten
    deprecated: bool = False

    @property
    def names(self) -> tuple[str, ...]:
        """Every name, the one that wins first."""
        return (*self.newer, self.name, *self.older)

    def parse(self, text: str) -> OptionValue:
        """The typed value. Raises OptionError when it is not one."""
        value = _PARSERS[self.kind](self, text)
        minimum = 0 if self.minimum is None and self.kind is ValueKind.TIME else self.minimum
        if minimum is not None and isinstance(value, int) and value < minimum:
            raise OptionError(say("values.minimum", name=self.name, value=text, minimum=minimum))
        return value

    @property
    def default_value(self) -> OptionValue:
        return None if self.default is None else self.parse(self.default)

    @property
    def odd_value(self) -> OptionValue:
        """What holds where somebody has written what is no value."""
        return self.default_value if self.otherwise is None else self.parse(self.otherwise)


def _string(option: Option, text: str) -> str:
    return text


def _boolean(option: Option, text: str) -> bool:
    value = boolean(text)
    if value is None:
        raise OptionError(say("values.truth", name=option.name, value=text))
    return value


def _number(option: Option, text: str) -> int:
    value = _INFINITIES.get(text, parse_integer(text))
    if value is None:
        raise OptionError(say("values.whole", name=option.name, value=text))
    return value


def _score(option: Option, text: str) -> int:
    value = _INFINITIES.get(text, parse_integer(text))
    if value is None:
        raise OptionError(say("values.score", name=option.name, value=text))
    return clamp(value)


def _time(option: Option, text: str) -> int | str:
    if text.lower() in option.values:
        return text.lower()
    value = parse_interval_ms(text)
    if value is None and option.values:
        raise OptionError(say("values.time-or-listed", name=option.name, value=text, values=option.values))
    if value is None:
        raise OptionError(say("values.time", name=option.name, value=text))
    return value


def _percentage(option: Option, text: str) -> int:
    value = parse_integer(text.removesuffix("%"))
    if value is None:
        raise OptionError(say("values.percentage", name=option.name, value=text))
    return value


def _select(option: Option, text: str) -> str:
    for word, value in (*((value, value) for value in option.values), *option.synonyms):
        if word == text or (not option.is_exact and word.lower() == text.lower()):
            return value
    raise OptionError(say("values.listed", name=option.name, value=text, values=option.values))


_PARSERS: dict[ValueKind, Callable[[Option, str], OptionValue]] = {
    ValueKind.STRING: _string,
    ValueKind.INTEGER: _number,
    ValueKind.BOOLEAN: _boolean,
    ValueKind.TIME: _time,
    ValueKind.PERCENTAGE: _percentage,
    ValueKind.SELECT: _select,
    ValueKind.SCORE: _score,
}
