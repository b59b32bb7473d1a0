"""Parses the text of a pattern into a syntax tree.

The language is POSIX extended regular expressions in the C locale, plus glibc's `\\w \\W \\s \\S \\b \\B \\< \\>`. In
addition, `\\d`, `\\D`, `\\A`, `\\Z` and `(?:...)` work as in Python, and the shorthand classes also work inside
brackets. No name contains a backslash, so these extensions break no useful pattern.

Bound: `DEPTH_MAX`. The module `program` limits the size of a pattern.

Source: POSIX.1-2017, Base Definitions, 9.4.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.sentences import Sentence, say
from quorate.model.words import SaidError

DEPTH_MAX = 50  # nested parentheses, or stacked repetition operators
TIMES_DIGITS_MAX = 5
CHARACTERS_MAX = 32_768  # the length of a pattern; parsing it blocks the manager
_LAST = "\U0010ffff"

Ranges = tuple[tuple[str, str], ...]

_CLASSES: dict[str, Ranges] = {
    "alnum": (("0", "9"), ("A", "Z"), ("a", "z")),
    "alpha": (("A", "Z"), ("a", "z")),
    "blank": ((" ", " "), ("\t", "\t")),
    "cntrl": (("\0", "\x1f"), ("\x7f", "\x7f")),
    "digit": (("0", "9"),),
    "graph": (("!", "~"),),
    "lower": (("a", "z"),),
    "print": ((" ", "~"),),
    "punct": (("!", "/"), (":", "@"), ("[", "`"), ("{", "~")),
    "space": (("\t", "\r"), (" ", " ")),
    "upper": (("A", "Z"),),
    "xdigit": (("0", "9"), ("A", "F"), ("a", "f")),
}
_WORD: Ranges = (("0", "9"), ("A", "Z"), ("_", "_"), ("a", "z"))


class PatternError(SaidError):
    """The text is not a valid pattern. The message gives the position of the error."""


class Chars(msgspec.Struct, frozen=True):
    """A set of characters: those in `ranges` (inclusive), or all others if `negated` is set."""

    ranges: Ranges
    negated: bool = False

    def holds(self, char: str, any_case: bool) -> bool:
        forms = {char, char.lower(), char.upper()} if any_case else (char,)
        return any(first <= form <= last for form in forms for first, last in self.ranges) != self.negated


class Anchor(msgspec.Struct, frozen=True):
    """A test of the position between two characters. `kind` is one of ^ $ b B < >. The last four test for word
    boundaries.
    """

    kind: str


class Subpattern(msgspec.Struct, frozen=True):
    """A part of a pattern in parentheses. `number` is 0 for a non-capturing group."""

    body: Node
    number: int


class Sequence(msgspec.Struct, frozen=True):
    parts: tuple[Node, ...]


class Alternatives(msgspec.Struct, frozen=True):
    options: tuple[Node, ...]


class Repeat(msgspec.Struct, frozen=True):
    """A repeated part of a pattern. `most` is None if there is no upper bound."""

    body: Node
    least: int
    most: int | None


Node = Union[Chars, Anchor, Subpattern, Sequence, Alternatives, Repeat]


def _without(ranges: Ranges) -> Ranges:
    """Return the ranges of all other characters. `ranges` must be in ascending order."""
    found, first = [], "\0"
    for low, high in ranges:
        if first < low:
            found.append((first, chr(ord(low) - 1)))
        first = chr(ord(high) + 1)
    return (*found, (first, _LAST))


_DIGIT, _SPACE = _CLASSES["digit"], _CLASSES["space"]
_SHORT: dict[str, Ranges] = {
    "w": _WORD,
    "W": _without(_WORD),
    "d": _DIGIT,
    "D": _without(_DIGIT),
    "s": _SPACE,
    "S": _without(_SPACE),
}
_ANCHORS = {"b": "b", "B": "B", "<": "<", ">": ">", "`": "^", "'": "$", "A": "^", "Z": "$"}
_TIMES: dict[str, tuple[int, int | None]] = {"*": (0, None), "+": (1, None), "?": (0, 1)}


class Parser:
    """A recursive-descent parser for one pattern. Call `parse` once."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._at = 0
        self._depth = 0
        self.groups = 0

    def tree(self) -> Node:
        if len(self._text) > CHARACTERS_MAX:
            raise PatternError(say("patterns.too-long", most=CHARACTERS_MAX))
        found = self._choice()
        if self._at < len(self._text):
            raise self._error(say("patterns.not-open"))
        return found

    def _error(self, what: Sentence, at: int | None = None) -> PatternError:
        return PatternError(say("patterns.at", place=(self._at if at is None else at) + 1, problem=what))

    def _next(self) -> str:
        return self._text[self._at : self._at + 1]

    def _takes(self, text: str) -> bool:
        """Consume `text` if it comes next, and return whether it did."""
        if not self._text.startswith(text, self._at):
            return False
        self._at += len(text)
        return True

    def _choice(self) -> Node:
        options = [self._sequence()]
        while self._takes("|"):
            options.append(self._sequence())
        return options[0] if len(options) == 1 else Alternatives(tuple(options))

    def _sequence(self) -> Node:
        parts = []
        while self._next() not in ("", "|", ")"):
            parts.append(self._repeated(self._atom()))
        return parts[0] if len(parts) == 1 else Sequence(tuple(parts))

    def _repeated(self, atom: Node) -> Node:
        times = 0
        while (count := self._times()) is not None:
            times += 1
            if isinstance(atom, Anchor):
                raise self._error(say("patterns.anchor-repeated"), self._at - 1)
            if times > DEPTH_MAX:
                raise self._error(say("patterns.repeated-often", most=DEPTH_MAX))
            atom = Repeat(atom, *count)
        return atom

    def _times(self) -> tuple[int, int | None] | None:
        """Consume a quantifier and return its minimum and maximum count, or return None if none comes next."""
        if (known := _TIMES.get(self._next())) is not None:
            self._at += 1
            return known
        end = self._text.find("}", self._at, self._at + 2 * TIMES_DIGITS_MAX + 3)
        if self._next() != "{" or end < 0:
            return None
        low, comma, high = self._text[self._at + 1 : end].partition(",")
        if not all(each == "" or (each.isascii() and each.isdecimal()) for each in (low, high)) or not (low or comma):
            return None  # the brace is an ordinary character
        least = int(low or 0)
        most = int(high) if high else None if comma else least
        if most is not None and most < least:
            raise self._error(say("patterns.times-turned", least=low, most=high))
        self._at = end + 1
        return least, most

    def _atom(self) -> Node:
        char = self._next()
        if char in _TIMES:
            raise self._error(say("patterns.nothing-repeated", mark=char))
        self._at += 1
        if char == "(":
            return self._group()
        if char == "[":
            return self._bracket()
        if char == "\\":
            return self._escaped()
        if char in "^$":
            return Anchor(char)
        return Chars((), negated=True) if char == "." else Chars(((char, char),))

    def _group(self) -> Node:
        began, number = self._at - 1, 0
        if self._takes("?"):
            if not self._takes(":"):
                raise self._error(say("patterns.of-perl"), began)
        else:
            self.groups = number = self.groups + 1
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise self._error(say("patterns.too-deep", most=DEPTH_MAX))
        body = self._choice()
        self._depth -= 1
        if not self._takes(")"):
            raise self._error(say("patterns.group-open"), began)
        return Subpattern(body, number)

    def _escaped(self) -> Node:
        char = self._next()
        if not char:
            raise self._error(say("patterns.backslash-last"), self._at - 1)
        if char in "123456789":
            raise self._error(say("patterns.group-again", number=char), self._at - 1)
        self._at += 1
        if char in _ANCHORS:
            return Anchor(_ANCHORS[char])
        return Chars(_SHORT.get(char, ((char, char),)))

    def _bracket(self) -> Node:
        began = self._at - 1
        negated = self._takes("^")
        ranges: list[tuple[str, str]] = []
        is_first = True
        while is_first or self._next() != "]":
            is_first = False
            if not self._next():
                raise self._error(say("patterns.bracket-open"), began)
            ranges += self._member()
        self._at += 1
        return Chars(tuple(ranges), negated)

    def _member(self) -> Ranges:
        """Parse a class, a range or a single character inside brackets."""
        if self._takes("[:"):
            name = self._until(":]")
            if name not in _CLASSES:
                raise self._error(say("patterns.no-class", name=name, classes=tuple(_CLASSES)))
            return _CLASSES[name]
        if self._next() == "\\" and (short := _SHORT.get(self._text[self._at + 1 : self._at + 2])) is not None:
            self._at += 2
            return short
        first = self._single()
        if self._next() != "-" or self._text[self._at + 1 : self._at + 2] in ("]", ""):
            return ((first, first),)
        self._at += 1
        last = self._single()
        if last < first:
            raise self._error(say("patterns.range-turned", first=first, last=last))
        return ((first, last),)

    def _single(self) -> str:
        for mark in ".=":
            if self._takes(f"[{mark}"):
                name = self._until(f"{mark}]")
                if len(name) != 1:
                    raise self._error(say("patterns.no-character", mark=mark, name=name))
                return name
        self._at += 1
        return self._text[self._at - 1]

    def _until(self, mark: str) -> str:
        end = self._text.find(mark, self._at)
        if end < 0:
            raise self._error(say("patterns.no-mark", mark=mark), self._at - 2)
        name = self._text[self._at : end]
        self._at = end + len(mark)
        return name
