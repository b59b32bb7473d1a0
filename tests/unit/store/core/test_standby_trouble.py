"""A node keeps serving while its peer is dead, slow or gone, and frees no claim whose job may still run."""

import pytest

from quorate.model.ids import SECOND
from quorate.model.store import requests as rq
from quorate.model.store.entries import Compare, Put, StoreSnapshot, Transaction
from quorate.model.store.peer_messages import EntriesAck, EntryProposal, JoinerReady, ReleaseClaim
from quorate.store.core import effects as fx
from quorate.store.core import events as ev
from quorate.store.core.machine import Store
from tests.unit.store.core.pair import CLAIM, NODES, Pair

WRITE = rq.TransactionRequest(Transaction((), (Put(b"key", b"value"),)))
READ = rq.ReadRequest(b"key")
FORCED_RELEASE = rq.ReleaseClaimRequest("job", is_forced=True)


class HeldDiskPair(Pair):
    """A pair in which the writes of `held_nodes` wait for `complete_writes`."""

    def __init__(self):
        self.held_nodes, self.held_writes = set(), []
        super().__init__()
        for node, peer in (NODES, NODES[::-1]):
            self.handle(node, ev.ManagerReport(boot=f"boot-{peer}", may_fail_over=True))

    def write(self, node, effect):
        if node in self.held_nodes:
            self.held_writes.append((node, effect))
        else:
            super().write(node, effect)

    def complete_writes(self):
        writes, self.held_writes = self.held_writes, []
        for node, effect in writes:
            super().write(node, effect)

    def let_n1_leave(self):
        self.handle("n1", ev.LeaveRequested())
        self.deliver_all()
        self.start_view(2, has_peer=False)
        self.handle("n2", ev.ManagerReport(boot="boot-n1", has_left=True, may_fail_over=True))

    def fail_disk_of_n1(self):
        self.nodes_with_failed_disk.add("n1")
        self.await_reply(self.ask("n2", WRITE))
        assert self.stores["n1"].has_withdrawn


@pytest.fixture
def pair():
    return HeldDiskPair()


@pytest.mark.parametrize("restarts", [0, 2])
def test_a_write_that_a_dead_peer_never_saved_does_not_block_reads(pair, restarts):
    pair.ask("n1", WRITE)
    pair.deliver_next(("n1",))
    pair.cut_cable()
    for _ in range(restarts):
        pair.restart("n1")
        pair.start_view(3, has_peer=False)
    assert pair.await_reply(pair.ask("n1", READ)).rows == ()


def test_a_new_process_confirms_no_claim_whose_release_the_lost_peer_may_have_logged(pair):
    pair.ask("n1", rq.ReleaseClaimRequest("job"))
    pair.deliver_next(("n2",))
    pair.cut_cable()
    pair.restart("n1")
    claim = pair.ask("n1", CLAIM)
    pair.wait(4)
    assert isinstance(pair.replies[claim], rq.UnavailableReply)


def test_the_peer_shows_a_write_only_after_its_proposer_has_committed_it(pair):
    pair.ask("n1", WRITE)
    while pair.messages:
        pair.deliver_next()
        assert pair.stores["n2"].log.committed_count <= pair.stores["n1"].log.committed_count
    assert b"key" in pair.stores["n2"].log.table.rows


def test_a_read_waits_for_a_write_that_the_peer_may_have_answered(pair):
    write = pair.ask("n2", WRITE)
    pair.deliver_next()
    assert isinstance(pair.messages[0][1], EntriesAck)
    pair.deliver_next(("n2",))
    assert isinstance(pair.replies[write], rq.TransactionDone)
    pair.cut_cable()
    read = pair.ask("n1", READ)
    pair.wait(3)
    assert isinstance(pair.replies[read], rq.UnavailableReply)


def test_crossed_writes_of_both_nodes_are_committed(pair):
    numbers = [pair.ask(node, WRITE) for node in NODES * 3]
    assert all(isinstance(message, EntryProposal) for _, message in pair.messages)
    assert all(isinstance(pair.await_reply(number), rq.TransactionDone) for number in numbers)


def test_a_slow_standby_withdraws_in_time_and_stays_out_while_it_is_slow(pair):
    pair.held_nodes.add("n2")
    write = pair.ask("n1", WRITE)
    pair.deliver_all()
    pair.wait(2)
    pair.now += SECOND // 2
    pair.handle("n2", ev.Tick())
    assert isinstance(pair.await_reply(write), rq.TransactionDone)
    pair.wait(8)
    pair.complete_writes()
    assert pair.stores["n2"].reason_to_refuse_writes() == "disk-slow"
    pair.wait(5)
    pair.complete_writes()
    assert not pair.stores["n2"].has_withdrawn


@pytest.mark.parametrize("slow_nodes", [{"n2"}, set(NODES)], ids=["leader", "both"])
def test_a_slow_node_stays_if_it_leads_or_its_peer_is_no_faster(pair, slow_nodes):
    if len(slow_nodes) == 1:
        lease = pair.await_reply(pair.ask("n2", rq.GrantLeaseRequest(30_000))).lease
        election = Transaction((Compare(b"leader", "created", 0),), (Put(b"leader", b"n2", lease),))
        pair.await_reply(pair.ask("n2", rq.TransactionRequest(election)))
    pair.held_nodes = slow_nodes
    pair.ask("n1", WRITE)
    pair.deliver_all()
    pair.wait(4)
    assert all(store.is_replicating for store in pair.stores.values())


