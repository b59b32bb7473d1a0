"""What a word of the configuration means: true or false, a whole number, a score; and how scores add up. Times are in `model.time`.

Every reader of options, meta attributes, constraints and agents' metadata asks here, so that a word means the same to all.
Source: Pacemaker Explained, "Scores" and the types of its options.
"""

from __future__ import annotations

from typing import Final

INFINITY: Final = 1_000_000
INTEGER_MAX: Final = (1 << 63) - 1
_DIGITS_SAFE = 18  # whatever they are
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
    """The truth value of a word, in any case of letters; None when it is absent or neither (with a blank beside it, too, as in
    Pacemaker)."""
    return None if text is None else _BOOLEANS.get(text.lower())


def is_true(text: str | None, default: bool = False) -> bool:
    """The truth value of a word; `default` when it is absent or neither true nor false."""
    found = boolean(text)
    return default if found is None else found


def parse_integer(text: str) -> int | None:
    """The whole number at the beginning, with or without a sign, as Pacemaker reads "5x" and "1.5"; None when there is none."""
    text = text.strip()
    digits = text[1:] if text[:1] in ("+", "-") else text
    end = len(digits) - len(digits.lstrip("0123456789"))
    if not end:
        return None
    return -whole(digits[:end]) if text[0] == "-" else whole(digits[:end])


def whole(digits: str) -> int:
    """The number of a row of digits. One that 64 bits cannot hold counts as the greatest that they can, as in Pacemaker: whatever reads,
    sends or stores it afterwards would fail."""
    if len(digits) <= _DIGITS_SAFE:
        return int(digits)
    digits = digits.lstrip("0")
    return INTEGER_MAX if len(digits) > _DIGITS_SAFE + 1 else min(INTEGER_MAX, int(digits or "0"))


def clamp(value: int) -> int:
    """The value, kept between -INFINITY and INFINITY."""
    return max(-INFINITY, min(INFINITY, value))


def parse_score(text: str | None, default: int = 0) -> int | None:
    """The score that `text` stands for, `default` when absent, None when it is not a score."""
    if text is None:
        return default
    value = parse_integer(text)
    return _SCORE_WORDS.get(text.strip().lower()) if value is None else clamp(value)


def expand_score(old: str | None, name: str, value: str) -> str:
    """The new value of an attribute that may count up. `name++` and `name+=N` add to the old value, within plus and minus INFINITY;
    all else is taken as it is."""
    if not value.startswith(name):
        return value
    rest = value[len(name) :]
    if rest == "++":
        offset = 1
    elif rest.startswith("+=") and rest[2:]:
        offset = score(rest[2:])
    else:
        return value
    total = score(old or "0") + offset
    return str(clamp(total))


def score(text: str) -> int:
    """A score's number; what is not one counts as 0, as in Pacemaker."""
    words = {
        "INFINITY": INFINITY,
        "+INFINITY": INFINITY,
        "-INFINITY": -INFINITY,
        "red": -INFINITY,
        "yellow": 0,
        "green": 0,
    }
    if text in words:
        return words[text]
    digits = text.strip().lstrip("+-")
    number = "".join(digits[: next((i for i, c in enumerate(digits) if not ("0" <= c <= "9")), len(digits))])
    if not number:
        return 0
    number = number.lstrip("0")[:8] or "0"  # more digits than INFINITY has say no more
    return clamp(-int(number) if text.strip().startswith("-") else int(number))


def add_scores(a: int, b: int) -> int:
    """The sum of two scores, with Pacemaker's rules for the infinities: minus infinity wins over everything."""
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


def score_text(value: int) -> str:
    if value >= INFINITY:
        return "INFINITY"
    if value <= -INFINITY:
        return "-INFINITY"
    return str(value)
