"""Tests for the store of one node in isolation: what it refuses, and for which reason."""

from __future__ import annotations

import msgspec
import pytest

from quorate.model.ids import SECOND
from quorate.model.store import requests as rq
from quorate.model.store.entries import (
    Compare,
    ContinuityMarker,
    Delete,
    KeyValue,
    Lease,
    LeasesEnded,
    ReplicaSet,
    StoreEntry,
    StoreSnapshot,
    Transaction,
    TransactionEntry,
)
from quorate.model.store.entries import encode as encode_image
from quorate.model.store.peer_messages import (
    AdoptReplicaSet,
    EntryProposal,
    JoinerReady,
    SnapshotChunk,
    StoreHello,
    Withdrawal,
)
from quorate.model.store.won import WonKeysReport
from quorate.store.core import effects as fx
from quorate.store.core import events as ev
from quorate.store.core.machine import Store, StoreMode
from quorate.store.holdings import local_holdings

CREW = ReplicaSet(3, ("d1", "d2"))
LOST = ev.ManagerReport(boot="b2", is_off=True, may_fail_over=True)


def store(image: StoreSnapshot, mark: ContinuityMarker | None = None) -> Store:
    return Store("n1", "n2", "b1", "d1", image, mark, seed=1, now=0)


def answer(store: Store, request: rq.StoreRequest, at: int = 0) -> rq.StoreReply:
    for effect in store.handle(ev.ClientRequest(1, request), at) + store.handle(ev.Tick(), at + SECOND):
        if isinstance(effect, fx.AnswerClient):
            return effect.reply
    raise AssertionError("no answer")


def test_a_new_disk_waits_for_the_other_node() -> None:
    assert answer(store(StoreSnapshot()), rq.ClaimRequest("backup")) == rq.UnavailableReply("never-met")


def test_a_node_that_has_booted_is_closed_although_the_other_is_off() -> None:
    machine = store(StoreSnapshot(store_id=5, replica_set=CREW))
    machine.handle(LOST, 0)
    assert machine.mode is StoreMode.WAITING and answer(machine, rq.ReadRequest(b"k")) == rq.UnavailableReply(
        "may-be-old"
    )


def test_an_unbroken_node_continues_alone_only_when_the_other_is_off() -> None:
    machine = store(
        StoreSnapshot(store_id=5, replica_set=CREW), ContinuityMarker(boot_id="b1", generation=3, peer_boot="b2")
    )
    assert answer(machine, rq.ClaimRequest("backup")) == rq.UnavailableReply("not-off")
    saves = [effect for effect in machine.handle(LOST, 2 * SECOND) if isinstance(effect, fx.AppendToJournal)]
    assert len(saves) == 1 and machine.mode is StoreMode.GOING_ALONE
    machine.handle(ev.WriteCompleted(saves[0].write_number), 2 * SECOND)
    assert machine.is_open and machine.log.replica_set == ReplicaSet(4, ("d1",))


def test_a_mark_of_another_boot_or_generation_counts_for_nothing() -> None:
    for mark in (ContinuityMarker(boot_id="b0", generation=3), ContinuityMarker(boot_id="b1", generation=2)):
        assert not store(StoreSnapshot(store_id=5, replica_set=CREW), mark).is_unbroken


def test_an_operator_opens_a_closed_store_and_the_generation_jumps_to_the_time() -> None:
    machine = store(StoreSnapshot(store_id=5, replica_set=CREW))
    machine.handle(LOST, 0)
    replaced = [
        effect
        for effect in machine.handle(ev.DataLossAccepted(at_ms=1_700_000_000_000), 0)
        if isinstance(effect, fx.RewriteStoreFiles)
    ]
    machine.handle(ev.WriteCompleted(replaced[0].write_number), SECOND)
    assert (
        machine.mode is StoreMode.ALONE
        and machine.log.replica_set == ReplicaSet(1_700_000_000, ("d1",))
        and machine.log.table.revision >= 1_700_000_000_000
    )


def test_a_node_that_cannot_read_its_files_lets_the_other_one_continue() -> None:
    """Otherwise the other node would wait for one that is up."""
    machine = Store("n1", "n2", "b1", "", StoreSnapshot(), None, seed=1, now=0, load_error_code="disk-full")
    sent = [
        effect.message
        for effect in machine.handle(ev.ViewStarted((1,), True), 0)
        if isinstance(effect, fx.SendStoreMessage)
    ]
    assert [message.is_withdrawn for message in sent if isinstance(message, StoreHello)] == [True]
    assert answer(machine, rq.ClaimRequest("backup")) == rq.UnavailableReply("disk-full")


