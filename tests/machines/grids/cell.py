"""A cell of any grid, and how patterns choose cells."""

from __future__ import annotations

import argparse
from collections.abc import Collection, Iterable, Sequence
from typing import TYPE_CHECKING, Protocol, Self, TypeVar


class BaseCell:
    """A cell's name has the value of each dimension, joined by dots. It also names the directory with its result."""

    if TYPE_CHECKING:

        @property
        def name(self) -> str: ...

    @property
    def tags(self) -> Iterable[str]:
        """The words that choose the cell, besides those of its name."""
        return ()

    @property
    def label(self) -> str:
        """What the table calls the cell."""
        return self.name

    @property
    def peers(self) -> Sequence[Self]:
        """The cells that the peer plays for comparison."""
        return (self,)

    def matches(self, pattern: str) -> bool:
        """Return whether each word of a pattern like `virsh.saved` describes this cell."""
        return set(pattern.split(".")) <= {*self.name.split("."), *self.tags}


class Selectable(Protocol):
    def matches(self, pattern: str) -> bool: ...


SelectableT = TypeVar("SelectableT", bound=Selectable)


def select_cells(
    parser: argparse.ArgumentParser, patterns: Sequence[str], cells: Collection[SelectableT], table_file: str
) -> list[SelectableT]:
    for pattern in patterns:
        if not any(cell.matches(pattern) for cell in cells):
            parser.error(f"no cell matches {pattern}: see {table_file}")
    return [cell for cell in cells if not patterns or any(map(cell.matches, patterns))]
