"""Tests for the arbitration state machine of one node: which arbiters it asks and when, how long an answer is valid,
and what is postponed.
"""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration.facts import ArbitrationFacts
from quorate.core.arbitration.machine import Arbitration
from quorate.core.lost_nodes.node import LostNode
from quorate.core.quorum import agreement
from quorate.core.quorum.rights import Electorate
from quorate.model import entries
from quorate.model.arbiters import COMING, Arbiter, ArbiterAnswer, Operation, Question, Verdict
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings import Quorum
from quorate.model.settings.agreed import AgreedSettings
from tests.rig import Rig

LOCK = Arbiter(name="lock", kind="lock")
GATE = Arbiter(name="gate", kind="reference", options={"addresses": "10.0.0.1"})
DELAY = Arbiter(name="delay", kind="delay", options={"alarm_ms": "1000", "takeover_ms": "5000"})
PERSON = Arbiter(name="person", kind="manual")
LOST = LostNode(name="n2", boot_id="b2")


class ArbitrationRig(Rig):
    """Runs the arbitration of n1 with a log that delivers at once and arbiters that answer when the test says so."""

    def __init__(self, *arbiters: Arbiter, votes: dict[str, int] | None = None) -> None:
        super().__init__(1_000 * SECOND)
        self.place = (5, 3)
        self.serves = True
        weight = sum(arbiter.quorum_votes for arbiter in arbiters)
        self.electorate = Electorate(votes=votes or {"n1": 1, "n2": 1}, arbiter_votes=weight)
        self.machine = Arbitration(
            node="n1",
            cluster="c",
            arbiters=arbiters,
            token_ms=1000,
            electorate=self.electorate,
            epoch_and_lineage=lambda: self.place,
            is_active_member=lambda: self.serves,
            all_members_have_entry=lambda index: True,
        )
        self.asked: list[Question] = []
        self.logged: list[entries.ArbiterGrant] = []
        self.log_works = True

    def handle(self, event: ev.TimerFired) -> list[fx.Effect]:
        """Fire the only timer of the arbitration. All other input arrives through separate methods."""
        return self.machine.on_timer(self.now)

    def move_clock(self, now: int) -> None:
        super().move_clock(now)
        self.machine.expire(now)

    def carry_out(self, effect: fx.Effect) -> None:
        match effect:
            case fx.AskArbiter():
                self.asked.append(effect.question)
            case fx.SubmitEntry():
                entry: Any = effect.entry
                self.logged.append(entry)
                if self.log_works:
                    self.take(self.machine.on_entry_applied(entry, self.now, is_from_this_node=True, index=1))

    def view(
        self, *, alone: bool = True, dc: bool = True, votes: int = 0, lost: tuple[LostNode, ...] = (LOST,)
    ) -> None:
        self.take(self.machine.on_view_changed(self.now))
        self.place = (self.place[0] + 1, self.place[1])
        self.facts(alone=alone, dc=dc, votes=votes, lost=lost)

    def facts(
        self,
        *,
        alone: bool = True,
        dc: bool = True,
        votes: int = 0,
        lost: tuple[LostNode, ...] = (LOST,),
        leads: bool = True,
    ) -> None:
        facts = ArbitrationFacts(
            synced=True,
            is_dc=dc,
            votes=votes or (1 if alone else 2),
            max_member_votes=1,
            has_all_voters=not alone,
            members=("n1",) if alone else ("n1", "n2"),
            lost_nodes=lost if alone else (),
            has_most_services=leads,
        )
        self.take(self.machine.update_facts(facts, self.now))

    def answer(self, verdict: Verdict, question: Question | None = None, **more: Any) -> None:
        question = question or self.asked[-1]
        reply = ArbiterAnswer(arbiter=question.arbiter, key=question.key, verdict=verdict, **more)
        self.take(self.machine.on_answer(reply, self.now))

    @property
    def granted(self) -> int:
        return self.machine.status(self.now).granted_votes

    def operations(self) -> list[Operation]:
        return [question.operation for question in self.asked]


