"""Parses the text of a pattern into a syntax tree.

The language is POSIX extended regular expressions in the C locale, plus glibc's `\\w \\W \\s \\S \\b \\B \\< \\>`. In
addition, `\\d`, `\\D`, `\\A`, `\\Z` and `(?:...)` work as in Python, and the shorthand classes also work inside
brackets. In POSIX some of these would match a literal backslash. Patterns are matched against resource and attribute
names, which contain none.

Bound: `DEPTH_MAX`. The module `program` limits the size of a pattern.

Source: POSIX.1-2017, Base Definitions, 9.4.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.sentences import Sentence, say
from quorate.model.words import LocalizedError

DEPTH_MAX = 50  # nested parentheses, or stacked repetition operators
COUNT_DIGITS_MAX = 5  # the most digits in each bound of `{m,n}`
# The maximum length of a pattern, because parsing blocks the manager (quorate's main daemon).
CHARACTERS_MAX = 32_768
_LAST_CHAR = "\U0010ffff"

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


class PatternError(LocalizedError):
    """The text is not a valid pattern. The message gives the position of the error. (A `LocalizedError` is a ValueError that
    carries a localized message.)
    """


class CharSet(msgspec.Struct, frozen=True):
    """A set of characters: those in `ranges` (inclusive), or all others if `negated` is set."""

    ranges: Ranges
    negated: bool = False

    def matches(self, char: str, ignore_case: bool) -> bool:
        forms = {char, char.lower(), char.upper()} if ignore_case else (char,)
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
    """A repeated part of a pattern. `max_count` is None if there is no upper bound."""

    body: Node
    min_count: int = msgspec.field(name="least")
    max_count: int | None = msgspec.field(name="most")


Node = Union[CharSet, Anchor, Subpattern, Sequence, Alternatives, Repeat]


def _complement(ranges: Ranges) -> Ranges:
    """Return the ranges of all other characters. `ranges` must be in ascending order."""
    gaps, first = [], "\0"
    for low, high in ranges:
        if first < low:
            gaps.append((first, chr(ord(low) - 1)))
        first = chr(ord(high) + 1)
    return (*gaps, (first, _LAST_CHAR))


_DIGIT, _SPACE = _CLASSES["digit"], _CLASSES["space"]
_SHORTHANDS: dict[str, Ranges] = {
    "w": _WORD,
    "W": _complement(_WORD),
    "d": _DIGIT,
    "D": _complement(_DIGIT),
    "s": _SPACE,
    "S": _complement(_SPACE),
}
_ANCHORS = {"b": "b", "B": "B", "<": "<", ">": ">", "`": "^", "'": "$", "A": "^", "Z": "$"}
_QUANTIFIERS: dict[str, tuple[int, int | None]] = {"*": (0, None), "+": (1, None), "?": (0, 1)}


class PatternParser:
    """A recursive-descent parser for one pattern. Call `parse` once."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._position = 0
        self._depth = 0
        self.group_count = 0  # the capturing groups parsed so far

    def parse(self) -> Node:
        if len(self._text) > CHARACTERS_MAX:
            raise PatternError(say("patterns.too-long", most=CHARACTERS_MAX))
        tree = self._parse_alternatives()
        if self._position < len(self._text):
            raise self._error(say("patterns.not-open"))
        return tree

    def _error(self, problem: Sentence, position: int | None = None) -> PatternError:
        return PatternError(
            say("patterns.at", place=(self._position if position is None else position) + 1, problem=problem)
        )

    def _peek(self) -> str:
        return self._text[self._position : self._position + 1]

    def _accept(self, text: str) -> bool:
        """Consume `text` if it comes next, and return whether it did."""
        if not self._text.startswith(text, self._position):
            return False
        self._position += len(text)
        return True

    def _parse_alternatives(self) -> Node:
        options = [self._parse_sequence()]
        while self._accept("|"):
            options.append(self._parse_sequence())
        return options[0] if len(options) == 1 else Alternatives(tuple(options))

    def _parse_sequence(self) -> Node:
        parts = []
        while self._peek() not in ("", "|", ")"):
            parts.append(self._parse_repeats(self._parse_atom()))
        return parts[0] if len(parts) == 1 else Sequence(tuple(parts))

    def _parse_repeats(self, atom: Node) -> Node:
        depth = 0
        while (bounds := self._parse_quantifier()) is not None:
            depth += 1
            if isinstance(atom, Anchor):
                raise self._error(say("patterns.anchor-repeated"), self._position - 1)
            if depth > DEPTH_MAX:
                raise self._error(say("patterns.repeated-often", most=DEPTH_MAX))
            atom = Repeat(atom, *bounds)
        return atom

    def _parse_quantifier(self) -> tuple[int, int | None] | None:
        """Consume a quantifier and return its minimum and maximum count, or return None if none comes next."""
        if (bounds := _QUANTIFIERS.get(self._peek())) is not None:
            self._position += 1
            return bounds
        end = self._text.find("}", self._position, self._position + 2 * COUNT_DIGITS_MAX + 3)
        if self._peek() != "{" or end < 0:
            return None
        low, comma, high = self._text[self._position + 1 : end].partition(",")
        if not all(bound == "" or (bound.isascii() and bound.isdecimal()) for bound in (low, high)) or not (
            low or comma
        ):
            return None  # the brace is an ordinary character
        min_count = int(low or 0)
        max_count = int(high) if high else None if comma else min_count
        if max_count is not None and max_count < min_count:
            raise self._error(say("patterns.times-turned", least=low, most=high))  # the bounds are reversed
        self._position = end + 1
        return min_count, max_count

    def _parse_atom(self) -> Node:
        char = self._peek()
        if char in _QUANTIFIERS:
            raise self._error(say("patterns.nothing-repeated", mark=char))
        self._position += 1
        if char == "(":
            return self._parse_group()
        if char == "[":
            return self._parse_bracket()
        if char == "\\":
            return self._parse_escape()
        if char in "^$":
            return Anchor(char)
        return CharSet((), negated=True) if char == "." else CharSet(((char, char),))

    def _parse_group(self) -> Node:
        start, number = self._position - 1, 0
        if self._accept("?"):
            if not self._accept(":"):
                raise self._error(say("patterns.of-perl"), start)  # Perl's (?...) syntax
        else:
            self.group_count = number = self.group_count + 1
        self._depth += 1
        if self._depth > DEPTH_MAX:
            raise self._error(say("patterns.too-deep", most=DEPTH_MAX))
        body = self._parse_alternatives()
        self._depth -= 1
        if not self._accept(")"):
            raise self._error(say("patterns.group-open"), start)
        return Subpattern(body, number)

    def _parse_escape(self) -> Node:
        char = self._peek()
        if not char:
            raise self._error(say("patterns.backslash-last"), self._position - 1)
        if char in "123456789":
            # a back-reference
            raise self._error(say("patterns.group-again", number=char), self._position - 1)
        self._position += 1
        if char in _ANCHORS:
            return Anchor(_ANCHORS[char])
        return CharSet(_SHORTHANDS.get(char, ((char, char),)))

    def _parse_bracket(self) -> Node:
        start = self._position - 1
        negated = self._accept("^")
        ranges: list[tuple[str, str]] = []
        is_first = True
        while is_first or self._peek() != "]":
            is_first = False
            if not self._peek():
                raise self._error(say("patterns.bracket-open"), start)
            ranges += self._parse_bracket_item()
        self._position += 1
        return CharSet(tuple(ranges), negated)

    def _parse_bracket_item(self) -> Ranges:
        """Parse a class, a range or a single character inside brackets."""
        if self._accept("[:"):
            name = self._read_until(":]")
            if name not in _CLASSES:
                raise self._error(say("patterns.no-class", name=name, classes=tuple(_CLASSES)))
            return _CLASSES[name]
        if (
            self._peek() == "\\"
            and (shorthand := _SHORTHANDS.get(self._text[self._position + 1 : self._position + 2])) is not None
        ):
            self._position += 2
            return shorthand
        first = self._parse_bracket_char()
        if self._peek() != "-" or self._text[self._position + 1 : self._position + 2] in ("]", ""):
            return ((first, first),)
        self._position += 1
        last = self._parse_bracket_char()
        if last < first:
            raise self._error(say("patterns.range-turned", first=first, last=last))  # the range is reversed
        return ((first, last),)

    def _parse_bracket_char(self) -> str:
        for delimiter in ".=":
            if self._accept(f"[{delimiter}"):
                name = self._read_until(f"{delimiter}]")
                if len(name) != 1:
                    raise self._error(say("patterns.no-character", mark=delimiter, name=name))
                return name
        self._position += 1
        return self._text[self._position - 1]

    def _read_until(self, terminator: str) -> str:
        end = self._text.find(terminator, self._position)
        if end < 0:
            raise self._error(say("patterns.no-mark", mark=terminator), self._position - 2)
        name = self._text[self._position : end]
        self._position = end + len(terminator)
        return name