def test_a_disk_that_stays_slow_but_works_rejoins_after_a_pause(pair):
    pair.fail_disk_of_n1()
    pair.nodes_with_failed_disk.clear()
    pair.held_nodes.add("n1")
    while pair.stores["n1"].has_withdrawn and pair.now < 300 * SECOND:
        pair.wait(8)
        pair.complete_writes()
    assert pair.now == 120 * SECOND


def test_a_slow_node_stays_while_it_takes_a_leader_key(pair):
    lease = pair.await_reply(pair.ask("n2", rq.GrantLeaseRequest(30_000))).lease
    pair.held_nodes.add("n2")
    election = Transaction((Compare(b"leader", "created", 0),), (Put(b"leader", b"n2", lease),))
    pair.ask("n2", rq.TransactionRequest(election))
    pair.deliver_all()
    pair.wait(4)
    assert pair.stores["n2"].is_replicating


@pytest.mark.parametrize("meets_peer", [False, True])
def test_a_process_without_its_files_deletes_the_mark_only_before_the_peer_hears_of_it(pair, meets_peer):
    pair.stores["n1"] = Store("n1", "n2", "boot-n1", "", StoreSnapshot(), None, 5, pair.now, "disk-slow")
    pair.start_view(2, has_peer=meets_peer)
    assert (pair.marks["n1"] is None) == meets_peer
    pair.deliver_all()
    is_off = ev.ManagerReport(boot="boot-n2", is_off=True, may_fail_over=True)
    pair.handle("n1", is_off)
    pair.restart("n1")
    pair.stores["n1"].disk = "disk-n1"
    pair.handle("n1", is_off)
    assert pair.stores["n1"].is_open != meets_peer


def test_a_withdrawal_lasts_beyond_a_reboot(pair):
    pair.fail_disk_of_n1()
    pair.nodes_with_failed_disk.clear()
    pair.restart("n1")
    pair.handle("n1", ev.ManagerReport(boot="boot-n2", is_off=True, may_fail_over=True))
    assert pair.stores["n1"].closed_reason == "may-be-old"


def test_a_full_disk_is_logged_once(pair):
    pair.fail_disk_of_n1()
    store, lines = pair.stores["n1"], []
    for second in range(1, 30):
        for effect in store.handle(ev.Tick(), second * SECOND):
            lines += store.handle(ev.WriteFailed(effect.write_number), second * SECOND)
    assert not any(isinstance(line, fx.LogLine) for line in lines)


def test_the_claim_of_a_node_that_has_left_stays_until_an_operator_frees_it(pair):
    pair.let_n1_leave()
    pair.wait(600)
    assert pair.stores["n2"].stranded_claims() == ["job"]
    assert not pair.is_granted(pair.ask("n2", CLAIM))
    assert pair.await_reply(pair.ask("n2", rq.ReleaseClaimRequest("job"))).node == "n1"
    assert pair.await_reply(pair.ask("n2", rq.ReleaseClaimRequest("job", "mine", is_forced=True))).node == "n1"
    assert pair.await_reply(pair.ask("n2", FORCED_RELEASE)).node == ""
    assert pair.is_granted(pair.ask("n2", CLAIM)) and pair.stores["n2"].stranded_claims() == []


@pytest.mark.parametrize(
    "report", [{"boot": "boot-n1", "is_off": True}, {"boot": "next-boot"}], ids=["off", "rebooted"]
)
def test_the_claim_of_a_node_that_has_left_is_free_when_that_boot_has_ended(pair, report):
    pair.let_n1_leave()
    pair.handle("n2", ev.ManagerReport(**report, may_fail_over=True))
    assert pair.is_granted(pair.ask("n2", CLAIM))


def test_a_release_cannot_be_forced_while_the_holder_is_present_or_unfenced(pair):
    assert pair.await_reply(pair.ask("n2", FORCED_RELEASE)) == rq.RefusedReply(code="other-present")
    pair.start_view(2, has_peer=False)
    release = pair.ask("n2", FORCED_RELEASE)
    pair.start_view(3, has_peer=True)
    assert pair.await_reply(release) == rq.UnavailableReply("not-off")
    assert not pair.is_granted(pair.ask("n2", CLAIM))


@pytest.mark.parametrize("holder", ["guardian", None])
def test_a_node_with_a_failed_disk_releases_a_claim_through_its_peer(pair, holder):
    assert pair.is_granted(pair.ask("n1", rq.ClaimRequest("backup", holder="guardian")))
    pair.fail_disk_of_n1()
    assert pair.await_reply(pair.ask("n1", rq.ReleaseClaimRequest("backup", holder))).node == ""
    assert pair.is_granted(pair.ask("n2", rq.ClaimRequest("backup")))


def test_a_claim_whose_forwarded_release_is_in_doubt_is_not_confirmed_from_old_values(pair):
    pair.fail_disk_of_n1()
    pair.held_nodes.add("n2")
    pair.ask("n1", rq.ReleaseClaimRequest("job"))
    assert isinstance(pair.messages[0][1], ReleaseClaim)
    pair.deliver_all()
    pair.nodes_with_failed_disk.clear()
    pair.now += 5 * SECOND
    pair.handle("n1", ev.Tick())
    pair.start_view(2, has_peer=True)
    pair.held_nodes.clear()
    pair.complete_writes()
    while not (isinstance(message := pair.messages[0][1], JoinerReady) and len(message.replica_set.disks) == 2):
        pair.deliver_next()
    assert pair.is_granted(pair.ask("n1", CLAIM))
    assert not pair.is_granted(pair.ask("n2", CLAIM))
