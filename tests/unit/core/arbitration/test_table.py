"""Checks every row of the decision table for two nodes, with each arbiter giving them the same or different answers."""

from __future__ import annotations

import itertools
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner

from quorate.cli.arbiters import arbiters as command
from quorate.cli.arbiters import format_table
from quorate.core.arbitration.table import (
    VERDICTS,
    PartitionDecision,
    answering_arbiters,
    decide_for_partition,
    decision_table,
)
from quorate.core.quorum.rights import POLICIES, Electorate
from quorate.model.arbiters import Arbiter, Nature

LOCK = Arbiter(name="lock", kind="lock")
DISK = Arbiter(name="disk", kind="disk")
WITNESS = Arbiter(name="witness", kind="witness")
GATE = Arbiter(name="gate", kind="reference", options={"addresses": "10.0.0.1"})
HEALTH = Arbiter(name="health", kind="command", options={"path": "/bin/true"})
DELAY = Arbiter(name="delay", kind="delay")
VOTING = [
    (LOCK,),
    (DISK,),
    (WITNESS,),
    (LOCK, GATE),
    (DISK, HEALTH, DELAY),
    (LOCK, DISK, WITNESS),
    (LOCK, GATE, HEALTH),
]
NODES = {"n1": 2, "n2": 2}  # two votes each, so that up to three arbiters have fewer than the nodes


def electorate(arbiters: tuple[Arbiter, ...], votes: dict[str, int] | None = None, **more: object) -> Electorate:
    return Electorate(votes=votes or NODES, arbiter_votes=sum(a.quorum_votes for a in arbiters), **more)  # type: ignore[arg-type]


def both_sides(arbiters: tuple[Arbiter, ...], policy: str) -> Iterator[tuple[PartitionDecision, PartitionDecision]]:
    """Yield the decisions of both isolated nodes for all combinations of verdicts and grace periods. A voting arbiter
    grants to at most one node.
    """
    voters = electorate(arbiters)
    asked = answering_arbiters(arbiters)
    words = list(itertools.product(*(VERDICTS[arbiter.nature] for arbiter in asked)))
    rows = {
        node: {
            (verdicts, thinking): decide_for_partition(
                voters, arbiters, (node,), verdicts, policy=policy, in_grace=thinking
            )
            for verdicts in words
            for thinking in (True, False)
        }
        for node in NODES
    }
    votes = [arbiter.nature is Nature.VOTE for arbiter in asked]
    for mine, other in itertools.product(words, repeat=2):
        if any(vote and a == b == "granted" for vote, a, b in zip(votes, mine, other, strict=True)):
            continue
        for one, two in itertools.product((True, False), repeat=2):
            yield rows["n1"][mine, one], rows["n2"][other, two]


@pytest.mark.parametrize("arbiters", VOTING, ids=lambda each: "+".join(a.name for a in each))
@pytest.mark.parametrize("policy", POLICIES)
def test_two_nodes_never_fence_each_other_and_never_both_take_over(arbiters: tuple[Arbiter, ...], policy: str) -> None:
    rows = 0
    for first, other in both_sides(arbiters, policy):
        rows += 1
        assert not (first.rights_while_lost.may_fence and other.rights_while_lost.may_fence), (first, other)
        assert not (first.rights_while_lost.may_write and other.rights_while_lost.may_write), (first, other)
        assert not (first.rights_after_fencing.may_take_over and other.rights_after_fencing.may_take_over), (
            first,
            other,
        )
        assert not first.rights_while_lost.may_take_over and not other.rights_while_lost.may_take_over, (
            "the other is not settled"
        )
    assert rows > 10


@pytest.mark.parametrize("arbiters", VOTING, ids=lambda each: "+".join(a.name for a in each))
def test_in_the_end_at_most_one_partition_keeps_its_services(arbiters: tuple[Arbiter, ...]) -> None:
    """This holds with the policy `stop`, once the grace periods of both nodes are over."""
    for first, other in both_sides(arbiters, "stop"):
        if not first.in_grace and not other.in_grace:
            assert not (first.rights_while_lost.may_keep_services and other.rights_while_lost.may_keep_services), (
                first,
                other,
            )


