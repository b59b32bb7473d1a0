"""Entries of the journal get the form of the log file's lines."""

from __future__ import annotations

import json

import pytest

from quorate.tools.report.journal_lines import format_journal_line

AT = {"__REALTIME_TIMESTAMP": "1500000", "_HOSTNAME": "n1"}


@pytest.mark.parametrize(
    ("program", "priority", "message", "expected"),
    [
        ("quorate", "4", "n1 manager link-down: n2 is silent", "n1 manager warning link-down: n2 is silent"),
        ("systemd", "3", "Failed with result: exit-code", "n1 systemd error Failed with result: exit-code"),
        ("quorate", "6", [104, 255], "n1 quorate info h\ufffd"),
        ("nginx", "6", list(b"a\x1b[2J\rb"), "n1 nginx info a\\x1b[2J\\rb"),
        ("nginx", "6", "a\n1970-01-01T00:00:02Z b", "n1 nginx info a\n  1970-01-01T00:00:02Z b"),
    ],
)
def test_an_entry_names_its_severity(program: str, priority: str, message: str | list[int], expected: str) -> None:
    line = json.dumps(AT | {"SYSLOG_IDENTIFIER": program, "PRIORITY": priority, "MESSAGE": message})
    assert format_journal_line(line) == f"1970-01-01T00:00:01.500Z {expected}"


@pytest.mark.parametrize("line", ["No journal files were found.", json.dumps(AT | {"MESSAGE": [999]})])
def test_what_is_no_entry_stays(line: str) -> None:
    assert format_journal_line(line) == line
