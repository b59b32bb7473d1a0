"""A helper that formats an incident, shared by test_onset.py and other test files."""

from __future__ import annotations

from quorate.analysis.incidents import text
from quorate.core.incidents.grouping import group_into_incidents
from quorate.model.incidents import Fact


def account(*facts: Fact) -> list[str]:
    (incident,) = group_into_incidents(facts)
    return list(text.format_incident(incident, "n2"))
