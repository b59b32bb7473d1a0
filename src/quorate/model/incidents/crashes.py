"""Finds a crash loop among the facts of an incident. A *crash* is the failure of a service that had started."""

from __future__ import annotations

from collections.abc import Sequence

from ..agents.error_output import reports_error
from ..cib.crash_loops import CRASH_GAP_S_MAX, LOOP_CRASHES, CrashLoop
from ..ids import SECOND
from ..text.patterns import lazy_pattern
from . import Fact, FactKind
from .incident_reasons import list_clause_keys

CRASH_GAP_NS_MAX = CRASH_GAP_S_MAX * SECOND
_WORD = lazy_pattern(r"\b[^\W\d]+\b")  # Times, counters and addresses differ from crash to crash.


def is_crash(fact: Fact) -> bool:
    return fact.kind is FactKind.ACTION_FAILED and bool(fact.interval_ns or fact.onset) and not fact.is_device


def is_same_crash(earlier: Fact, later: Fact) -> bool:
    """Return whether a resource has soon crashed again, on the same node and for the same reason."""
    return (
        is_crash(earlier)
        and is_crash(later)
        and (earlier.resource, earlier.node, earlier.rc) == (later.resource, later.node, later.rc)
        and later.at - earlier.at <= CRASH_GAP_NS_MAX
        and _has_same_reason(earlier, later)
    )


def list_loop_crashes(facts: Sequence[Fact]) -> list[Fact]:
    """Return the crashes of the resource that crashed last, if they are a loop and it has not left their node."""
    last = next(filter(is_crash, reversed(facts)), None)
    if last is None:
        return []
    steps = [fact for fact in facts if fact.resource == last.resource]
    crashes = [fact for fact in steps if is_crash(fact) and fact.node == last.node]
    starts = [fact for fact in steps if fact.operation == "start" and fact.at >= last.at]
    has_moved = bool(starts) and starts[-1].node != last.node
    return [] if has_moved or len(crashes) < LOOP_CRASHES else crashes


def find_crash_loop(facts: Sequence[Fact]) -> Fact | None:
    """Return the latest crash of a loop, or None if the facts show none."""
    return next(reversed(list_loop_crashes(facts)), None)


def find_loop_end(facts: Sequence[Fact]) -> int:
    """Return the time at which a loop is over unless the resource crashes again, or 0 if the facts show none."""
    crashes = list_loop_crashes(facts)
    if not crashes:
        return 0
    first, *_, previous, last = crashes
    loop = CrashLoop(last.resource, last.node, len(crashes), *(crash.at // SECOND for crash in (first, previous, last)))
    return min(loop.ends_at * SECOND, last.at + CRASH_GAP_NS_MAX)


def _has_same_reason(earlier: Fact, later: Fact) -> bool:
    """Compare the first clauses, and the first errors that follow them if both reasons have one."""
    return all(first == second for first, second in zip(_list_key_words(earlier), _list_key_words(later), strict=False))


def _list_key_words(fact: Fact) -> list[list[str]]:
    first, *others = list_clause_keys(fact.reason_text)
    return [_WORD.findall(clause) for clause in [first, *filter(reports_error, others)][:2]]
