"""Tests for last man standing: every order in which nodes may leave, whichever of them know of the latest changes to
the electorate.
"""

from __future__ import annotations

import itertools

import pytest

from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.last_man import (
    ELECTORATE_SET_ID,
    Voters,
    current_electorate,
    next_voters,
    parse_voters,
    voters_change_entry,
    voters_text,
)
from quorate.core.quorum.rights import Electorate, QuorumFacts, check_quorum
from quorate.core.replication.apply import cib_operation_for
from quorate.core.replication.guard import INTERNAL_CLIENT_NAME, apply_guarded
from quorate.model.cib import Cib, Operation
from quorate.model.ids import SECOND

NAMES = tuple(f"n{i}" for i in range(1, 6))
FIVE = Electorate(votes=dict.fromkeys(NAMES, 1), last_man_standing=True)
WINDOW = 10 * SECOND


def cib_with(voters: Voters | None) -> Cib:
    cib = Cib.empty(feature_set="3.16.1", cluster_name="c")
    if voters is not None:
        assert (
            apply_guarded(
                cib,
                cib_operation_for(
                    voters_change_entry(voters, node="n1", incarnation=1, at=0, client=INTERNAL_CLIENT_NAME)
                ),
            ).rc
            == 0
        )
    return cib


def quorate(voters: Voters | None, members: tuple[str, ...]) -> bool:
    presences = {name: Presence.ONLINE if name in members else Presence.LOST for name in NAMES}
    known = QuorumFacts(presences=presences, has_seen_all_nodes=True, synced=True, writable=True, policy="stop")
    return check_quorum(current_electorate(FIVE, cib_with(voters)), known)[0]


def test_voters_survive_a_round_trip() -> None:
    voters = Voters(version=3, names=("n1", "n2"), former=("n1", "n2", "n3"))
    assert parse_voters(voters_text(cib_with(voters))) == voters
    assert parse_voters("") is None and parse_voters("x n1") is None and parse_voters("3") is None


def test_a_change_has_two_steps() -> None:
    away = {"n4": WINDOW, "n5": WINDOW}
    first = next_voters(FIVE, cib_with(None), ("n1", "n2", "n3"), away, WINDOW)
    assert first == Voters(version=1, names=("n1", "n2", "n3"), former=NAMES)
    second = next_voters(FIVE, cib_with(first), ("n1", "n2", "n3"), away, WINDOW)
    assert second == Voters(version=2, names=("n1", "n2", "n3"))
    assert next_voters(FIVE, cib_with(second), ("n1", "n2", "n3"), away, WINDOW) is None


def test_no_node_leaves_before_the_window_and_a_returning_node_reenters() -> None:
    assert next_voters(FIVE, cib_with(None), ("n1", "n2", "n3"), {"n4": WINDOW - 1, "n5": 0}, WINDOW) is None
    small = Voters(version=2, names=("n1", "n2", "n3"))
    back = next_voters(FIVE, cib_with(small), ("n1", "n2", "n3", "n5"), {"n4": WINDOW}, WINDOW)
    assert back == Voters(version=3, names=("n1", "n2", "n3", "n5"), former=("n1", "n2", "n3"))


def steps(keep: tuple[str, ...], before: tuple[str, ...], number: int) -> list[Voters]:
    return [Voters(version=number, names=keep, former=before), Voters(version=number + 1, names=keep)]


SPLITS = [
    (side, tuple(name for name in NAMES if name not in side))
    for size in range(1, len(NAMES))
    for side in itertools.combinations(NAMES, size)
]


