"""Test the table and the verdict of `make grid ONLY=fence`."""

from __future__ import annotations

import subprocess
from typing import get_args

import pytest
from msgspec.structs import replace

from tests.machines.fence_grid import cells
from tests.machines.fence_grid.cells import CELLS, DEVICES
from tests.machines.fence_grid.devices import format_recorder
from tests.machines.fence_grid.grid import GRID
from tests.machines.fence_grid.verdict import Call, Outcome, list_failures
from tests.machines.grids.verdict import judge


def calls(*actions: str) -> tuple[Call, ...]:
    return tuple(Call(1.0, "n2", action, "n1") for action in actions)


GOOD = Outcome(nodes_on=("n1", "n2"), owners=("n2",), failover_s=9, calls=calls("reboot"), is_status_true=True)
STAYED = replace(GOOD, owners=("n1",), failover_s=None)
GUEST, SERVER = CELLS["vmware.running.silence"], CELLS["ipmi.off.silence"]


def test_every_value_is_in_the_table_and_meets_both_engines() -> None:
    assert sum(cell.engine == "corosync" for cell in CELLS.values()) == len(CELLS) // 2
    for word in (*DEVICES, *get_args(cells.State), *get_args(cells.Fault)):
        engines = [cell.engine for cell in CELLS.values() if cell.matches(word)]
        assert len(engines) == 1 or set(engines) == {"heartbeat", "corosync"}, word


def test_a_pattern_needs_all_of_its_words() -> None:
    assert [name for name, cell in CELLS.items() if cell.matches("saved.vcenter.operator")] == ["vmware.saved.operator"]


@pytest.mark.parametrize(
    ("outcome", "failure"),
    [
        (replace(GOOD, overlap_s=0.05), "two-owners"),
        (replace(GOOD, owners=("n1", "n2")), "two-owners-stay"),
        (replace(GOOD, has_second_copy=True), "second-copy"),
        (replace(GOOD, were_both_off=True), "both-were-off"),
        (replace(GOOD, nodes_on=()), "both-stay-off"),
        (replace(GOOD, owners=()), "no-service"),
        (STAYED, "no-failover"),
        (replace(GOOD, is_status_true=False), "false-status"),
        (replace(GOOD, calls=calls("off", "on")), "other-calls"),
        (replace(GOOD, calls=()), "other-calls"),
    ],
)
def test_a_fault_fails_a_cell_unless_pacemaker_has_it_too(outcome: Outcome, failure: str) -> None:
    assert list_failures(GUEST, outcome, GOOD) == [failure]
    assert list_failures(GUEST, outcome, outcome) == []


def test_only_a_physical_power_switch_may_get_other_calls() -> None:
    split_reboot = replace(GOOD, calls=calls("off", "on"))
    assert list_failures(SERVER, split_reboot, GOOD) == []
    for name in ("virtual-bmc.off.silence", "unlisted.off.silence", "scsi.off.silence"):
        assert list_failures(CELLS[name], split_reboot, GOOD) == ["other-calls"]


def test_retries_and_the_unfencing_of_a_node_that_rejoins_are_not_other_calls() -> None:
    assert list_failures(GUEST, replace(GOOD, calls=(*GOOD.calls, Call(20.0, "n1", "on", "n1"))), GOOD) == []
    assert list_failures(GUEST, replace(GOOD, calls=calls("reboot", "reboot")), GOOD) == []


def test_the_service_may_stay_on_a_healthy_node() -> None:
    assert list_failures(CELLS["ipmi.running.split"], STAYED, GOOD) == []
    assert list_failures(CELLS["vmware.saved.silence"], STAYED, GOOD) == []


def test_pacemakers_faults_do_not_excuse_a_broken_promise() -> None:
    both_off = replace(GOOD, were_both_off=True)
    assert list_failures(CELLS["ipmi.running.cables"], STAYED, STAYED) == ["no-failover"]
    assert list_failures(CELLS["ipmi.running.switch"], both_off, both_off) == ["both-were-off"]


def test_a_cell_without_a_result_fails() -> None:
    verdict = judge(GRID, [GUEST, SERVER], {GUEST.name: GOOD, SERVER.name: GOOD}, {SERVER.name: GOOD}).text
    assert "FAILED: not-run" in verdict and verdict.endswith("1 of 2 cells have failed.")


def test_the_recorder_notes_a_call_and_passes_it_on_unchanged(tmp_path) -> None:
    script = format_recorder(GUEST.device, tmp_path).replace("/run/laboratory-sbin/fence_vmware_rest", "cat")
    request = "password=a=$b`c`\\\naction=reboot\nnodename=n1\n"
    result = subprocess.run(["sh", "-c", script], input=request, capture_output=True, text=True, check=True)
    assert result.stdout == request
    assert (tmp_path / "calls").read_text().split()[-2:] == ["reboot", "n1"]
