"""The pytest-xdist scheduler that distributes the tests of `make test` among the workers.

Tests with live clusters mostly wait, and the others are CPU-bound. One worker per CPU takes the CPU-bound tests and the
remaining workers take the live clusters. A worker that runs out of its own kind takes the other kind. The longest files
start first and the short files of the unit tests last, so that all workers end at about the same time.

Tests that share a cluster stay in one worker. The unit of work is a file, except that the Corosync cases of a file in
tests/cluster form a unit of their own.
"""

from __future__ import annotations

import os
import re

from xdist.scheduler import LoadScopeScheduling
from xdist.workermanage import WorkerController

from tests.long import QUICK_DIRECTORIES

WAITING = ("tests/cluster/", "tests/contract/")
ON_COROSYNC = re.compile(r"\[(?:.*-)?corosync(?:-.*)?\]$")
# Files that take a minute or more in one worker, longest first. The others follow, ordered by number of tests.
LONG = (
    "tests/cluster/test_daily_commands.py",
    "tests/cluster/test_booth.py",
    "tests/cluster/test_nemesis.py",
    "tests/cluster/test_parity.py",
    "tests/cluster/test_lock_documented.py",
    "tests/cluster/test_operations.py",
    "tests/cluster/test_quorum_disk.py",
    "tests/cluster/test_promises.py",
    "tests/contract/test_alerts.py",
    "tests/cluster/test_reload.py",
    "tests/cluster/test_two_nodes.py",
    "tests/cluster/test_people.py",
    "tests/cluster/test_started_alone.py",
    "tests/cluster/test_lock_service.py",
    "tests/cluster/test_galera.py",
    "tests/cluster/test_membership.py",
    "tests/cluster/test_upgrade.py",
    "tests/cluster/test_faults.py",
    "tests/cluster/test_engine_changed.py",
    "tests/cluster/test_import.py",
    "tests/cluster/test_keepalived_import.py",
    "tests/cluster/test_pcs.py",
    "tests/cluster/test_console_forms.py",
    "tests/contract/test_corosync_engine.py",
    "tests/contract/test_corosync_changes.py",
    "tests/conformance/test_scheduler_corpus.py",
    "tests/model/test_model.py",
    "tests/simulation/test_prove.py",
    "tests/simulation/test_self_fencing.py",
    "tests/simulation/test_group.py",
    "tests/cluster/test_console_in_browser.py",
    "tests/cluster/test_demo_console.py",
    "tests/console/test_browser.py",
    "tests/console/test_edits_in_browser.py",
    "tests/console/test_sessions_in_browser.py",
    "tests/console/test_forms_in_browser.py",
)


def together(nodeid: str) -> str:
    """Return the name of the work unit that a test belongs to. One worker runs a whole unit."""
    file = nodeid.partition("::")[0]
    return f"{file} on Corosync" if file.startswith("tests/cluster/") and ON_COROSYNC.search(nodeid) else file


def waits(share: str) -> bool:
    return share.startswith(WAITING)


def turn(share: str) -> int:
    file = share.partition(" ")[0]
    if file in LONG:
        return LONG.index(file)
    return len(LONG) + file.removeprefix("tests/").startswith(QUICK_DIRECTORIES)


class Sharing(LoadScopeScheduling):
    def _split_scope(self, nodeid: str) -> str:
        return together(nodeid)

    def _assign_work_unit(self, node: WorkerController) -> None:
        is_cpu_worker = self.nodes.index(node) < (os.cpu_count() or 1)
        matching_units = [unit for unit in self.workqueue if waits(unit) != is_cpu_worker]
        self.workqueue.move_to_end(min(matching_units or self.workqueue, key=turn), last=False)
        super()._assign_work_unit(node)

    def remove_node(self, node: WorkerController) -> str | None:
        """Requeue only the unfinished work units of a crashed worker.

        pytest-xdist would also requeue the finished ones. A worker that received only those would have no test to
        report and would wait forever.
        """
        work = self.assigned_work[node]
        for unit in [unit for unit, tests in work.items() if all(tests.values())]:
            del work[unit]
        return super().remove_node(node)
