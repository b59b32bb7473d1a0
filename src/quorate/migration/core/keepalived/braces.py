"""Finds a brace that is missing or extra, which `grammar` tolerates as keepalived does.

The count of the braces says that there is such a mistake. The first keyword that is out of its place says where.
"""

from __future__ import annotations

from collections.abc import Sequence

from quorate.migration.core import MigrationError, import_error
from quorate.model.files.keepalived import Statement
from quorate.model.sentences import say

from . import keywords
from .differences import Difference
from .statements import format_place

_BLOCKS = keywords.SECTIONS.keys() | keywords.LISTS | keywords.FOREIGN_BLOCKS
_TOP_KEYWORDS = keywords.SECTIONS[keywords.TOP]


def find_brace_mistake(pieces: Sequence[Statement]) -> Difference | None:
    """Return the likeliest place of the first missing or extra brace, or None if each has its partner."""
    words = [piece.words[0] for piece in pieces]
    surplus = words.count("{") - words.count("}")
    open_blocks: list[Statement] = []
    early_end: tuple[Statement, Statement] | None = None  # The latest top-level block, and its closing brace.
    for position, (piece, word) in enumerate(zip(pieces, words, strict=True)):
        has_block = words[position + 1 : position + 2] == ["{"]
        if word == "{":
            if position == 0 or words[position - 1] in ("{", "}"):
                return Difference(place=format_place(piece.line), consequence=say("conversion.extra-opening-brace"))
            open_blocks.append(pieces[position - 1])
        elif word == "}":
            if not open_blocks:
                return Difference(place=format_place(piece.line), consequence=say("conversion.extra-closing-brace"))
            block = open_blocks.pop()
            early_end = None if open_blocks else (block, piece)
        elif surplus > 0 and _is_beyond_block(word, has_block, open_blocks):
            return _unclosed(open_blocks[-1])
        elif surplus < 0 and not has_block and _needs_block(word, open_blocks):
            consequence = say("conversion.no-opening-brace", keyword=word)
            return Difference(place=format_place(piece.line), consequence=consequence)
        elif surplus < 0 and early_end and not open_blocks and word not in _TOP_KEYWORDS:
            consequence = say("conversion.early-closing-brace", keyword=early_end[0].words[0], lost=word)
            return Difference(place=format_place(early_end[1].line), consequence=consequence)
    return _unclosed(open_blocks[-1]) if open_blocks else None


def blame_brace(mistake: Difference, error: MigrationError) -> MigrationError:
    """Return an error that names the brace first, because the other error may only follow from it."""
    problem = say("conversion.brace-first", mistake=mistake.consequence, error=error.localized_message)
    return import_error(str(mistake.place), problem)


def _unclosed(block: Statement) -> Difference:
    consequence = say("conversion.no-closing-brace", keyword=block.words[0])
    return Difference(place=format_place(block.line), consequence=consequence)


def _keywords_in(open_blocks: Sequence[Statement]) -> frozenset[str]:
    """Return the known keywords of the innermost block. A list has none."""
    name = open_blocks[-1].words[0] if open_blocks else keywords.TOP
    is_list = len(open_blocks) > 1 and name in keywords.LISTS
    return frozenset() if is_list else keywords.SECTIONS.get(name, frozenset())


def _needs_block(word: str, open_blocks: Sequence[Statement]) -> bool:
    return word in _BLOCKS and word in _keywords_in(open_blocks)


def _is_beyond_block(word: str, has_block: bool, open_blocks: Sequence[Statement]) -> bool:
    """Return whether a keyword belongs to what surrounds the innermost block, and not to that block."""
    if not open_blocks or word in _keywords_in(open_blocks):
        return False
    if has_block and word in _TOP_KEYWORDS:
        return True
    return len(open_blocks) > 1 and word in _keywords_in(open_blocks[:-1])
