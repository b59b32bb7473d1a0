"""Orders the doctor's findings so that a root cause comes first, directly followed by what results from it.

No rule knows another. Each says which conditions of nodes its finding explains, and from which it can result. A finding
is a consequence if, for one such condition, other findings explain it on all the nodes concerned.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from .findings import Finding


def order_by_root_cause(findings: Sequence[Finding]) -> tuple[Finding, ...]:
    """Return all findings, with `caused_by` set in the consequences.

    Outages come first, and then the worst findings. A root cause takes the place of its worst consequence.
    """
    # The sort is stable, so equal findings keep the order of the rules.
    ranked = sorted(findings, key=lambda finding: (not finding.is_down, -finding.severity))
    groups: dict[int, list[Finding]] = {}
    for index, finding in enumerate(ranked):
        root = _root_index(ranked, index)
        group = groups.setdefault(root, [ranked[root]])
        if root != index:
            group.append(replace(finding, caused_by=ranked[root].code))
    return tuple(finding for group in groups.values() for finding in group)


def _root_index(findings: Sequence[Finding], index: int) -> int:
    """Return the index of a finding's root cause. A finding whose causes form a cycle is its own root."""
    chain = [index]
    while (cause := _cause_index(findings, chain[-1])) is not None:
        if cause in chain:
            return index
        chain.append(cause)
    return chain[-1]


def _cause_index(findings: Sequence[Finding], index: int) -> int | None:
    states = findings[index].results_from
    for condition in dict.fromkeys(condition for condition, _ in states):
        causes = [
            next(
                (number for number, finding in enumerate(findings) if number != index and state in finding.explains),
                None,
            )
            for state in states
            if state[0] is condition
        ]
        if None not in causes:
            return causes[0]
    return None
