"""Formats metrics that were computed for one scrape in Prometheus' text format, with prometheus-client.

Importing that library takes 30 ms and 1.2 MB, so only the programs that publish metrics import this module.
"""

from __future__ import annotations

from collections.abc import Iterable

from prometheus_client import Metric, generate_latest
from prometheus_client.registry import Collector

# The format that `generate_latest` produces. prometheus-client has a constant for it only since 0.23.
METRICS_CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"


def format_families(families: Iterable[Metric]) -> bytes:
    return generate_latest(_FixedCollector(families))


class _FixedCollector(Collector):
    def __init__(self, families: Iterable[Metric]) -> None:
        self._families = families

    def collect(self) -> Iterable[Metric]:
        return self._families
