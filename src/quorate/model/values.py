"""Parses booleans, integers and scores in the configuration, and adds scores. Times are in `model.dates.time`.

All code that reads options, meta attributes, constraints or agent metadata uses this module, so that a value means the
same everywhere.

Source: Pacemaker Explained, "Scores" and the types of its options.
"""

from __future__ import annotations

from typing import Final

INFINITY: Final = 1_000_000
INTEGER_MAX: Final = (1 << 63) - 1
_DIGITS_SAFE = 18  # any number with this many digits fits into 64 bits
TRUE_WORDS: Final = ("true", "on", "yes", "y", "1")
FALSE_WORDS: Final = ("false", "off", "no", "n", "0")
_BOOLEANS = dict.fromkeys(TRUE_WORDS, True) | dict.fromkeys(FALSE_WORDS, False)
_SCORE_WORDS = {
    "infinity": INFINITY,
    "+infinity": INFINITY,
    "-infinity": -INFINITY,
    "red": -INFINITY,
    "yellow": 0,
    "green": 0,
}


def boolean(text: str | None) -> bool | None:
    """Return the boolean value of the text, ignoring case, or None if it is absent or invalid.

    As in Pacemaker, surrounding whitespace makes it invalid.
    """
    return None if text is None else _BOOLEANS.get(text.lower())


def is_true(text: str | None, default: bool = False) -> bool:
    """Return the boolean value of the text, or `default` if it is absent or invalid."""
    value = boolean(text)
    return default if value is None else value


def parse_integer(text: str) -> int | None:
    """Return the leading integer, with an optional sign, as Pacemaker reads "5x" and "1.5". Return None if there is
    none.
    """
    if text.isascii() and text.isdecimal():  # the usual case
        return parse_digits(text)
    text = text.strip()
    digits = text[1:] if text[:1] in ("+", "-") else text
    end = len(digits) - len(digits.lstrip("0123456789"))
    if not end:
        return None
    return -parse_digits(digits[:end]) if text[0] == "-" else parse_digits(digits[:end])


def parse_digits(digits: str) -> int:
    """Convert a string of digits to an integer.

    As in Pacemaker, a number that exceeds 64 bits is capped at the maximum. Otherwise later code would fail to read,
    send or store it.
    """
    if len(digits) <= _DIGITS_SAFE:
        return int(digits)
    digits = digits.lstrip("0")
    return INTEGER_MAX if len(digits) > _DIGITS_SAFE + 1 else min(INTEGER_MAX, int(digits or "0"))


def clamp_score(value: int) -> int:
    """Return the value, limited to the range from -INFINITY to INFINITY."""
    return max(-INFINITY, min(INFINITY, value))


def parse_score(text: str | None, default: int = 0) -> int | None:
    """Return the score in `text`, `default` if it is absent, or None if it is not a score."""
    if text is None:
        return default
    value = parse_integer(text)
    return _SCORE_WORDS.get(text.strip().lower()) if value is None else clamp_score(value)


def expand_score(old_value: str | None, name: str, value: str) -> str:
    """Return the new value of an attribute.

    `name++` and `name+=N` add to the old value, within plus and minus INFINITY. Any other value is used as it is.
    """
    if not value.startswith(name):
        return value
    rest = value[len(name) :]
    if rest == "++":
        offset = 1
    elif rest.startswith("+=") and rest[2:]:
        offset = score_or_zero(rest[2:])
    else:
        return value
    total = score_or_zero(old_value or "0") + offset
    return str(clamp_score(total))


def score_or_zero(text: str) -> int:
    """Return the numeric value of a score. As in Pacemaker, invalid text counts as 0."""
    if len(text) <= 6 and text.isascii() and text.isdecimal():  # Most scores are such numbers.
        return int(text)
    keywords = {
        "INFINITY": INFINITY,
        "+INFINITY": INFINITY,
        "-INFINITY": -INFINITY,
        "red": -INFINITY,
        "yellow": 0,
        "green": 0,
    }
    if text in keywords:
        return keywords[text]
    digits = text.strip().lstrip("+-")
    number = "".join(digits[: next((i for i, c in enumerate(digits) if not ("0" <= c <= "9")), len(digits))])
    if not number:
        return 0
    number = number.lstrip("0")[:8] or "0"  # more digits cannot change the clamped result
    return clamp_score(-int(number) if text.strip().startswith("-") else int(number))


def add_scores(a: int, b: int) -> int:
    """Return the sum of two scores by Pacemaker's rules for infinity, in which -INFINITY overrides everything."""
    if a <= -INFINITY or b <= -INFINITY:
        return -INFINITY
    if a >= INFINITY or b >= INFINITY:
        return INFINITY
    total = a + b
    if total >= INFINITY:
        return INFINITY
    if total <= -INFINITY:
        return -INFINITY
    return total


def format_score(value: int) -> str:
    if value >= INFINITY:
        return "INFINITY"
    if value <= -INFINITY:
        return "-INFINITY"
    return str(value)
