"""Errors in a rule of the configuration."""

from __future__ import annotations

from collections.abc import Mapping

SENTENCES: Mapping[str, str] = {
    "no-condition": "<{element} id='{id}'> is not a rule condition",
    "incomplete": "expression '{id}' needs an attribute and an operation",
    "unknown-operation": "expression '{id}': unknown operation '{operation}'",
    "date": "date_expression '{id}': {problem}",
    "date-operation": "unknown operation '{operation}'",
    "no-spec": "operation date_spec without a date_spec element",
    "no-start": "operation gt needs a start",
    "no-end": "operation lt needs an end",
    "no-limits": "operation in_range needs a start or an end",
    "no-number": "'{text}' is not a number of {unit}",
    "no-range": "'{text}' is not a range",
    "no-field": "date_spec has no field '{name}'",
}
