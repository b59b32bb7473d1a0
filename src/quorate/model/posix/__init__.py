"""Linear-time matching of POSIX extended regular expressions, for the patterns that users write in the configuration
and on command lines.

`compile_pattern(text).search(name)` always takes time proportional to the length of the name times the length of the
pattern. Python's `re` backtracks, so a single pattern can keep it busy forever. It is still used for constants in the
code (`model/patterns`).

`syntax` parses a pattern, `program` compiles it to a nondeterministic automaton (NFA), and this module runs the
automaton.
"""

from __future__ import annotations

import re
from functools import lru_cache

from .program import EDGE, OTHER, AnchorCheck, End, Fork, PositionMark, Program, Take, passes, side
from .syntax import Anchor, Parser, PatternError, Sequence, Subpattern

__all__ = ["Match", "Pattern", "PatternError", "compiled"]

# Searching with a lazily built DFA. The search tracks the set of NFA states that the characters so far lead to. Each
# set is cached with its transitions, so a later name costs one lookup per character. Bound: `CACHED_STATES_MAX` states
# over all sets of a pattern. Beyond that, the cache is cleared and rebuilt.

KEPT_MAX = 50_000
_PATTERNS_MAX = 32
_REFERENCE = re.compile(r"%(\d)")

Takes = tuple[Take, ...]


class _Set:
    """A DFA state: the NFA states reached after some characters, and the kind of the last character (`before`)."""

    __slots__ = ("before", "next", "reached", "states")

    def __init__(self, states: frozenset[int], before: int) -> None:
        self.states = states
        self.before = before
        self.next: dict[str, _Set | None] = {}  # the next set, by character; None: the pattern has matched
        # the closure, by the kind of the next character; None: matched
        self.reached: dict[int, Takes | None] = {}


class Pattern:
    """A compiled pattern. It is thread-safe, because a cache entry is the same whichever thread computes it."""

    def __init__(self, text: str, program: Program, any_case: bool) -> None:
        self.text = text
        self.program = program
        self.any_case = any_case
        self._sees_words = any(isinstance(state, AnchorCheck) and state.anchor not in "^$" for state in program.states)
        self._begin = _Set(frozenset((program.begin,)), EDGE)
        self._sets: dict[tuple[frozenset[int], int], _Set] = {}
        self._kept = 0

    def search(self, name: str) -> Match | None:
        """Return the match in a name, or None. Unless the pattern is anchored, it may match anywhere."""
        at = self._begin
        for char in name:
            after = at.next[char] if char in at.next else self._step(at, char)
            if after is None:
                return Match(self, name)
            at = after
        return Match(self, name) if self._reached(at, EDGE) is None else None

    def _step(self, at: _Set, char: str) -> _Set | None:
        """Compute and cache the transition for a character. Return None if the pattern has matched before it."""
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
                at = _Set(at.states, at.before)  # the remaining old sets are freed when this search ends
            after = self._sets[states, following] = _Set(states, following)
        at.next[char] = after
        return after

    def _reached(self, at: _Set, following: int) -> Takes | None:
        """Return the character-consuming states that can be reached without input, or None if the accepting state can
        be reached.
        """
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
    """A successful match. `match[0]` is the matched text, and `match[1]` is the text of the first group, or "" if there
    is none.
    """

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
        """Return the text with %0 to %9 replaced by the groups, as in the attribute names of a rule."""
        return _REFERENCE.sub(lambda found: self[int(found[1])], text)


@lru_cache(_PATTERNS_MAX)
def compiled(text: str, *, any_case: bool = False, at_start: bool = False) -> Pattern:
    """Compile a pattern. With `at_start`, it matches only at the start of a name. Raises PatternError."""
    parser = Parser(text)
    tree = parser.tree()
    if at_start:
        tree = Sequence((Anchor("^"), Subpattern(tree, 0)))
    return Pattern(text, Program(tree, parser.groups), any_case)


# Extracting groups, which is needed only if a rule uses %1 to %9. The paths through the NFA are followed in parallel,
# one per state. Where two paths meet, the better one is kept: the earlier start wins, then the longer parts from left
# to right, then the alternative that comes first in the pattern. The overall result is the leftmost longest match.
# Source: POSIX.1-2017, Base Definitions, 9.1. A repeated group captures its last iteration.

Spans = tuple[tuple[int, int], ...]
# The start of the match, then the ends of the parts (negated, so that smaller is better), then the group boundaries.
_Marks = tuple[int, ...]
_Way = tuple[int, _Marks]  # a state number and the marks collected so far
_OPEN = -1 << 30  # an unfinished part will be longer than one that has ended


def spans(program: Program, name: str, any_case: bool) -> Spans:
    """Return the start and end of the whole match and of each group. A group that captured nothing has (0, 0)."""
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
    """Follow the paths as far as they go without input.

    Return the character-consuming states, best path first, and the marks of the best path that has reached the
    accepting state.
    """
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
