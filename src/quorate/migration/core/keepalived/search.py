"""Finds statements at any depth of a keepalived.conf."""

from __future__ import annotations

from collections.abc import Iterable

from quorate.model.files.keepalived import Statement


def find_statements(statements: Iterable[Statement], *keywords: str) -> list[Statement]:
    """Return the statements with these keywords, in the order of the file."""
    matches = []
    for statement in statements:
        matches += [statement] if statement.words[0] in keywords else find_statements(statement.block or (), *keywords)
    return matches


def place_of(statement: Statement) -> str:
    return f"{statement.line.file}:{statement.line.number}"
