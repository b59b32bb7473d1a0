"""A helper that explains an incident in a directory of recordings."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from quorate.analysis.incidents.command import IncidentQuery, explain_recorded


def format_incident(path: Path, time: str, resource: str | None, node: str | None) -> Iterator[str]:
    return explain_recorded(path, IncidentQuery(selector=time, resource=resource, node=node))
