"""A node does not renew a lease that may have ended in the other node's log, and a lost ending is repeated."""

import pytest

from quorate.model.encoding.untrusted import decode_msgpack
from quorate.model.ids import SECOND
from quorate.model.store import requests as rq
from quorate.model.store.entries import Compare, ContinuityMarker, Put, Transaction
from quorate.store.core import events as ev
from quorate.store.core.claims import claim_key
from quorate.store.core.replica import StoreMode
from tests.unit.store.core.pair import CLAIM, NODES, Pair

TTL_SECONDS = 10
MAY_FAIL_OVER = ev.ManagerReport(boot="boot-n1", may_fail_over=True)
ENDING = rq.UnavailableReply("lease-ending")
MARK_OF_0_3_0 = (
    b"\x85\xa4boot\xa7boot-n1\xaageneration\x01\xa3met\xa7boot-n2\xa7is_gone\xc2\xa6is_off\xc2"  # by 25be449b0
)
MARK_OF_0_4_0 = (  # by c1dfdbae3
    b"\x86\xa4boot\xa7boot-n1\xaageneration\x01\xa3met\xa7boot-n2\xa7is_gone\xc2\xa6is_off\xc2\xafleases_in_doubt\x90"
)


def take_leader_key(pair, node):
    """Return the node's new lease if it has won the key, and None otherwise."""
    lease = pair.await_reply(pair.ask(node, rq.GrantLeaseRequest(1000 * TTL_SECONDS))).lease
    transaction = Transaction((Compare(b"leader", "created", 0),), (Put(b"leader", node.encode(), lease),))
    return lease if pair.await_reply(pair.ask(node, rq.TransactionRequest(transaction))).succeeded else None


def renew(pair, lease):
    return pair.replies[pair.ask("n1", rq.RenewLeaseRequest(lease))]


def expire(pair, *, logged_by):
    """Let the lease of n1 expire. Only one node logs that, and all other messages are lost."""
    pair.wait(TTL_SECONDS - 1)
    pair.now += SECOND
    pair.handle("n1", ev.Tick())
    if logged_by == "n1":
        pair.nodes_with_failed_disk.add("n1")
    pair.deliver_next((logged_by,))
    pair.messages.clear()


def reconnect(pair, view_number=9):
    pair.start_view(view_number, has_peer=True)
    pair.deliver_all()
    assert all(store.mode is StoreMode.REPLICATING for store in pair.stores.values())


def repair_disk(pair):
    assert pair.stores["n2"].mode is StoreMode.ALONE
    pair.nodes_with_failed_disk.clear()
    pair.wait(6)


def withdraw(pair, seconds):
    """Let the disk of n1 fail, so that n2 continues alone for a while."""
    pair.handle("n2", MAY_FAIL_OVER)
    pair.nodes_with_failed_disk.add("n1")
    pair.await_reply(pair.ask("n2", rq.TransactionRequest(Transaction((), (Put(b"key", b"value"),)))))
    pair.wait(seconds)
    repair_disk(pair)


def test_a_new_process_remembers_a_proposed_expiry():
    pair = Pair()
    lease = take_leader_key(pair, "n1")
    expire(pair, logged_by="n2")
    pair.restart("n1")
    pair.start_view(2, has_peer=False)
    assert renew(pair, lease) == ENDING
    reconnect(pair)
    assert take_leader_key(pair, "n2")


def test_a_new_process_renews_a_lease_whose_proposed_ending_was_lost():
    pair = Pair()
    lease = take_leader_key(pair, "n1")
    pair.ask("n1", rq.RevokeLeaseRequest(lease))
    pair.cut_cable()
    reconnect(pair)
    pair.restart("n1")
    pair.cut_cable()
    assert renew(pair, lease) == rq.LeaseReply(lease, 1000 * TTL_SECONDS)


@pytest.mark.parametrize("mark", [MARK_OF_0_3_0, MARK_OF_0_4_0], ids=["0.3.0", "0.4.0"])
def test_a_new_process_renews_with_the_mark_of_an_earlier_release(mark):
    pair = Pair()
    lease = take_leader_key(pair, "n1")
    pair.marks["n1"] = decode_msgpack(mark, ContinuityMarker)
    pair.restart("n1")
    assert renew(pair, lease) == rq.LeaseReply(lease, 1000 * TTL_SECONDS)


def test_a_refused_revoke_does_not_cancel_an_earlier_expiry():
    pair = Pair()
    lease = take_leader_key(pair, "n1")
    expire(pair, logged_by="n2")
    pair.cut_cable()
    assert pair.replies[pair.ask("n1", rq.RevokeLeaseRequest(lease))] == rq.UnavailableReply("not-off")
    assert renew(pair, lease) == ENDING


def test_a_refused_revoke_does_not_revive_the_claims_of_a_revoked_lease():
    pair = Pair()
    revoke = rq.RevokeLeaseRequest(pair.stores["n1"].log.table.rows[claim_key("job")].lease)
    pair.ask("n1", revoke)
    pair.deliver_next(("n2",))
    pair.cut_cable()
    pair.ask("n1", revoke)
    assert not isinstance(pair.replies[pair.ask("n1", CLAIM)], rq.ClaimStatus)


