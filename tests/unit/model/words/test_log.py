"""Tests that each line of a node's log has a message text."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from pathlib import Path

import quorate
from quorate.model.words.english.reports import SENTENCES

SOURCE = Path(quorate.__path__[0])
SEVERITIES = {"info", "notice", "warning", "error"}  # lower severities are for developers
TELLERS = {"report", "_report", "write", "tell", "_tell", "told"}


def reported() -> Iterator[tuple[str, str]]:
    """Yield (location, code) for every report with a constant code."""
    for room in ("core", "host", "diagnosis", "detector", "storage", "store/core", "arbiter_servers/core"):
        for path in sorted((SOURCE / room).rglob("*.py")):
            for call in ast.walk(ast.parse(path.read_text())):
                if not isinstance(call, ast.Call) or len(call.args) < 2:
                    continue
                name = (
                    call.func.attr
                    if isinstance(call.func, ast.Attribute)
                    else call.func.id
                    if isinstance(call.func, ast.Name)
                    else ""
                )
                severity, code = (
                    argument.value if isinstance(argument, ast.Constant) else None for argument in call.args[:2]
                )
                if name in TELLERS and severity in SEVERITIES and isinstance(code, str):
                    yield f"{path.relative_to(SOURCE)}:{call.lineno}", code


def test_every_report_has_a_sentence() -> None:
    reports = list(reported())
    assert len(reports) > 100
    assert [(where, code) for where, code in reports if code not in SENTENCES] == []
