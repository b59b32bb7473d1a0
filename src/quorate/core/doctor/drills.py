"""Findings about takeovers: what the last `quorate drill --check` has found, and how long ago a takeover was really tried."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime

from quorate.model.sentences import say

from .facts import Facts
from .findings import Finding, Severity

CODES = ("cannot-take-over", "drill-old")
DRILL_DAYS_MAX = 400  # once a year, and some weeks to find an evening
CHECK_DAYS_MAX = 30  # later nobody knows whether it is still true
_DAY = 86_400


def findings(facts: Facts) -> Iterator[Finding]:
    """The findings of checks and drills, for services that still exist. Nothing is said where nobody has ever used the drill."""
    if facts.cib is None or facts.drills is None or facts.is_planned:
        return
    for check in facts.drills.checks:
        is_known = facts.cib.find_id(check.service) is not None
        if not is_known or facts.now - check.at > CHECK_DAYS_MAX * _DAY:
            continue
        for node in dict.fromkeys(lack.node for lack in check.lacks if lack.severity == "error"):
            lacks = [lack.said for lack in check.lacks if lack.node == node and lack.severity == "error"]
            yield Finding(
                code="cannot-take-over",
                severity=Severity.WARNING,
                what=say("doctor.cannot-take-over", service=check.service, node=node, lack=lacks[0], day=_day(check.at)),
                where=say("doctor.services", names=(check.service,)),
                remedy=say("doctor.check-again"),
                lines=(f"quorate drill --check {check.service}",),
            )
    last: dict[str, int] = {}
    for drill in facts.drills.drills:
        if drill.is_done and facts.cib.find_id(drill.service) is not None:
            last[drill.service] = max(drill.at, last.get(drill.service, 0))
    for service, at in sorted(last.items()):
        if facts.now - at > DRILL_DAYS_MAX * _DAY:
            yield Finding(
                code="drill-old",
                severity=Severity.ADVICE,
                what=say("doctor.drill-old", service=service, day=_day(at)),
                where=say("doctor.services", names=(service,)),
                remedy=say("doctor.drill-again"),
                lines=(f"quorate drill {service}",),
            )


def _day(at: int) -> str:
    return f"{datetime.fromtimestamp(at, UTC):%F}"
