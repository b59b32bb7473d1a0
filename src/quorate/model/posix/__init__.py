"""POSIX extended regular expressions, which users write into the configuration and on command lines, in linear time.

`compiled(text).search(name)` takes time in proportion to the name's length times the pattern's, whatever both say. Python's `re` goes
back and tries again: one pattern can keep it busy for ever. It stays for the constants of the code (`model/patterns`).
"""

from __future__ import annotations

import re
from functools import lru_cache

from .program import EDGE, OTHER, AnchorCheck, End, Fork, PositionMark, Program, Take, passes, side
from .syntax import Anchor, Parser, PatternError, Sequence, Subpattern

__all__ = ["Match", "Pattern", "PatternError", "compiled"]

# Whether a pattern is found in a name.
# The states that a name's characters lead to are followed as sets. Each set that is met is kept with where each character leads from it,
# so that the next name costs one look for each character. Bound: `KEPT_MAX` states in all sets of a pattern; then they are found anew.

KEPT_MAX = 50_000
_PATTERNS_MAX = 32
_REFERENCE = re.compile(r"%(\d)")

Takes = tuple[Take, ...]


class _Set:
    """States after some characters, and what stood last. `next`: the set after one more; None: the pattern is found."""

    __slots__ = ("before", "next", "reached", "states")

    def __init__(self, states: frozenset[int], before: int) -> None:
        self.states = states
        self.before = before
        self.next: dict[str, _Set | None] = {}
        self.reached: dict[int, Takes | None] = {}  # by what follows; None: found


class Pattern:
    """A compiled pattern. Thread-safe: what is kept is the same whoever finds it."""

    def __init__(self, text: str, program: Program, any_case: bool) -> None:
        self.text = text
        self.program = program
        self.any_case = any_case
        self._sees_words = any(isinstance(state, AnchorCheck) and state.anchor not in "^$" for state in program.states)
        self._begin = _Set(frozenset((program.begin,)), EDGE)
        self._sets: dict[tuple[frozenset[int], int], _Set] = {}
        self._kept = 0

    def search(self, name: str) -> Match | None:
        """The match in a name, or None. It may be anywhere, unless the pattern has anchors."""
        at = self._begin
        for char in name:
            after = at.next[char] if char in at.next else self._step(at, char)
            if after is None:
                return Match(self, name)
            at = after
        return Match(self, name) if self._reached(at, EDGE) is None else None

    def _step(self, at: _Set, char: str) -> _Set | None:
        following = side(char) if self._sees_words else OTHER
        takes = self._reached(at, following)
        if takes is None:
            at.next[char] = None
            return None
        states = frozenset([self.program.begin, *(take.to for take in takes if take.chars.holds(char, self.any_case))])
        after = self._sets.get((states, following))
        if after is None:
            self._kept += len(states) + len(takes) + 1
            if self._kept > KEPT_MAX:
                self._sets, self._kept = {}, 0
                self._begin = _Set(self._begin.states, EDGE)
                at = _Set(at.states, at.before)  # what is left of the old sets goes with this name
            after = self._sets[states, following] = _Set(states, following)
        at.next[char] = after
        return after

    def _reached(self, at: _Set, following: int) -> Takes | None:
        """The characters that may come now; None: the end is reached."""
        if following not in at.reached:
            at.reached[following] = self._closure(at, following)
        return at.reached[following]

    def _closure(self, at: _Set, following: int) -> Takes | None:
        states, seen, work, takes = self.program.states, set(at.states), list(at.states), []
        while work:
            state = states[work.pop()]
            match state:
                case Take():
                    takes.append(state)
                    continue
                case End():
                    return None
                case Fork():
                    ways = state.to
                case AnchorCheck():
                    ways = (state.to,) if passes(state.anchor, at.before, following) else ()
                case PositionMark():
                    ways = (state.to,)
            for way in ways:
                if way not in seen:
                    seen.add(way)
                    work.append(way)
        return tuple(takes)


