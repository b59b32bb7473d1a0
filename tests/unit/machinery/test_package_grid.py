"""The table and the judge of the package grid."""

from __future__ import annotations

import subprocess
from itertools import product

import pytest

from tests.machines.grids.verdict import judge
from tests.machines.package_grid.cells import CELLS, CHANGES
from tests.machines.package_grid.clients import has_two_owners, longest_outage
from tests.machines.package_grid.grid import GRID
from tests.machines.package_grid.verdict import Outcome, list_failures


def outcome(outage_s: float = 0, **faults: list[str]) -> Outcome:
    return Outcome(faults=faults, outages_s={"nginx": outage_s})


def samples(*owners: str) -> list[tuple[float, frozenset[str]]]:
    return [(float(second), frozenset(nodes.split())) for second, nodes in enumerate(owners)]


def test_every_change_is_played_and_every_state_meets_every_role_and_engine() -> None:
    cells = CELLS.values()
    assert {cell.change_name for cell in cells} == set(CHANGES)
    states = ("active", "standby", "maintenance")
    assert {(cell.state, cell.role) for cell in cells} == set(product(states, ("dc", "member")))
    assert {(cell.state, cell.engine) for cell in cells} == set(product(states, ("heartbeat", "corosync")))


@pytest.mark.parametrize("engine", ["heartbeat", "corosync"])
def test_the_name_of_an_engine_selects_only_its_cells(engine: str) -> None:
    assert {cell.engine for cell in CELLS.values() if cell.matches(engine)} == {engine}


def test_the_quick_cells_share_a_site() -> None:
    assert {cell.engine for cell in CELLS.values() if cell.matches("quick")} == {"heartbeat"}


def test_the_scripts_are_valid_shell() -> None:
    scripts = [script for change in CHANGES.values() for script in (change.script, change.second_script, change.undo)]
    subprocess.run(["bash", "-n"], input="\n".join(scripts), text=True, check=True)


@pytest.mark.parametrize(
    ("owners", "seconds"),
    [(("c1", "c1"), 0), (("c1", "", "c2"), 1), (("", "c1", "", "", "c1"), 2), (("c1", "", "", "", ""), 3)],
)
def test_an_outage_lasts_until_a_node_serves_or_the_samples_end(owners: tuple[str, ...], seconds: float) -> None:
    assert longest_outage(samples(*owners)) == seconds


def test_a_move_within_one_sample_is_no_second_owner() -> None:
    assert not has_two_owners(samples("c1", "c1 c2", "c2"))
    assert has_two_owners(samples("c1", "c1 c2", "c1 c2", "c1"))


def test_a_fault_fails_unless_pacemaker_has_it_for_the_same_service() -> None:
    moved = outcome(nginx=["moved"])
    assert list_failures(moved, outcome()) == list_failures(moved, outcome(address=["moved"])) == ["nginx:moved"]
    assert list_failures(moved, moved) == list_failures(outcome(), moved) == []


@pytest.mark.parametrize("fault", ["fenced", "down", "unmonitored"])
def test_pacemaker_excuses_no_serious_fault(fault: str) -> None:
    assert list_failures(outcome(node=[fault]), outcome(node=[fault])) == [f"node:{fault}"]


@pytest.mark.parametrize(("ours", "theirs", "fails"), [(4, 0, False), (6, 0, True), (19, 10, False), (21, 10, True)])
def test_a_much_longer_outage_fails(ours: float, theirs: float, *, fails: bool) -> None:
    assert list_failures(outcome(ours), outcome(theirs)) == ["nginx:longer-outage"] * fails


def test_a_cell_that_has_not_run_on_both_stacks_fails() -> None:
    first, second, *_ = CELLS.values()
    verdict = judge(
        GRID, [first, second], {first.name: outcome(), second.name: outcome()}, {first.name: outcome()}
    ).text
    assert verdict.count("FAILED: not-run") == 1 and verdict.endswith("1 of 2 cells have failed.")
