"""Metrics as rows, and as the text that Prometheus reads: a family is declared once, and no row stands there twice.

Source: https://prometheus.io/docs/instrumenting/exposition_formats/. A library that only writes this would cost the console 1.5 MB.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Literal

import msgspec

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


class Family(msgspec.Struct, frozen=True, kw_only=True):
    """A metric with its help text and its labels. `kind` "untyped" is for names that Prometheus keeps for parts of a histogram, such as
    those that end with `_count`."""

    name: str
    text: str
    labels: tuple[str, ...] = ()
    kind: Literal["gauge", "untyped"] = "gauge"


class Sheet:
    def __init__(self) -> None:
        self._rows: dict[Family, dict[tuple[str, ...], float]] = {}

    def put(self, family: Family, value: float, /, **labels: str) -> None:
        """Set the value of a row. Of two values for one row the larger one counts: two stopped instances of a clone are one row."""
        if labels.keys() != set(family.labels):
            raise ValueError(
                f"{family.name} has the labels {', '.join(family.labels) or 'none'}, not {', '.join(labels) or 'none'}"
            )
        rows = self._rows.setdefault(family, {})
        key = tuple(labels[name] for name in family.labels)
        rows[key] = max(value, rows.get(key, value))

    def page(self) -> bytes:
        return "".join(self._lines()).encode()

    def _lines(self) -> Iterator[str]:
        for family in sorted(self._rows, key=lambda each: each.name):
            yield f"# HELP {family.name} {_escaped(family.text)}\n# TYPE {family.name} {family.kind}\n"
            for values, value in sorted(self._rows[family].items()):
                labels = ",".join(
                    f'{name}="{_escaped(text, also_quotes=True)}"'
                    for name, text in sorted(zip(family.labels, values, strict=True))
                )
                yield f"{family.name}{'{' + labels + '}' if labels else ''} {_number(value)}\n"


def _escaped(text: str, *, also_quotes: bool = False) -> str:
    text = text.replace("\\", r"\\").replace("\n", r"\n")
    return text.replace('"', r"\"") if also_quotes else text


def _number(value: float) -> str:
    return ("-Inf" if value < 0 else "+Inf") if math.isinf(value) else repr(float(value))
