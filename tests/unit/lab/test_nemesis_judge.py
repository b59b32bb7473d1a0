"""The judge of `make soak ONLY=nemesis` finds each kind of violation, and nothing in a correct episode. Times are seconds."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import pytest

from tests.machines.nemesis.cluster import SharedFile
from tests.machines.nemesis.judge import SECOND, Answer, Evidence, Pause, Promise, Rule, Shot, Write, judge

REPAIRED, ENDED = 40, 60
Span = tuple[str, float, float]  # a node, with the start and end time of its writes


def ns(seconds: float) -> int:
    return round(seconds * SECOND)


def writes_of(*spans: Span) -> list[Write]:
    writes = [
        Write(node, ns(began), at) for node, began, ended in spans for at in range(ns(began), ns(ended) + 1, ns(0.05))
    ]
    return sorted(writes, key=lambda write: write.at)


def broken_rules(
    writes: Sequence[Write],
    promise: Promise = Promise(),
    *,
    served: Sequence[Write] | None = None,
    shots: Sequence[Shot] = (),
    pauses: Sequence[Pause] = (),
) -> list[Rule]:
    """Judge an episode. Without `served`, the client gets an answer at each write."""
    answers = [Answer(write.node, write.at) for write in (writes if served is None else served)]
    evidence = Evidence(
        began=0, repaired=ns(REPAIRED), ended=ns(ENDED), writes=writes, answers=answers, shots=shots, pauses=pauses
    )
    return [violation.rule for violation in judge(evidence, promise)]


def woken(at: float, until: float) -> list[Write]:
    """Return the writes of n1, which is paused from second 5 until `at`, and of n2, which takes over at second 15."""
    old = [write for write in writes_of(("n1", 0, until)) if not ns(5) < write.at < ns(at)]
    return sorted([*old, *writes_of(("n2", 15, ENDED))], key=lambda write: write.at)


def test_a_failover_and_a_failback_are_correct() -> None:
    writes = writes_of(("n1", 0, 5), ("n2", 15, 30), ("n1", 30.01, ENDED))
    assert broken_rules(writes, Promise(outage_s=12, has_one_loser=True), shots=[Shot("n1", ns(5), "n2")]) == []


@pytest.mark.parametrize(
    "spans",
    [
        [("n1", 0, 15.05), ("n2", 15.01, ENDED)],
        [("n1", 0, ENDED), ("n2", 15, ENDED)],
        [("n1", 0, ENDED), ("n2", 15.01, 15.01)],
        [("n1", 0, 5), ("n2", 10, 21), ("n3", 20, ENDED)],
    ],
    ids=["one late line", "for good", "one line of the second", "at the second failover"],
)
def test_interleaved_lines_are_two_writers(spans: list[Span]) -> None:
    assert broken_rules(writes_of(*spans)) == [Rule.TWO_WRITERS]


def test_the_order_of_the_lines_counts_and_not_their_times() -> None:
    writes = writes_of(("n1", 0, 5), ("n2", 15, ENDED))
    assert broken_rules([*writes, Write("n1", 0, ns(5.05))]) == [Rule.TWO_WRITERS]


def test_a_paused_node_may_write_for_a_moment_when_it_wakes() -> None:
    assert broken_rules(woken(20, until=20.5), pauses=[Pause("n1", ns(5), ns(20))]) == []


@pytest.mark.parametrize(
    ("until", "pause"),
    [(22, Pause("n1", ns(5), ns(20))), (20.5, Pause("n3", ns(5), ns(20))), (20.5, Pause("n1", ns(16), ns(20)))],
    ids=["it writes too long", "another node was paused", "the overlap began before the pause"],
)
def test_a_pause_excuses_nothing_else(until: float, pause: Pause) -> None:
    assert broken_rules(woken(20, until), pauses=[pause]) == [Rule.TWO_WRITERS]


@pytest.mark.parametrize(("until", "expected"), [(20.5, []), (22, [Rule.TWO_WRITERS])])
def test_a_pause_before_the_first_write_of_an_episode_is_judged_like_any_other(
    tmp_path: Path, until: float, expected: list[Rule]
) -> None:
    path = tmp_path / "shared-file"
    shared_file = SharedFile(path)
    for episode_end in (5, ENDED):
        writes = [write for write in woken(20, until) if write.at <= ns(episode_end)]
        path.write_text("".join(f"{write.node} {write.started} {write.at}\n" for write in writes))
        episode = shared_file.read_episode()
    assert broken_rules(episode, pauses=[Pause("n1", ns(5.01), ns(20))]) == expected


@pytest.mark.parametrize(
    ("by", "rule"), [("n2", Rule.WRONG_NODE_FENCED), ("watchdog", Rule.INTERRUPTED), ("n1", Rule.INTERRUPTED)]
)
def test_a_spared_node_must_not_be_shot(by: str, rule: Rule) -> None:
    writes, shots = writes_of(("n1", 0, 5), ("n2", 6, ENDED)), [Shot("n1", ns(5), by)]
    assert broken_rules(writes, Promise(spared="n1"), shots=shots) == [rule]
    assert broken_rules(writes, shots=shots) == []


def test_the_peer_of_a_spared_node_may_be_shot() -> None:
    assert broken_rules(writes_of(("n1", 0, ENDED)), Promise(spared="n1"), shots=[Shot("n2", ns(5), "n1")]) == []


@pytest.mark.parametrize("successor", [("n1", 8, ENDED), ("n2", 5.1, ENDED)])
def test_a_spared_node_must_keep_the_service(successor: Span) -> None:
    assert broken_rules(writes_of(("n1", 0, 5), successor), Promise(spared="n1")) == [Rule.INTERRUPTED]


@pytest.mark.parametrize(("back_at", "rules"), [(17, []), (17.1, [Rule.LATE]), (REPAIRED + 1, [Rule.LATE])])
def test_the_service_must_be_back_in_the_promised_time(back_at: float, rules: list[Rule]) -> None:
    assert broken_rules(writes_of(("n1", 0, 5), ("n2", back_at, ENDED)), Promise(outage_s=12)) == rules


def test_a_service_that_the_client_does_not_reach_is_not_back() -> None:
    writes = writes_of(("n1", 0, 5), ("n2", 6, ENDED))
    assert broken_rules(writes, Promise(outage_s=12), served=writes_of(("n1", 0, 5))) == [Rule.LATE, Rule.NOT_RECOVERED]


def test_an_episode_without_any_record_fails() -> None:
    assert broken_rules([]) == [Rule.NOT_RECOVERED]


def test_a_service_that_stops_again_after_the_repair_has_not_recovered() -> None:
    assert broken_rules(writes_of(("n1", 0, 5), ("n2", REPAIRED + 1, REPAIRED + 5))) == [Rule.NOT_RECOVERED]


@pytest.mark.parametrize(
    ("second", "rules"), [(Shot("n1", ns(30), "n2"), [Rule.FENCING_LOOP]), (Shot("n2", ns(30), "n1"), [])]
)
def test_the_loser_must_not_fence_the_winner(second: Shot, rules: list[Rule]) -> None:
    shots = [Shot("n2", ns(5), "n1"), second]
    assert broken_rules(writes_of(("n1", 0, 30), ("n2", 31, ENDED)), Promise(has_one_loser=True), shots=shots) == rules


def test_only_times_are_deadlines() -> None:
    assert {rule for rule in Rule if rule.is_deadline} == {Rule.LATE, Rule.INTERRUPTED}


@pytest.mark.parametrize(
    ("answers", "holders", "expected"),
    [
        ([("n2", 5), ("n1", ENDED)], ["n1"], []),
        ([("n1", 5), ("n2", ENDED)], ["n2"], [Rule.ADDRESS_STUCK]),
        ([("n2", 5), ("n1", ENDED)], ["n1", "n2"], [Rule.ADDRESS_NOT_RECOVERED]),
        ([("n2", 5), ("n1", ENDED)], [], [Rule.ADDRESS_NOT_RECOVERED]),
        ([("n2", 5)], ["n2"], [Rule.ADDRESS_NOT_RECOVERED]),
    ],
)
def test_a_harmless_address_must_move_and_end_with_one_holder_that_answers(
    answers: list[tuple[str, float]], holders: list[str], expected: list[Rule]
) -> None:
    evidence = Evidence(
        began=0,
        repaired=ns(REPAIRED),
        ended=ns(ENDED),
        writes=(),
        answers=[Answer("n1", ns(ENDED))],
        address_answers=[Answer(node, ns(at)) for node, at in answers],
        address_holders=holders,
    )
    assert [violation.rule for violation in judge(evidence, Promise(address_servers=("n2",)))] == expected
