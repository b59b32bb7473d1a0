"""The store of one node without any world around it: what it refuses, and with which reason."""

from __future__ import annotations

import msgspec

from quorate.core.store import effects as fx
from quorate.core.store import events as ev
from quorate.core.store.machine import Store, StoreMode
from quorate.model.ids import SECOND
from quorate.model.store import requests as rq
from quorate.model.store.entries import ContinuityMarker, KeyValue, Lease, ReplicaSet, StoreSnapshot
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
from quorate.store.facts import local_holdings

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
    one = store(StoreSnapshot(store_id=5, replica_set=CREW))
    one.handle(LOST, 0)
    assert one.mode is StoreMode.WAITING and answer(one, rq.ReadRequest(b"k")) == rq.UnavailableReply("may-be-old")


def test_an_unbroken_node_goes_on_alone_only_when_the_other_is_off() -> None:
    one = store(
        StoreSnapshot(store_id=5, replica_set=CREW), ContinuityMarker(boot_id="b1", generation=3, peer_boot="b2")
    )
    assert answer(one, rq.ClaimRequest("backup")) == rq.UnavailableReply("not-off")
    saves = [effect for effect in one.handle(LOST, 2 * SECOND) if isinstance(effect, fx.AppendToJournal)]
    assert len(saves) == 1 and one.mode is StoreMode.GOING_ALONE
    one.handle(ev.WriteCompleted(saves[0].write_number), 2 * SECOND)
    assert one.is_open and one.log.replica_set == ReplicaSet(4, ("d1",))


def test_a_mark_of_another_boot_or_generation_counts_for_nothing() -> None:
    for mark in (ContinuityMarker(boot_id="b0", generation=3), ContinuityMarker(boot_id="b1", generation=2)):
        assert not store(StoreSnapshot(store_id=5, replica_set=CREW), mark).is_unbroken


def test_a_person_opens_a_closed_store_and_the_generation_jumps_to_the_time() -> None:
    one = store(StoreSnapshot(store_id=5, replica_set=CREW))
    one.handle(LOST, 0)
    replaced = [
        effect
        for effect in one.handle(ev.DataLossAccepted(at_ms=1_700_000_000_000), 0)
        if isinstance(effect, fx.RewriteStoreFiles)
    ]
    one.handle(ev.WriteCompleted(replaced[0].write_number), SECOND)
    assert (
        one.mode is StoreMode.ALONE
        and one.log.replica_set == ReplicaSet(1_700_000_000, ("d1",))
        and one.log.table.revision >= 1_700_000_000_000
    )


def test_a_node_that_cannot_read_its_files_lets_the_other_one_go_on() -> None:
    """Else the other one would wait for a node that is up."""
    one = Store("n1", "n2", "b1", "", StoreSnapshot(), None, seed=1, now=0, load_error_code="disk-full")
    sent = [
        effect.message
        for effect in one.handle(ev.ViewStarted((1,), True), 0)
        if isinstance(effect, fx.SendStoreMessage)
    ]
    assert [message.is_withdrawn for message in sent if isinstance(message, StoreHello)] == [True]
    assert answer(one, rq.ClaimRequest("backup")) == rq.UnavailableReply("disk-full")


def test_a_full_disk_is_named() -> None:
    one = store(
        StoreSnapshot(store_id=5, replica_set=ReplicaSet(4, ("d1",))),
        ContinuityMarker(boot_id="b1", generation=4, peer_boot="b2", is_peer_gone=True, is_peer_off=True),
    )
    effects = one.handle(LOST, 0)
    for _ in range(2):  # the journal, then all anew
        number = next(
            effect.write_number for effect in effects if isinstance(effect, fx.AppendToJournal | fx.RewriteStoreFiles)
        )
        effects = one.handle(ev.WriteFailed(number, "No space left on device", "disk-full"), SECOND)
    assert one.reason_to_refuse_writes() == "disk-full"


