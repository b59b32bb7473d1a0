"""Compiles the syntax tree of a pattern to a nondeterministic automaton (NFA), which is a list of numbered states. The
text that a pattern is matched against is called the name.

Some states record the boundaries of groups. Others record where each part of a sequence ends; a part is one of its
consecutive subexpressions. POSIX requires the parts to be as long as possible from left to right, and that determines
what the groups capture.

Bounds: there are at most STATES_MAX states, so no character of a name costs more steps than that. At most PARTS_MAX
part ends and GROUPS_MAX groups are recorded. Beyond those, the first path that matches is used.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.sentences import say

from .syntax import Alternatives, Anchor, Chars, Node, PatternError, Repeat, Sequence, Subpattern

STATES_MAX = 5_000
PARTS_MAX = 32
GROUPS_MAX = 9  # %1 to %9


class CharStep(msgspec.Struct, frozen=True):
    """A state that consumes one character of `chars` and moves to the state `to`."""

    chars: Chars
    to: int


class AnchorCheck(msgspec.Struct, frozen=True):
    """A state that moves to the state `to` if the anchor matches at the current position."""

    anchor: str
    to: int


class PositionMark(msgspec.Struct, frozen=True):
    """A state that records the current position in the name."""

    number: int  # the number of the part, or of the group boundary (two per group, from 0)
    is_part_end: bool = msgspec.field(
        name="part"
    )  # True for the end of a part of a sequence, False for a group boundary
    to: int


class Fork(msgspec.Struct):
    """A state with several successors. The first is preferred."""

    to: tuple[int, ...]


class End(msgspec.Struct, frozen=True):
    """The accepting state."""

    pass


State = Union[CharStep, AnchorCheck, PositionMark, Fork, End]


class Program:
    """The NFA of a pattern."""

    def __init__(self, tree: Node, groups: int) -> None:
        self.states: list[State] = []
        self.parts = 0  # the number of part ends that are recorded
        self.groups = min(groups, GROUPS_MAX)
        self._steps = 0
        self.begin = self._build(tree, self._add(End()))

    def _add(self, state: State) -> int:
        self.states.append(state)
        return len(self.states) - 1

    def _build(self, node: Node, to: int) -> int:
        """Add the states for `node`, leading to the state `to`, and return the first of them."""
        self._steps += 1
        if self._steps > STATES_MAX:
            raise PatternError(say("patterns.too-large", most=STATES_MAX))
        match node:
            case Chars():
                return self._add(CharStep(node, to))
            case Anchor():
                return self._add(AnchorCheck(node.kind, to))
            case Subpattern():
                if not 0 < node.number <= self.groups:
                    return self._build(node.body, to)
                boundary = 2 * (node.number - 1)
                body_start = self._build(node.body, self._add(PositionMark(boundary + 1, False, to)))
                return self._add(PositionMark(boundary, False, body_start))
            case Sequence():
                return self._build_sequence(node, to)
            case Alternatives():
                return self._add(Fork(tuple([self._build(option, to) for option in node.options])))
            case Repeat():
                return self._build_repeat(node, to)

    def _build_sequence(self, node: Sequence, to: int) -> int:
        ends: dict[int, int] = {}  # the mark number of each variable-length part, from left to right
        if self.groups:
            for index, part in enumerate(node.parts[:-1]):
                if not isinstance(part, (Chars, Anchor)) and self.parts < PARTS_MAX:
                    ends[index] = self.parts
                    self.parts += 1
        for index in range(len(node.parts) - 1, -1, -1):
            if index in ends:
                to = self._add(PositionMark(ends[index], True, to))
            to = self._build(node.parts[index], to)
        return to

    def _build_repeat(self, node: Repeat, to: int) -> int:
        min_count = node.min_count
        if node.max_count is None:
            loop = Fork(())
            loop_state = self._add(loop)
            body = self._build(node.body, loop_state)
            loop.to = (body, to)
            to = body if min_count else loop_state
            min_count -= 1
        else:
            exit_state = to
            for _ in range(node.max_count - min_count):
                to = self._add(Fork((self._build(node.body, to), exit_state)))
        for _ in range(min_count):
            to = self._build(node.body, to)
        return to


EDGE, WORD, OTHER = 0, 1, 2  # kinds of neighbour of a position: none, a word character, another character


def char_kind(char: str) -> int:
    """Return the kind of the character next to a position: `WORD`, `OTHER`, or `EDGE` if there is none (`char` is "").
    """
    if not char:
        return EDGE
    return WORD if char == "_" or (char.isascii() and char.isalnum()) else OTHER


def anchor_matches(anchor: str, previous_kind: int, next_kind: int) -> bool:
    """Return whether an anchor matches between two characters of the given kinds (see `char_kind`)."""
    match anchor:
        case "^":
            return previous_kind == EDGE
        case "$":
            return next_kind == EDGE
        case "<":
            return previous_kind != WORD and next_kind == WORD
        case ">":
            return previous_kind == WORD and next_kind != WORD
        case "b":
            return (previous_kind == WORD) != (next_kind == WORD)
        case _:
            return (previous_kind == WORD) == (next_kind == WORD)
