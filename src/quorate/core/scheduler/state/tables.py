"""Looks up a decision in a table of signs."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import TypeVar

_Result = TypeVar("_Result")


def look_up(rows: Sequence[tuple[str, str, _Result]], signs: Mapping[str, object]) -> _Result:
    """Return the result of the first row that matches.

    A row names the signs that must be true, then those that must be false. The last row must match everything.
    """
    return next(
        result
        for present, absent, result in rows
        if all(signs[name] for name in present.split()) and not any(signs[name] for name in absent.split())
    )
