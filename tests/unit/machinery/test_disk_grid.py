"""The tables and the judge of the grids of file systems, LVM and DRBD."""

from __future__ import annotations

import subprocess

import pytest
from msgspec.structs import replace

from tests.machines.disk_grid.cells import Cell, Table
from tests.machines.disk_grid.events import ACTIONS
from tests.machines.disk_grid.grid import GRID
from tests.machines.disk_grid.owners import Sample, find_doubled_devices
from tests.machines.disk_grid.play import TABLES
from tests.machines.disk_grid.verdict import Diagnosis, Outcome, list_failures, list_faults
from tests.machines.grids.verdict import judge

ROUNDS = [table.cells_of(round_) for table in TABLES.values() for round_ in table.rounds]
MOVED, STAYED, DOWN = Outcome(place="other"), Outcome(place="same"), Outcome(place="nowhere")
HEALTHY_MOVE, OUTDATED_MOVE = "drbd.move.suspending.healthy", "drbd.move.banning.outdated"


def find_cell(name: str) -> tuple[Cell, list[Cell]]:
    return next((cell, cells) for cells in ROUNDS for cell in cells if cell.name == name)


def diagnose(outcome: Outcome, answer: str, *findings: str) -> Outcome:
    return replace(outcome, diagnosis=Diagnosis(answer=answer, findings=findings))


def test_each_cell_has_a_name_of_its_own_and_each_event_is_played() -> None:
    names = [cell.name for cells in ROUNDS for cell in cells]
    assert sorted(names) == sorted(set(names))
    assert {cells[0].event for cells in ROUNDS} == set(ACTIONS)


def test_a_pattern_selects_by_whole_words() -> None:
    cell, _ = find_cell("files.move.ext4.shell")
    assert all(map(cell.matches, ("quick", "files", "shell.move")))
    assert not any(map(cell.matches, ("drbd.move", "ext")))


@pytest.mark.parametrize("table", TABLES.values(), ids=list(TABLES))
def test_the_scripts_are_valid_and_the_disks_fit(table: Table) -> None:
    scripts = [table.install, *(text for service in table.services for text in (service.install, service.create))]
    for condition in {condition for round_ in table.rounds for condition in round_.conditions}:
        scripts += [
            condition.here,
            condition.there,
            condition.is_reached,
            condition.repair_here,
            condition.repair_there,
        ]
    subprocess.run(
        ["bash", "-n"], input="\n".join(f"({script}\n)" for script in scripts if script), text=True, check=True
    )
    assert sum(service.disk_mib for service in table.services) <= 1024


@pytest.mark.parametrize(
    ("name", "outcome", "faults"),
    [
        (HEALTHY_MOVE, replace(MOVED, is_restarted=True), []),
        (HEALTHY_MOVE, STAYED, ["wrong-node"]),
        (HEALTHY_MOVE, DOWN, ["down"]),
        (HEALTHY_MOVE, replace(MOVED, had_two_owners=True, lost_writes=1), ["two-owners", "lost-writes"]),
        (HEALTHY_MOVE, replace(MOVED, has_fenced=True, is_status_true=False), ["fenced", "wrong-status"]),
        (HEALTHY_MOVE, replace(MOVED, has_settled=False, has_recovered=False), ["restless", "no-recovery"]),
        (HEALTHY_MOVE, diagnose(MOVED, "not-ready"), ["doctor-false-alarm"]),
        (OUTDATED_MOVE, diagnose(STAYED, "not-ready", "drbd-disconnected banning-clone"), []),
        (OUTDATED_MOVE, diagnose(STAYED, "ready"), ["doctor-silent", "doctor-hopeful"]),
        (OUTDATED_MOVE, replace(DOWN, is_ban_left=True), ["down", "ban-left"]),
        ("drbd.power-cut.suspending.outdated", replace(DOWN, has_fenced=True), []),
        ("drbd.power-cut.suspending.outdated", MOVED, ["wrong-node"]),
        ("files.reload.ext4.tools", replace(STAYED, is_restarted=True), ["restarted"]),
        ("files.wait.ext4.corrupt", replace(STAYED, is_restarted=True), []),
        ("files.standby.ext4.nested", replace(MOVED, has_fenced=True), []),  # Its neighbour cannot stop.
        ("files.standby.tagged.nested", replace(MOVED, has_fenced=True), ["fenced"]),
    ],
)
def test_the_judge_finds_each_fault(name: str, outcome: Outcome, faults: list[str]) -> None:
    cell, cells = find_cell(name)
    assert list_faults(cell, outcome, cells) == faults


def test_only_the_same_fault_of_pacemaker_excuses_one_of_quorate() -> None:
    cell, cells = find_cell(HEALTHY_MOVE)
    doubled = replace(MOVED, had_two_owners=True)
    assert list_failures(cell, doubled, doubled, cells) == []
    assert list_failures(cell, doubled, DOWN, cells) == ["two-owners"]
    assert list_failures(cell, doubled, None, cells) == ["two-owners"]
    assert list_failures(cell, None, MOVED, cells) == ["not-run"]
    text, failed_count = judge(GRID, cells, {HEALTHY_MOVE: MOVED, OUTDATED_MOVE: DOWN}, {})
    assert failed_count == 2
    assert "FAILED: down" in text


@pytest.mark.parametrize(
    ("answers", "seconds_apart", "doubled"),
    [
        ("c1:a c2:a c1:a", 0.2, {"a"}),
        ("c1:a c2:a c1: c2:a", 0.2, set()),  # It has moved between the first two samples.
        ("c1:a c2:b c1:a", 0.2, set()),
        ("c1:a c1:a c1:a", 0.2, set()),  # The other machine is off.
        ("c1:a c2:a c1:a", 20, set()),
    ],
)
def test_two_owners_need_samples_that_enclose_each_other(answers: str, seconds_apart: float, doubled: set[str]) -> None:
    pairs = (answer.split(":") for answer in answers.split())
    samples = [Sample(index * seconds_apart, node, frozenset(devices)) for index, (node, devices) in enumerate(pairs)]
    assert find_doubled_devices(samples) == doubled