def test_a_full_disk_is_named() -> None:
    machine = store(
        StoreSnapshot(store_id=5, replica_set=ReplicaSet(4, ("d1",))),
        ContinuityMarker(boot_id="b1", generation=4, peer_boot="b2", is_peer_gone=True, is_peer_off=True),
    )
    effects = machine.handle(LOST, 0)
    for _ in range(2):  # first the journal, then a full rewrite
        number = next(
            effect.write_number for effect in effects if isinstance(effect, fx.AppendToJournal | fx.RewriteStoreFiles)
        )
        effects = machine.handle(ev.WriteFailed(number, "No space left on device", "disk-full"), SECOND)
    assert machine.reason_to_refuse_writes() == "disk-full"


def test_values_that_an_operator_has_given_up_are_backed_up_when_their_disk_joins() -> None:
    """Keys with a lease belonged to programs that have exited."""
    rows = {b"config": KeyValue(b"old", 2, 2, 1), b"leader": KeyValue(b"n1", 3, 3, 1, 7)}
    machine = store(StoreSnapshot(store_id=5, replica_set=CREW, revision=3, rows=rows))
    given = StoreSnapshot(
        store_id=5,
        replica_set=ReplicaSet(1_700_000_000, ("d2",)),
        revision=9,
        loss_accepted_generation=1_700_000_000,
        rows={b"config": KeyValue(b"new", 2, 2, 1)},
    )
    mine = next(
        effect.message
        for effect in machine.handle(ev.ViewStarted((1,), True), 0)
        if isinstance(effect, fx.SendStoreMessage)
    )
    theirs = StoreHello(
        view=(1,),
        node="n2",
        boot_id="b2",
        disk_id="d2",
        store_id=5,
        replica_set=given.replica_set,
        log_length=0,
        digest=0,
        is_unbroken=True,
    )
    machine.handle(ev.MessageDelivered(mine, is_own=True), 0)
    machine.handle(ev.MessageDelivered(theirs, is_own=False), 0)
    kept, joined = machine.handle(
        ev.MessageDelivered(SnapshotChunk(view=(1,), data=encode_image(given), is_last=True), is_own=False), 0
    )
    assert isinstance(kept, fx.BackUpValues) and kept.image.rows == rows and isinstance(joined, fx.RewriteStoreFiles)


ALONE = StoreSnapshot(store_id=5, replica_set=ReplicaSet(4, ("d1",)))
GONE = ContinuityMarker(boot_id="b1", generation=4, peer_boot="b2", is_peer_gone=True, is_peer_off=True)


def happens(one: Store, event: ev.Event, at: int) -> list[fx.Effect]:
    """Handle an event with a disk that completes writes at once, and return all effects."""
    effects = one.handle(event, at)
    for effect in effects:
        if isinstance(effect, fx.AppendToJournal | fx.RewriteStoreFiles):
            effects += happens(one, ev.WriteCompleted(effect.write_number), at)
    return effects


def alone() -> Store:
    machine = store(ALONE, GONE)
    happens(machine, LOST, 0)
    assert machine.mode is StoreMode.ALONE
    return machine


def meets(one: Store, theirs: ReplicaSet = ReplicaSet(), at: int = 0, disk: str = "d2") -> list[fx.Effect]:
    """Start a view and exchange hellos with the other node."""
    effects = happens(one, ev.ViewStarted((1,), True), at)
    for effect in effects:
        if isinstance(effect, fx.SendStoreMessage):
            one.handle(ev.MessageDelivered(effect.message, is_own=True), at)
    cluster = 5 if theirs.disks else 0
    hello = StoreHello(
        view=(1,),
        node="n2",
        boot_id="b3",
        disk_id=disk,
        store_id=cluster,
        replica_set=theirs,
        log_length=0,
        digest=0,
        is_unbroken=False,
    )
    return happens(one, ev.MessageDelivered(hello, is_own=False), at)


def joins(one: Store, at: int = 0) -> list[fx.Effect]:
    """Let the other node confirm that it has the values, and then the replica set of both."""
    effects = happens(
        one, ev.MessageDelivered(JoinerReady(view=(1,), replica_set=one.log.replica_set), is_own=False), at
    )
    return effects + happens(
        one, ev.MessageDelivered(JoinerReady(view=(1,), replica_set=one.log.replica_set), is_own=False), at
    )


