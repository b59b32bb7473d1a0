"""Linear-time matching of POSIX extended regular expressions, for the patterns that users write in the configuration
and on command lines.

The text that a pattern is matched against is called the name, because it is usually a resource or attribute name.
`compile_pattern(text).search(name)` always takes time proportional to the length of the name times the length of the
pattern. Python's `re` backtracks, so a single pattern can keep it busy forever; it is used only for patterns that are
constants in the code (`model/text/patterns`).

`syntax` parses a pattern, `program` compiles it to a nondeterministic automaton (NFA), and this module runs the
automaton.
"""

from __future__ import annotations

import re
from functools import lru_cache

from .program import (
    NO_CHAR,
    OTHER_CHAR,
    AcceptState,
    AnchorCheck,
    BranchState,
    CharStep,
    PositionMark,
    Program,
    anchor_matches,
    char_kind,
)
from .syntax import Anchor, PatternError, PatternParser, Sequence, Subpattern

__all__ = ["Match", "Pattern", "PatternError", "compile_pattern"]

# Searching with a lazily built DFA. The search tracks the set of NFA states that the characters so far lead to. Each
# set is cached with its transitions, so a later name costs one lookup per character. Bound: `CACHED_STATES_MAX` states
# over all sets of a pattern. Beyond that, the cache is cleared and rebuilt.

CACHED_STATES_MAX = 50_000
_PATTERNS_MAX = 32
_GROUP_REFERENCE = re.compile(r"%(\d)")

CharSteps = tuple[CharStep, ...]


class _StateSet:
    """A DFA state: the NFA states reached after some characters, and the kind of the last character (`previous_kind`).

    Anchors depend on that kind (see `char_kind`).
    """

    __slots__ = ("previous_kind", "next", "closures", "states")

    def __init__(self, states: frozenset[int], previous_kind: int) -> None:
        self.states = states
        self.previous_kind = previous_kind
        self.next: dict[str, _StateSet | None] = {}  # the next set, by character; None: the pattern has matched
        # the closure, by the kind of the next character; None: matched
        self.closures: dict[int, CharSteps | None] = {}


class Pattern:
    """A compiled pattern. It is thread-safe, because a cache entry is the same whichever thread computes it."""

    def __init__(self, text: str, program: Program, any_case: bool) -> None:
        self.text = text
        self.program = program
        self.any_case = any_case
        self._has_word_anchors = any(
            isinstance(state, AnchorCheck) and state.anchor not in "^$" for state in program.states
        )
        self._start = _StateSet(frozenset((program.start_state,)), NO_CHAR)
        self._sets: dict[tuple[frozenset[int], int], _StateSet] = {}
        self._cached_states = 0

    def search(self, name: str) -> Match | None:
        """Return the match in a name, or None. Unless the pattern is anchored, it may match anywhere."""
        current = self._start
        for char in name:
            next_set = current.next[char] if char in current.next else self._step(current, char)
            if next_set is None:
                return Match(self, name)
            current = next_set
        return Match(self, name) if self._cached_closure(current, NO_CHAR) is None else None

    def _step(self, current: _StateSet, char: str) -> _StateSet | None:
        """Compute and cache the transition for a character. Return None if the pattern has matched before it."""
        next_kind = char_kind(char) if self._has_word_anchors else OTHER_CHAR
        steps = self._cached_closure(current, next_kind)
        if steps is None:
            current.next[char] = None
            return None
        states = frozenset(
            [self.program.start_state, *(step.next_state for step in steps if step.chars.matches(char, self.any_case))]
        )
        next_set = self._sets.get((states, next_kind))
        if next_set is None:
            self._cached_states += len(states) + len(steps) + 1
            if self._cached_states > CACHED_STATES_MAX:
                self._sets, self._cached_states = {}, 0
                self._start = _StateSet(self._start.states, NO_CHAR)
                current = _StateSet(
                    current.states, current.previous_kind
                )  # the remaining old sets are freed when this search ends
            next_set = self._sets[states, next_kind] = _StateSet(states, next_kind)
        current.next[char] = next_set
        return next_set

    def _cached_closure(self, current: _StateSet, next_kind: int) -> CharSteps | None:
        """Return the character-consuming states that can be reached without input, or None if the accepting state can
        be reached.
        """
        if next_kind not in current.closures:
            current.closures[next_kind] = self._closure(current, next_kind)
        return current.closures[next_kind]

    def _closure(self, current: _StateSet, next_kind: int) -> CharSteps | None:
        states, visited, stack, steps = self.program.states, set(current.states), list(current.states), []
        while stack:
            state = states[stack.pop()]
            match state:
                case CharStep():
                    steps.append(state)
                    continue
                case AcceptState():
                    return None
                case BranchState():
                    targets = state.next_states
                case AnchorCheck():
                    targets = (
                        (state.next_state,) if anchor_matches(state.anchor, current.previous_kind, next_kind) else ()
                    )
                case PositionMark():
                    targets = (state.next_state,)
            for target in targets:
                if target not in visited:
                    visited.add(target)
                    stack.append(target)
        return tuple(steps)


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
            self._spans = match_spans(self._pattern.program, self._name, self._pattern.any_case)
        begin, end = self._spans[number] if number < len(self._spans) else (0, 0)
        return self._name[begin:end]

    def expand(self, text: str) -> str:
        """Return the text with %0 to %9 replaced by the groups, as in the attribute names of a rule."""
        return _GROUP_REFERENCE.sub(lambda reference: self[int(reference[1])], text)