class Match:
    """`match[0]` is what was found, `match[1]` what the first group holds, "" for none."""

    def __init__(self, pattern: Pattern, name: str) -> None:
        self._pattern = pattern
        self._name = name
        self._spans: Spans | None = None

    def __getitem__(self, number: int) -> str:
        if self._spans is None:
            self._spans = spans(self._pattern.program, self._name, self._pattern.any_case)
        begin, end = self._spans[number] if number < len(self._spans) else (0, 0)
        return self._name[begin:end]

    def expanded(self, text: str) -> str:
        """The text with %0 to %9 replaced, as in a rule's attribute names."""
        return _REFERENCE.sub(lambda found: self[int(found[1])], text)


@lru_cache(_PATTERNS_MAX)
def compiled(text: str, *, any_case: bool = False, at_start: bool = False) -> Pattern:
    """Compile a pattern. `at_start`: found only where the name begins. Raises PatternError."""
    parser = Parser(text)
    tree = parser.tree()
    if at_start:
        tree = Sequence((Anchor("^"), Subpattern(tree, 0)))
    return Pattern(text, Program(tree, parser.groups), any_case)


# What the groups of a pattern hold in a name: asked for only where a rule uses %1 to %9.
# The ways through the states are followed side by side, one for each state, and the better one is kept where two meet: what begins first,
# then the longer parts from left to right, then the way that the pattern names first. Of all, what begins first and is longest is taken.
# Source: POSIX.1-2017, Base Definitions, 9.1; of a repeated group the last turn counts.

Spans = tuple[tuple[int, int], ...]
_Marks = tuple[int, ...]  # where it begins; where parts end, negative, so that smaller is better; the groups' borders
_Way = tuple[int, _Marks]
_OPEN = -1 << 30  # a part that goes on will be longer than one that has ended


def spans(program: Program, name: str, any_case: bool) -> Spans:
    """Begin and end of the whole and of each group; (0, 0) for a group that holds nothing."""
    judged = 1 + program.parts
    ways: list[_Way] = []
    best: _Marks = ()
    length = 0
    for at in range(len(name) + 1):
        if not best:
            ways.append((program.begin, (at, *([_OPEN] * program.parts), *([0] * (2 * program.groups)))))
        ways.sort(key=lambda way: way[1][:judged])
        takes, ended = _follow(program, ways, at, side(name[at - 1 : at] if at else ""), side(name[at : at + 1]))
        if ended and (not best or ended[0] <= best[0]):
            best, length = ended, at - ended[0]
        char = name[at : at + 1]
        ways = [
            (take.to, marks)
            for take, marks in takes
            if char and (not best or marks[0] <= best[0]) and take.chars.holds(char, any_case)
        ]
        if best and not ways:
            break
    if not best:
        return ()
    borders = best[judged:]
    return ((best[0], best[0] + length), *zip(borders[::2], borders[1::2], strict=True))


def _follow(
    program: Program, ways: list[_Way], at: int, before: int, after: int
) -> tuple[list[tuple[Take, _Marks]], _Marks]:
    """The characters that may come now, the best ways first, and the best one that has reached the end."""
    takes: list[tuple[Take, _Marks]] = []
    ended: _Marks = ()
    seen: set[int] = set()
    for way in ways:
        work = [way]
        while work:
            number, marks = work.pop()
            if number in seen:
                continue
            seen.add(number)
            state = program.states[number]
            match state:
                case Take():
                    takes.append((state, marks))
                case End():
                    ended = marks
                case Fork():
                    work += [(to, marks) for to in reversed(state.to)]
                case AnchorCheck():
                    if passes(state.anchor, before, after):
                        work.append((state.to, marks))
                case PositionMark():
                    place, value = (1 + state.number, -at) if state.part else (1 + program.parts + state.number, at)
                    work.append((state.to, (*marks[:place], value, *marks[place + 1 :])))
    return takes, ended