def test_a_node_that_leaves_while_it_is_alone_lets_the_next_one_continue() -> None:
    """Its services may still be stopping when the other node returns, which would otherwise wait until this one
    is off.
    """
    machine = alone()
    assert (
        not any(isinstance(effect, fx.SendStoreMessage) for effect in happens(machine, ev.LeaveRequested(), 0))
        and machine.mode is StoreMode.ALONE
    )
    meets(machine)
    assert machine.mode is StoreMode.SYNCING  # only this disk has the values
    sent = [effect.message for effect in joins(machine) if isinstance(effect, fx.SendStoreMessage)]
    assert (
        sent == [AdoptReplicaSet(view=(1,), replica_set=machine.log.replica_set), Withdrawal(view=(1,))]
        and machine.has_withdrawn
        and not machine.is_unbroken
    )


def test_a_lease_that_expires_during_a_disk_problem_ends_after_it() -> None:
    machine = alone()
    happens(machine, ev.ClientRequest(1, rq.ClaimRequest("backup", 10_000)), 0)
    number = next(
        effect.write_number
        for effect in machine.handle(ev.ClientRequest(2, rq.ClaimRequest("other")), 0)
        if isinstance(effect, fx.AppendToJournal)
    )
    broken = machine.handle(ev.WriteFailed(number), 0)
    machine.handle(
        ev.WriteFailed(next(effect.write_number for effect in broken if isinstance(effect, fx.RewriteStoreFiles))), 0
    )
    assert machine.reason_to_refuse_writes() == "disk"
    for second in range(1, 30):
        rewrites = [
            effect for effect in machine.handle(ev.Tick(), second * SECOND) if isinstance(effect, fx.RewriteStoreFiles)
        ]
        if second > 20 and rewrites:
            happens(machine, ev.WriteCompleted(rewrites[0].write_number), second * SECOND)
            break
        for effect in rewrites:
            machine.handle(ev.WriteFailed(effect.write_number), second * SECOND)
    assert machine.reason_to_refuse_writes() == ""
    happens(machine, ev.Tick(), 30 * SECOND)
    assert answer(machine, rq.ListClaimsRequest("backup"), 31 * SECOND) == rq.ClaimList(())


def test_a_lease_expiry_that_was_lost_in_transit_is_requested_again() -> None:
    machine = alone()
    meets(machine)
    joins(machine)
    happens(machine, ev.ClientRequest(1, rq.GrantLeaseRequest(5_000)), 0)
    for second in range(1, 7):
        machine.handle(ev.Tick(), second * SECOND)
    numbers = [*machine.clients.proposed_changes]
    assert len(numbers) == 1
    again = [
        effect.message
        for effect in machine.handle(ev.ProposalDeliveryUnknown(numbers[0]), 7 * SECOND)
        if isinstance(effect, fx.SendStoreMessage)
    ]
    assert len(again) == 1 and isinstance(again[0], EntryProposal)


def test_a_claim_that_waits_in_vain_leaves_no_lease() -> None:
    """After 1,000 leftover leases, Patroni would get none."""
    machine = store(
        StoreSnapshot(store_id=5, replica_set=CREW), ContinuityMarker(boot_id="b1", generation=3, peer_boot="b2")
    )
    for second in range(3):
        assert answer(machine, rq.ClaimRequest("backup", 3_600_000), 2 * second * SECOND) == rq.UnavailableReply(
            "not-off"
        )
    assert not machine.leases.tracked_by_id


def test_each_node_reports_whose_disk_was_replaced() -> None:
    """The node with the new disk must not be advised to accept the loss of the old one, because it has no values."""
    old, new = (
        store(StoreSnapshot(store_id=5, replica_set=CREW)),
        Store("n1", "n2", "b1", "d3", StoreSnapshot(), None, seed=1, now=0),
    )
    meets(old, disk="d3")
    assert (old.mode, old.unavailable_reason) == (StoreMode.CLOSED, "missing-disk")
    meets(new, CREW)
    assert (new.mode, new.unavailable_reason) == (StoreMode.CLOSED, "new-disk")
    new.handle(ev.ManagerReport(boot="b3", may_fail_over=True), 0)
    assert new.reason_to_refuse_data_loss() == "new-disk" and happens(new, ev.DataLossAccepted(at_ms=10**12), 0) == []


