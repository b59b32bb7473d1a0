"""Tests of how `make test` distributes the tests among its workers."""

from __future__ import annotations

from collections import OrderedDict
from unittest import mock

import pytest
from xdist.scheduler import LoadScopeScheduling

from tests import REPO_ROOT
from tests.sharing import LONG, Sharing, together, turn

LIVE, OTHER = "tests/cluster/test_order.py", "tests/unit/machinery/test_find.py"


def test_tests_that_share_a_cluster_run_in_one_process() -> None:
    name = "tests/cluster/test_faults.py"
    assert (
        together(f"{name}::test_a[heartbeat]")
        == together(f"{name}::test_b[2-heartbeat]")
        == together(f"{name}::test_c")
        == name
    )
    assert (
        together(f"{name}::test_a[corosync]") == together(f"{name}::test_b[corosync-serving]") == f"{name} on Corosync"
    )
    assert together("tests/contract/test_groups.py::test_a[corosync]") == "tests/contract/test_groups.py"


def test_unit_tests_come_last() -> None:
    simulation = "tests/simulation/test_cluster.py"
    assert sorted([OTHER, simulation, LONG[-1]], key=turn) == [LONG[-1], simulation, OTHER]


def test_long_files_are_there() -> None:
    assert [name for name in LONG if not (REPO_ROOT / name).exists()] == []


@pytest.mark.parametrize(("worker", "taken"), [("computes", [OTHER, LONG[0], LIVE]), ("waits", [LONG[0], LIVE, OTHER])])
def test_each_process_takes_its_own_kind_first_and_the_longest_of_it(
    worker: str, taken: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("os.cpu_count", lambda: 1)
    assigned: list[str] = []
    monkeypatch.setattr(
        LoadScopeScheduling,
        "_assign_work_unit",
        lambda self, node: assigned.append(self.workqueue.popitem(last=False)[0]),
    )
    sharing = Sharing(mock.Mock(getvalue=lambda name: ["popen"]), mock.Mock())
    sharing.assigned_work = OrderedDict.fromkeys(("computes", "waits"))  # type: ignore[assignment]
    sharing.workqueue = OrderedDict.fromkeys((LIVE, LONG[0], OTHER))  # type: ignore[assignment]
    for _ in taken:
        sharing._assign_work_unit(worker)  # type: ignore[arg-type]
    assert assigned == taken


def test_files_that_a_crashed_worker_had_finished_are_not_reassigned() -> None:
    """A worker that gets a file with no test left reports nothing, so it gets no more work and the run never ends."""
    sharing = Sharing(mock.Mock(getvalue=lambda name: ["popen"]), mock.Mock())
    sharing.assigned_work["crashed"] = {LIVE: {"a": True, "b": True}, OTHER: {"c": True, "d": False}}  # type: ignore[index]
    assert sharing.remove_node("crashed") == "d"  # type: ignore[arg-type]
    assert list(sharing.workqueue) == [OTHER]
