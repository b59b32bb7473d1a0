"""Derives the outcome and the timeline of a run from its records. These are pure functions.

All times are BOOTTIME in nanoseconds.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Sequence

import msgspec

from tests.machines.nemesis.judge import SECOND, Write, overlapping_runs

from .devices import AccessChange
from .observer import ADDRESS, MACHINE, Period
from .outcome import Harm, Outcome

GAP_MIN_NS = 350_000_000  # The client asks every 100 ms, and a shorter wait is no outage.
SERVED_NS = 2 * SECOND  # The client is served if its latest answer is younger than this.
_CHANGING_ACTIONS = ("start", "stop", "promote", "demote", "reload", "migrate_to", "migrate_from")
Finding = tuple[Harm, str]


class AgentCall(msgspec.Struct, frozen=True):
    """A call of a resource agent. For a notify script, the resource is "notify" and the action is the new state."""

    at: int
    node: str
    resource: str
    action: str


class Evidence(msgspec.Struct, frozen=True, kw_only=True):
    """The records of a run. Writes and answers of a node without access to the storage are left out."""

    began: int  # The measurement begins here. Two owners count before it too.
    ended: int
    is_harmless: bool = False  # nginx runs on all nodes, and the address may be on two for a while.
    is_server_watched: bool = True  # Otherwise the stack has only the address, and knows nothing of nginx.
    planned_until: int = 0  # Up to this time, there were only commands and clean stops.
    has_failback: bool = False  # The service returns to n1 when it can.
    troubled_nodes: Sequence[str] = ()
    answer_times: Sequence[int] = ()
    last_server: str = ""  # The node that gave the last answer.
    writes: Sequence[Write] = ()
    periods: Sequence[Period] = ()
    access_changes: Sequence[AccessChange] = ()
    agent_calls: Sequence[AgentCall] = ()
    device_calls: Sequence[tuple[int, str]] = ()
    full_bmcs: Sequence[str] = ()  # The nodes whose BMCs have refused a login.
    steps: Sequence[tuple[int, str]] = ()
    failed_steps: Sequence[str] = ()


def parse_agent_calls(text: str) -> list[AgentCall]:
    """Return the recorded calls that change something."""
    rows = (fields for fields in map(str.split, text.splitlines()) if len(fields) == 4)
    calls = (AgentCall(int(float(uptime) * SECOND), node, resource, action) for uptime, node, resource, action in rows)
    return [call for call in calls if call.action in _CHANGING_ACTIONS or call.resource == "notify"]


def outcome_of(evidence: Evidence, untruths: Iterable[Finding] = ()) -> Outcome:
    is_served = any(at > evidence.ended - SERVED_NS for at in evidence.answer_times)
    harms = [
        *([(Harm.TWO_OWNERS, "database")] if overlapping_runs(evidence.writes) else []),
        *([] if is_served else [(Harm.STAYS_DOWN, "the client is not served")]),
        *_check_periods(evidence),
        *_check_duplicates(evidence),
        *_check_storage(evidence),
        *_check_notify_calls(evidence),
        *((Harm.LOGIN_REFUSED, f"the BMC of {node}") for node in evidence.full_bmcs),
        *((Harm.STEP_FAILED, step) for step in evidence.failed_steps),
        *untruths,
    ]
    return Outcome(
        harms=tuple(harms),
        downtime_s=sum(ended - began for began, ended in outages(evidence.answer_times, evidence.began, evidence.ended))
        / SECOND,
        is_served=is_served,
        calls=tuple(text for at, text in _calls(evidence) if at >= evidence.began),
    )


def outages(answer_times: Sequence[int], began: int, ended: int) -> list[tuple[int, int]]:
    times = [began, *(at for at in answer_times if began < at < ended), ended]
    return [(before, after) for before, after in itertools.pairwise(times) if after - before > GAP_MIN_NS]


def format_timeline(evidence: Evidence) -> str:
    """Return a line for each event, with the seconds since the measurement began."""
    lines = [*((at, f"> {text}") for at, text in evidence.steps), *_calls(evidence), (evidence.ended, "the run ends")]
    for period in evidence.periods:
        lines.append((period.first_seen, f"{period.node}: {period.subject} is up"))
        if period.has_ended:
            lines.append((period.last_seen, f"{period.node}: {period.subject} is down"))
    for began, ended in outages(evidence.answer_times, evidence.began, evidence.ended):
        lines.append((began, f"the client waits for {(ended - began) / SECOND:.1f} s"))
    lines += [(new.began, f"{old.node} and {new.node} both write") for old, new in overlapping_runs(evidence.writes)]
    return "".join(f"{(at - evidence.began) / SECOND:7.1f}  {text}\n" for at, text in sorted(lines))


def _calls(evidence: Evidence) -> list[tuple[int, str]]:
    agent_calls = ((call.at, f"{call.resource} {call.action} on {call.node}") for call in evidence.agent_calls)
    return sorted([*agent_calls, *evidence.device_calls])


def _check_periods(evidence: Evidence) -> Iterator[Finding]:
    periods = [period for period in evidence.periods if period.last_seen >= evidence.began]
    # The faster a stack recovers, the more often a crash loop hits it. So only each node's first recovery counts.
    recoveries = [period for period in periods if _ends_in_recovery(period, periods)]
    repetitions = [later for first, later in itertools.combinations(recoveries, 2) if first.node == later.node]
    migrations = [period for period in periods if _ends_in_migration(period, evidence.agent_calls)]
    for period in periods:
        if period.has_ended and not period.is_excused and period not in (*repetitions, *migrations):
            yield (
                (Harm.NODE_LOST, "powered off or reset")
                if period.subject == MACHINE
                else (Harm.RESTART, period.subject)
            )
            if period.subject == MACHINE and period.node not in evidence.troubled_nodes:
                yield Harm.NODE_LOST, "a node that had no trouble"
    running_subjects = {period.subject for period in periods if not period.has_ended}
    for subject in sorted({period.subject for period in periods} - running_subjects - {MACHINE, ADDRESS}):
        yield Harm.STAYS_DOWN, subject


def _ends_in_migration(period: Period, calls: Sequence[AgentCall]) -> bool:
    """Return whether a guest went on running on another node, without a new start."""
    actions = (call.action for call in calls if call.resource == period.subject and call.at > period.first_seen)
    return next((action for action in actions if action in ("start", "migrate_from")), None) == "migrate_from"


def _ends_in_recovery(period: Period, periods: Sequence[Period]) -> bool:
    """Return whether the stack removed an address while the database behind it was down after a crash."""
    servers = [
        other
        for other in periods
        if (other.node, other.subject) == (period.node, "database") and other.first_seen < period.last_seen
    ]
    if period.subject != ADDRESS or not period.has_ended or period.is_excused or not servers:
        return False
    server = max(servers, key=lambda server: server.first_seen)
    return server.has_ended and server.is_excused and period.first_seen < server.last_seen <= period.last_seen


def _check_duplicates(evidence: Evidence) -> Iterator[Finding]:
    if evidence.is_harmless:
        if len(_final_holders(evidence)) > 1:
            yield Harm.DUPLICATE, ADDRESS
            yield Harm.RESTART, ADDRESS  # It is still to come. Otherwise removing a leftover copy would count as worse.
        return
    subjects = {
        old.subject
        for old, new in itertools.combinations(evidence.periods, 2)
        if old.subject == new.subject != MACHINE
        and old.node != new.node
        and max(old.first_seen, new.first_seen) < min(old.last_seen, new.last_seen)
    }
    yield from ((Harm.DUPLICATE, subject) for subject in sorted(subjects))


def _check_storage(evidence: Evidence) -> Iterator[Finding]:
    for boot in (period for period in evidence.periods if period.subject == MACHINE):
        is_fenced = False
        for change in evidence.access_changes:
            if change.node == boot.node and boot.first_seen <= change.at <= boot.last_seen:
                if not change.has_access and change.at >= evidence.began:
                    yield Harm.NODE_LOST, "cut off from the storage"
                elif change.has_access and is_fenced:
                    yield Harm.FENCE_UNDONE, "without a reboot"
                is_fenced = not change.has_access


def _check_notify_calls(evidence: Evidence) -> Iterator[Finding]:
    calls = [call for call in evidence.agent_calls if call.resource == "notify"]
    yield from ((Harm.NOTIFY, f"{call.action} on {call.node}") for call in calls if call.at >= evidence.began)
    for boot in evidence.periods if calls else ():
        if boot.subject == MACHINE and not boot.has_ended:
            since = boot.first_seen if boot.first_seen > evidence.began else 0
            states = [call.action for call in calls if call.node == boot.node and call.at >= since]
            if not states or (states[-1] == "MASTER") != (boot.node in _final_holders(evidence)):
                yield Harm.NOTIFY, f"the script on {boot.node} does not know its final state"


def _final_holders(evidence: Evidence) -> list[str]:
    return [period.node for period in evidence.periods if period.subject == ADDRESS and not period.has_ended]
