"""A node does not confirm a claim while an earlier request of its own may still end that claim."""

import pytest

from quorate.model.store import requests as rq
from quorate.model.store.entries import Put, Transaction
from quorate.model.store.peer_messages import JoinerReady
from quorate.store.core.events import ManagerReport
from tests.unit.store.core.pair import CLAIM, NODES, Pair

ENDINGS = pytest.mark.parametrize(
    "ending", [rq.ReleaseClaimRequest("job"), rq.ClaimRequest("job", ttl_ms=2000)], ids=["release", "ttl"]
)


@ENDINGS
@pytest.mark.parametrize("receivers", [NODES, ("n2",)], ids=["logged by both", "logged by the peer"])
def test_a_claim_that_is_confirmed_during_a_resynchronization_stays_held(ending, receivers):
    pair = Pair()
    pair.ask("n1", ending)
    pair.ask("n2", rq.TransactionRequest(Transaction((), (Put(b"key", b"value"),))))
    pair.deliver_next(receivers)
    pair.deliver_next(("n2",))  # The log of n2 is longer, so it will replace that of n1.
    pair.cut_cable()
    pair.start_view(3, has_peer=True)
    while not isinstance(pair.messages[0][1], JoinerReady):
        pair.deliver_next()
    assert pair.is_granted(pair.ask("n1", CLAIM))
    pair.wait(5)
    assert not pair.is_granted(pair.ask("n2", CLAIM))


@ENDINGS
def test_a_claim_that_is_confirmed_behind_a_request_in_flight_stays_held(ending):
    pair = Pair()
    pair.ask("n1", ending)
    assert pair.is_granted(pair.ask("n1", CLAIM))
    pair.wait(5)
    assert not pair.is_granted(pair.ask("n2", CLAIM))


def test_a_claim_that_is_not_in_doubt_is_confirmed_without_the_peer():
    pair = Pair()
    pair.ask("n1", rq.ReleaseClaimRequest("another"))
    pair.cut_cable()
    assert pair.is_granted(pair.ask("n1", CLAIM))


@pytest.mark.parametrize("is_cut_again", [False, True])
def test_a_node_that_rejoins_confirms_no_claim_from_the_old_part_of_the_adopted_state(is_cut_again):
    pair = Pair()
    pair.write("n2", pair.stores["n2"].log.rewrite(pair.now))  # In this image, n1 has the claim.
    pair.await_reply(pair.ask("n1", rq.ReleaseClaimRequest("job")))
    assert pair.is_granted(pair.ask("n2", CLAIM))
    pair.handle("n2", ManagerReport(boot="boot-n1", may_fail_over=True))
    pair.nodes_with_failed_disk.add("n1")
    pair.await_reply(pair.ask("n2", rq.TransactionRequest(Transaction((), (Put(b"key", b"value"),)))))
    pair.nodes_with_failed_disk.clear()
    pair.wait(6)
    pair.restart("n2")  # Its whole journal counts as uncommitted, and n1 adopts that.
    pair.start_view(5, has_peer=True)
    while not pair.stores["n1"].is_renewable:
        pair.deliver_next()
    claim = pair.ask("n1", CLAIM)
    if is_cut_again:
        pair.cut_cable()
    assert pair.await_reply(claim) == (
        rq.UnavailableReply("not-off") if is_cut_again else rq.ClaimStatus("job", "n2", is_held_by_requester=False)
    )
