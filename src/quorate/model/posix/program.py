"""A pattern's tree as numbered states, from which a name's characters lead on.

Beside what the groups hold, states mark where each part of a sequence ends: POSIX wants the parts as long as possible, from left to right,
and the groups are found by these marks. Bounds: STATES_MAX states, so that no character of a name costs more than so many steps; PARTS_MAX
such marks and GROUPS_MAX groups: beyond them the first way that fits counts.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.sentences import say

from .syntax import Alternatives, Anchor, Chars, Node, PatternError, Repeat, Sequence, Subpattern

STATES_MAX = 5_000
PARTS_MAX = 32
GROUPS_MAX = 9  # %1 to %9


class Take(msgspec.Struct, frozen=True):
    """One character."""

    chars: Chars
    to: int


class AnchorCheck(msgspec.Struct, frozen=True):
    anchor: str
    to: int


class PositionMark(msgspec.Struct, frozen=True):
    """A state that marks a position in the name. `part`: the end of a sequence's part, else a group's border (two for each group, from
    0)."""

    number: int
    part: bool
    to: int


class Fork(msgspec.Struct):
    """A state with several ways on. The first way is preferred."""

    to: tuple[int, ...]


class End(msgspec.Struct, frozen=True):
    pass


State = Union[Take, AnchorCheck, PositionMark, Fork, End]


class Program:
    """The states of a pattern. `begin`: the first state. `parts`: number of marks of that kind."""

    def __init__(self, tree: Node, groups: int) -> None:
        self.states: list[State] = []
        self.parts = 0
        self.groups = min(groups, GROUPS_MAX)
        self._steps = 0
        self.begin = self._build(tree, self._add(End()))

    def _add(self, state: State) -> int:
        self.states.append(state)
        return len(self.states) - 1

    def _build(self, node: Node, to: int) -> int:
        """The states of `node` before the state `to`; the first of them."""
        self._steps += 1
        if self._steps > STATES_MAX:
            raise PatternError(say("patterns.too-large", most=STATES_MAX))
        match node:
            case Chars():
                return self._add(Take(node, to))
            case Anchor():
                return self._add(AnchorCheck(node.kind, to))
            case Subpattern():
                if not 0 < node.number <= self.groups:
                    return self._build(node.body, to)
                border = 2 * (node.number - 1)
                inner = self._build(node.body, self._add(PositionMark(border + 1, False, to)))
                return self._add(PositionMark(border, False, inner))
            case Sequence():
                return self._sequence(node, to)
            case Alternatives():
                return self._add(Fork(tuple([self._build(option, to) for option in node.options])))
            case Repeat():
                return self._repeat(node, to)

    def _sequence(self, node: Sequence, to: int) -> int:
        ends: dict[int, int] = {}  # where a part of varying length ends, the first parts first
        if self.groups:
            for place, part in enumerate(node.parts[:-1]):
                if not isinstance(part, (Chars, Anchor)) and self.parts < PARTS_MAX:
                    ends[place] = self.parts
                    self.parts += 1
        for place in range(len(node.parts) - 1, -1, -1):
            if place in ends:
                to = self._add(PositionMark(ends[place], True, to))
            to = self._build(node.parts[place], to)
        return to

    def _repeat(self, node: Repeat, to: int) -> int:
        least = node.least
        if node.most is None:
            loop = Fork(())
            back = self._add(loop)
            body = self._build(node.body, back)
            loop.to = (body, to)
            to = body if least else back
            least -= 1
        else:
            after = to
            for _ in range(node.most - least):
                to = self._add(Fork((self._build(node.body, to), after)))
        for _ in range(least):
            to = self._build(node.body, to)
        return to


EDGE, WORD, OTHER = 0, 1, 2  # what is on one side: nothing, a character of a word, another one


def side(char: str) -> int:
    """The kind of a character beside a position: of a word, other, or the edge. `char` "": there is none."""
    if not char:
        return EDGE
    return WORD if char == "_" or (char.isascii() and char.isalnum()) else OTHER


def passes(anchor: str, before: int, after: int) -> bool:
    match anchor:
        case "^":
            return before == EDGE
        case "$":
            return after == EDGE
        case "<":
            return before != WORD and after == WORD
        case ">":
            return before == WORD and after != WORD
        case "b":
            return (before == WORD) != (after == WORD)
        case _:
            return (before == WORD) == (after == WORD)
