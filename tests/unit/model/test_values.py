"""Tests that configuration values are parsed as Pacemaker 2.1.5 parses them, according to crm_simulate and
crm_verify.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest

import quorate
from quorate.model.dates.time import parse_interval_ms
from quorate.model.options import resource_option_value
from quorate.model.values import boolean, parse_integer, parse_score

SOURCE = Path(quorate.__file__).parent


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("true", True),
        ("YES", True),
        ("On", True),
        ("y", True),
        ("1", True),
        ("No", False),
        ("off", False),
        ("0", False),
        ("ture", None),
        ("", None),
        (" true", None),
        ("true ", None),
        ("2", None),
        (None, None),
    ],
)
def test_booleans_are_read_in_each_spelling(text: str | None, value: bool | None) -> None:
    assert boolean(text) is value


@pytest.mark.parametrize(
    ("text", "ms"),
    [
        ("30", 30_000),
        ("30s", 30_000),
        ("30seconds", 30_000),
        ("1minutes", 60_000),
        ("1.5m", 60_000),
        ("2hours", 7_200_000),
        ("5 s", 5_000),
        (" 40", 40_000),
        ("100msec", 100),
        ("PT1M", 60_000),
        ("-5", -5_000),
        ("1day", None),
        ("soon", None),
        ("", None),
        ("+5", None),
        ("10 #", None),
    ],
)
def test_times_are_read_as_milliseconds(text: str, ms: int | None) -> None:
    assert parse_interval_ms(text) == ms


def test_integers_and_scores_are_read_from_text() -> None:
    assert [parse_integer(text) for text in ("5", "+5", "-1", "5x", "1.5", "x", "")] == [5, 5, -1, 5, 1, None, None]
    assert [parse_score(text) for text in ("7", "-INFINITY", "9999999", "red", "glue")] == [
        7,
        -1_000_000,
        1_000_000,
        -1_000_000,
        None,
    ]


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        ("is-managed", "ture", False),
        ("is-managed", "default", True),
        ("is-managed", None, True),
        ("maintenance", "ture", False),
        ("multiple-active", "Block", "block"),
        ("multiple-active", "xx", "stop_start"),
        ("target-role", "STOPPED", "Stopped"),
    ],
)
def test_meta_attributes_are_read_as_values_of_their_type(name: str, text: str | None, value: object) -> None:
    assert resource_option_value(name, text) == value


def test_no_other_module_keeps_a_list_of_true_and_false() -> None:
    """This is about the boolean values of the configuration. The simulator's checkers use their own lists."""
    lists = re.compile(
        r"""["'](true|false)["'], ?["'](yes|no|on|off|y|n)["']|["'](yes|no|on|off|y|n|1|0)["'], ?["'](true|false)["']"""
    )
    paths = [
        str(path.relative_to(SOURCE))
        for path in sorted(SOURCE.rglob("*.py"))
        if path.relative_to(SOURCE).parts[0]
        in (
            "core",
            "model",
            "tools",
            "host",
            "diagnosis",
            "detector",
            "migration",
            "storage",
            "store",
            "arbiter_servers",
        )
        and lists.search(path.read_text())
    ]
    assert paths == ["model/values.py"], "it has them"