def test_no_loss_is_accepted_while_the_two_meet() -> None:
    """The other node may have just returned with newer values."""
    machine = store(StoreSnapshot(store_id=5, replica_set=CREW))
    happens(machine, LOST, 0)
    assert machine.reason_to_refuse_data_loss() == ""
    machine.handle(ev.ViewStarted((1,), True), 0)
    assert (
        machine.reason_to_refuse_data_loss() == "meeting"
        and happens(machine, ev.DataLossAccepted(at_ms=10**12), 0) == []
    )
    broken = Store("n1", "n2", "b1", "", StoreSnapshot(), None, seed=1, now=0, load_error_code="disk-full")
    broken.handle(LOST, 0)
    assert broken.reason_to_refuse_data_loss() == "disk-full"


def test_a_new_process_reports_nothing_until_it_knows_the_valid_state() -> None:
    """Otherwise the virtual IP of the primary would be stopped."""
    rows = {b"/service/main/leader": KeyValue(b"n1", 2, 2, 1, 7, is_won=True)}
    image = StoreSnapshot(store_id=5, replica_set=CREW, revision=3, rows=rows, leases={7: Lease(7, 20_000, "n1", "b1")})
    assert local_holdings(store(image, ContinuityMarker(boot_id="b1", generation=3, peer_boot="b2"))) is None
    machine = store(msgspec.structs.replace(image, replica_set=ReplicaSet(4, ("d1",))), GONE)
    assert local_holdings(machine) is None
    happens(machine, LOST, 0)
    assert local_holdings(machine) == (WonKeysReport(won_keys=1), [b"/service/main/leader"])


def test_a_node_whose_store_has_withdrawn_has_won_nothing() -> None:
    """The other node may be the primary by then, and the virtual IP must follow."""
    machine = Store("n1", "n2", "b1", "", StoreSnapshot(), None, seed=1, now=0, load_error_code="disk-full")
    assert local_holdings(machine) == (WonKeysReport(closed_reason="disk-full", other_node="n2"), [])


def test_a_leader_keeps_its_virtual_ip_during_a_disk_stall_until_its_lease_expires() -> None:
    key = b"/service/main/leader"
    machine = Store("n1", "n2", "b1", "", StoreSnapshot(), None, seed=1, now=0, load_error_code="disk-slow")
    machine.leases.add(Lease(7, 30_000, "n1", "b1"))
    machine.log.table.rows[key] = KeyValue(b"n1", 1, 1, 1, 7, True)

    def published_keys(reported_keys: list[bytes]) -> list[bytes]:
        holdings = local_holdings(machine, reported_keys)
        assert holdings is not None
        return holdings[1]

    assert published_keys([]) == []  # A new process cannot know how old the lease is.
    for second in range(1, 32):
        machine.handle(ev.Tick(), second * SECOND)
        assert published_keys([key]) == ([key] if second < 30 else [])


@pytest.mark.parametrize(
    ("entry", "is_kept"),
    [
        (LeasesEnded((7,)), False),
        (TransactionEntry(Transaction((Compare(b"/a/leader", "value", b"n1"),), (Delete(b"/a/leader"),))), False),
        (TransactionEntry(Transaction(otherwise=(Transaction(then=(Delete(b"/a/", b"/a0"),)),))), False),
        (TransactionEntry(Transaction(then=(Delete(b"/a/failover"),))), True),
    ],
    ids=["lease ended", "switchover", "range", "other key"],
)
def test_the_virtual_ip_leaves_if_the_stalled_write_gives_up_the_key(entry: StoreEntry, is_kept: bool) -> None:
    """The other node commits that entry alone, and its Patroni becomes the leader at once."""
    key = b"/a/leader"
    machine = store(StoreSnapshot(store_id=5, replica_set=CREW, rows={key: KeyValue(b"n1", 1, 1, 1, 7, True)}))
    machine.leases.add(Lease(7, 30_000, "n1", "b1"))
    machine.mode = StoreMode.REPLICATING
    proposal = EntryProposal(view=(), number=1, entry=encode_image(entry))
    machine.handle(ev.MessageDelivered(message=proposal, is_own=True), 0)
    machine.handle(ev.Tick(), 5 * SECOND)
    report = WonKeysReport(closed_reason="disk-slow", other_node="n2")
    assert local_holdings(machine, [key]) == (report, [key] if is_kept else [])
