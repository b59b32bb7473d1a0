"""The timeline of a failed episode, for people."""

from __future__ import annotations

import itertools
import time
from collections.abc import Sequence

from quorate.lab.kernel import boottime_ns

from .cluster import Played
from .judge import SECOND, Violation, runs_of


def format_timeline(played: Played, violations: Sequence[Violation]) -> str:
    """Return a line for each event, with the time of day (UTC) for a search in the nodes' logs, and the seconds
    since the first step.
    """
    evidence = played.evidence
    lines = [
        *played.notes,
        (evidence.repaired, "the final repair begins"),
        (evidence.ended, played.trouble or "the cluster is whole"),
    ]
    lines += [
        (shot.at, f"{shot.node} is shot by {'itself' if shot.by == shot.node else shot.by}") for shot in evidence.shots
    ]
    for run in runs_of(evidence.writes):
        lines.append((max(run.began, evidence.began), f"file: {run.node} writes"))
        if evidence.ended - run.ended > SECOND:
            lines.append((run.ended, f"file: last write of {run.node}"))
    for before, after in itertools.pairwise(
        answer for answer in evidence.answers if answer.at > evidence.began - SECOND
    ):
        if after.at - before.at > SECOND:
            lines.append((after.at, f"client: {after.node} answers after {(after.at - before.at) / SECOND:.1f} s"))
    lines += [(violation.at, f"VIOLATION {violation.rule.value}: {violation.text}") for violation in violations]
    booted_ns = time.time_ns() - boottime_ns()
    return "\n".join(
        f"  {time.strftime('%H:%M:%S', time.gmtime((booted_ns + at) // SECOND))} {(at - evidence.began) / SECOND:6.1f}  {text}"
        for at, text in sorted(lines, key=lambda line: line[0])
    )
