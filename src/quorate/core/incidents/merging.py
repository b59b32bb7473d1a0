"""Merges the records of members that have been apart. The result does not depend on the order of their arrival."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec
from msgspec.structs import replace

from quorate.model.ids import SECOND
from quorate.model.incidents import ARRIVING_OPERATIONS, Fact, FactKind, Incident, Side, primitive_name
from quorate.model.incidents.sides import find_observers, join_sides, list_silences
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
    versions: dict[str, list[Incident]] = {}
    for record in records:
        for incident in record.incidents:
            versions.setdefault(incident.id, []).append(incident)
    incidents = sort_incidents(map(_merge_versions, versions.values()))
    sides = [side for incident in incidents for fact in incident.facts for side in fact.sides if side.epoch]
    boots = [record.former_boot for record in records if record.former_boot is not None]
    return replace(
        records[0],
        at=at,
        incidents=tuple(_add_far_sides(incident, sides) for incident in incidents),
        former_boot=max(boots, key=lambda boot: (boot.epoch, boot.alive_at)) if len(boots) == len(records) else None,
    )


def _merge_versions(versions: list[Incident]) -> Incident:
    """Return the version that knows most, with what only the others can know."""
    merged = max(versions, key=_rank_version)
    for other in versions:
        merged = _add_account(merged, other)
    return merged


def _add_far_sides(incident: Incident, sides: list[Side]) -> Incident:
    """Add the lost nodes' accounts from other incidents. A failure that only one side has seen gives them different ids."""

    def complete(loss: Fact) -> Fact:
        if len(loss.sides) != 1:
            return loss
        own = loss.sides[0]
        lost_nodes = {fact.node for fact in incident.facts if fact.at == loss.at and fact.sides == loss.sides}
        far_sides = (
            side
            for side in sides
            if side.epoch == own.epoch and lost_nodes.intersection(side.nodes) and set(own.nodes).isdisjoint(side.nodes)
        )
        return replace(loss, sides=join_sides((own, *far_sides)))

    return replace(incident, facts=tuple(map(complete, incident.facts)))


def _rank_version(incident: Incident) -> tuple[bool, bool, int]:
    """A side with a fault of its own has lost nobody, and its starts were needless, unless it has stopped the others."""
    is_at_fault = any(find_observers(loss).has_own_fault for loss in list_silences(incident))
    has_stopped_node = any(
        fact.kind in (FactKind.FENCED, FactKind.CONFIRMED_OFF) or fact.is_self_fencing_wait_over
        for fact in incident.facts
    )
    return has_stopped_node and bool(incident.progress), not is_at_fault, incident.progress


def _add_account(incident: Incident, other: Incident) -> Incident:
    losses, other_losses = list_silences(incident), list_silences(other)
    if not (losses and other_losses):
        return incident
    loss, seen = losses[0], other_losses[0]
    observers, lost_nodes = find_observers(seen), {fact.node for fact in other_losses}
    # The observers of a loss are missing if 0.5.0 has recorded it. They include a node that the other side has lost.
    is_opposite = loss.node in observers.nodes if observers.nodes else loss.node not in lost_nodes
    own = loss.sides or ((Side(nodes=(seen.node,)),) if is_opposite else seen.sides[:1])
    theirs = seen.sides or ((Side(nodes=(loss.node,)),) if is_opposite else ())
    if is_opposite:
        theirs = (replace(theirs[0], started=_list_second_copies(other, incident)), *theirs[1:])
        incident = _add_interruptions(incident, other)
    sides = join_sides((*own, *theirs))
    sides = (replace(sides[0], started=()), *sides[1:]) if sides else ()
    facts = (_add_witness(replace(fact, sides=sides), seen) if fact in losses else fact for fact in incident.facts)
    return replace(incident, facts=tuple(facts))


def _add_witness(loss: Fact, seen: Fact) -> Fact:
    """Add to a loss what only another node can know, such as that it still heard the lost node."""
    if seen.node != loss.node or loss.actor:
        return loss
    return replace(loss, actor=seen.actor, nodes=seen.nodes, reason_text=loss.reason_text or seen.reason_text)


def _list_second_copies(other: Incident, incident: Incident) -> tuple[str, ...]:
    """Return the services that the other side started while it was apart, although they ran on here."""
    rejoined_at = next((fact.at for fact in other.facts if fact.kind is FactKind.NODE_REJOINED), other.facts[-1].at)
    started = {
        primitive_name(fact.resource)
        for fact in other.facts
        if fact.kind is FactKind.ACTION_COMPLETED and fact.operation in ARRIVING_OPERATIONS and fact.at <= rejoined_at
    }
    started -= {gap.resource for gap in incident.interruptions}
    return tuple(dict.fromkeys(gap.service or gap.resource for gap in other.interruptions if gap.resource in started))


def _add_interruptions(incident: Incident, other: Incident) -> Incident:
    """Add the outages that the other side has seen. If neither had a fault, clients may have been able to reach only it."""
    is_at_fault = any(side.has_own_fault for item in (incident, other) for side in list_silences(item)[0].sides)
    if is_at_fault or _rank_version(incident)[0] or not other.progress:
        return incident
    known = {gap.resource for gap in incident.interruptions}
    gaps = [gap for gap in other.interruptions if gap.resource not in known and gap.until is not None]
    return replace(incident, interruptions=(*incident.interruptions, *gaps))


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
