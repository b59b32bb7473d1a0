"""What `make soak ONLY=parity` concludes from the records of a run."""

import pytest

from tests.machines.nemesis.judge import SECOND, Write
from tests.machines.parity.devices import AccessChange
from tests.machines.parity.evidence import Evidence, outcome_of, parse_agent_calls
from tests.machines.parity.observer import ADDRESS, MACHINE, Period
from tests.machines.parity.outcome import Harm, Outcome
from tests.machines.parity.stalls import bridge_stalls

BEGIN_S, END_S = 10, 60


def answers(*spans):
    return [at for first, last in spans for at in range(first * SECOND, last * SECOND + 1, SECOND // 10)]


def period(subject, node, first=0, last=END_S, **flags):
    return Period(
        subject=subject, node=node, first_seen=first * SECOND, last_seen=last * SECOND, has_ended=last < END_S, **flags
    )


def outcome(**records):
    records.setdefault("answer_times", answers((0, END_S)))
    records.setdefault("troubled_nodes", ["n1"])
    return outcome_of(Evidence(began=BEGIN_S * SECOND, ended=END_S * SECOND, **records))


def harms(**records):
    return [harm for harm, _ in outcome(**records).harms]


def test_an_undisturbed_run_has_no_harm():
    assert outcome(periods=[period(MACHINE, "n1"), period(MACHINE, "n2"), period("nginx", "n1")]) == Outcome()


def test_downtime_is_the_sum_of_the_outages_in_the_measurement():
    assert outcome(answer_times=answers((0, 2), (8, 20), (23, 30), (34, END_S))).downtime_s == pytest.approx(7)


def test_a_stall_of_the_host_is_no_downtime_and_shortens_no_outage():
    stalls = [(20 * SECOND, 23 * SECOND), (30 * SECOND, 33 * SECOND)]
    times = bridge_stalls(answers((0, 20), (23, 30), (34, END_S)), stalls)
    assert outcome(answer_times=times).downtime_s == pytest.approx(4)


def test_a_client_or_a_service_that_stays_down_is_a_harm():
    assert harms(answer_times=answers((0, 50))) == [Harm.STAYS_DOWN]
    assert harms(periods=[period("second", "n1", 0, 20, is_excused=True)]) == [Harm.STAYS_DOWN]


@pytest.mark.parametrize(("subject", "harm"), [(MACHINE, Harm.NODE_LOST), ("nginx", Harm.RESTART)])
def test_only_what_the_scenario_did_not_end_is_a_harm(subject, harm):
    later = period(subject, "n2", 30)
    assert harms(periods=[period(subject, "n1", 0, 20), later]) == [harm]
    assert harms(periods=[period(subject, "n1", 0, 20, is_excused=True), later]) == []
    assert harms(periods=[period(subject, "n1", 0, BEGIN_S - 1), later]) == []


@pytest.mark.parametrize(("address_ends_s", "restarts"), [(6, 1), (4, 3)])
def test_a_crash_loop_costs_one_restart_unless_a_running_database_loses_its_address(address_ends_s, restarts):
    starts = (10, 20, 30)
    servers = [period("database", "n1", at + 1, at + 5, is_excused=True) for at in starts]
    addresses = [period(ADDRESS, "n1", at, at + address_ends_s) for at in starts]
    assert harms(periods=[*servers, *addresses, period("database", "n1", 40)]) == [Harm.RESTART] * restarts


@pytest.mark.parametrize(("action", "restarts"), [("migrate_from", 0), ("start", 1)])
def test_a_live_migration_is_no_restart_unless_the_guest_boots_again(action, restarts):
    calls = f"1 n1 guest start\n15 n1 guest migrate_to\n21 n2 guest {action}\n41 n1 guest migrate_from\n"
    periods = [period("guest", "n1", 2, 20), period("guest", "n2", 22, 40), period("guest", "n1", 42)]
    assert harms(periods=periods, agent_calls=parse_agent_calls(calls)) == [Harm.RESTART] * restarts


def test_the_loss_of_a_healthy_node_weighs_more():
    assert harms(periods=[period(MACHINE, "n2", 0, 20)]) == [Harm.NODE_LOST] * 2


def test_interleaved_writes_are_two_owners():
    old, new = Write("n1", 1, 2), Write("n2", 3, 4)
    assert harms(writes=[old, old, new]) == []
    assert harms(writes=[old, new, old]) == [Harm.TWO_OWNERS]


def test_a_harmless_address_may_overlap_but_not_until_the_end():
    passing = [period(ADDRESS, "n1"), period(ADDRESS, "n2", 20, 30, is_excused=True)]
    assert harms(periods=passing) == [Harm.DUPLICATE]
    assert harms(periods=passing, is_harmless=True) == []
    lasting = [period(ADDRESS, "n1"), period(ADDRESS, "n2", 20)]
    assert harms(periods=lasting, is_harmless=True) == [Harm.DUPLICATE, Harm.RESTART]


def test_a_storage_fence_may_open_only_after_a_reboot():
    changes = [AccessChange(20 * SECOND, "n2", False), AccessChange(40 * SECOND, "n2", True)]
    assert harms(periods=[period(MACHINE, "n2")], access_changes=changes) == [Harm.NODE_LOST, Harm.FENCE_UNDONE]
    boots = [period(MACHINE, "n2", 0, 25, is_excused=True), period(MACHINE, "n2", 30)]
    assert harms(periods=boots, access_changes=changes) == [Harm.NODE_LOST]


def test_a_notify_call_counts_and_so_does_a_missing_one():
    master, calls = [period(MACHINE, "n1"), period(ADDRESS, "n1")], "1.00 n1 notify MASTER\n"
    assert harms(periods=master, agent_calls=parse_agent_calls(calls)) == []
    assert harms(periods=master, agent_calls=parse_agent_calls(calls + "20.00 n1 notify MASTER\n")) == [Harm.NOTIFY]
    assert harms(periods=master[:1], agent_calls=parse_agent_calls(calls)) == [Harm.NOTIFY]


def test_the_calls_that_change_something_are_listed_in_order():
    calls = parse_agent_calls("1.00 n1 db start\n20.00 n1 db monitor\n21.00 n1  meta-data\n30.00 n2 db start\n")
    assert outcome(agent_calls=calls, device_calls=[(25 * SECOND, "BMC off n1")]).calls == (
        "BMC off n1",
        "db start on n2",
    )
