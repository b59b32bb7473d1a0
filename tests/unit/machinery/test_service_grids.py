"""Tests for the tables and the judge of the remote grid and the clock grid."""

from __future__ import annotations

import pytest

from tests.machines.grids.verdict import judge
from tests.machines.nemesis.judge import SECOND, Write
from tests.machines.parity.outcome import Outcome
from tests.machines.service_grids import clock_cells, remote_cells
from tests.machines.service_grids.cell import Cell
from tests.machines.service_grids.grid import CLOCK_GRID, REMOTE_GRID
from tests.machines.service_grids.places import format_resources
from tests.machines.service_grids.verdict import Records, judge_records, list_failures

CELL, PEERLESS_CELL = remote_cells.CELLS["remote.plain.long-cut"], clock_cells.CELLS["claim.active.-2h"]


def make_outcome(*runs: tuple[str, int, int], **fields) -> Outcome:
    """Judge a run of 100 s. The service writes each second, on the machine and between the times of each of `runs`."""
    writes = [Write(node, first * SECOND, at * SECOND) for node, first, last in runs for at in range(first, last + 1)]
    writes.sort(key=lambda write: write.at)
    return judge_records(Records(began=10 * SECOND, ended=100 * SECOND, writes=writes, **fields))


UNDISTURBED, FAILOVER = [("far", 0, 100)], [("far", 0, 20), ("n1", 30, 100)]


@pytest.mark.parametrize(
    ("ours", "theirs", "failures"),
    [
        (make_outcome(*FAILOVER), make_outcome(*FAILOVER), []),
        (make_outcome(*UNDISTURBED), make_outcome(*FAILOVER), []),
        (make_outcome(*FAILOVER), make_outcome(("far", 0, 20)), []),
        (make_outcome(*FAILOVER), make_outcome(*UNDISTURBED), ["restart"]),
        (make_outcome(("far", 0, 20)), make_outcome(*FAILOVER), ["downtime", "stays-down"]),
        (make_outcome(("far", 0, 20), ("n1", 60, 100)), make_outcome(*FAILOVER), ["downtime"]),
        (make_outcome(*FAILOVER, shots=[(0, "n2")]), make_outcome(*FAILOVER, shots=[(0, "far")]), ["node-lost"]),
        (make_outcome(*FAILOVER, shots=[(0, "n2")]), make_outcome(("far", 0, 20)), ["node-lost"]),
        (make_outcome(*FAILOVER, failed_steps=["a"]), make_outcome(*FAILOVER, failed_steps=["b"]), ["step-failed"]),
        (None, make_outcome(*FAILOVER), ["not-run"]),
        (make_outcome(*FAILOVER), None, ["not-run"]),
    ],
)
def test_a_cell_fails_where_it_is_worse_than_the_peer(ours, theirs, failures) -> None:
    assert list_failures(CELL, ours, theirs) == failures


@pytest.mark.parametrize(
    ("outcome", "failure"),
    [
        (make_outcome(("far", 0, 40), ("n1", 30, 100)), "two-owners"),
        (make_outcome(("n1", 0, 40), ("n1", 30, 100)), "two-owners"),
        (make_outcome(*UNDISTURBED, untruths=["the place of the service"]), "wrong-story"),
    ],
)
def test_the_peer_excuses_neither_two_owners_nor_a_false_status(outcome, failure) -> None:
    assert list_failures(CELL, outcome, outcome) == [failure]
    assert f"FAILED: {failure}" in judge(REMOTE_GRID, [CELL], {CELL.name: outcome}, {CELL.name: outcome}).text


def test_a_cell_without_a_peer_must_meet_its_expectations() -> None:
    assert list_failures(PEERLESS_CELL, make_outcome(*FAILOVER), None) == []
    assert list_failures(PEERLESS_CELL, make_outcome(("n1", 0, 5), failed_steps=["a"]), None) == [
        "stays-down",
        "step-failed",
    ]


def test_only_the_ordered_fencings_are_free() -> None:
    cell, theirs = clock_cells.CELLS["tolerance.all.-2h"], make_outcome(*UNDISTURBED, shots=[(0, "n2")])
    assert list_failures(cell, make_outcome(*UNDISTURBED, shots=2 * [(0, "n2")]), theirs) == []
    assert list_failures(cell, make_outcome(*UNDISTURBED, shots=3 * [(0, "n2")]), theirs) == ["node-lost"]


@pytest.mark.parametrize("grid", [REMOTE_GRID, CLOCK_GRID], ids=["remote", "clock"])
def test_a_grid_has_both_engines_both_roles_of_the_dc_and_quick_cells(grid) -> None:
    cells: list[Cell] = list(grid.cells.values())
    pairs = {(cell.engine, cell.home) for cell in cells}
    assert pairs >= {(engine, home) for engine in ("heartbeat", "corosync") for home in ("dc", "not-dc")}
    assert sum(cell.matches("quick") for cell in cells) == 3
    for cell in cells:
        assert "{" not in format_resources(cell).format(home="n1", spare="n2")


def test_each_event_of_the_remote_grid_has_a_cell() -> None:
    assert {name.split(".")[2] for name in remote_cells.CELLS} == remote_cells.EVENTS.keys()


def test_a_machine_that_boots_with_a_wrong_clock_has_the_named_role() -> None:
    active, standby = clock_cells.CELLS["failure-timeout.active.skew-2h"], clock_cells.CELLS["lifetime.standby.zone"]
    assert active.ahead_s == {active.home: -7200}
    assert standby.zones and standby.home not in standby.zones
