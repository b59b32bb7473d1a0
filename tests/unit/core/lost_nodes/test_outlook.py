"""Tests that the last hold and the first proof decide when a lost node's services may fail over."""

from __future__ import annotations

import pytest

from quorate.core.lost_nodes.outlook import Hold, HoldReason, Outlook, Proof, ProofKind

DELAY = Hold(node="n2", reason=HoldReason.FAILOVER_DELAY, ends_at=20)
REGAINED = Hold(node="n2", reason=HoldReason.QUORUM_REGAINED, ends_at=7)
DEVICE = Proof(kind=ProofKind.DEVICE, ready_at=None)
PROMISE = Proof(kind=ProofKind.PROMISE, ready_at=10)


@pytest.mark.parametrize("holds", [(DELAY, REGAINED), (REGAINED, DELAY)])
def test_the_hold_that_ends_last_counts(holds: tuple[Hold, ...]) -> None:
    outlook = Outlook(holds=holds, proofs=())
    assert (outlook.last_hold, outlook.act_at) == (DELAY, 20)


@pytest.mark.parametrize(
    ("holds", "proofs", "free_at"),
    [
        ((), (), None),
        ((), (PROMISE,), 10),
        ((REGAINED,), (PROMISE,), 10),
        ((DELAY,), (PROMISE,), 20),
        ((REGAINED,), (Proof(kind=ProofKind.ASSUMPTION, ready_at=0),), 7),
        ((REGAINED,), (DEVICE, PROMISE), None),
    ],
)
def test_holds_and_proofs_do_not_add_up(
    holds: tuple[Hold, ...], proofs: tuple[Proof, ...], free_at: int | None
) -> None:
    assert Outlook(holds=holds, proofs=proofs).free_at == free_at


def test_a_promise_is_awaited_until_it_expires_and_only_without_a_device() -> None:
    assert [Outlook(holds=(DELAY,), proofs=(PROMISE,)).awaits_promise(now) for now in (9, 10)] == [True, False]
    assert not Outlook(holds=(), proofs=(DEVICE, PROMISE)).awaits_promise(9)
