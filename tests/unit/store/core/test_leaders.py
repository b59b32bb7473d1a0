"""When a lease with Patroni's leader key ends, and what the host is asked to do first."""

from __future__ import annotations

import pytest

from quorate.model.store import requests as rq
from quorate.model.store import won
from quorate.model.store.entries import Compare, Delete, Put, Transaction
from quorate.store.core import events as ev
from quorate.store.core import leaders
from quorate.store.holdings import local_holdings

from .pair import Pair
from .patroni_keys import LEADER, TTL_SECONDS, has_leader, patroni_pair, put


def reasons(pair: Pair, *, is_leaving: bool = False) -> list[str]:
    checks = leaders.due_checks(pair.stores["n1"], pair.now, is_leaving=is_leaving)
    return [check.reason_to_spare for lease_checks in checks.values() for check in lease_checks]


def report_absent(pair: Pair, lease: int, renewed_at: int) -> None:
    pair.handle("n1", ev.PrimaryAbsent(lease, renewed_at))
    pair.deliver_all()


def test_an_expired_leader_key_stays_until_no_primary_runs() -> None:
    pair, lease = patroni_pair()
    renewed_at = pair.now
    pair.wait(TTL_SECONDS - 1)
    assert not reasons(pair)
    pair.wait(60)
    assert has_leader(pair)
    assert leaders.due_checks(pair.stores["n1"], pair.now) == {
        lease: [leaders.PrimaryCheck(key=LEADER, system_id="77", port=5433, reason_to_spare="")]
    }
    report_absent(pair, lease, renewed_at)
    assert not has_leader(pair)


def test_a_renewal_voids_the_report() -> None:
    pair, lease = patroni_pair()
    renewed_at = pair.now
    pair.wait(TTL_SECONDS + 1)
    assert pair.await_reply(pair.ask("n1", rq.RenewLeaseRequest(lease))).ttl_ms > 0
    report_absent(pair, lease, renewed_at)
    pair.wait(TTL_SECONDS + 1)
    assert has_leader(pair)


def test_another_programs_key_expires_at_once() -> None:
    pair, _ = patroni_pair({"initialize": None})
    pair.wait(TTL_SECONDS)
    assert not has_leader(pair)


def test_a_restarted_patroni_keeps_its_primary() -> None:
    pair, _ = patroni_pair()
    pair.wait(TTL_SECONDS - 5)
    put(pair, "n1", "leader", b"n1", pair.await_reply(pair.ask("n1", rq.GrantLeaseRequest(30_000))).lease)
    pair.wait(10)
    assert has_leader(pair) and not reasons(pair)


SYNCHRONOUS = {"config": {"synchronous_mode": True}}
LAGGING = {"status": {"optime": 5 << 20}, "members/n2": {"xlog_location": 1 << 20}}
OLD_TIMELINE = {"members/n1": {"timeline": 3}, "members/n2": {"timeline": 2}}


@pytest.mark.parametrize(
    ("keys", "reason"),
    [
        ({"config": {"pause": True}}, "paused"),
        ({"config": {"pause": True}, "failover": {"member": "n2"}}, ""),
        ({"config": {"pause": True}, "failover": {"member": "n2", "scheduled_at": "later"}}, "paused"),
        ({"config": {"failsafe_mode": True}}, ""),
        ({"config": b"{"}, ""),
        ({"status": {"optime": 10**400}, "config": {"maximum_lag_on_failover": 1}}, "no-successor"),
        ({"members/n2": None}, "no-successor"),
        ({"members/n2": {"state": "stopped"}}, "no-successor"),
        ({"members/n2": {"tags": {"nofailover": True}}}, "no-successor"),
        ({"config": {"pause": True, "failsafe_mode": "off", "loop_wait": None}}, "paused"),
        ({"members/n2": {"tags": {"nofailover": "yes"}}}, "no-successor"),
        ({"members/n2": {"tags": {"failover_priority": 0}}}, "no-successor"),
        ({"members/n2": {"tags": {"failover_priority": 0, "nofailover": False}}}, ""),
        (LAGGING, "no-successor"),
        ({**LAGGING, "status": None, "optime/leader": 5 << 20}, "no-successor"),
        ({**LAGGING, "config": {"maximum_lag_on_failover": "4194304"}}, ""),
        ({**LAGGING, "members/n2": {"xlog_location": 4 << 20}}, ""),
        (OLD_TIMELINE, ""),
        ({**OLD_TIMELINE, "config": {"check_timeline": "on"}}, "no-successor"),
        ({**OLD_TIMELINE, "config": {"check_timeline": True}, "members/n2": {"timeline": 3}}, ""),
        ({**SYNCHRONOUS, "sync": {"leader": "n1", "sync_standby": None}}, "no-successor"),
        ({**SYNCHRONOUS, "sync": {"leader": "n1", "sync_standby": "n3,N2"}}, ""),
    ],
)
def test_a_primary_is_spared_unless_a_replica_can_take_over(keys: dict[str, object], reason: str) -> None:
    pair, _ = patroni_pair(keys)
    pair.wait(TTL_SECONDS)
    assert has_leader(pair) and reasons(pair) == [reason]


def test_a_primary_is_spared_while_the_store_waits_for_the_other_node() -> None:
    pair, _ = patroni_pair()
    pair.cut_cable()
    pair.wait(TTL_SECONDS)
    assert not reasons(pair)


@pytest.mark.parametrize(("config", "reason"), [({}, ""), ({"failsafe_mode": True}, "failsafe")])
def test_a_withdrawn_node_checks_before_the_other_frees_the_key(config: dict[str, object], reason: str) -> None:
    pair, lease = patroni_pair({"config": config})
    pair.handle("n2", ev.ManagerReport(boot="boot-n1", may_fail_over=True))
    pair.handle("n1", ev.LeaveRequested())
    pair.deliver_all()
    pair.wait(TTL_SECONDS - 3)
    assert not reasons(pair)
    pair.wait(1)
    assert reasons(pair) == [reason] and has_leader(pair)
    pair.wait(3)
    withdrew_at = pair.stores["n2"].peer.withdrew_at
    pair.handle("n2", ev.PeerPrimaryUnseen(lease, withdrew_at - 1))  # from an earlier withdrawal
    pair.wait(1)
    assert has_leader(pair)
    pair.handle("n2", ev.PeerPrimaryUnseen(lease, withdrew_at))
    pair.wait(1)
    assert not has_leader(pair)


def test_a_leaving_node_ends_the_primary_only_if_patroni_is_late() -> None:
    pair, _ = patroni_pair()
    pair.wait(14)
    assert reasons(pair, is_leaving=True) == ["working"]
    pair.wait(1)
    assert reasons(pair, is_leaving=True) == [""]


@pytest.mark.parametrize(
    ("config", "outlasts"),
    [({"failsafe_mode": "off"}, False), ({"failsafe_mode": True}, True), ({"pause": True}, True)],
)
def test_the_managers_learn_whether_the_primary_outlasts_the_store(config: dict[str, object], outlasts: bool) -> None:
    pair, lease = patroni_pair({"config": config})
    for transaction in (
        Transaction((), (Delete(LEADER),)),
        Transaction((Compare(LEADER, "created", 0),), (Put(LEADER, b"n1", lease),)),
    ):
        assert pair.await_reply(pair.ask("n1", rq.TransactionRequest(transaction))).succeeded
    holdings = local_holdings(pair.stores["n1"])
    assert holdings is not None
    report = won.parse_attribute(won.format_attribute(holdings[0]))
    assert (report.won_keys, report.closed_reason, report.outlasts_store) == (1, "", outlasts)
