"""Tests for the watchdog feeder's decisions: what counts as a renewal, when the watchdog is fed, and when a service may
start.
"""

import msgspec
import pytest

from quorate.core.promises.feeding import (
    FeederAction,
    PromiseEnforcer,
    last_renewal_at,
    start_refusal,
    watchdog_timeout_ms,
)
from quorate.model.ids import MILLISECOND, SECOND, ViewId
from quorate.model.self_fencing.promises import NOTHING, FeederTerms, Promise, Renewals, VoteRule

SEVEN = Promise(off_ms=7_000, has_watchdog=True, grace_ms=3_000)
MINUTE = Promise(off_ms=60_000, has_watchdog=True, grace_ms=3_000)
THREE = VoteRule(votes=((1, 1), (2, 1), (3, 1)), needed=2)
FIVE = VoteRule(votes=tuple((node, 1) for node in range(1, 6)), needed=3)


def terms(**changes):
    usual = FeederTerms(
        node_id=1,
        binding_promise=SEVEN,
        requested=SEVEN,
        needs_watchdog=False,
        fresh_ms=2_000,
        is_serving=True,
        rules=(THREE,),
    )
    return msgspec.structs.replace(usual, **changes)


def answers(manager_s=1_000, view=None, **seconds):
    peers = tuple((int(name[1:]), at * SECOND) for name, at in seconds.items())
    return Renewals(view=view, peers=peers, manager_at=manager_s * SECOND)


def enforcer_at(second, given, renewals, reset_ms=5_000, enforcer=None):
    enforcer = enforcer or PromiseEnforcer()
    enforcer.enforce(enforcer.choose_promise(given, renewals, second * SECOND), reset_ms)
    return enforcer


def pair_with_grant(asked_s, holder):
    return VoteRule(votes=((1, 1), (2, 1)), needed=2, grants=((asked_s * SECOND, 1, holder),))


@pytest.mark.parametrize(
    ("rules", "renewals", "second"),
    [
        ((THREE,), answers(n2=90, n3=99), 99),
        ((THREE,), answers(), 0),
        ((FIVE,), answers(n2=99, n3=80, n4=70), 80),
        ((THREE, FIVE), answers(n2=99, n4=70), 70),  # while the settings change, both electorates must answer
        ((THREE,), answers(manager_s=50, n2=99), 53),  # heartbeats do not renew a node whose manager is gone
        ((pair_with_grant(95, holder=1),), answers(n2=60), 95),
        (
            (pair_with_grant(95, holder=2),),
            answers(n2=60),
            60,
        ),  # another node's grant counts only while that node answers
        ((VoteRule(votes=((1, 1), (2, 1)), needed=2, tie_breaker=1),), answers(), 100),
        ((VoteRule(votes=((1, 1), (2, 1)), needed=2, tie_breaker=2),), answers(n2=60), 60),
        ((), answers(n2=99), 0),
    ],
)
def test_a_renewal_is_the_oldest_answer_that_a_majority_needs(rules, renewals, second):
    assert last_renewal_at(terms(rules=rules), renewals, 100 * SECOND) == second * SECOND


def test_the_watchdog_is_fed_only_while_it_would_still_reset_the_node_in_time():
    enforcer = enforcer_at(100, terms(), answers(n2=100))
    verdicts = [enforcer.next_action(ms * MILLISECOND) for ms in (102_000, 102_001, 106_999, 107_000)]
    assert verdicts == [FeederAction.FEED, FeederAction.STARVE, FeederAction.STARVE, FeederAction.SELF_FENCE]


def test_a_late_renewal_or_a_finished_stop_saves_the_node():
    for given, renewals in ((terms(), answers(n2=105)), (terms(is_serving=False), answers(n2=100))):
        enforcer = enforcer_at(106, given, renewals, enforcer=enforcer_at(100, terms(), answers(n2=100)))
        assert enforcer.next_action(106 * SECOND) is FeederAction.FEED


def test_the_next_feeder_keeps_the_deadline():
    former = enforcer_at(100, terms(), answers(n2=100)).state(100 * SECOND)
    assert enforcer_at(104, terms(), answers(), enforcer=PromiseEnforcer(former)).deadline == 107 * SECOND


def test_services_that_are_found_without_a_renewal_get_the_whole_time_to_stop():
    assert enforcer_at(500, terms(services_found_at=500 * SECOND), answers(n2=100)).deadline == 507 * SECOND
    assert enforcer_at(101, terms(services_found_at=101 * SECOND), answers(n2=100)).deadline == 107 * SECOND


def test_a_node_whose_renewal_is_late_does_not_take_on_a_shorter_promise():
    asked = terms(binding_promise=MINUTE, requested=SEVEN)
    assert enforcer_at(110, asked, answers(n2=100)).report.enforced == MINUTE
    assert enforcer_at(101, asked, answers(n2=100)).report.enforced == SEVEN


def test_the_report_says_how_much_of_the_promise_the_watchdog_allows():
    assert enforcer_at(100, terms(), answers(n2=100), reset_ms=30_000).report.enforced.off_ms == 32_000
    assert not enforcer_at(100, terms(), answers(n2=100), reset_ms=0).report.enforced.has_watchdog
    assert (
        enforcer_at(
            100, terms(binding_promise=NOTHING, needs_watchdog=True), answers(n2=100), reset_ms=0
        ).report.enforced
        == NOTHING
    )


@pytest.mark.parametrize(
    ("off_ms", "expiries", "timeout_ms"),
    [(0, 1, 15_000), (7_000, 1, 5_000), (7_999, 1, 5_000), (60_000, 1, 15_000), (22_000, 2, 10_000), (7_000, 2, 5_000)],
)
def test_the_watchdog_gets_the_longest_timeout_that_fits(off_ms, expiries, timeout_ms):
    assert watchdog_timeout_ms(Promise(off_ms=off_ms), terms(), 15_000, expiries) == timeout_ms


def test_a_start_needs_a_living_feeder_that_keeps_the_promise_and_a_fresh_renewal():
    view = ViewId(4, 1)
    given, renewals = terms(view=view), answers(view=view, n2=100)

    def refusal(second, renewals=renewals, checked_s=None, reset_ms=5_000):
        feeder = enforcer_at(100, given, renewals, reset_ms).state((checked_s or second) * SECOND)
        reason = start_refusal(given, renewals, feeder, second * SECOND)
        return reason and reason.code

    assert refusal(102) is None
    assert refusal(103) == "promise.not-renewed"
    assert refusal(101, checked_s=97) == "promise.no-feeder"
    assert refusal(101, reset_ms=0) == refusal(101, reset_ms=30_000) == "promise.not-armed"
    assert refusal(101, answers(view=ViewId(5, 1), n2=100)) == "promise.view-over"
    assert start_refusal(terms(binding_promise=NOTHING), answers(), None, 500 * SECOND) is None