def test_values_that_a_person_has_given_up_are_kept_when_their_disk_joins() -> None:
    """With a lease they belonged to programs that have ended."""
    rows = {b"config": KeyValue(b"old", 2, 2, 1), b"leader": KeyValue(b"n1", 3, 3, 1, 7)}
    one = store(StoreSnapshot(store_id=5, replica_set=CREW, revision=3, rows=rows))
    given = StoreSnapshot(
        store_id=5,
        replica_set=ReplicaSet(1_700_000_000, ("d2",)),
        revision=9,
        loss_accepted_generation=1_700_000_000,
        rows={b"config": KeyValue(b"new", 2, 2, 1)},
    )
    mine = next(
        effect.message
        for effect in one.handle(ev.ViewStarted((1,), True), 0)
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
    one.handle(ev.MessageDelivered(mine, is_own=True), 0)
    one.handle(ev.MessageDelivered(theirs, is_own=False), 0)
    kept, joined = one.handle(
        ev.MessageDelivered(SnapshotChunk(view=(1,), data=encode_image(given), is_last=True), is_own=False), 0
    )
    assert isinstance(kept, fx.BackUpValues) and kept.image.rows == rows and isinstance(joined, fx.RewriteStoreFiles)


ALONE = StoreSnapshot(store_id=5, replica_set=ReplicaSet(4, ("d1",)))
GONE = ContinuityMarker(boot_id="b1", generation=4, peer_boot="b2", is_peer_gone=True, is_peer_off=True)


def happens(one: Store, event: ev.Event, at: int) -> list[fx.Effect]:
    """With a disk that answers at once."""
    effects = one.handle(event, at)
    for effect in effects:
        if isinstance(effect, fx.AppendToJournal | fx.RewriteStoreFiles):
            effects += happens(one, ev.WriteCompleted(effect.write_number), at)
    return effects


def alone() -> Store:
    one = store(ALONE, GONE)
    happens(one, LOST, 0)
    assert one.mode is StoreMode.ALONE
    return one


def meets(one: Store, theirs: ReplicaSet = ReplicaSet(), at: int = 0, disk: str = "d2") -> list[fx.Effect]:
    """The other node has said hello."""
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
    """The other node has the values, and then the crew of both."""
    effects = happens(
        one, ev.MessageDelivered(JoinerReady(view=(1,), replica_set=one.log.replica_set), is_own=False), at
    )
    return effects + happens(
        one, ev.MessageDelivered(JoinerReady(view=(1,), replica_set=one.log.replica_set), is_own=False), at
    )


def test_a_node_that_leaves_while_it_is_alone_lets_the_next_one_go_on() -> None:
    """Its services may still stop when the other one comes back, which would wait until this one is off."""
    one = alone()
    assert (
        not any(isinstance(effect, fx.SendStoreMessage) for effect in happens(one, ev.LeaveRequested(), 0))
        and one.mode is StoreMode.ALONE
    )
    meets(one)
    assert one.mode is StoreMode.SYNCING  # only this disk has the values
    sent = [effect.message for effect in joins(one) if isinstance(effect, fx.SendStoreMessage)]
    assert (
        sent == [AdoptReplicaSet(view=(1,), replica_set=one.log.replica_set), Withdrawal(view=(1,))]
        and one.has_withdrawn
        and not one.is_unbroken
    )


def test_a_lease_that_runs_out_during_trouble_with_the_disk_ends_after_it() -> None:
    one = alone()
    happens(one, ev.ClientRequest(1, rq.ClaimRequest("backup", 10_000)), 0)
    number = next(
        effect.write_number
        for effect in one.handle(ev.ClientRequest(2, rq.ClaimRequest("other")), 0)
        if isinstance(effect, fx.AppendToJournal)
    )
    broken = one.handle(ev.WriteFailed(number), 0)
    one.handle(
        ev.WriteFailed(next(effect.write_number for effect in broken if isinstance(effect, fx.RewriteStoreFiles))), 0
    )
    assert one.reason_to_refuse_writes() == "disk"
    for second in range(1, 30):
        found = [
            effect for effect in one.handle(ev.Tick(), second * SECOND) if isinstance(effect, fx.RewriteStoreFiles)
        ]
        if second > 20 and found:
            happens(one, ev.WriteCompleted(found[0].write_number), second * SECOND)
            break
        for effect in found:
            one.handle(ev.WriteFailed(effect.write_number), second * SECOND)
    assert one.reason_to_refuse_writes() == ""
    happens(one, ev.Tick(), 30 * SECOND)
    assert answer(one, rq.ListClaimsRequest("backup"), 31 * SECOND) == rq.ClaimList(())


def test_the_end_of_a_lease_that_was_lost_on_the_way_is_asked_for_again() -> None:
    one = alone()
    meets(one)
    joins(one)
    happens(one, ev.ClientRequest(1, rq.GrantLeaseRequest(5_000)), 0)
    for second in range(1, 7):
        one.handle(ev.Tick(), second * SECOND)
    numbers = [*one.clients.proposed_changes]
    assert len(numbers) == 1
    again = [
        effect.message
        for effect in one.handle(ev.ProposalDeliveryUnknown(numbers[0]), 7 * SECOND)
        if isinstance(effect, fx.SendStoreMessage)
    ]
    assert len(again) == 1 and isinstance(again[0], EntryProposal)


def test_a_claim_that_waits_in_vain_leaves_no_lease() -> None:
    """After 1,000 of them, Patroni would get none."""
    one = store(
        StoreSnapshot(store_id=5, replica_set=CREW), ContinuityMarker(boot_id="b1", generation=3, peer_boot="b2")
    )
    for second in range(3):
        assert answer(one, rq.ClaimRequest("backup", 3_600_000), 2 * second * SECOND) == rq.UnavailableReply("not-off")
    assert not one.leases.tracked_by_id


def test_each_node_says_whose_disk_is_another_one() -> None:
    """The new one must not be told to accept the loss of the old one: its values are none."""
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
    """The other one may have just come back with the newer values."""
    one = store(StoreSnapshot(store_id=5, replica_set=CREW))
    happens(one, LOST, 0)
    assert one.reason_to_refuse_data_loss() == ""
    one.handle(ev.ViewStarted((1,), True), 0)
    assert one.reason_to_refuse_data_loss() == "meeting" and happens(one, ev.DataLossAccepted(at_ms=10**12), 0) == []
    broken = Store("n1", "n2", "b1", "", StoreSnapshot(), None, seed=1, now=0, load_error_code="disk-full")
    broken.handle(LOST, 0)
    assert broken.reason_to_refuse_data_loss() == "disk-full"


def test_a_new_process_tells_nothing_until_it_knows_what_counts() -> None:
    """Else the floating address of the primary would stop."""
    rows = {b"/service/main/leader": KeyValue(b"n1", 2, 2, 1, 7, is_won=True)}
    image = StoreSnapshot(store_id=5, replica_set=CREW, revision=3, rows=rows, leases={7: Lease(7, 20_000, "n1", "b1")})
    assert local_holdings(store(image, ContinuityMarker(boot_id="b1", generation=3, peer_boot="b2"))) is None
    one = store(msgspec.structs.replace(image, replica_set=ReplicaSet(4, ("d1",))), GONE)
    assert local_holdings(one) is None
    happens(one, LOST, 0)
    assert local_holdings(one) == (WonKeysReport(won_keys=1), [b"/service/main/leader"])


def test_a_node_whose_store_has_stepped_aside_has_won_nothing() -> None:
    """The other one may be primary by then, and the address must follow."""
    one = Store("n1", "n2", "b1", "", StoreSnapshot(), None, seed=1, now=0, load_error_code="disk-full")
    assert local_holdings(one) == (WonKeysReport(closed_reason="disk-full", other_node="n2"), [])
