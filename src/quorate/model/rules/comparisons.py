"""Finds the operations of an <expression> that are true of a node attribute and a reference value.

Source: Pacemaker Explained, "Node Attribute Expressions".
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TypeVar

from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import INTEGER_MAX, parse_digits

_LESS = frozenset({"lt", "lte", "ne"})
_EQUAL = frozenset({"lte", "gte", "eq"})
_GREATER = frozenset({"gt", "gte", "ne"})
_EQUALITY_TESTS = frozenset({"eq", "ne"})
OPERATIONS = _LESS | _EQUAL | _GREATER | {"defined", "not_defined"}

_NUMBER = lazy_pattern(r"^[+-]?(\d+\.?\d*([eE][+-]?\d+)?|\.\d+([eE][+-]?\d+)?)")

_SortKey = list[float]  # It is empty if the text is not of the type.
_Value = TypeVar("_Value", str, _SortKey)


def true_operations(actual: str | None, reference: str | None, value_type: str | None) -> frozenset[str]:
    """Return the operations that hold. A value of None is absent: it equals only itself, and has no order."""
    if actual is None or reference is None:
        comparisons = frozenset({"eq" if actual == reference else "ne"})
    else:
        as_text = _relation(actual.lower(), reference.lower())
        default_type = "number" if "." in actual + reference else "integer"
        key = _SORT_KEYS.get(default_type if value_type is None else value_type)
        left, right = (key(actual), key(reference)) if key else ([], [])
        comparisons = _relation(left, right) if left and right else as_text
        if value_type is None:  # Only the order is numeric then.
            comparisons = (comparisons - _EQUALITY_TESTS) | (as_text & _EQUALITY_TESTS)
    return comparisons | {"not_defined" if actual is None else "defined"}


def _relation(left: _Value, right: _Value) -> frozenset[str]:
    return _LESS if left < right else _EQUAL if left == right else _GREATER


def _number_key(text: str) -> _SortKey:
    match = _NUMBER.match(text.strip())
    return [] if match is None else [float(match[0])]


def _integer_key(text: str) -> _SortKey:
    return [int(max(-INTEGER_MAX, min(INTEGER_MAX, number))) for number in _number_key(text)]  # "1e999" is infinite.


def _version_key(text: str) -> _SortKey:
    parts: _SortKey = [parse_digits(part) for part in re.findall(r"\d+", text)]
    while parts and not parts[-1]:
        parts.pop()
    return parts or [0]


_SORT_KEYS: dict[str, Callable[[str], _SortKey]] = {
    "number": _number_key,
    "integer": _integer_key,
    "version": _version_key,
}