@pytest.mark.parametrize("verdict", [Verdict.SILENT, Verdict.STALE])
def test_a_former_dc_polls_until_its_last_failure_is_over(verdict: Verdict) -> None:
    rig = ArbitrationRig(LOCK)
    rig.view(alone=False)
    rig.answer(verdict)
    rig.view(alone=False, dc=False)
    assert rig.operations() == [Operation.LOOK, Operation.LOOK]
    rig.answer(Verdict.FREE)
    rig.view(alone=False, dc=False)
    assert len(rig.asked) == 2


def delayed_nodes(rig):
    return tuple(hold.node for hold in rig.machine.delay_holds(rig.now))


def test_smart_asks_only_once_a_node_is_lost() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view(alone=False)
    assert rig.operations() == [Operation.LOOK] and rig.granted == 0
    rig.answer(Verdict.FREE)
    rig.view()
    assert rig.operations() == [Operation.LOOK, Operation.ACQUIRE]
    question = rig.asked[-1]
    assert (question.holder, question.epoch, question.lineage, question.members) == ("n1", 6 + 1, 3, ("n1",))
    rig.answer(Verdict.GRANTED, token=4)
    assert rig.granted == 1


def test_hold_asks_and_renews_while_all_nodes_are_online() -> None:
    rig = ArbitrationRig(Arbiter(name="lock", kind="lock", always_holds_grant=True))
    rig.view(alone=False)
    assert rig.operations() == [Operation.ACQUIRE]
    rig.answer(Verdict.GRANTED, token=9)
    rig.wait(2_000)
    assert rig.operations() == [Operation.ACQUIRE, Operation.RENEW]
    assert rig.asked[-1].token == 9


def test_the_dc_asks_voting_arbiters_and_every_member_asks_vetoing_arbiters() -> None:
    rig = ArbitrationRig(LOCK, GATE)
    rig.view(dc=False)
    rig.wait(60_000)
    assert {question.arbiter for question in rig.asked} == {"gate"}


def test_a_partition_that_cannot_reach_a_majority_takes_no_grant() -> None:
    rig = ArbitrationRig(LOCK, votes={"n1": 1, "n2": 1, "n3": 1, "n4": 1})
    rig.view(votes=1)
    assert Operation.ACQUIRE not in rig.operations()
    rig.view(votes=2)
    assert rig.operations()[-1] is Operation.ACQUIRE


def test_the_partition_that_runs_services_asks_first() -> None:
    rig = ArbitrationRig(LOCK, GATE)
    rig.machine.note_quorum(rig.now, quorate=True)
    rig.take(rig.machine.on_view_changed(rig.now))
    rig.facts(leads=False)
    rig.wait(499)
    assert {question.arbiter for question in rig.asked} == {"gate"}
    rig.wait(1)
    assert rig.asked[-1].operation is Operation.ACQUIRE


@pytest.mark.parametrize(
    ("first", "second", "given_back"),
    [
        (Verdict.HELD, Verdict.GRANTED, "second"),
        (Verdict.GRANTED, Verdict.HELD, ""),
        (Verdict.GRANTED, Verdict.SILENT, "lock"),
        (Verdict.SILENT, Verdict.GRANTED, "second"),
    ],
)
def test_one_half_yields_when_each_holds_one_of_two_arbiters(first: Verdict, second: Verdict, given_back: str) -> None:
    rig = ArbitrationRig(LOCK, Arbiter(name="second", kind="lock"), votes={"n1": 1, "n2": 1, "n3": 1, "n4": 1})
    rig.view(votes=2)
    verdicts = {"lock": first, "second": second}
    for question in rig.asked[:]:
        rig.answer(
            verdicts[question.arbiter],
            question,
            token=1,
            holder="n3" if verdicts[question.arbiter] is Verdict.HELD else "",
        )
    rig.wait(500)
    released = {question.arbiter for question in rig.asked if question.operation is Operation.RELEASE}
    assert released == ({given_back} if given_back else set())


