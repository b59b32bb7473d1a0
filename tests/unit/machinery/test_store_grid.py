"""Test the table and the verdict of `make grid ONLY=store`."""

from __future__ import annotations

import itertools
from typing import Any, get_args

import pytest

from quorate.model.words.english.store import SENTENCES
from tests.machines.grids.verdict import judge
from tests.machines.store_grid.cells import CELLS, PEER_CELLS, Fault, Protection
from tests.machines.store_grid.faults import FAULTS
from tests.machines.store_grid.grid import GRID
from tests.machines.store_grid.verdict import (
    Outcome,
    choose_command,
    find_commands,
    list_failures,
    list_prices,
)

CONFIRM = "stonith_admin --confirm n2"
WAITING: dict[str, Any] = {"commits_wait": True, "store_waits": True, "advice": (CONFIRM,), "has_advice_helped": True}


def test_power_fencing_and_etcd_meet_each_fault_on_each_side_in_each_mode() -> None:
    faults = set(get_args(Fault)) - {"switchover"}
    for words in itertools.product(faults, ("primary", "standby"), ("sync", "async")):
        assert CELLS[".".join(("bmc", *words))].peer.name in PEER_CELLS
    assert set(FAULTS) == set(get_args(Fault))


def test_each_protection_meets_the_loss_of_each_node() -> None:
    meetings = {(cell.protection, cell.fault, cell.side) for cell in CELLS.values()}
    assert meetings >= set(itertools.product(get_args(Protection), ("power", "networks"), ("primary", "standby")))


def test_a_pattern_chooses_the_cells_that_have_all_its_words() -> None:
    assert [name for name, cell in CELLS.items() if cell.matches("mixed.switchover")] == [
        "bmc.switchover.primary.sync.old-primary",
        "bmc.switchover.primary.sync.old-standby",
    ]


@pytest.mark.parametrize(
    ("name", "seen", "failures", "prices"),
    [
        ("bmc.power.standby.sync", {}, [], []),
        ("bmc.stop.primary.sync", {"doubled_claims": ("block-n1",)}, ["two-holders"], []),
        ("bmc.networks.primary.async", {"doubled_commits": 1}, ["two-primaries"], []),
        ("bmc.power.primary.async", {"lost_keys": 1}, ["lost-keys"], []),
        ("bmc.power.primary.sync", {"lost_commits": 1}, ["lost-commits"], []),
        ("bmc.power.primary.async", {"lost_commits": 1}, [], []),
        ("bmc.power.primary.sync", {"has_recovered": False}, ["no-recovery"], []),
        ("bmc.full.standby.sync", {"demoted_s": 0.0}, ["healthy-primary-demoted"], []),
        ("bmc.full.primary.sync", {"demoted_s": 9.0}, [], ["demoted-with-its-store"]),
        ("bmc.blackout.standby.sync", WAITING, [], ["commits-wait-for-operator", "store-waits-for-operator"]),
        ("bmc.hang.standby.sync", {**WAITING, "commits_wait": False}, ["stays-hung"], ["store-waits-for-operator"]),
        ("bmc.frozen.standby.sync", {"store_waits": True}, ["no-advice"], ["store-waits-for-operator"]),
        ("bmc.blackout.standby.sync", {"has_advice_helped": False}, ["advice-fails"], []),
    ],
)
def test_the_verdict_beside_an_etcd_that_has_no_trouble(
    name: str, seen: dict[str, Any], failures: list[str], prices: list[str]
) -> None:
    arguments = (CELLS[name], Outcome(**seen), Outcome())
    assert (list_failures(*arguments), list_prices(*arguments)) == (failures, prices)


def test_etcd_excuses_a_demotion_and_a_wait_but_no_loss() -> None:
    cell, both = CELLS["bmc.full.standby.sync"], Outcome(demoted_s=9, commits_wait=True, lost_commits=1)
    assert (list_failures(cell, both, both), list_prices(cell, both, both)) == (["lost-commits"], [])


def test_a_cell_without_both_outcomes_fails() -> None:
    cell = CELLS["bmc.power.standby.sync"]
    assert list_failures(cell, None, Outcome()) == ["not-run"]
    assert list_failures(cell, Outcome(lost_keys=1), None) == ["lost-keys", "etcd-not-run"]


def test_the_operator_finds_the_command_in_a_wrapped_status() -> None:
    status = SENTENCES["left-silently"].format(node="n2").replace(" ", "\n  ")
    assert find_commands(f"{status}\nSee `crm status` and `quorate store status`") == (CONFIRM,)


def test_the_operator_confirms_only_a_node_that_is_off() -> None:
    commands = ("quorate store accept-loss n2", CONFIRM)
    assert [choose_command(commands, off) for off in ([], ["n1"], ["n2"])] == [None, None, CONFIRM]


def test_the_table_shows_prices_and_failures() -> None:
    waits, missing = CELLS["bmc.blackout.standby.sync"], CELLS["bmc.hang.primary.sync"]
    table = judge(GRID, [waits, missing], {waits.name: Outcome(**WAITING)}, {waits.peer.name: Outcome()}).text
    _, first, second, total = table.splitlines()
    assert f"names {CONFIRM}, which helps  PRICE: commits-wait-for-operator" in first
    assert second.endswith("FAILED: not-run")
    assert total == "1 of 2 cells have failed, and 1 have a price."
