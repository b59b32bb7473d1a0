"""Keeps tables of long-lived processes from growing with uptime."""

from __future__ import annotations

from typing import TypeVar

_Key = TypeVar("_Key")
_Value = TypeVar("_Value")


def put_bounded(table: dict[_Key, _Value], key: _Key, value: _Value, limit: int) -> None:
    """Store a value. If the table then exceeds `limit` entries, drop the one that was stored longest ago."""
    table.pop(key, None)
    table[key] = value
    if len(table) > limit:
        del table[next(iter(table))]
