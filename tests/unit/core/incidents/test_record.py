"""Test the bounds of the incident record, and its stored form."""

from __future__ import annotations

import cProfile
import pstats

import pytest
from msgspec.structs import replace

from quorate.core.incidents import bounds, merging
from quorate.core.incidents.configuration import LiveConfiguration
from quorate.core.incidents.record import IncidentRecord
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib
from quorate.model.ids import SECOND
from quorate.model.incidents import Fact, FactKind, Placement
from quorate.model.state.incidents import StoredRecord, decode_record, encode_record

from .told import begun, dies, done, fact, typed


def make_record(count: int = 2, *, in_pairs: bool = False) -> IncidentRecord:
    parts = [f'<primitive id="r{n}" class="ocf" provider="p" type="T"/>' for n in range(count)]
    if in_pairs:
        parts = [f'<group id="g{n}">{parts[n]}{parts[n + 1]}</group>' for n in range(0, count, 2)]
    resources = "".join(parts)
    sections = f"<crm_config/><nodes/><resources>{resources}</resources><constraints/>"
    cib = Cib.parse(
        f'<cib epoch="1" num_updates="0" admin_epoch="0"><configuration>{sections}</configuration><status/></cib>'.encode()
    )
    running = tuple(Placement(f"r{n}", "n1") for n in range(count))
    return IncidentRecord(LiveConfiguration(ReplicatedState(cib=cib)), StoredRecord(running=running))


def interrupt(record: IncidentRecord, resource: str, second: int, seconds: int) -> None:
    at = second * SECOND
    failure = Fact(
        at=at,
        kind=FactKind.ACTION_FAILED,
        node="n1",
        resource=resource,
        operation="monitor",
        rc=7,
        interval_ns=SECOND,
        last_healthy_at=at - SECOND,
        agent_output="password=hunter2 " + "x " * 400,
    )
    record.add(bounds.clean_fact(failure), str(second))
    record.add(
        Fact(at=at + seconds * SECOND, kind=FactKind.ACTION_COMPLETED, node="n1", resource=resource, operation="start"),
        "",
    )
    record.settle(at + seconds * SECOND, (), lambda node: False)


def test_quick_flapping_is_one_bounded_incident_with_the_whole_downtime() -> None:
    record = make_record()
    for number in range(200):
        interrupt(record, "r0", 100 + 5 * number, 2)
    (incident,) = record.list_incidents(2000 * SECOND)
    assert incident.downtime_ns(0) == (400 * SECOND, 600 * SECOND)
    assert len(incident.interruptions) == bounds.GAPS_PER_SERVICE_MAX and len(incident.facts) <= bounds.FACTS_MAX
    assert len(incident.facts) + incident.omitted_facts == 400 and "hunter2" not in repr(incident)


