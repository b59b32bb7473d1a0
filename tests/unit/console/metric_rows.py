"""Reads the metrics page as values by metric name and labels."""

from __future__ import annotations

from prometheus_client.parser import text_string_to_metric_families

from quorate.console.metrics import drbd, own, pacemaker, page, quorum
from quorate.console.metrics.samples import MetricFamily
from quorate.model.messages.protocol import StatusReply

from .clusters import HEALTHY, facts

FAMILIES = {
    family.name: family
    for module in (quorum, drbd, own, page, pacemaker, quorum, own)
    for held in vars(module).values()
    for family in (held.values() if isinstance(held, dict) else (held,))
    if isinstance(family, MetricFamily)
}

Rows = dict[tuple[str, ...], float]


def read(text: bytes) -> dict[str, Rows]:
    """Parse the text into values by metric name and label values. A duplicate sample fails the test."""
    metrics: dict[str, Rows] = {}
    for family in text_string_to_metric_families(text.decode()):
        for sample in family.samples:
            rows = metrics.setdefault(sample.name, {})
            key = tuple(sample.labels[name] for name in FAMILIES[sample.name].labels)
            assert key not in rows
            rows[key] = sample.value
    return metrics


def rows(reply: StatusReply | None = HEALTHY, **more: object) -> dict[str, Rows]:
    return read(page.format_metrics(facts(reply, **more)))