def test_the_grant_is_acquired_ahead_of_the_next_member_loss() -> None:
    rig = ArbitrationRig(LOCK, votes={"n1": 1, "n2": 1, "n3": 1, "n4": 1})
    rig.view(votes=3)
    assert rig.operations() == [Operation.ACQUIRE]


def test_a_grant_is_valid_from_the_request_minus_the_clock_drift() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    asked_at = rig.now
    rig.now += 1_500 * MILLISECOND
    rig.answer(Verdict.GRANTED, token=1)
    end = asked_at + LOCK.grant_validity_ms * MILLISECOND
    assert rig.machine.status(end - 1).granted_votes == 1
    assert rig.machine.status(end).granted_votes == 0


def test_an_unanswered_renewal_ends_the_votes_when_the_lease_expires() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    rig.answer(Verdict.GRANTED, token=1)
    before = rig.machine.version
    rig.wait(LOCK.grant_validity_ms - 1)
    assert rig.granted == 1
    rig.wait(2)
    assert rig.granted == 0 and rig.machine.version > before
    assert any(report.code == "arbiter-silent" for report in rig.reports)


def test_an_answer_after_the_lease_has_expired_is_ignored() -> None:
    rig = ArbitrationRig(Arbiter(name="lock", kind="lock", timeout_ms=100, lease_ms=1_000, interval_ms=100))
    rig.view()
    rig.now += 1_000 * MILLISECOND
    rig.answer(Verdict.GRANTED, token=1)
    assert rig.granted == 0 and rig.logged == []


def test_another_member_counts_the_grant_one_token_timeout_less() -> None:
    other = ArbitrationRig(LOCK)
    other.view(dc=False)
    other.take(
        other.machine.on_entry_applied(
            entries.ArbiterGrant(arbiter="lock", key=1, verdict="granted", counts_ms=7_000, token=1),
            other.now,
            is_from_this_node=False,
            index=1,
        )
    )
    assert other.machine.status(other.now + 5_999 * MILLISECOND).granted_votes == 1
    assert other.machine.status(other.now + 6_000 * MILLISECOND).granted_votes == 0


def test_a_new_view_begins_without_grants_and_drops_late_answers() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    rig.answer(Verdict.GRANTED, token=1)
    rig.wait(2_000)
    renewal = rig.asked[-1]
    rig.view()
    assert rig.granted == 0 and rig.operations()[-1] is Operation.ACQUIRE
    rig.answer(Verdict.GRANTED, renewal, token=1)
    assert rig.granted == 0


def test_an_acquisition_presents_the_token_of_a_lease_that_is_still_held() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    rig.answer(Verdict.GRANTED, token=4)
    rig.view()
    assert [question.token for question in rig.asked] == [0, 4]
    rig.wait(LOCK.grant_validity_ms)
    rig.view()
    assert (rig.operations()[-1], rig.asked[-1].token) == (Operation.ACQUIRE, 0)


@pytest.mark.parametrize("verdict", [Verdict.HELD, Verdict.STALE, Verdict.FREE])
def test_a_refused_renewal_ends_the_votes_at_once(verdict: Verdict) -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    rig.answer(Verdict.GRANTED, token=1)
    rig.wait(2_000)
    rig.answer(verdict, holder="n2", lineage=9, epoch=9)
    assert rig.granted == 0


def test_a_renewal_refused_because_of_this_nodes_own_late_request_costs_nothing() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    rig.answer(Verdict.GRANTED, token=1, holder="n1")
    rig.wait(2_000)
    logged_count = len(rig.logged)
    rig.answer(Verdict.HELD, token=2, holder="n1")
    assert (rig.granted, len(rig.logged)) == (1, logged_count)
    assert (rig.operations()[-1], rig.asked[-1].token) == (Operation.RENEW, 2)
    rig.answer(Verdict.HELD, token=2, holder="n1")
    assert rig.granted == 0, "that is no answer to ask again for"