@pytest.mark.parametrize("arbiters", [(GATE,), (LOCK, GATE), (GATE, HEALTH)], ids=lambda e: "+".join(a.name for a in e))
@pytest.mark.parametrize("policy", POLICIES)
@pytest.mark.parametrize("two_node", [True, False])
def test_an_objection_removes_all_rights_and_consent_gives_none(
    arbiters: tuple[Arbiter, ...], policy: str, two_node: bool
) -> None:
    votes = any(arbiter.nature is Nature.VOTE for arbiter in arbiters)
    voters = electorate(arbiters, two_node=two_node and not votes)
    without = [arbiter for arbiter in arbiters if arbiter.nature is Nature.VOTE]
    for words in itertools.product(*(VERDICTS[arbiter.nature] for arbiter in answering_arbiters(arbiters))):
        row = decide_for_partition(voters, arbiters, ("n1",), words, policy=policy)
        granted = row.rights_while_lost
        vetoes = [word for arbiter, word in zip(arbiters, words, strict=True) if arbiter.nature is Nature.VETO]
        if set(vetoes) != {"clear"}:
            assert not (
                granted.may_keep_services
                or granted.may_fence
                or granted.may_write
                or granted.may_take_over
                or granted.quorate
            )
        else:
            votes_only = [w for a, w in zip(arbiters, words, strict=True) if a.nature is Nature.VOTE]
            bare = decide_for_partition(voters, without, ("n1",), votes_only, policy=policy).rights_while_lost
            assert (bare.may_keep_services, bare.may_fence, bare.may_write) == (
                granted.may_keep_services,
                granted.may_fence,
                granted.may_write,
            )


def test_an_objection_changes_nothing_while_all_nodes_are_online() -> None:
    voters = electorate((GATE,))
    for word in VERDICTS[Nature.VETO]:
        granted = decide_for_partition(voters, (GATE,), ("n1", "n2"), (word,)).rights_while_lost
        assert granted.may_keep_services and granted.may_fence and granted.may_write and granted.may_take_over


def test_an_arbiter_that_is_down_is_harmless_while_both_nodes_are_online_but_prevents_failover() -> None:
    voters = electorate((LOCK,))
    assert decide_for_partition(voters, (LOCK,), ("n1", "n2"), ("silent",)).rights_while_lost.may_take_over
    alone = decide_for_partition(voters, (LOCK,), ("n1",), ("silent",))
    assert not (
        alone.rights_while_lost.may_keep_services
        or alone.rights_while_lost.may_fence
        or alone.rights_after_fencing.may_take_over
    )


def test_the_grace_period_gives_only_the_right_to_keep_services() -> None:
    for arbiters in VOTING:
        for row in decision_table(electorate(arbiters), arbiters):
            if row.rights_while_lost.is_decision_pending:
                assert row.in_grace and row.rights_while_lost.may_keep_services
                assert not (
                    row.rights_while_lost.may_fence
                    or row.rights_while_lost.may_write
                    or row.rights_while_lost.may_take_over
                )


@pytest.mark.parametrize("size", [2, 4])
def test_a_tie_is_broken_in_favour_of_one_partition(size: int) -> None:
    names = [f"n{i}" for i in range(1, size + 1)]
    voters = Electorate(votes=dict.fromkeys(names, 1), tie_breakers=tuple(names))
    for partition in itertools.combinations(names, size // 2):
        other = [name for name in names if name not in partition]
        first, two = decide_for_partition(voters, (), partition, ()), decide_for_partition(voters, (), other, ())
        assert first.rights_while_lost.may_fence is ("n1" in partition) and two.rights_while_lost.may_fence is (
            "n1" not in partition
        )


def test_the_action_of_a_partition_is_a_code() -> None:
    outcomes = {
        row.outcome.code
        for policy in POLICIES
        for row in decision_table(electorate((LOCK, GATE)), (LOCK, GATE), policy)
    }
    assert outcomes >= {f"decisions.{name}" for name in ("deliberates", "takes-over", "keeps", "stops")}


def test_the_table_has_every_verdict_of_every_arbiter() -> None:
    text = format_table(electorate((LOCK, GATE, DELAY)), (LOCK, GATE, DELAY))
    for word in ("granted", "refused", "silent", "clear", "objects", "fences, then fails over", "stops its services"):
        assert word in text
    assert "Fencing and what follows wait for delay" in text
    assert len(text.splitlines()) == 2 + 14 + 1


def test_the_table_is_bounded() -> None:
    many = tuple(Arbiter(name=f"a{i}", kind="lock") for i in range(7))
    text = format_table(Electorate(votes={"n1": 9, "n2": 9}, arbiter_votes=7), many)
    assert text.splitlines()[-1] == "... more than 600 rows"


def test_the_command_shows_an_example_where_no_node_is_set_up(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("QUORATE_CONFIG", str(tmp_path / "quorate.toml"))
    done = CliRunner().invoke(command, ["--table"], standalone_mode=False)
    assert done.return_value == 0 and "does not exist yet" in done.output
    assert "members  votes (2 needed)" in done.output
    assert "n1       2                 granted  clear" in done.output
    missing = CliRunner().invoke(command, ["--table", "--config", str(tmp_path / "other.toml")], standalone_mode=False)
    assert missing.return_value == 78  # a file that was named is not replaced by an example
