"""Tests that the last hold and the first proof decide when a lost node's services may fail over."""

from __future__ import annotations

import re

import pytest

from quorate.core.lost_nodes.outlook import (
    HOLD_RULES,
    NEVER,
    Actor,
    Hold,
    HoldReason,
    Outlook,
    Proof,
    ProofKind,
    held_until,
    postponed_nodes,
)
from quorate.model.words.english.manager import SENTENCES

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


@pytest.mark.parametrize("reason", HoldReason)
def test_each_reason_has_a_rule_whose_message_names_the_node_and_the_time(reason: HoldReason) -> None:
    text = SENTENCES[HOLD_RULES[reason].message_code.removeprefix("manager.")]
    command = {"command"} if reason is HoldReason.FAILOVER_DELAY else set()
    assert set(re.findall(r"{(\w+)", text)) == {"node", "seconds", *command}


def test_an_actor_obeys_its_own_holds_and_those_of_every_member() -> None:
    assert held_until(Actor.DC, "n2", [REGAINED], ()) == REGAINED.ends_at
    assert held_until(Actor.DC, "n3", [REGAINED], ()) == held_until(Actor.REQUESTER, "n2", [REGAINED], ()) == 0
    assert postponed_nodes([REGAINED]) == ()
    assert held_until(Actor.REQUESTER, "n2", [], postponed_nodes([REGAINED, DELAY])) == NEVER
