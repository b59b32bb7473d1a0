"""Collects the metric samples of one scrape. Each family is declared once, and no sample appears twice."""

from __future__ import annotations

from typing import Literal

import msgspec
from prometheus_client import Metric

from quorate.host.metrics_text import format_families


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
        """Return the samples in Prometheus' text format, sorted by name and label values."""
        return format_families(map(self._metric, sorted(self._samples_by_family, key=lambda family: family.name)))

    def _metric(self, family: MetricFamily) -> Metric:
        metric = Metric(family.name, family.help_text, family.kind)
        for label_values, value in sorted(self._samples_by_family[family].items()):
            metric.add_sample(family.name, dict(zip(family.labels, label_values, strict=True)), value)
        return metric
