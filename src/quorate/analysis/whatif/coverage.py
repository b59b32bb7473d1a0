"""Finds a recording that covers the incident that `quorate what-if` is asked about.

A node that was lost has recorded nothing of its own failover, and one that was cut off has recorded another story. So
the incident is chosen first, from the cluster's record if there is one. Then the recording of a node that has seen all
of it is looked for, on this node and then on the others.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import msgspec

from quorate.analysis.incidents.recorded import LAST, find_incident
from quorate.analysis.replay.sources import FoundRecordings, RecordingSegment, end_time_ns, find_recordings, segment_at
from quorate.analysis.replay.terminal import format_date_time, parse_time_ns
from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.ids import SECOND
from quorate.model.incidents import FactKind, Incident, select_incident
from quorate.model.messages import peer_requests
from quorate.model.messages.protocol import StatusReply
from quorate.model.state.recording import DIRECTORY
from quorate.tools.backends import open_backend
from quorate.tools.cluster.peer_requests import ask_peers
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import Invocation

MARGIN_NS = 30 * SECOND  # Two nodes may date an incident this differently, by their clocks and by what they noticed.
QUERY_TIMEOUT_MS = 10_000
FETCH_TIMEOUT_SECONDS = 120.0  # The other node masks the secrets first, for which it allows itself 80 s.


class Account(NamedTuple):
    """An incident as one node has recorded it."""

    node: str
    incident: Incident
    first_segment: RecordingSegment | None  # The one in which it begins; None if the recording begins later.

    @property
    def is_complete(self) -> bool:
        has_gap = any(fact.kind is FactKind.RECORDING_GAP for fact in self.incident.facts)
        return self.first_segment is not None and not (has_gap or self.incident.is_truncated)


def find_in_report(path: Path, selector: str) -> Account:
    """Return a complete account from a report or a directory. `selector` is a time or `LAST`. Raises CommandFailed."""
    recordings = find_recordings(path)
    end_ns = max(end_time_ns(segments[-1]) for segments in recordings.segments_by_node.values())
    at = None if selector == LAST else parse_time_ns(selector, end_ns)
    accounts = _list_accounts(recordings, at)
    wanted = select_incident(sorted((account.incident for account in accounts), key=_start_time), at)
    if wanted is None:
        raise CommandFailed(Exit.NOSUCH, f"the recording of {', '.join(recordings.segments_by_node)} has no incident")
    if (account := _select_witness(accounts, wanted)) is None:
        raise _uncovered(wanted, [_format_lack(node) for node in recordings.segments_by_node])
    return account


def find_in_cluster(call: Invocation, directory: Path, selector: str) -> Account:
    """Return a complete account from this node's recordings in `directory`, or else from another node's.

    `selector` is a time, the ID of an incident, or `LAST`. Raises CommandFailed.
    """
    status = _query_status(call)
    if status is None:
        return find_in_report(directory, selector)
    try:
        recordings, problems = find_recordings(directory), [_format_lack(status.node)]
    except CommandFailed as failure:
        recordings, problems = FoundRecordings(), [failure.message]
    wanted = _select_wanted(status.incidents or (), recordings, selector, int(call.wall_clock() * SECOND))
    at = min(wanted.cause_fact.at, wanted.started_at + MARGIN_NS)
    if (account := _select_witness(_list_accounts(recordings, at), wanted)) is not None:
        return account
    for node in status.nodes:
        if node.name == status.node or node.name in _list_victims(wanted):
            continue
        try:
            recordings = _fetch_recordings(call, node.name, wanted)
        except CommandFailed as failure:
            problems.append(f"{node.name} sent no recording ({failure.message})")
            continue
        if (account := _select_witness(_list_accounts(recordings, at), wanted)) is not None:
            return account
        problems.append(_format_lack(node.name) + "".join(f" ({problem})" for problem in recordings.problems[:1]))
    raise _uncovered(wanted, problems)


def _query_status(call: Invocation) -> StatusReply | None:
    """Return the status with the incident record, or None if quorate does not answer on this node."""
    try:
        with closing(open_backend(call, timeout_ms=QUERY_TIMEOUT_MS)) as backend:
            return backend.status(all_incidents=True)
    except CommandFailed as failure:
        if failure.code == Exit.INSUFFICIENT_PRIV:
            raise
        return None


def _select_wanted(record: Sequence[Incident], recordings: FoundRecordings, selector: str, now: int) -> Incident:
    """Return the incident that is asked for. Raises CommandFailed.

    The record lacks old incidents, and for some seconds after this node's return also the one in which it was lost.
    """
    if (named := next((incident for incident in record if incident.id == selector), None)) is not None:
        return named
    at = None if selector == LAST else parse_time_ns(selector, now)
    unlisted = [
        account.incident
        for account in _list_accounts(recordings, at)
        if not (record and at is None and account.is_complete)
        and not any(_overlap(account.incident, incident) and not incident.is_harmless for incident in record)
    ]
    wanted = select_incident(sorted([*record, *unlisted], key=_start_time), at)
    if wanted is None:
        raise CommandFailed(Exit.NOSUCH, "the cluster has recorded no incident")
    return wanted


def _list_accounts(recordings: FoundRecordings, at: int | None) -> list[Account]:
    """Return each node's incident that is nearest to the time, or its last one."""
    return [
        Account(node, found.incident, segment_at(segments, found.incident.started_at - 1))
        for node, segments in sorted(recordings.segments_by_node.items())
        if (found := find_incident(segments, at, None)) is not None
    ]