@lru_cache(_PATTERNS_MAX)
def compile_pattern(text: str, *, any_case: bool = False, at_start: bool = False) -> Pattern:
    """Compile a pattern. With `at_start`, it matches only at the start of a name. Raises PatternError."""
    parser = PatternParser(text)
    tree = parser.parse()
    if at_start:
        tree = Sequence((Anchor("^"), Subpattern(tree, 0)))
    return Pattern(text, Program(tree, parser.group_count), any_case)


# Extracting groups, which is needed only if a rule uses %1 to %9. The paths through the NFA are followed in parallel,
# one per state. A "part" is one of the consecutive subexpressions of a sequence, and a path's "marks" are the positions
# that it has recorded. Where two paths meet, the better one is kept: the earlier start wins, then the longer parts from
# left to right, then the alternative that comes first in the pattern. The overall result is the leftmost longest match.
# Source: POSIX.1-2017, Base Definitions, 9.1. A repeated group captures its last iteration.

Spans = tuple[tuple[int, int], ...]
# The start of the match, then the ends of the parts (negated, so that smaller is better), then the group boundaries.
_Marks = tuple[int, ...]
_Path = tuple[int, _Marks]  # a state number and the marks collected so far
_UNFINISHED_PART_END = -1 << 30  # an unfinished part will be longer than one that has ended


def match_spans(program: Program, name: str, any_case: bool) -> Spans:
    """Return the start and end of the whole match and of each group. A group that captured nothing has (0, 0)."""
    ranked_mark_count = 1 + program.part_count
    paths: list[_Path] = []
    best_marks: _Marks = ()
    length = 0
    for position in range(len(name) + 1):
        if not best_marks:
            paths.append(
                (
                    program.start_state,
                    (position, *([_UNFINISHED_PART_END] * program.part_count), *([0] * (2 * program.group_count))),
                )
            )
        paths.sort(key=lambda path: path[1][:ranked_mark_count])
        steps, final_marks = _follow_paths(
            program,
            paths,
            position,
            char_kind(name[position - 1 : position] if position else ""),
            char_kind(name[position : position + 1]),
        )
        if final_marks and (not best_marks or final_marks[0] <= best_marks[0]):
            best_marks, length = final_marks, position - final_marks[0]
        char = name[position : position + 1]
        paths = [
            (step.next_state, marks)
            for step, marks in steps
            if char and (not best_marks or marks[0] <= best_marks[0]) and step.chars.matches(char, any_case)
        ]
        if best_marks and not paths:
            break
    if not best_marks:
        return ()
    boundaries = best_marks[ranked_mark_count:]
    return ((best_marks[0], best_marks[0] + length), *zip(boundaries[::2], boundaries[1::2], strict=True))


def _follow_paths(
    program: Program, paths: list[_Path], position: int, previous_kind: int, next_kind: int
) -> tuple[list[tuple[CharStep, _Marks]], _Marks]:
    """Follow the paths as far as they go without input.

    Return the character-consuming states, best path first, and the marks of the best path that has reached the
    accepting state.
    """
    steps: list[tuple[CharStep, _Marks]] = []
    final_marks: _Marks = ()
    visited: set[int] = set()
    for path in paths:
        stack = [path]
        while stack:
            number, marks = stack.pop()
            if number in visited:
                continue
            visited.add(number)
            state = program.states[number]
            match state:
                case CharStep():
                    steps.append((state, marks))
                case AcceptState():
                    final_marks = marks
                case BranchState():
                    stack += [(to, marks) for to in reversed(state.next_states)]
                case AnchorCheck():
                    if anchor_matches(state.anchor, previous_kind, next_kind):
                        stack.append((state.next_state, marks))
                case PositionMark():
                    index, value = (
                        (1 + state.number, -position)
                        if state.is_part_end
                        else (1 + program.part_count + state.number, position)
                    )
                    stack.append((state.next_state, (*marks[:index], value, *marks[index + 1 :])))
    return steps, final_marks