def test_a_number_that_is_too_low_within_one_lineage_is_raised_once() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    rig.answer(Verdict.STALE, lineage=3, epoch=40)
    assert rig.operations() == [Operation.ACQUIRE, Operation.ACQUIRE]
    assert rig.asked[-1].epoch == 40
    rig.answer(Verdict.STALE, lineage=4, epoch=41)
    assert len(rig.asked) == 2, "a newer lineage: somebody has changed the configuration since"


def test_an_unneeded_grant_is_withdrawn_and_then_released() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    rig.answer(Verdict.GRANTED, token=1)
    rig.facts(alone=False)
    rig.wait(2_500)
    assert rig.granted == 0
    assert rig.operations()[-1] is Operation.RELEASE
    rig.answer(Verdict.FREE)
    rig.wait(2_000)
    assert Operation.RELEASE not in rig.operations()[3:]


def test_after_an_unanswered_release_nothing_is_acquired_under_the_same_epoch() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    rig.answer(Verdict.GRANTED, token=1)
    rig.facts(alone=False)
    rig.wait(2_500)
    assert rig.operations()[-1] is Operation.RELEASE
    rig.wait(4_000)
    rig.facts()
    assert rig.operations()[-1] is Operation.RELEASE, "the former may still be carried out"
    rig.wait(4_000)
    rig.view()
    assert rig.operations()[-1] is Operation.ACQUIRE, "a newer epoch: the arbiter refuses the former"


def test_a_leaving_node_releases_its_grants() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    rig.answer(Verdict.GRANTED, token=7)
    rig.take(rig.machine.leave(rig.now))
    assert rig.operations()[-1] is Operation.RELEASE and rig.asked[-1].token == 7


@pytest.mark.parametrize(("joining", "gives_back"), [(("n2",), True), ((), False)])
def test_a_member_that_is_still_joining_the_new_view_is_not_lost(joining: tuple[str, ...], gives_back: bool) -> None:
    """A lost node may count the grant for a while, so the grant is not released. A node that has said hello in this
    view no longer counts it.
    """
    rig = ArbitrationRig(LOCK, votes={"n1": 1, "n2": 1, "n3": 1})
    rig.view(alone=False)
    rig.answer(Verdict.GRANTED, token=7)
    rig.take(rig.machine.on_view_changed(rig.now))
    facts = ArbitrationFacts(
        synced=True,
        is_dc=True,
        votes=1,
        max_member_votes=1,
        has_all_voters=False,
        members=("n1",),
        lost_nodes=(),
        joining=joining,
    )
    rig.take(rig.machine.update_facts(facts, rig.now))
    rig.take(rig.machine.leave(rig.now))
    assert (rig.operations()[-1] is Operation.RELEASE) is gives_back


def test_the_grace_period_is_granted_once_per_loss_and_is_bounded() -> None:
    rig = ArbitrationRig(LOCK)
    rig.machine.note_quorum(rig.now, quorate=True)
    rig.view()
    moment = 2 * LOCK.timeout_ms * MILLISECOND
    began = rig.now
    assert rig.machine.status(began + moment - 1).is_in_grace_period
    assert not rig.machine.status(began + moment).is_in_grace_period
    rig.now += SECOND
    rig.view()
    rig.now += SECOND
    rig.view()
    assert not rig.machine.status(began + moment).is_in_grace_period, "views in a row do not prolong it"


def test_an_objection_counts_and_so_does_silence_once_the_last_verdict_has_expired() -> None:
    rig = ArbitrationRig(GATE)
    rig.machine.note_quorum(rig.now, quorate=True)
    rig.view()
    assert rig.machine.status(rig.now).unanswered_vetoers == ("gate",)
    rig.answer(Verdict.CLEAR)
    assert rig.machine.status(rig.now).objections == ()
    rig.wait(GATE.grant_validity_ms + 1)
    assert rig.machine.status(rig.now).objections == ("gate:silent",)
    rig.answer(Verdict.OBJECTS, detail="10.0.0.1 does not answer")
    assert rig.machine.status(rig.now).objections == ("gate:objects",)


