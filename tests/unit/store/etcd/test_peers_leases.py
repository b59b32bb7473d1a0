"""A lease of the other node is refused. It is not reported as expired while its keys exist."""

from quorate.model.store import requests
from quorate.model.store.entries import Put, Transaction
from tests.unit.store.core.pair import Pair

REFUSED = requests.RefusedReply(code="no-such-lease-here")


def test_only_the_granting_node_renews_and_revokes_a_lease() -> None:
    pair = Pair()

    def ask(node: str, request: requests.StoreRequest) -> object:
        return pair.await_reply(pair.ask(node, request))

    lease = pair.await_reply(pair.ask("n1", requests.GrantLeaseRequest(60_000))).lease
    renew, revoke = requests.RenewLeaseRequest(lease), requests.RevokeLeaseRequest(lease)
    write = pair.ask("n1", requests.TransactionRequest(Transaction(then=(Put(b"/a", b"", lease),))))
    pair.deliver_next()
    assert pair.stores["n2"].log.uncommitted_lease_ids() == {lease}
    assert pair.replies[pair.ask("n2", renew)] == REFUSED
    assert pair.await_reply(write).succeeded
    pair.deliver_all()
    assert ask("n2", renew) == ask("n2", revoke) == REFUSED
    assert ask("n1", renew) == requests.LeaseReply(lease, 60_000)
    ask("n1", revoke)
    pair.deliver_all()
    assert ask("n2", renew) == requests.LeaseReply(lease, -1)
    assert ask("n2", revoke) == requests.RefusedReply(code="no-lease")
