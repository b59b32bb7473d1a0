"""No command builds a prediction of its own (docs/decisions/0640)."""

from __future__ import annotations

import re

from tests import REPO_ROOT

SOURCE = REPO_ROOT / "src" / "quorate"
CALL = re.compile(r"(?<![\w`])(schedule|walk_graph|list_outcomes|write_outcome)\(")
# The modules and packages that may run the scheduler or execute its transitions. All others call `predict`.
ALLOWED = (
    "diagnosis/prediction/",
    "core/scheduler/",
    # These run the cluster, or the simulated one.
    "host/scheduler/worker.py",
    "simulation/node.py",
    "analysis/proof/runs.py",
    # These show the scheduler's decision for one given CIB.
    "analysis/incidents/advice.py",
    "cli/dot.py",
    "console/reading/resources.py",
    "diagnosis/doctor/cluster_states.py",
    "tools/explain/",
    "tools/pacemaker_commands/crm_simulate.py",
    "tools/pacemaker_commands/crm_verify.py",
    "tools/simulate/injection.py",
    # This one asks where an imported address would start, before any cluster manages it.
    "migration/keepalived/placement.py",
)


def test_only_the_predictor_runs_the_scheduler_on_an_imagined_cluster() -> None:
    callers = {path.relative_to(SOURCE).as_posix() for path in SOURCE.rglob("*.py") if CALL.search(path.read_text())}
    assert {caller for caller in callers if not caller.startswith(ALLOWED)} == set()
    assert [allowed for allowed in ALLOWED if not any(caller.startswith(allowed) for caller in callers)] == []
