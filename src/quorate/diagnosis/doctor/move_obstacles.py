"""Says why a move would not work, for the previews of the shell and the console."""

from __future__ import annotations

from collections.abc import Collection

from quorate.diagnosis.prediction import Prediction
from quorate.model.sentences import Sentence, say
from quorate.model.state.failover_verdict import StoredVerdict

_AGE_UNITS = (("days", 86_400), ("hours", 3600), ("minutes", 60))


def format_loops(prediction: Prediction) -> list[Sentence]:
    return [say("verdict.stuck", names=loop.services, loop=loop.description) for loop in prediction.loops]


def describe_failed_starts(verdict: StoredVerdict, starts: Collection[tuple[str, str]], now: int) -> list[Sentence]:
    """Return a message for each node of those (primitive, node) pairs that come from the verdict."""
    known = [start for start in verdict.failing_starts if start in starts]
    return [
        say(
            "verdict.found-failing",
            age=describe_age(now - verdict.checked_at),
            node=node,
            names=tuple(name for name, other in known if other == node),
        )
        for node in dict.fromkeys(node for _, node in known)
    ]


def describe_age(seconds: int) -> Sentence:
    for unit, unit_s in _AGE_UNITS:
        if seconds >= 2 * unit_s:
            return say(f"verdict.{unit}-ago", count=seconds // unit_s)
    return say("verdict.seconds-ago", count=max(0, seconds))