def test_without_a_grace_period_a_silent_arbiter_objects() -> None:
    rig = ArbitrationRig(GATE)
    rig.view()
    assert rig.machine.status(rig.now).objections == ("gate:silent",)
    rig.answer(Verdict.CLEAR)
    assert rig.machine.status(rig.now).objections == ()


def test_a_delay_expires_after_an_alarm() -> None:
    rig = ArbitrationRig(DELAY)
    rig.view()
    assert delayed_nodes(rig) == ("n2",)
    rig.wait(1_000)
    assert rig.codes() == ["takeover-postponed"]
    version = rig.machine.version
    rig.wait(3_999)
    assert delayed_nodes(rig) == ("n2",)
    rig.wait(2)
    assert delayed_nodes(rig) == () and rig.machine.version > version
    assert rig.codes() == ["takeover-postponed", "takeover-decided"]


def test_a_grant_that_was_elsewhere_meanwhile_is_dated_anew() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    rig.answer(Verdict.GRANTED, token=1)
    first = rig.machine.granted_at
    rig.wait(2_000)
    rig.answer(Verdict.GRANTED, token=1)
    assert rig.machine.granted_at == first
    rig.wait(2_000)
    rig.answer(Verdict.HELD, holder="n2")
    rig.wait(20_000)
    rig.answer(Verdict.GRANTED, token=3)
    assert rig.machine.granted_at == rig.now


def test_a_reelected_dc_asks_operators_again_except_about_what_they_decided() -> None:
    rig = ArbitrationRig(PERSON)

    def asked() -> int:
        return rig.codes().count("takeover-postponed")

    rig.view()
    rig.view(dc=False)
    assert asked() == 1
    rig.view()
    assert asked() == 2
    decided = LostNode(name="n2", boot_id="b2", decision="no")
    rig.view(dc=False, lost=(decided,))
    rig.view(lost=(decided,))
    assert asked() == 2


def test_a_view_change_does_not_extend_a_delay() -> None:
    rig = ArbitrationRig(DELAY)
    rig.view()
    rig.wait(4_000)
    rig.view()
    rig.wait(1_001)
    assert delayed_nodes(rig) == ()


@pytest.mark.parametrize(("word", "postponed"), [("", ("n2",)), ("now", ()), ("no", ("n2",))])
def test_an_operator_decision_ends_both_kinds_of_postponement(word: str, postponed: tuple[str, ...]) -> None:
    for arbiter in (DELAY, PERSON):
        rig = ArbitrationRig(arbiter)
        rig.view(lost=(LostNode(name="n2", boot_id="b2", decision=word),))
        assert delayed_nodes(rig) == postponed
    rig.wait(3_600_000)
    assert delayed_nodes(rig) == postponed, "a person is waited for without end"


def test_an_operators_no_outlasts_the_delay() -> None:
    rig = ArbitrationRig(DELAY)
    rig.view(lost=(LostNode(name="n2", boot_id="b2", decision="no"),))
    rig.wait(10_000_000)
    assert delayed_nodes(rig) == ("n2",)


def test_an_entry_lost_by_the_log_is_requested_again_soon() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    rig.log_works = False
    rig.answer(Verdict.GRANTED, token=1)
    rig.take(rig.machine.on_entry_lost(rig.logged[-1], rig.now))
    rig.log_works = True
    rig.wait(300)
    assert len(rig.asked) == 2
    rig.answer(Verdict.GRANTED, token=1)
    assert rig.granted == 1


