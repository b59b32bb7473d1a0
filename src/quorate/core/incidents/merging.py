"""Merges the records of members that have been apart. The result does not depend on the order of their arrival."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec
from msgspec.structs import replace

from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind, Incident
from quorate.model.state.incidents import StoredRecord, encode_record

from .bounds import sort_incidents
from .record import is_active

CLOCK_TOLERANCE_NS = SECOND // 2  # Clocks that differ by less count as equal.
SHARE_BYTES_MAX = 40 * 1024  # Such a message needs no fragments, and goes with a low priority.


class Share(msgspec.Struct, frozen=True):
    """A member's record at the start of a view, or a part of it. The highest `rank` has followed the cluster best."""

    rank: tuple[int, ...]
    record: StoredRecord


def split_record(record: StoredRecord) -> Iterator[bytes]:
    """Encode a record as several that each have some of its incidents."""
    data, half = encode_record(record), len(record.incidents) // 2
    if len(data) <= SHARE_BYTES_MAX or not half:
        yield data
    else:
        yield from split_record(replace(record, incidents=record.incidents[half:]))
        yield from split_record(replace(record, incidents=record.incidents[:half], running=()))


def merge_shares(shares: Iterable[Share], at: int) -> StoredRecord:
    """Return all incidents, each in the version that knows most. `at` is the start of the view by this node's clock."""
    ranked = sorted(shares, key=lambda share: (share.rank, len(share.record.running)), reverse=True)
    records = [set_clock(share.record, at) for share in ranked]
    incidents: dict[str, Incident] = {}
    for record in records:
        for incident in record.incidents:
            if incident.id not in incidents or incident.progress > incidents[incident.id].progress:
                incidents[incident.id] = incident
    for record in records:
        for incident in record.incidents:
            incidents[incident.id] = _add_witness(incidents[incident.id], incident.cause_fact)
    boots = [record.former_boot for record in records if record.former_boot is not None]
    return replace(
        records[0],
        at=at,
        incidents=tuple(sort_incidents(incidents.values())),
        former_boot=max(boots, key=lambda boot: (boot.epoch, boot.alive_at)) if len(boots) == len(records) else None,
    )


def _add_witness(incident: Incident, seen: Fact) -> Incident:
    """Add to a loss what only another node can know, such as that it still heard the lost node."""
    loss = incident.cause_fact
    if not (seen.kind is loss.kind is FactKind.NODE_LOST and seen.node == loss.node) or loss.actor:
        return incident
    witnessed = replace(loss, actor=seen.actor, nodes=seen.nodes, reason_text=loss.reason_text or seen.reason_text)
    return replace(incident, facts=tuple(witnessed if fact is loss else fact for fact in incident.facts))


def set_clock(record: StoredRecord, at: int) -> StoredRecord:
    """Convert the incidents that may go on to a clock that shows `at` at the record's time. Durations stay the same."""
    step = at - record.at
    if abs(step) < CLOCK_TOLERANCE_NS:
        return record
    incidents = (_shift_incident(item, step) if is_active(item, record.at) else item for item in record.incidents)
    boot = record.former_boot
    return replace(
        record,
        at=at,
        incidents=tuple(incidents),
        triggers=tuple(shift_fact(fact, step) for fact in record.triggers),
        former_boot=boot and replace(boot, alive_at=boot.alive_at + step, restarted_at=boot.restarted_at + step),
    )


def shift_fact(fact: Fact, step: int) -> Fact:
    return replace(
        fact,
        at=fact.at + step,
        last_healthy_at=fact.last_healthy_at and fact.last_healthy_at + step,
        onset=fact.onset and shift_fact(fact.onset, step),
    )


def _shift_incident(incident: Incident, step: int) -> Incident:
    return replace(
        incident,
        started_at=incident.started_at + step,
        ended_at=incident.ended_at and incident.ended_at + step,
        facts=tuple(shift_fact(fact, step) for fact in incident.facts),
        change=incident.change and shift_fact(incident.change, step),
        interruptions=tuple(
            replace(
                gap, since=gap.since + step, detected_at=gap.detected_at + step, until=gap.until and gap.until + step
            )
            for gap in incident.interruptions
        ),
    )
