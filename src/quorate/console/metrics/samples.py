"""Collects metric samples and formats them for Prometheus. Each family is declared once, and no sample appears twice.

The format is described at https://prometheus.io/docs/instrumenting/exposition_formats/. It is implemented here because
a library for it would cost the console 1.5 MB.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Literal

import msgspec

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


class MetricFamily(msgspec.Struct, frozen=True, kw_only=True):
    """A metric family: its name, help text and label names.

    The kind "untyped" is for names that Prometheus reserves for the parts of a histogram, such as those that end in
    `_count`.
    """

    name: str
    help_text: str
    labels: tuple[str, ...] = ()
    kind: Literal["gauge", "untyped"] = "gauge"


class MetricSamples:
    """The samples of one scrape."""

    def __init__(self) -> None:
        self._samples_by_family: dict[MetricFamily, dict[tuple[str, ...], float]] = {}

    def put(self, family: MetricFamily, value: float, /, **labels: str) -> None:
        """Set the value of a sample.

        If it is set twice, the larger value wins. This happens when two stopped instances of a clone have the same
        labels.
        """
        if labels.keys() != set(family.labels):
            raise ValueError(
                f"{family.name} has the labels {', '.join(family.labels) or 'none'}, not {', '.join(labels) or 'none'}"
            )
        rows = self._samples_by_family.setdefault(family, {})
        key = tuple(labels[name] for name in family.labels)
        rows[key] = max(value, rows.get(key, value))

    def render(self) -> bytes:
        return "".join(self._lines()).encode()

    def _lines(self) -> Iterator[str]:
        for family in sorted(self._samples_by_family, key=lambda metric: metric.name):
            yield f"# HELP {family.name} {_escape(family.help_text)}\n# TYPE {family.name} {family.kind}\n"
            for label_values, value in sorted(self._samples_by_family[family].items()):
                labels = ",".join(
                    f'{name}="{_escape(text, also_quotes=True)}"'
                    for name, text in sorted(zip(family.labels, label_values, strict=True))
                )
                yield f"{family.name}{'{' + labels + '}' if labels else ''} {_format_number(value)}\n"


def _escape(text: str, *, also_quotes: bool = False) -> str:
    text = text.replace("\\", r"\\").replace("\n", r"\n")
    return text.replace('"', r"\"") if also_quotes else text


def _format_number(value: float) -> str:
    return ("-Inf" if value < 0 else "+Inf") if math.isinf(value) else repr(float(value))
