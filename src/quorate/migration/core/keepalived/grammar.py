"""Nests the statements of a file as keepalived does: a keyword opens a block, and the next closing brace ends it.

An opening brace means nothing. So a missing one does no harm, and the closing brace of a misspelt block ends the section
around it. What follows is then unknown in its place, and is skipped.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

import msgspec

from quorate.model.files.keepalived import DEPTH_MAX, Statement
from quorate.model.sentences import say

from . import keywords
from .statements import Remarks, error_at, is_switched_off


class _Pieces:
    """The rest of a file, and the number of braces that are open before it."""

    def __init__(self, pieces: Iterable[Statement]) -> None:
        self._rest = deque(pieces)
        self.depth = 0

    def __bool__(self) -> bool:
        return bool(self._rest)

    @property
    def next_word(self) -> str:
        return self._rest[0].words[0] if self._rest else ""

    def take(self) -> Statement:
        piece = self._rest.popleft()
        self.depth += {"{": 1, "}": -1}.get(piece.words[0], 0)
        return piece


def nest_statements(pieces: Iterable[Statement], remarks: Remarks) -> list[Statement]:
    """Return the statements that keepalived acts on, and report those that are left out. Raises MigrationError."""
    return _take_section(_Pieces(pieces), keywords.TOP, remarks)


def _take_section(pieces: _Pieces, section: str, remarks: Remarks) -> list[Statement]:
    statements = []
    while pieces:
        piece = pieces.take()
        keyword = piece.words[0]
        if keyword == "}" and section != keywords.TOP:
            break
        if keyword in keywords.SECTIONS[section]:
            statement = msgspec.structs.replace(piece, block=_take_block(pieces, section, keyword, remarks))
            _account_for(statement, remarks)
            statements.append(statement)
        elif section != keywords.TOP and pieces.next_word == "{" and keyword != "{":
            remarks.add(piece, say("conversion.block-ends-section", keyword=keyword, section=section))
        elif keyword not in ("{", "}"):
            remarks.add(piece, say("conversion.unknown", keyword=keyword))
    return statements


def _take_block(pieces: _Pieces, section: str, keyword: str, remarks: Remarks) -> list[Statement] | None:
    if keyword in keywords.FOREIGN_BLOCKS:
        return _take_braces(pieces, 0) if pieces.next_word == "{" else _take_unopened_block(pieces)
    if keyword == "global_defs":
        return _take_global_section(pieces, remarks)
    # `track_file` is a section at the top, and a list elsewhere.
    if keyword in keywords.SECTIONS and (section == keywords.TOP or keyword not in keywords.LISTS):
        return _take_section(pieces, keyword, remarks)
    if keyword not in keywords.LISTS:
        return None
    entries = []
    while pieces and (piece := pieces.take()).words[0] != "}":
        if piece.words[0] != "{":
            entries.append(piece)
    return entries


def _take_global_section(pieces: _Pieces, remarks: Remarks) -> list[Statement]:
    """Take `global_defs`. The VRRP process skips it by counting braces, and so misses all that is within them."""
    depth = pieces.depth
    statements = _take_section(pieces, "global_defs", remarks)
    while pieces and pieces.depth > depth:
        if (piece := pieces.take()).words[0] not in ("{", "}"):
            remarks.add(piece, say("conversion.unknown", keyword=piece.words[0]))
    return statements


def _take_unopened_block(pieces: _Pieces) -> list[Statement]:
    """Take another process's block without its opening brace. That process reads it, and VRRP does not skip it."""
    statements = []
    while pieces and pieces.next_word != "}" and pieces.next_word not in keywords.SECTIONS[keywords.TOP]:
        piece = pieces.take()
        statements.append(msgspec.structs.replace(piece, block=_take_braces(pieces, 1)))
    return statements


def _take_braces(pieces: _Pieces, depth: int) -> list[Statement] | None:
    """Take a block whose keywords are not known here, by counting its braces."""
    if pieces.next_word != "{":
        return None
    brace, statements = pieces.take(), []
    if depth == DEPTH_MAX:
        raise error_at(brace.line, say("vrrp.too-deep"))
    while pieces and (piece := pieces.take()).words[0] != "}":
        if piece.words[0] == "{":
            raise error_at(piece.line, say("vrrp.nameless-block"))
        statements.append(msgspec.structs.replace(piece, block=_take_braces(pieces, depth + 1)))
    return statements


def _account_for(statement: Statement, remarks: Remarks) -> None:
    keyword = statement.words[0]
    if (refusal := keywords.refusal_of(keyword)) is not None:
        raise error_at(statement.line, refusal)
    if statement.block == [] or is_switched_off(statement):
        return
    if (consequence := keywords.consequence_of(keyword)) is not None:
        remarks.add(statement, *consequence)