@pytest.mark.parametrize("is_restarted", [False, True])
@pytest.mark.parametrize(("absent_seconds", "ttl_ms"), [(0, 1000 * TTL_SECONDS), (TTL_SECONDS + 2, -1)])
def test_a_node_that_has_withdrawn_renews_only_what_the_peer_has_kept(absent_seconds, ttl_ms, is_restarted):
    pair = Pair()
    lease = take_leader_key(pair, "n1")
    withdraw(pair, absent_seconds)
    if is_restarted:
        pair.restart("n1")
    pair.start_view(5, has_peer=True)
    while not pair.stores["n1"].is_renewable:
        pair.deliver_next()
    assert renew(pair, lease) == rq.LeaseReply(lease, ttl_ms)


def test_a_lease_that_came_back_only_in_uncommitted_entries_ends_too():
    pair = Pair()
    lease = take_leader_key(pair, "n1")
    withdraw(pair, 0)
    pair.restart("n2")  # Its whole journal counts as uncommitted, and n1 adopts that.
    pair.start_view(5, has_peer=True)
    old_table = pair.stores["n1"].log.table
    while pair.stores["n1"].log.table is old_table:
        pair.deliver_next()
    pair.messages.clear()
    pair.start_view(6, has_peer=False)
    pair.handle("n2", MAY_FAIL_OVER)
    pair.nodes_with_failed_disk.add("n1")
    pair.start_view(7, has_peer=True)
    pair.wait(TTL_SECONDS + 2)
    repair_disk(pair)
    pair.start_view(8, has_peer=True)
    while not pair.stores["n1"].is_renewable:
        pair.deliver_next()
    assert renew(pair, lease) == rq.LeaseReply(lease, -1)


def test_a_change_that_waits_for_the_resynchronization_is_refused_if_its_lease_has_ended():
    pair = Pair()
    lease = take_leader_key(pair, "n1")
    withdraw(pair, TTL_SECONDS + 2)
    pair.restart("n1")
    pair.start_view(5, has_peer=True)
    request = rq.TransactionRequest(Transaction((), (Put(b"leader", b"n1", lease),)))
    assert pair.await_reply(pair.ask("n1", request)) == rq.RefusedReply(code="no-lease")


@pytest.mark.parametrize("has_left_cluster", [False, True], ids=["released", "ended by the peer"])
def test_a_claim_that_waits_for_the_resynchronization_stays_held(has_left_cluster):
    pair = Pair()
    if not has_left_cluster:
        pair.await_reply(pair.ask("n1", rq.ReleaseClaimRequest("job")))
    pair.handle("n2", ev.ManagerReport(boot="boot-n1", may_fail_over=True, has_left=has_left_cluster))
    pair.handle("n1", ev.LeaveRequested(is_store_only=not has_left_cluster))
    pair.wait(20)
    pair.restart("n1")
    pair.start_view(5, has_peer=True)
    assert pair.is_granted(pair.ask("n1", CLAIM))
    assert not pair.is_granted(pair.ask("n2", CLAIM))


def test_an_old_ending_in_the_journal_does_not_end_a_later_claim():
    pair = Pair()
    pair.handle("n2", ev.ManagerReport(boot="boot-n1", may_fail_over=True, has_left=True))
    pair.handle("n1", ev.LeaveRequested())
    pair.wait(20)  # n2 ends the lease of the claims, which n1 then uses again.
    pair.restart("n1")
    pair.handle("n2", ev.ManagerReport(boot="boot-n1"))
    reconnect(pair, 5)
    assert pair.is_granted(pair.ask("n1", CLAIM))
    for view_number, node in ((6, "n2"), (7, "n1")):
        pair.ask("n2", rq.TransactionRequest(Transaction((), (Put(b"key", b"value"),))))
        pair.deliver_next(("n2",))  # The log of n2 is longer, so it will replace that of n1.
        pair.messages.clear()
        pair.restart(node)
        reconnect(pair, view_number)
        assert not pair.is_granted(pair.ask("n2", CLAIM))


def test_an_expiry_that_is_lost_with_the_log_is_repeated():
    pair = Pair()
    take_leader_key(pair, "n1")
    pair.handle("n2", MAY_FAIL_OVER)
    expire(pair, logged_by="n1")
    pair.start_view(2, has_peer=True)
    pair.deliver_all()
    repair_disk(pair)
    reconnect(pair)
    assert take_leader_key(pair, "n2")


@pytest.mark.parametrize(("absent_seconds", "ttl_ms"), [(0, 1000 * TTL_SECONDS), (TTL_SECONDS + 2, -1)])
@pytest.mark.parametrize("trouble", ["not saved", "not logged", "stalled"])
def test_a_lease_whose_first_key_only_the_peer_has_committed_ends_with_that_key(trouble, absent_seconds, ttl_ms):
    pair = Pair()
    pair.handle("n2", MAY_FAIL_OVER)
    lease = pair.await_reply(pair.ask("n1", rq.GrantLeaseRequest(1000 * TTL_SECONDS))).lease
    pair.nodes_with_failed_disk.add("n1")
    pair.ask("n1", rq.TransactionRequest(Transaction((), (Put(b"leader", b"n1", lease),))))
    if trouble == "not logged":
        pair.deliver_next(("n2",))
        pair.start_view(2, has_peer=True)
    pair.deliver_all()
    assert b"leader" in pair.stores["n2"].log.table.rows
    for _ in range(absent_seconds):
        pair.now += SECOND
        for node in ("n2",) if trouble == "stalled" else NODES:
            pair.handle(node, ev.Tick())
    repair_disk(pair)
    pair.start_view(5, has_peer=True)
    while not pair.stores["n1"].is_renewable:
        pair.deliver_next()
    assert renew(pair, lease) == rq.LeaseReply(lease, ttl_ms)
