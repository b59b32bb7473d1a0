"""Compare what happened in quorate's cells with Pacemaker's."""

from __future__ import annotations

import msgspec

# These are faults even if Pacemaker has them too.
_NEVER_ACCEPTED = ("fenced", "down", "unmonitored")
# An outage is longer than Pacemaker's if it exceeds both. Single runs on a busy host differ by this much.
_OUTAGE_FACTOR, _OUTAGE_MARGIN_S = 2, 5


class Outcome(msgspec.Struct, frozen=True, kw_only=True):
    """What was seen from outside. The keys are the names of services, and "node" for the node as a whole."""

    faults: dict[str, list[str]]
    outages_s: dict[str, float]  # the longest that each client saw


def list_failures(ours: Outcome | None, theirs: Outcome | None) -> list[str]:
    """Return the ways in which quorate is wrong, or worse than Pacemaker. A cell without both outcomes fails too."""
    if ours is None or theirs is None:
        return ["not-run"]
    failures = [
        f"{subject}:{fault}"
        for subject, faults in ours.faults.items()
        for fault in faults
        if fault in _NEVER_ACCEPTED or fault not in theirs.faults.get(subject, ())
    ]
    return failures + [
        f"{service}:longer-outage"
        for service, seconds in ours.outages_s.items()
        if seconds > max(_OUTAGE_FACTOR * theirs.outages_s[service], theirs.outages_s[service] + _OUTAGE_MARGIN_S)
    ]


def format_outcome(outcome: Outcome) -> str:
    subjects_by_fault: dict[str, list[str]] = {}
    for subject, faults in outcome.faults.items():
        for fault in faults:
            subjects_by_fault.setdefault(fault, []).append(subject)
    words = [
        f"{fault} ({subjects[0] if len(subjects) == 1 else len(subjects)})"
        for fault, subjects in sorted(subjects_by_fault.items())
    ]
    if outage_s := max(outcome.outages_s.values()):
        words.insert(0, f"out {outage_s:.1f} s")
    return ", ".join(words) or "undisturbed"