def test_an_unknown_verdict_in_the_log_changes_nothing() -> None:
    rig = ArbitrationRig(LOCK)
    rig.view()
    rig.take(
        rig.machine.on_entry_applied(
            entries.ArbiterGrant(arbiter="lock", key=1, verdict="perhaps"), rig.now, is_from_this_node=False, index=1
        )
    )
    assert rig.granted == 0 and rig.reports[-1].code == "arbiter-word-unknown"


@pytest.mark.parametrize("token_ms", [100, 1_000, 3_000, 6_000, 30_000])
@pytest.mark.parametrize("drift_ppm", [0, 10_000, 200_000])
def test_a_lease_is_long_enough_for_members_that_count_it_one_token_timeout_less(token_ms: int, drift_ppm: int) -> None:
    lock = Arbiter(name="lock", kind="lock", drift_ppm=drift_ppm)
    asked = msgspec.structs.replace(lock, lease_ms=lock.lease_for_token_timeout(token_ms))
    assert asked.grant_validity_ms - token_ms > lock.interval_ms + 2 * lock.timeout_ms
    assert asked.lease_ms >= lock.lease_ms


def test_only_a_shared_grant_needs_a_longer_lease() -> None:
    for votes, is_longer in (({"n1": 1, "n2": 1}, False), ({"n1": 1, "n2": 1, "n3": 1}, True)):
        rig = ArbitrationRig(LOCK, votes=votes)
        rig.machine.set_token_timeout(6_000)
        rig.view(votes=len(votes) - 1)
        assert rig.asked[-1].operation is Operation.ACQUIRE
        assert (rig.asked[-1].lease_ms > LOCK.lease_ms) is is_longer


def test_a_grant_acquired_under_a_shorter_token_timeout_is_acquired_again() -> None:
    rig = ArbitrationRig(LOCK, votes={"n1": 1, "n2": 1, "n3": 1})
    rig.view(votes=2)
    rig.answer(Verdict.GRANTED, token=4)
    rig.wait(2_000)
    assert rig.asked[-1].operation is Operation.RENEW and len(rig.logged) == 1
    rig.machine.set_token_timeout(6_000)
    rig.answer(Verdict.GRANTED, token=4)
    assert len(rig.logged) == 1 and rig.granted == 1
    assert rig.asked[-1].operation is Operation.RENEW and rig.asked[-1].lease_ms > LOCK.lease_ms
    rig.answer(Verdict.GRANTED, token=4)
    assert len(rig.logged) == 2


def test_a_request_names_the_service_that_now_has_the_arbiters_name() -> None:
    """The arbiter host may still know the previous service, whose grant must not count for the new one."""
    rig = ArbitrationRig(LOCK)
    rig.view()
    assert rig.asked[-1].party is None
    moved = msgspec.structs.replace(LOCK, options={"url": "https://new"})
    for following in (moved, LOCK):  # and back: the host may know the intermediate one
        rig.machine.reconfigure((following,), rig.electorate, rig.now)
        rig.view()
        assert rig.asked[-1].party == following


def test_an_arbiter_whose_votes_change_is_asked_once_for_both_settings() -> None:
    """Two grants of the same lock would really be one, so releasing the first would also release the second."""
    rig = ArbitrationRig(LOCK)
    heavy = msgspec.structs.replace(LOCK, votes=2)
    following = Electorate(votes=rig.electorate.votes, arbiter_votes=2, former=rig.electorate)
    coming = msgspec.structs.replace(heavy, name=f"lock{COMING}")
    rig.machine.reconfigure(
        (LOCK,), following, rig.now, leaving_arbiters=frozenset({"lock"}), incoming_arbiters=(coming,)
    )
    rig.view()
    rig.answer(Verdict.GRANTED, token=4)
    assert rig.operations() == [Operation.ACQUIRE]
    arbitration_status = rig.machine.status(rig.now)
    assert (
        arbitration_status.granted_votes - arbitration_status.leaving_votes,
        arbitration_status.granted_votes - arbitration_status.incoming_votes,
    ) == (2, 1)
    rig.machine.reconfigure((heavy,), msgspec.structs.replace(following, former=None), rig.now)
    assert rig.granted == 2, "the grant counts on"