def test_slow_flapping_does_not_evict_the_long_outage_and_a_large_record_is_sent_in_parts(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    record = make_record()
    interrupt(record, "r1", 100, 600)
    for number in range(100):
        interrupt(record, "r0", 1000 + 200 * number, 2)
    incidents = tuple(record.list_incidents(30_000 * SECOND))
    assert incidents[0].involves_resource("r1") and len(incidents) == bounds.LATEST_MAX + bounds.LONGEST_MAX + 1
    monkeypatch.setattr(merging, "SHARE_BYTES_MAX", 1000)
    stored = StoredRecord(incidents=incidents, running=record.availability.list_placements())
    shares = [merging.Share((0,), decode_record(part)) for part in merging.split_record(stored)]
    assert len(shares) > 1 and merging.merge_shares(reversed(shares), 0) == stored


def count_failover_calls(count: int) -> int:
    record = make_record(count)
    with cProfile.Profile() as profile:
        record.add(Fact(at=SECOND, kind=FactKind.NODE_LOST, node="n1"), "loss")
        record.add(Fact(at=SECOND, kind=FactKind.FENCED, node="n1"), "")
        for kind in (FactKind.ACTION_STARTED, FactKind.ACTION_COMPLETED):
            for number in range(count):
                record.add(Fact(at=2 * SECOND, kind=kind, node="n2", resource=f"r{number}", operation="start"), "")
        (incident,) = record.list_incidents(2 * SECOND)
    assert incident.ended_at and len(incident.interruptions) == count
    return pstats.Stats(profile).total_calls


def test_the_work_of_a_failover_is_linear() -> None:
    assert count_failover_calls(1000) < 4.4 * count_failover_calls(250)


def test_a_damaged_or_later_file_is_refused() -> None:
    record = make_record()
    interrupt(record, "r0", 100, 2)
    stored = StoredRecord(incidents=tuple(record.list_incidents(0)))
    data = encode_record(stored)
    assert decode_record(data) == stored and decode_record(data.replace(b" 1\n", b" 2\n", 1)) is None
    for index in range(len(data)):
        assert decode_record(data[:index]) is None
        assert decode_record(data[:index] + bytes([data[index] ^ 1]) + data[index + 1 :]) in (None, stored)


def test_a_guest_may_have_died_at_any_time_during_its_failed_migration() -> None:
    record = make_record()
    failure = fact(
        112, FactKind.ACTION_FAILED, node="n1", resource="r0", operation="migrate_to", duration_ns=12 * SECOND
    )
    for step in (
        begun(100, "migrate_to", "n1", "r0"),
        failure,
        *done(112, "stop", "n1", "r0"),
        *done(113, "start", "n2", "r0"),
    ):
        record.add(step, "")
    assert [incident.downtime_ns(0) for incident in record.list_incidents(114 * SECOND)] == [(SECOND, 14 * SECOND)]


def test_a_failed_service_may_have_served_during_its_stop() -> None:
    record = make_record()
    for step in (dies(100, "n1", "r0"), *done(102, "stop", "n1", "r0", took_s=5), *done(107, "start", "n1", "r0")):
        record.add(step, "")
    assert [incident.downtime_ns(0) for incident in record.list_incidents(108 * SECOND)] == [(3 * SECOND, 18 * SECOND)]


def test_a_failed_service_whose_stop_fails_may_have_served_until_the_fencing() -> None:
    record = make_record(1)
    for step in (
        dies(100, "n1", "r0"),
        fact(120, FactKind.ACTION_FAILED, node="n1", resource="r0", operation="stop"),
        fact(122, FactKind.FENCED, node="n1", duration_ns=SECOND),
        *done(122, "start", "n2", "r0"),
    ):
        record.add(step, "")
    assert [incident.downtime_ns(0) for incident in record.list_incidents(123 * SECOND)] == [(SECOND, 33 * SECOND)]


def test_a_start_that_fails_afterwards_has_not_ended_the_outage() -> None:
    record = make_record()
    interrupt(record, "r0", 100, 2)
    onset = fact(103, FactKind.SERVICE_EVENT)
    record.add(fact(103, FactKind.ACTION_FAILED, node="n1", resource="r0", operation="start", onset=onset), "")
    (incident,) = record.list_incidents(104 * SECOND)
    assert [(gap.detected_at, gap.until) for gap in incident.interruptions] == [(100 * SECOND, None)]


@pytest.mark.parametrize(
    ("reason", "count"), [("exited; 12:01 error: full", 1), ("exited", 1), ("exited; error: typo", 2), ("killed", 2)]
)
def test_a_crash_for_another_reason_is_another_incident(reason: str, count: int) -> None:
    record = make_record()
    for second, text in ((100, "exited; 12:00 error: full"), (160, reason)):
        for step in (replace(dies(second, "n1", "r0"), reason_text=text), *done(second, "start", "n1", "r0")):
            record.add(step, str(second))
    assert len(record.list_incidents(170 * SECOND)) == count


@pytest.mark.parametrize("operation", ["stop", "start", "monitor"])
@pytest.mark.parametrize("between", [typed(101, "crm resource move r0 n2 force"), dies(101, "n2", "r1")])
def test_a_fencing_belongs_to_the_failure_on_its_target_whatever_comes_between(operation: str, between: Fact) -> None:
    record = make_record()
    for step in (
        begun(100, operation, "n1", "r0"),
        fact(100.5, FactKind.ACTION_FAILED, node="n1", resource="r0", operation=operation, rc=1),
        between,
        fact(102, FactKind.FENCING_REQUESTED, node="n1"),
        fact(103, FactKind.FENCED, node="n1"),
    ):
        record.add(step, str(step.at))
    (incident,) = (item for item in record.list_incidents(104 * SECOND) if item.facts[0].resource == "r0")
    assert [step.kind for step in incident.facts[-2:]] == [FactKind.FENCING_REQUESTED, FactKind.FENCED]


@pytest.mark.parametrize("has_member_failed", [False, True])
def test_groups_that_fail_within_seconds_keep_their_own_steps_and_downtime(has_member_failed: bool) -> None:
    record = make_record(4, in_pairs=True)
    steps = [dies(100, "n1", "r0"), dies(101, "n1", "r2"), *[dies(101.5, "n1", "r1")] * has_member_failed]
    for first, second, slow_s in (("r0", "r1", 40), ("r2", "r3", 1)):
        steps += [*done(102, "stop", "n1", second), *done(103, "stop", "n1", first)]
        steps += [*done(104, "start", "n1", first), *done(105, "start", "n1", second, took_s=slow_s)]
    for step in sorted(steps, key=lambda step: step.at):
        record.add(step, f"{step.resource} {step.at}")
    incidents = record.list_incidents(200 * SECOND)
    assert [{step.resource for step in incident.facts} for incident in incidents] == [{"r0", "r1"}, {"r2", "r3"}]
    assert [incident.downtime_ns(0)[0] // SECOND for incident in incidents] == [42, 3]


def test_an_old_outage_of_a_member_does_not_take_the_move_of_its_group() -> None:
    record = make_record(4, in_pairs=True)
    steps = [dies(100, "n1", "r1"), *done(101, "stop", "n1", "r1"), typed(500, "crm node standby n1")]
    for step in (*steps, begun(501, "stop", "n1", "r3"), begun(501, "stop", "n1", "r0")):
        record.add(step, f"{step.resource} {step.at}")
    incidents = record.list_incidents(502 * SECOND)
    assert [{gap.resource for gap in incident.interruptions} for incident in incidents] == [{"r1"}, {"r0", "r3"}]
