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


def nest_statements(pieces: Iterable[Statement], remarks: Remarks) -> list[Statement]:
    """Return the statements that keepalived acts on, and report those that are left out. Raises MigrationError."""
    return _take_section(deque(pieces), keywords.TOP, remarks)


def _take_section(pieces: deque[Statement], section: str, remarks: Remarks) -> list[Statement]:
    statements = []
    while pieces:
        piece = pieces.popleft()
        keyword = piece.words[0]
        if keyword == "}" and section != keywords.TOP:
            break
        if keyword in keywords.SECTIONS[section]:
            statement = msgspec.structs.replace(piece, block=_take_block(pieces, section, keyword, remarks))
            _account_for(statement, remarks)
            statements.append(statement)
        elif section != keywords.TOP and _is_opened(pieces) and keyword != "{":
            remarks.add(piece, say("conversion.unknown-block", keyword=keyword, section=section))
        elif keyword not in ("{", "}"):
            remarks.add(piece, say("conversion.unknown", keyword=keyword))
    return statements


def _take_block(pieces: deque[Statement], section: str, keyword: str, remarks: Remarks) -> list[Statement] | None:
    if keyword in keywords.FOREIGN_BLOCKS:
        return _take_braces(pieces, 0)
    # `track_file` is a section at the top, and a list elsewhere.
    if keyword in keywords.SECTIONS and (section == keywords.TOP or keyword not in keywords.LISTS):
        return _take_section(pieces, keyword, remarks)
    if keyword not in keywords.LISTS:
        return None
    entries = []
    while pieces and (piece := pieces.popleft()).words[0] != "}":
        if piece.words[0] != "{":
            entries.append(piece)
    return entries


def _take_braces(pieces: deque[Statement], depth: int) -> list[Statement] | None:
    """Take a block whose keywords are not known here, by counting its braces."""
    if not _is_opened(pieces):
        return None
    brace, statements = pieces.popleft(), []
    if depth == DEPTH_MAX:
        raise error_at(brace.line, say("vrrp.too-deep"))
    while pieces and (piece := pieces.popleft()).words[0] != "}":
        if piece.words[0] == "{":
            raise error_at(piece.line, say("vrrp.nameless-block"))
        statements.append(msgspec.structs.replace(piece, block=_take_braces(pieces, depth + 1)))
    return statements


def _is_opened(pieces: deque[Statement]) -> bool:
    return bool(pieces) and pieces[0].words[0] == "{"


def _account_for(statement: Statement, remarks: Remarks) -> None:
    keyword = statement.words[0]
    if (refusal := keywords.refusal_of(keyword)) is not None:
        raise error_at(statement.line, refusal)
    if statement.block == [] or is_switched_off(statement):
        return
    if (consequence := keywords.consequence_of(keyword)) is not None:
        remarks.add(statement, *consequence)
