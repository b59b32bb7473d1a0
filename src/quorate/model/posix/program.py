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

from .syntax import Alternatives, Anchor, CharSet, Node, PatternError, Repeat, Sequence, Subpattern

STATES_MAX = 5_000
PARTS_MAX = 32
GROUPS_MAX = 9  # %1 to %9


class CharStep(msgspec.Struct, frozen=True):
    """A state that consumes one character of `chars` and moves to the state `next_state`."""

    chars: CharSet
    next_state: int = msgspec.field(name="to")


class AnchorCheck(msgspec.Struct, frozen=True):
    """A state that moves to the state `next_state` if the anchor matches at the current position."""

    anchor: str
    next_state: int = msgspec.field(name="to")


class PositionMark(msgspec.Struct, frozen=True):
    """A state that records the current position in the name."""

    number: int  # the number of the part, or of the group boundary (two per group, from 0)
    is_part_end: bool = msgspec.field(
        name="part"
    )  # True for the end of a part of a sequence, False for a group boundary
    next_state: int = msgspec.field(name="to")


class BranchState(msgspec.Struct):
    """A state with several successors. The first is preferred."""

    next_states: tuple[int, ...] = msgspec.field(name="to")


class AcceptState(msgspec.Struct, frozen=True):
    """The accepting state."""

    pass


State = Union[CharStep, AnchorCheck, PositionMark, BranchState, AcceptState]


class Program:
    """The NFA of a pattern."""

    def __init__(self, tree: Node, groups: int) -> None:
        self.states: list[State] = []
        self.part_count = 0  # the number of part ends that are recorded
        self.group_count = min(groups, GROUPS_MAX)
        self._build_step_count = 0
        self.start_state = self._build(tree, self._add(AcceptState()))

    def _add(self, state: State) -> int:
        self.states.append(state)
        return len(self.states) - 1

    def _build(self, node: Node, next_state: int) -> int:
        """Add the states for `node`, leading to the state `next_state`, and return the first of them."""
        self._build_step_count += 1
        if self._build_step_count > STATES_MAX:
            raise PatternError(say("patterns.too-large", most=STATES_MAX))
        match node:
            case CharSet():
                return self._add(CharStep(node, next_state))
            case Anchor():
                return self._add(AnchorCheck(node.kind, next_state))
            case Subpattern():
                if not 0 < node.number <= self.group_count:
                    return self._build(node.body, next_state)
                boundary = 2 * (node.number - 1)
                body_start = self._build(node.body, self._add(PositionMark(boundary + 1, False, next_state)))
                return self._add(PositionMark(boundary, False, body_start))
            case Sequence():
                return self._build_sequence(node, next_state)
            case Alternatives():
                return self._add(BranchState(tuple([self._build(option, next_state) for option in node.options])))
            case Repeat():
                return self._build_repeat(node, next_state)

    def _build_sequence(self, node: Sequence, next_state: int) -> int:
        ends: dict[int, int] = {}  # the mark number of each variable-length part, from left to right
        if self.group_count:
            for index, part in enumerate(node.parts[:-1]):
                if not isinstance(part, (CharSet, Anchor)) and self.part_count < PARTS_MAX:
                    ends[index] = self.part_count
                    self.part_count += 1
        for index in range(len(node.parts) - 1, -1, -1):
            if index in ends:
                next_state = self._add(PositionMark(ends[index], True, next_state))
            next_state = self._build(node.parts[index], next_state)
        return next_state

    def _build_repeat(self, node: Repeat, next_state: int) -> int:
        min_count = node.min_count
        if node.max_count is None:
            loop = BranchState(())
            loop_state = self._add(loop)
            body = self._build(node.body, loop_state)
            loop.next_states = (body, next_state)
            next_state = body if min_count else loop_state
            min_count -= 1
        else:
            exit_state = next_state
            for _ in range(node.max_count - min_count):
                next_state = self._add(BranchState((self._build(node.body, next_state), exit_state)))
        for _ in range(min_count):
            next_state = self._build(node.body, next_state)
        return next_state


NO_CHAR, WORD_CHAR, OTHER_CHAR = 0, 1, 2  # kinds of neighbour of a position: none, a word character, another character


def char_kind(char: str) -> int:
    """Return the kind of the character next to a position: `WORD_CHAR`, `OTHER_CHAR`, or `NO_CHAR` if there is none
    (`char` is "").
    """
    if not char:
        return NO_CHAR
    return WORD_CHAR if char == "_" or (char.isascii() and char.isalnum()) else OTHER_CHAR


def anchor_matches(anchor: str, previous_kind: int, next_kind: int) -> bool:
    """Return whether an anchor matches between two characters of the given kinds (see `char_kind`)."""
    match anchor:
        case "^":
            return previous_kind == NO_CHAR
        case "$":
            return next_kind == NO_CHAR
        case "<":
            return previous_kind != WORD_CHAR and next_kind == WORD_CHAR
        case ">":
            return previous_kind == WORD_CHAR and next_kind != WORD_CHAR
        case "b":
            return (previous_kind == WORD_CHAR) != (next_kind == WORD_CHAR)
        case _:
            return (previous_kind == WORD_CHAR) == (next_kind == WORD_CHAR)