@pytest.mark.parametrize("survivors", list(itertools.combinations(NAMES, 3)))
def test_whoever_knows_of_it_two_sides_never_both_have_quorum(survivors: tuple[str, ...]) -> None:
    """Five voters become three, and three become two.

    The test covers each state of knowledge that the log allows: a step begins only when the previous one was committed
    by a majority of every electorate that counted then. It tries every split of the five into two partitions, each of
    which uses the newest electorate that one of its members knows.
    """
    chain: list[Voters | None] = [None, *steps(survivors, NAMES, 1), *steps(survivors[:2], survivors, 3)]
    has_quorum = {
        (n, partition): quorate_fast(voters, partition) for n, voters in enumerate(chain) for partition, _ in SPLITS
    }
    checked = 0
    for last in range(1, len(chain)):
        holders_of_former = [h for h in subsets(NAMES) if last == 1 or has_committed(chain[last - 1], h)]
        for former, newest in itertools.product(holders_of_former, subsets(NAMES)):
            if not newest <= former and last > 1:
                continue  # a node that has the newest step also has the one before
            knowledge = {
                name: last if name in newest else last - 1 if name in former else max(0, last - 2) for name in NAMES
            }
            for first, other in SPLITS:
                mine, theirs = max(map(knowledge.__getitem__, first)), max(map(knowledge.__getitem__, other))
                checked += 1
                assert not (has_quorum[mine, first] and has_quorum[theirs, other]), (
                    chain[mine],
                    first,
                    chain[theirs],
                    other,
                )
    assert checked > 1000


def subsets(names: tuple[str, ...]) -> list[frozenset[str]]:
    return [frozenset(subset) for size in range(len(names) + 1) for subset in itertools.combinations(names, size)]


def has_committed(voters: Voters | None, holders: frozenset[str]) -> bool:
    return quorate_fast(voters, tuple(sorted(holders)))


def quorate_fast(voters: Voters | None, members: tuple[str, ...]) -> bool:
    names = NAMES if voters is None else voters.names
    enough = sum(name in names for name in members) > len(names) // 2
    if voters is not None and voters.former:
        enough = enough and sum(name in voters.former for name in members) > len(voters.former) // 2
    return enough


def test_the_fast_count_is_the_real_one() -> None:
    for voters in (None, *steps(NAMES[:3], NAMES, 1), *steps(NAMES[:2], NAMES[:3], 3)):
        for members in subsets(NAMES):
            ordered = tuple(sorted(members))
            assert quorate(voters, ordered) is quorate_fast(voters, ordered)


@pytest.mark.parametrize(
    "operation",
    [
        Operation(kind="delete", xpath=f"//cluster_property_set[@id='{ELECTORATE_SET_ID}']"),
        Operation(kind="replace", section="crm_config", xml=b"<crm_config/>"),
        Operation(
            kind="modify",
            section="crm_config",
            xml=f'<crm_config><cluster_property_set id="{ELECTORATE_SET_ID}"><nvpair id="{ELECTORATE_SET_ID}-voters" '
            f'name="{ELECTORATE_SET_ID}" value="9 n5"/>'
            "</cluster_property_set></crm_config>".encode(),
        ),
        Operation(  # a pair of that name elsewhere
            kind="modify",
            section="crm_config",
            xml=f'<crm_config><cluster_property_set id="cib-bootstrap-options"><nvpair id="b-q" name="{ELECTORATE_SET_ID}"/>'
            "</cluster_property_set></crm_config>".encode(),
        ),
        Operation(  # a rule that would make the set conditional
            kind="modify",
            section="crm_config",
            xml=f'<crm_config><cluster_property_set id="{ELECTORATE_SET_ID}"><rule id="r" boolean-op="and"><expression id="e" '
            'attribute="x" operation="defined"/></rule></cluster_property_set></crm_config>'.encode(),
        ),
    ],
)
def test_other_changes_leave_the_electorate_as_it_is(operation: Operation) -> None:
    voters = Voters(version=2, names=("n1", "n2", "n3"))
    cib = cib_with(voters)
    assert apply_guarded(cib, operation).rc == 0
    assert parse_voters(voters_text(cib)) == voters


def test_without_last_man_standing_the_configuration_says_nothing_about_who_votes() -> None:
    plain = Electorate(votes=dict.fromkeys(NAMES, 1))
    assert current_electorate(plain, cib_with(Voters(version=2, names=("n1",)))) is plain
