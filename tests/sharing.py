"""How `make test` shares the tests among its processes.

Live clusters mostly wait, other tests compute. As many processes as there are processors take the tests that compute, the rest of the
processes take the live clusters, and who finds nothing of its own kind helps the others. What takes longest begins first, so that the
end does not wait for it. Tests that share a cluster stay in one process: a file, and of tests/cluster the part on Corosync by itself.
"""

from __future__ import annotations

import os
import re

from xdist.scheduler import LoadScopeScheduling
from xdist.workermanage import WorkerController

WAITING = ("tests/cluster/", "tests/contract/")
ON_COROSYNC = re.compile(r"\[(?:.*-)?corosync(?:-.*)?\]$")
# A minute or more for one process, the longest first. The others follow by their number of tests.
LONG = (
    "tests/cluster/test_nemesis.py",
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
    "tests/conformance/test_scheduler_corpus.py",
    "tests/simulation/test_group.py",
)


def together(nodeid: str) -> str:
    """The name of what one process runs."""
    file = nodeid.partition("::")[0]
    return f"{file} on Corosync" if file.startswith("tests/cluster/") and ON_COROSYNC.search(nodeid) else file


def waits(share: str) -> bool:
    return share.startswith(WAITING)


def turn(share: str) -> int:
    file = share.partition(" ")[0]
    return LONG.index(file) if file in LONG else len(LONG)


class Sharing(LoadScopeScheduling):
    def _split_scope(self, nodeid: str) -> str:
        return together(nodeid)

    def _assign_work_unit(self, node: WorkerController) -> None:
        computes = self.nodes.index(node) < (os.cpu_count() or 1)
        fitting = [share for share in self.workqueue if waits(share) != computes]
        self.workqueue.move_to_end(min(fitting or self.workqueue, key=turn), last=False)
        super()._assign_work_unit(node)

    def remove_node(self, node: WorkerController) -> str | None:
        """A process that crashed gives back what it had not ended. pytest-xdist would also give away again what it had ended: whoever
        gets only that has no test to report, and waits for ever."""
        work = self.assigned_work[node]
        for share in [share for share, tests in work.items() if all(tests.values())]:
            del work[share]
        return super().remove_node(node)
