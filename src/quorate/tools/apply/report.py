"""What `quorate apply` tells: one value, as JSON for programs and as lines for people."""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from .machine import Machine
from .outage import Outage

FORMAT = 1  # of the JSON. Keys may be added under the same number


class Report(msgspec.Struct, kw_only=True):
    """The result of a run of `quorate apply`. `differs`: the cluster was not as the document says. `changed`: this run has changed it, also
    if it has failed afterwards. `settings` and `difference`: what changes. `machine`: with --local."""

    format: int = FORMAT
    exit_code: int = 0
    differs: bool = False
    changed: bool = False
    summary: str = ""
    settings: tuple[str, ...] = ()
    difference: tuple[str, ...] = ()
    outage: Outage = Outage()
    kept: tuple[str, ...] = ()
    ended: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()
    errors: tuple[str, ...] = ()
    machine: Machine | None = None


def plan_lines(report: Report) -> Iterator[str]:
    """All that is known before anything changes."""
    parts = (
        ("Settings", report.settings),
        ("Configuration" if report.machine is None else report.machine.file, report.difference),
        ("The cluster will", report.outage.actions),
        ("Stays in force", report.kept),
        ("The document ends", report.ended),
    )
    for title, lines in parts:
        if lines:
            yield f"{title}:"
            yield from (f"  {line}" for line in lines)


def outage_words(outage: Outage) -> str:
    """The worst first."""
    parts = []
    if outage.lost:
        parts.append(f"{', '.join(outage.lost)} will stop and can run nowhere")
    if outage.away_s:
        parts.append(", ".join(f"{name} about {seconds:g} s" for name, seconds in outage.away_s.items()))
    if outage.stops:
        parts.append(f"{', '.join(outage.stops)} will be stopped")
    if outage.deferred:
        parts.append(f"{'' if parts else 'none now; '}{', '.join(outage.deferred)} will be interrupted when the maintenance ends")
    return f"Predicted outage: {'; '.join(parts) or 'none'}."