def changing(one: ArbitrationRig, following: Arbiter) -> Electorate:
    """Apply the first step of the change from the current arbiter to `following`, as every member does. Return the
    electorate after the second step.
    """
    agreed = AgreedSettings(
        cluster="c", nodes=(), links=(), engine="heartbeat", token_ms=1000, quorum=Quorum(), arbiters=(LOCK,)
    )
    step = agreement.begin_change(agreed, msgspec.structs.replace(agreed, arbiters=(following,)))
    after = Electorate(votes=one.electorate.votes, arbiter_votes=following.quorum_votes)
    both = msgspec.structs.replace(after, former=one.electorate)
    one.machine.reconfigure(
        agreement.arbiters_to_ask(step),
        both,
        one.now,
        agreement.leaving_arbiters(step),
        agreement.incoming_arbiters(step),
    )
    return after


@pytest.mark.parametrize("name", ["lock", "other"])
def test_members_of_the_previous_release_also_learn_of_the_grant_for_the_next_settings(name: str) -> None:
    """They count the arbiter under two names while its votes are being changed."""
    rig = ArbitrationRig(LOCK)
    changing(rig, Arbiter(name=name, kind="lock", votes=2))
    rig.view()
    rig.answer(Verdict.GRANTED, token=4)
    assert [(word.arbiter, word.verdict) for word in rig.logged] == [
        (f"{name}{COMING}", "granted"),
        ("lock", "granted"),
    ]
    assert rig.logged[0] == msgspec.structs.replace(rig.logged[1], arbiter=f"{name}{COMING}")


def test_a_grant_with_two_names_is_not_withdrawn_but_expires() -> None:
    """One of the two withdrawals could be lost, and a member would then count the grant while another partition holds
    it.
    """
    rig = ArbitrationRig(LOCK, votes={"n1": 2, "n2": 2})
    changing(rig, Arbiter(name="lock", kind="lock", votes=2))
    rig.view(votes=2)
    rig.answer(Verdict.GRANTED, token=4)
    rig.facts(alone=False, votes=4)
    rig.wait(LOCK.grant_validity_ms - 100)
    assert rig.operations() == [Operation.ACQUIRE] and rig.granted
    rig.wait(1_000)
    assert rig.operations() == [Operation.ACQUIRE, Operation.RELEASE] and not rig.granted
    assert all(word.verdict == "granted" for word in rig.logged)


@pytest.mark.parametrize("votes", [1, 2])
def test_a_grant_stays_valid_when_its_arbiter_is_renamed(votes: int) -> None:
    rig = ArbitrationRig(LOCK)
    following = Arbiter(name="other", kind="lock", votes=votes)
    after = changing(rig, following)
    rig.view()
    rig.answer(Verdict.GRANTED, token=4)
    rig.machine.reconfigure((following,), after, rig.now)
    assert rig.granted == votes
    rig.wait(2_000)
    assert (rig.asked[-1].arbiter, rig.asked[-1].operation, rig.asked[-1].token) == ("other", Operation.RENEW, 4)


def test_renamed_arbiters_keep_their_own_grants() -> None:
    first, second = (Arbiter(name=name, kind="lock", options={"url": f"https://{name}"}) for name in ("a", "b"))
    rig = ArbitrationRig(first, second, votes={"n1": 1, "n2": 1, "n3": 1})
    rig.view()
    rig.answer(Verdict.GRANTED, next(question for question in rig.asked if question.arbiter == "a"), token=4)
    swapped = (msgspec.structs.replace(second, name="a"), msgspec.structs.replace(first, name="b"))
    rig.machine.reconfigure(swapped, rig.electorate, rig.now)
    assert [(line.arbiter.name, line.token) for line in rig.machine.states] == [("a", 0), ("b", 4)]
