"""The verdicts of `make soak ONLY=parity`, its repetitions, and its list of accepted scenarios."""

import pytest

from tests.machines.parity.accepted import ACCEPTED_FILE, Acceptance, parse_acceptances
from tests.machines.parity.campaign import compare, format_result
from tests.machines.parity.language import WRITTEN_FILES, read_scenarios
from tests.machines.parity.outcome import Harm, Outcome
from tests.machines.parity.scenario import ScenarioError
from tests.machines.parity.verdict import Verdict, judge

SCENARIOS = read_scenarios(WRITTEN_FILES)


def outcome(*harms, seconds=0.0):
    return Outcome(
        harms=tuple((harm, "it") for harm in harms), downtime_s=seconds, is_served=Harm.STAYS_DOWN not in harms
    )


def result_of(candidate, peer, *accepted_harms, **options):
    acceptance = Acceptance(frozenset(accepted_harms), "reason") if accepted_harms else None
    return compare(SCENARIOS[0], lambda _, run: candidate[run], lambda _, run: peer[run], acceptance, **options)


@pytest.mark.parametrize(
    ("seconds", "peer_seconds", "verdict"),
    [(1.0, 0, "equal"), (1.1, 0, "worse"), (25, 20, "equal"), (25.1, 20, "worse"), (20, 25, "equal"), (2, 9, "better")],
)
def test_downtime_must_differ_by_a_quarter_and_by_a_second(seconds, peer_seconds, verdict):
    runs = [outcome(seconds=seconds)], [outcome(seconds=peer_seconds)]
    assert judge(*runs)[0] is Verdict(verdict)
    assert judge(*runs, compares_times=False)[0] is Verdict.EQUAL


@pytest.mark.parametrize("harm", [harm for harm in Harm if harm not in (Harm.TWO_OWNERS, Harm.DOWNTIME)])
def test_a_harm_counts_unless_the_peer_suffers_it_as_often(harm):
    assert judge([outcome(harm)], [outcome(harm)])[0] is Verdict.EQUAL
    assert judge([outcome(harm, harm)], [outcome(harm)])[0] is Verdict.WORSE
    assert judge([outcome()], [outcome(harm)])[0] is Verdict.BETTER


def test_no_advantage_makes_up_for_a_harm():
    assert judge([outcome(Harm.RESTART)], [outcome(Harm.NODE_LOST, seconds=60)])[0] is Verdict.WORSE


def test_two_owners_fail_at_once_whatever_the_peer_does():
    result = result_of([outcome(Harm.TWO_OWNERS)], [outcome(Harm.TWO_OWNERS)], Harm.RESTART)
    assert (result.verdict, result.failure) == (Verdict.WORSE, "not accepted: two-owners")


def test_repetitions_remove_a_slow_run_but_never_a_harm():
    assert result_of([outcome(seconds=5), outcome(), outcome()], [outcome()] * 3).verdict is Verdict.EQUAL
    assert result_of([outcome(seconds=5), outcome(), outcome(seconds=5)], [outcome()] * 3).failure
    assert result_of([outcome(Harm.RESTART), outcome(), outcome()], [outcome()] * 3).failure


def test_one_unlucky_run_of_the_peer_excuses_only_an_occasional_harm():
    peer = [outcome(), outcome(Harm.RESTART), outcome()]
    assert not result_of([outcome(Harm.RESTART), outcome(), outcome()], peer).failure
    assert result_of([outcome(Harm.RESTART)] * 3, peer).failure


def test_an_entry_accepts_only_its_own_harms():
    accepted = result_of([outcome(Harm.RESTART)], [outcome()], Harm.RESTART)
    assert (accepted.verdict, accepted.failure) == (Verdict.WORSE, "")
    assert "(accepted)" in format_result(accepted)
    assert "node-lost" in result_of([outcome(Harm.RESTART, Harm.NODE_LOST)] * 3, [outcome()] * 3, Harm.RESTART).failure


def test_an_entry_that_no_longer_fails_must_go():
    runs = [outcome()] * 3
    assert "remove it" in result_of(runs, runs, Harm.DOWNTIME).failure
    assert "remove it" in result_of(runs, runs, Harm.RESTART, compares_times=False).failure
    assert not result_of(runs, runs, Harm.DOWNTIME, compares_times=False).failure


def test_a_scenario_that_cannot_run_is_an_error_even_if_it_is_accepted():
    def refuse(*_):
        raise ScenarioError("no loop device")

    result = compare(SCENARIOS[0], lambda *_: outcome(), refuse, Acceptance(frozenset(Harm), "reason"))
    assert result.verdict is Verdict.ERROR
    assert "FAILED: no loop device" in format_result(result)


def test_the_list_names_written_scenarios_and_no_plain_one():
    acceptances = parse_acceptances(ACCEPTED_FILE.read_text(), [scenario.name for scenario in SCENARIOS])
    assert [name for name in acceptances if name.startswith("plain-")] == []


@pytest.mark.parametrize("line", ["b restart", "c restart why", "a restart why", "b two-owners why", "b slow why"])
def test_a_bad_entry_is_refused_with_its_line(line):
    with pytest.raises(ScenarioError, match="accepted.txt:2: "):
        parse_acceptances(f"a restart why\n{line}", ["a", "b"])