def _select_witness(accounts: Sequence[Account], wanted: Incident) -> Account | None:
    """Return the longest complete account of the incident by a node that was not its victim."""
    accounts = [account for account in accounts if _overlap(account.incident, wanted)]
    victims = _list_victims(wanted).union(*(_fenced_nodes(account.incident) for account in accounts))
    witnesses = [
        account
        for account in accounts
        if account.is_complete and account.node not in victims and not _omits_part_of(account.incident, wanted)
    ]
    return max(witnesses, key=lambda account: account.incident.last_activity_at, default=None)


def _list_victims(incident: Incident) -> set[str]:
    """Return the nodes that were fenced or lost. Only the record, whose incidents have an ID, knows who was lost."""
    losses = (fact for fact in incident.facts if fact.kind is FactKind.NODE_LOST and not fact.is_alive)
    return _fenced_nodes(incident) | {fact.node for fact in losses if incident.id}


def _fenced_nodes(incident: Incident) -> set[str]:
    return {fact.node for fact in incident.facts if fact.kind is FactKind.FENCED}


def _omits_part_of(recorded: Incident, wanted: Incident) -> bool:
    """Return whether a recorded incident lacks a fencing or an unplanned outage that is known to have happened."""
    outages = set() if wanted.is_planned or not wanted.id else {gap.resource for gap in wanted.interruptions}
    has_outages = outages <= {gap.resource for gap in recorded.interruptions}
    return not (has_outages and _fenced_nodes(wanted) <= _fenced_nodes(recorded))


def _overlap(first: Incident, second: Incident) -> bool:
    return max(first.started_at, second.started_at) <= min(first.last_activity_at, second.last_activity_at) + MARGIN_NS


def _start_time(incident: Incident) -> int:
    return incident.started_at


def _fetch_recordings(call: Invocation, node: str, incident: Incident) -> FoundRecordings:
    """Ask a node for its recordings of the incident, as `crm_report` does. Raises CommandFailed."""
    until = int(call.wall_clock()) if incident.is_ongoing else (incident.last_activity_at + MARGIN_NS) // SECOND
    since = (incident.started_at - MARGIN_NS) // SECOND
    request = peer_requests.CollectFilesRequest(since=since, until=until, name_prefixes=(f"{DIRECTORY}/",))
    answer = ask_peers(call.environ, request, (node,), timeout_seconds=FETCH_TIMEOUT_SECONDS).answers.get(node)
    if answer is None or answer.problem:
        raise CommandFailed(Exit.UNAVAILABLE, "it did not answer" if answer is None else answer.problem)
    try:
        files = decode_msgpack(answer.data, dict[str, bytes])
    except msgspec.MsgspecError as error:
        raise CommandFailed(Exit.PROTOCOL, f"its answer is invalid: {error}") from None
    recordings = FoundRecordings()
    for name, data in files.items():
        if name.endswith("LEFT_OUT"):  # The content says why.
            recordings.problems.append(data.decode(errors="replace").strip())
        else:
            recordings.add(name, data)
    recordings.sort()
    return recordings


def _format_lack(node: str) -> str:
    return f"{node} has not recorded all of it"


def _uncovered(incident: Incident, problems: Sequence[str]) -> CommandFailed:
    return CommandFailed(
        Exit.NOSUCH,
        f"no recording covers the incident of {format_date_time(incident.started_at)}: {'; '.join(problems)}. "
        "Run this on a node that stayed up, or name a report of that node with --recording",
    )
