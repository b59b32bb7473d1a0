"""Tests the runner that all grids share, on a tiny grid, and the table and the verdict of the unit grid."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from tests.machines.corosync_conf import format_corosync_conf
from tests.machines.grids import grid as grids
from tests.machines.grids import jobs
from tests.machines.grids.__main__ import main
from tests.machines.grids.cell import BaseCell
from tests.machines.grids.verdict import judge
from tests.machines.unit_grid.events import LEFT_RUNNING
from tests.machines.unit_grid.grid import GRID as UNIT_GRID
from tests.machines.unit_grid.verdict import Outcome, list_failures
from tests.runs.table import KINDS


@dataclass(frozen=True)
class Cell(BaseCell):
    site: str
    fate: str

    @property
    def name(self) -> str:
        return f"{self.site}.{self.fate}"


class TinyGrid(grids.Grid[Cell, Outcome]):
    cells = {
        cell.name: cell
        for cell in (Cell("a", "good"), Cell("a", "worse"), Cell("b", "good"), Cell("b", "crash"), Cell("c", "leak"))
    }
    outcome_type, table_file, examples, jobs, launcher = Outcome, "this file", "", 4, ()

    def name_site(self, cell, stack):
        return cell.site

    def play(self, job, cells):
        for cell in cells:
            if cell.fate == "crash":
                raise RuntimeError("the site is broken")
            yield cell, Outcome(("down",) if cell.fate == "worse" and job.our_product else ())
            if cell.fate == "leak":
                raise RuntimeError("the site cannot be removed")

    def list_failures(self, cell, ours, theirs):
        return list_failures(ours, theirs)

    def format_outcome(self, cell, outcome):
        return " ".join(outcome.faults) or "fine"


TINY_GRID = TinyGrid()


@pytest.fixture
def run(tmp_path, monkeypatch, capfd):
    monkeypatch.setitem(grids.GRIDS, "tiny", f"{__name__}:TINY_GRID")
    monkeypatch.setattr(jobs, "STAGGER_S", 0)

    def run(*arguments):
        return main(["tiny", "--results", str(tmp_path), *arguments]), capfd.readouterr().out

    return run


def test_a_run_plays_only_the_cells_without_a_result(run):
    code, output = run("a.good", "--stack", "quorate")
    assert (code, "quorate a.good: fine" in output, "pacemaker a.good" in output) == (0, True, False)
    code, output = run("a")
    assert (code, "quorate a.good" in output, "pacemaker a.good: fine" in output) == (1, False, True)
    assert "down  FAILED: down\n1 of 2 cells have failed." in output
    assert "quorate a.good" in run("a.good", "--stack", "quorate", "--again")[1]


def test_a_broken_site_fails_the_run_and_keeps_its_earlier_results(run):
    code, output = run("b", "--stack", "quorate")
    assert (code, "RuntimeError: the site is broken" in output) == (1, True)
    assert "no result  FAILED: not-run\n1 of 2 cells have failed." in output
    code, output = run("c", "--stack", "quorate")
    assert (code, "0 of 1 cells have failed." in output) == (1, True)


def test_no_cell_starts_after_the_deadline(run):
    assert run("a.good", "--minutes", "0", "--stack", "pacemaker") == (1, "")


@pytest.mark.parametrize("arguments", [("a.bad",), ("--jobs", "0")])
def test_a_wrong_argument_is_refused(run, arguments):
    with pytest.raises(SystemExit, match="2"):
        run(*arguments)


@pytest.mark.parametrize("name", grids.GRIDS)
def test_each_grid_is_a_run_and_its_examples_choose_cells(name):
    grid = grids.load_grid(grids.GRIDS[name])
    assert "tests.machines.grids" in KINDS["grid"].runs[name].script
    for pattern in grid.examples.split(", "):
        assert any(cell.matches(pattern) for cell in grid.cells.values()), pattern


@pytest.mark.parametrize(
    ("cell", "peer_cell", "fault", "failed_count"),
    [
        ("heartbeat.move.daemon", "pacemaker.move.daemon", "down", 0),
        ("heartbeat.move.daemon", "pacemaker.reboot.daemon", "down", 1),
        ("heartbeat.move.daemon", "pacemaker.move.daemon", LEFT_RUNNING, 1),
        ("upgraded.first-reboot.daemon", "pacemaker.reboot.daemon", "down", 0),
        ("quick.first-reboot.daemon", "pacemaker.first-reboot.daemon", "down", 1),
    ],
)
def test_what_pacemaker_excuses_in_the_unit_grid(cell, peer_cell, fault, failed_count):
    outcome = Outcome((fault,))
    assert judge(UNIT_GRID, [UNIT_GRID.cells[cell]], {cell: outcome}, {peer_cell: outcome})[1] == failed_count


def test_a_qdevice_replaces_two_node():
    addresses = {"n1": ["10.0.0.1", "10.0.1.1"], "n2": ["10.0.0.2", "10.0.1.2"]}
    pair = format_corosync_conf("lab", addresses, two_node=True)
    assert "two_node: 1" in pair and "name: n2 nodeid: 2 ring0_addr: 10.0.0.2 ring1_addr" in " ".join(pair.split())
    with_qdevice = format_corosync_conf("lab", addresses, two_node=True, qdevice_host="third")
    assert "host: third" in with_qdevice and "two_node" not in with_qdevice
