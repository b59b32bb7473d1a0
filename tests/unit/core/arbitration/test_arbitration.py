"""core/arbitration by events and effects, one machine: who is asked when, how long an answer counts, what is postponed."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration.machine import Arbitration, ArbitrationFacts, LostNode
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
    """The arbitration of n1, with a log that delivers at once and arbiters that answer when told."""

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
        """The one timer of the arbitration. All else comes in through methods of its own."""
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
        said = ArbiterAnswer(arbiter=question.arbiter, key=question.key, verdict=verdict, **more)
        self.take(self.machine.on_answer(said, self.now))

    @property
    def granted(self) -> int:
        return self.machine.status(self.now).granted_votes

    def operations(self) -> list[Operation]:
        return [question.operation for question in self.asked]


def test_smart_asks_only_once_a_node_is_lost() -> None:
    one = ArbitrationRig(LOCK)
    one.view(alone=False)
    assert one.operations() == [Operation.LOOK] and one.granted == 0
    one.answer(Verdict.FREE)
    one.view()
    assert one.operations() == [Operation.LOOK, Operation.ACQUIRE]
    question = one.asked[-1]
    assert (question.holder, question.epoch, question.lineage, question.members) == ("n1", 6 + 1, 3, ("n1",))
    one.answer(Verdict.GRANTED, token=4)
    assert one.granted == 1


def test_hold_asks_while_all_are_here_and_renews() -> None:
    one = ArbitrationRig(Arbiter(name="lock", kind="lock", always_holds_grant=True))
    one.view(alone=False)
    assert one.operations() == [Operation.ACQUIRE]
    one.answer(Verdict.GRANTED, token=9)
    one.wait(2_000)
    assert one.operations() == [Operation.ACQUIRE, Operation.RENEW]
    assert one.asked[-1].token == 9


def test_the_dc_asks_for_votes_and_every_member_what_may_object() -> None:
    one = ArbitrationRig(LOCK, GATE)
    one.view(dc=False)
    one.wait(60_000)
    assert {question.arbiter for question in one.asked} == {"gate"}


def test_who_cannot_get_a_majority_takes_nobodys_grant() -> None:
    one = ArbitrationRig(LOCK, votes={"n1": 1, "n2": 1, "n3": 1, "n4": 1})
    one.view(votes=1)
    assert Operation.ACQUIRE not in one.operations()
    one.view(votes=2)
    assert one.operations()[-1] is Operation.ACQUIRE


def test_of_two_sides_the_one_that_serves_asks_first() -> None:
    one = ArbitrationRig(LOCK, GATE)
    one.take(one.machine.on_view_changed(one.now))
    one.facts(leads=False)
    one.wait(499)
    assert {question.arbiter for question in one.asked} == {"gate"}
    one.wait(1)
    assert one.asked[-1].operation is Operation.ACQUIRE


@pytest.mark.parametrize(
    ("first", "second", "given_back"),
    [
        (Verdict.HELD, Verdict.GRANTED, "second"),
        (Verdict.GRANTED, Verdict.HELD, ""),
        (Verdict.GRANTED, Verdict.SILENT, "lock"),
        (Verdict.SILENT, Verdict.GRANTED, "second"),
    ],
)
def test_of_two_halves_with_one_of_two_arbiters_each_one_gives_way(
    first: Verdict, second: Verdict, given_back: str
) -> None:
    one = ArbitrationRig(LOCK, Arbiter(name="second", kind="lock"), votes={"n1": 1, "n2": 1, "n3": 1, "n4": 1})
    one.view(votes=2)
    verdicts = {"lock": first, "second": second}
    for question in one.asked[:]:
        one.answer(
            verdicts[question.arbiter],
            question,
            token=1,
            holder="n3" if verdicts[question.arbiter] is Verdict.HELD else "",
        )
    one.wait(500)
    released = {question.arbiter for question in one.asked if question.operation is Operation.RELEASE}
    assert released == ({given_back} if given_back else set())


def test_with_a_member_to_lose_the_grant_is_asked_for_before() -> None:
    one = ArbitrationRig(LOCK, votes={"n1": 1, "n2": 1, "n3": 1, "n4": 1})
    one.view(votes=3)
    assert one.operations() == [Operation.ACQUIRE]


def test_a_grant_counts_from_the_asking_less_the_drift() -> None:
    one = ArbitrationRig(LOCK)
    one.view()
    asked_at = one.now
    one.now += 1_500 * MILLISECOND
    one.answer(Verdict.GRANTED, token=1)
    end = asked_at + LOCK.grant_validity_ms * MILLISECOND
    assert one.machine.status(end - 1).granted_votes == 1
    assert one.machine.status(end).granted_votes == 0


def test_a_renewal_that_is_not_answered_ends_the_votes_at_that_instant() -> None:
    one = ArbitrationRig(LOCK)
    one.view()
    one.answer(Verdict.GRANTED, token=1)
    before = one.machine.version
    one.wait(LOCK.grant_validity_ms - 1)
    assert one.granted == 1
    one.wait(2)
    assert one.granted == 0 and one.machine.version > before
    assert any(report.code == "arbiter-silent" for report in one.reports)


def test_an_answer_after_the_lease_is_worth_nothing() -> None:
    one = ArbitrationRig(Arbiter(name="lock", kind="lock", timeout_ms=100, lease_ms=1_000, interval_ms=100))
    one.view()
    one.now += 1_000 * MILLISECOND
    one.answer(Verdict.GRANTED, token=1)
    assert one.granted == 0 and one.logged == []


def test_another_member_counts_less_by_a_token() -> None:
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
    one = ArbitrationRig(LOCK)
    one.view()
    one.answer(Verdict.GRANTED, token=1)
    one.wait(2_000)
    renewal = one.asked[-1]
    one.view()
    assert one.granted == 0 and one.operations()[-1] is Operation.ACQUIRE
    one.answer(Verdict.GRANTED, renewal, token=1)
    assert one.granted == 0


def test_who_acquires_shows_the_token_of_a_lease_that_it_still_has() -> None:
    one = ArbitrationRig(LOCK)
    one.view()
    one.answer(Verdict.GRANTED, token=4)
    one.view()
    assert [question.token for question in one.asked] == [0, 4]
    one.wait(LOCK.grant_validity_ms)
    one.view()
    assert (one.operations()[-1], one.asked[-1].token) == (Operation.ACQUIRE, 0)


@pytest.mark.parametrize("verdict", [Verdict.HELD, Verdict.STALE, Verdict.FREE])
def test_a_renewal_that_is_refused_ends_the_votes_at_once(verdict: Verdict) -> None:
    one = ArbitrationRig(LOCK)
    one.view()
    one.answer(Verdict.GRANTED, token=1)
    one.wait(2_000)
    one.answer(verdict, holder="n2", lineage=9, epoch=9)
    assert one.granted == 0


def test_a_renewal_refused_because_of_this_nodes_own_late_question_costs_nothing() -> None:
    one = ArbitrationRig(LOCK)
    one.view()
    one.answer(Verdict.GRANTED, token=1, holder="n1")
    one.wait(2_000)
    told = len(one.logged)
    one.answer(Verdict.HELD, token=2, holder="n1")
    assert (one.granted, len(one.logged)) == (1, told)
    assert (one.operations()[-1], one.asked[-1].token) == (Operation.RENEW, 2)
    one.answer(Verdict.HELD, token=2, holder="n1")
    assert one.granted == 0, "that is no answer to ask again for"


def test_a_number_that_is_too_low_within_one_lineage_is_raised_once() -> None:
    one = ArbitrationRig(LOCK)
    one.view()
    one.answer(Verdict.STALE, lineage=3, epoch=40)
    assert one.operations() == [Operation.ACQUIRE, Operation.ACQUIRE]
    assert one.asked[-1].epoch == 40
    one.answer(Verdict.STALE, lineage=4, epoch=41)
    assert len(one.asked) == 2, "a newer lineage: somebody has changed the configuration since"


def test_a_grant_that_is_not_needed_any_more_is_withdrawn_and_then_given_back() -> None:
    one = ArbitrationRig(LOCK)
    one.view()
    one.answer(Verdict.GRANTED, token=1)
    one.facts(alone=False)
    one.wait(2_500)
    assert one.granted == 0
    assert one.operations()[-1] is Operation.RELEASE
    one.answer(Verdict.FREE)
    one.wait(2_000)
    assert Operation.RELEASE not in one.operations()[3:]


def test_after_a_release_without_an_answer_nothing_is_acquired_under_the_same_epoch() -> None:
    one = ArbitrationRig(LOCK)
    one.view()
    one.answer(Verdict.GRANTED, token=1)
    one.facts(alone=False)
    one.wait(2_500)
    assert one.operations()[-1] is Operation.RELEASE
    one.wait(4_000)
    one.facts()
    assert one.operations()[-1] is Operation.RELEASE, "the former may still be carried out"
    one.wait(4_000)
    one.view()
    assert one.operations()[-1] is Operation.ACQUIRE, "a newer epoch: the arbiter refuses the former"


def test_who_leaves_gives_back_what_it_holds() -> None:
    one = ArbitrationRig(LOCK)
    one.view()
    one.answer(Verdict.GRANTED, token=7)
    one.take(one.machine.leave(one.now))
    assert one.operations()[-1] is Operation.RELEASE and one.asked[-1].token == 7


@pytest.mark.parametrize(("joining", "gives_back"), [(("n2",), True), ((), False)])
def test_a_member_that_is_still_joining_the_new_view_is_not_lost(joining: tuple[str, ...], gives_back: bool) -> None:
    """Who is lost may count the grant for a while, so it is not given back; who has said hello in this view counts it no more."""
    one = ArbitrationRig(LOCK, votes={"n1": 1, "n2": 1, "n3": 1})
    one.view(alone=False)
    one.answer(Verdict.GRANTED, token=7)
    one.take(one.machine.on_view_changed(one.now))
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
    one.take(one.machine.update_facts(facts, one.now))
    one.take(one.machine.leave(one.now))
    assert (one.operations()[-1] is Operation.RELEASE) is gives_back


def test_the_moment_of_thought_comes_once_for_each_loss_and_is_bounded() -> None:
    one = ArbitrationRig(LOCK)
    one.machine.note_quorum(one.now, quorate=True)
    one.view()
    moment = 2 * LOCK.timeout_ms * MILLISECOND
    began = one.now
    assert one.machine.status(began + moment - 1).is_in_grace_period
    assert not one.machine.status(began + moment).is_in_grace_period
    one.now += SECOND
    one.view()
    one.now += SECOND
    one.view()
    assert not one.machine.status(began + moment).is_in_grace_period, "views in a row do not prolong it"


def test_an_objection_counts_and_silence_when_the_last_word_has_run_out() -> None:
    one = ArbitrationRig(GATE)
    one.machine.note_quorum(one.now, quorate=True)
    one.view()
    assert one.machine.status(one.now).unanswered_vetoers == ("gate",)
    one.answer(Verdict.CLEAR)
    assert one.machine.status(one.now).objections == ()
    one.wait(GATE.grant_validity_ms + 1)
    assert one.machine.status(one.now).objections == ("gate:silent",)
    one.answer(Verdict.OBJECTS, detail="10.0.0.1 does not answer")
    assert one.machine.status(one.now).objections == ("gate:objects",)


def test_without_a_moment_of_thought_who_has_not_been_heard_objects() -> None:
    one = ArbitrationRig(GATE)
    one.view()
    assert one.machine.status(one.now).objections == ("gate:silent",)
    one.answer(Verdict.CLEAR)
    assert one.machine.status(one.now).objections == ()


def test_a_delay_ends_by_time_after_an_alarm() -> None:
    one = ArbitrationRig(DELAY)
    one.view()
    assert one.machine.postponed_nodes(one.now) == ("n2",)
    one.wait(1_000)
    assert one.codes() == ["takeover-postponed"]
    version = one.machine.version
    one.wait(3_999)
    assert one.machine.postponed_nodes(one.now) == ("n2",)
    one.wait(2)
    assert one.machine.postponed_nodes(one.now) == () and one.machine.version > version
    assert one.codes() == ["takeover-postponed", "takeover-decided"]


def test_a_grant_that_was_elsewhere_meanwhile_is_dated_anew() -> None:
    one = ArbitrationRig(LOCK)
    one.view()
    one.answer(Verdict.GRANTED, token=1)
    first = one.machine.granted_at
    one.wait(2_000)
    one.answer(Verdict.GRANTED, token=1)
    assert one.machine.granted_at == first
    one.wait(2_000)
    one.answer(Verdict.HELD, holder="n2")
    one.wait(20_000)
    one.answer(Verdict.GRANTED, token=3)
    assert one.machine.granted_at == one.now


def test_who_becomes_dc_again_asks_people_again_but_not_about_what_they_decided() -> None:
    one = ArbitrationRig(PERSON)

    def asked() -> int:
        return one.codes().count("takeover-postponed")

    one.view()
    one.view(dc=False)
    assert asked() == 1
    one.view()
    assert asked() == 2
    decided = LostNode(name="n2", boot_id="b2", decision="no")
    one.view(dc=False, lost=(decided,))
    one.view(lost=(decided,))
    assert asked() == 2


def test_a_change_of_the_view_does_not_prolong_a_delay() -> None:
    one = ArbitrationRig(DELAY)
    one.view()
    one.wait(4_000)
    one.view()
    one.wait(1_001)
    assert one.machine.postponed_nodes(one.now) == ()


@pytest.mark.parametrize(("word", "postponed"), [("", ("n2",)), ("now", ()), ("no", ("n2",))])
def test_the_operators_word_ends_both_kinds(word: str, postponed: tuple[str, ...]) -> None:
    for arbiter in (DELAY, PERSON):
        one = ArbitrationRig(arbiter)
        one.view(lost=(LostNode(name="n2", boot_id="b2", decision=word),))
        assert one.machine.postponed_nodes(one.now) == postponed
    one.wait(3_600_000)
    assert one.machine.postponed_nodes(one.now) == postponed, "a person is waited for without end"


def test_no_outlasts_the_delay() -> None:
    one = ArbitrationRig(DELAY)
    one.view(lost=(LostNode(name="n2", boot_id="b2", decision="no"),))
    one.wait(10_000_000)
    assert one.machine.postponed_nodes(one.now) == ("n2",)


def test_what_the_log_lost_is_asked_for_again_soon() -> None:
    one = ArbitrationRig(LOCK)
    one.view()
    one.log_works = False
    one.answer(Verdict.GRANTED, token=1)
    one.take(one.machine.on_entry_lost(one.logged[-1], one.now))
    one.log_works = True
    one.wait(300)
    assert len(one.asked) == 2
    one.answer(Verdict.GRANTED, token=1)
    assert one.granted == 1


def test_an_unknown_word_in_the_log_changes_nothing() -> None:
    one = ArbitrationRig(LOCK)
    one.view()
    one.take(
        one.machine.on_entry_applied(
            entries.ArbiterGrant(arbiter="lock", key=1, verdict="perhaps"), one.now, is_from_this_node=False, index=1
        )
    )
    assert one.granted == 0 and one.reports[-1].code == "arbiter-word-unknown"


@pytest.mark.parametrize("token_ms", [100, 1_000, 3_000, 6_000, 30_000])
@pytest.mark.parametrize("drift_ppm", [0, 10_000, 200_000])
def test_a_lease_lasts_for_those_who_count_a_token_less(token_ms: int, drift_ppm: int) -> None:
    lock = Arbiter(name="lock", kind="lock", drift_ppm=drift_ppm)
    asked = msgspec.structs.replace(lock, lease_ms=lock.lease_for_token_timeout(token_ms))
    assert asked.grant_validity_ms - token_ms > lock.interval_ms + 2 * lock.timeout_ms
    assert asked.lease_ms >= lock.lease_ms


def test_only_who_shares_a_grant_needs_a_longer_lease() -> None:
    for votes, is_longer in (({"n1": 1, "n2": 1}, False), ({"n1": 1, "n2": 1, "n3": 1}, True)):
        one = ArbitrationRig(LOCK, votes=votes)
        one.machine.set_token_timeout(6_000)
        one.view(votes=len(votes) - 1)
        assert one.asked[-1].operation is Operation.ACQUIRE
        assert (one.asked[-1].lease_ms > LOCK.lease_ms) is is_longer


def test_a_grant_that_was_asked_for_under_a_shorter_token_is_asked_for_anew() -> None:
    one = ArbitrationRig(LOCK, votes={"n1": 1, "n2": 1, "n3": 1})
    one.view(votes=2)
    one.answer(Verdict.GRANTED, token=4)
    one.wait(2_000)
    assert one.asked[-1].operation is Operation.RENEW and len(one.logged) == 1
    one.machine.set_token_timeout(6_000)
    one.answer(Verdict.GRANTED, token=4)
    assert len(one.logged) == 1 and one.granted == 1
    assert one.asked[-1].operation is Operation.RENEW and one.asked[-1].lease_ms > LOCK.lease_ms
    one.answer(Verdict.GRANTED, token=4)
    assert len(one.logged) == 2


def test_a_question_names_the_service_that_has_an_arbiters_name_now() -> None:
    """The host may still know the former one, and its grant must not count for the new one."""
    one = ArbitrationRig(LOCK)
    one.view()
    assert one.asked[-1].party is None
    moved = msgspec.structs.replace(LOCK, options={"url": "https://new"})
    for following in (moved, LOCK):  # and back: the host may know the one between
        one.machine.reconfigure((following,), one.electorate, one.now)
        one.view()
        assert one.asked[-1].party == following


def test_an_arbiter_that_gets_other_votes_is_asked_once_for_both_settings() -> None:
    """Two grants of one lock would be one: what gives back the first would take away the second."""
    one = ArbitrationRig(LOCK)
    heavy = msgspec.structs.replace(LOCK, votes=2)
    following = Electorate(votes=one.electorate.votes, arbiter_votes=2, former=one.electorate)
    coming = msgspec.structs.replace(heavy, name=f"lock{COMING}")
    one.machine.reconfigure(
        (LOCK,), following, one.now, leaving_arbiters=frozenset({"lock"}), incoming_arbiters=(coming,)
    )
    one.view()
    one.answer(Verdict.GRANTED, token=4)
    assert one.operations() == [Operation.ACQUIRE]
    standing = one.machine.status(one.now)
    assert (standing.granted_votes - standing.leaving_votes, standing.granted_votes - standing.incoming_votes) == (2, 1)
    one.machine.reconfigure((heavy,), msgspec.structs.replace(following, former=None), one.now)
    assert one.granted == 2, "the grant counts on"


def changing(one: ArbitrationRig, following: Arbiter) -> Electorate:
    """The first step from the present arbiter to this one, as every member takes it. Returns who votes after the second."""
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
def test_members_of_the_last_release_hear_of_the_grant_for_the_next_settings_too(name: str) -> None:
    """They count the arbiter under two names while it gets other votes."""
    one = ArbitrationRig(LOCK)
    changing(one, Arbiter(name=name, kind="lock", votes=2))
    one.view()
    one.answer(Verdict.GRANTED, token=4)
    assert [(word.arbiter, word.verdict) for word in one.logged] == [
        (f"{name}{COMING}", "granted"),
        ("lock", "granted"),
    ]
    assert one.logged[0] == msgspec.structs.replace(one.logged[1], arbiter=f"{name}{COMING}")


def test_a_grant_with_two_names_is_not_taken_back_but_runs_out() -> None:
    """One of two words that take it back could be lost, and a member count it while another side has it."""
    one = ArbitrationRig(LOCK, votes={"n1": 2, "n2": 2})
    changing(one, Arbiter(name="lock", kind="lock", votes=2))
    one.view(votes=2)
    one.answer(Verdict.GRANTED, token=4)
    one.facts(alone=False, votes=4)
    one.wait(LOCK.grant_validity_ms - 100)
    assert one.operations() == [Operation.ACQUIRE] and one.granted
    one.wait(1_000)
    assert one.operations() == [Operation.ACQUIRE, Operation.RELEASE] and not one.granted
    assert all(word.verdict == "granted" for word in one.logged)


@pytest.mark.parametrize("votes", [1, 2])
def test_a_grant_counts_on_when_its_arbiter_gets_another_name(votes: int) -> None:
    one = ArbitrationRig(LOCK)
    following = Arbiter(name="other", kind="lock", votes=votes)
    after = changing(one, following)
    one.view()
    one.answer(Verdict.GRANTED, token=4)
    one.machine.reconfigure((following,), after, one.now)
    assert one.granted == votes
    one.wait(2_000)
    assert (one.asked[-1].arbiter, one.asked[-1].operation, one.asked[-1].token) == ("other", Operation.RENEW, 4)


def test_arbiters_that_change_names_keep_their_own_grants() -> None:
    first, second = (Arbiter(name=name, kind="lock", options={"url": f"https://{name}"}) for name in ("a", "b"))
    one = ArbitrationRig(first, second, votes={"n1": 1, "n2": 1, "n3": 1})
    one.view()
    one.answer(Verdict.GRANTED, next(question for question in one.asked if question.arbiter == "a"), token=4)
    swapped = (msgspec.structs.replace(second, name="a"), msgspec.structs.replace(first, name="b"))
    one.machine.reconfigure(swapped, one.electorate, one.now)
    assert [(line.arbiter.name, line.token) for line in one.machine.states] == [("a", 0), ("b", 4)]
