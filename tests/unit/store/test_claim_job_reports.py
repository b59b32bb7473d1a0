"""The store names the processes of a claim's present holder only, and logs them once."""

from __future__ import annotations

from quorate.model.ids import SECOND
from quorate.model.store.requests import ClaimJob, ClaimRequest, JobProcess
from quorate.store.claim_jobs import ClaimJobs
from quorate.tools.store.client import format_job
from tests import REPO_ROOT

JOB = ClaimJob(processes=(JobProcess(7, "rsync"),), process_count=1, has_command_exited=True)


class Connection:
    is_closed = False

    def is_closing(self) -> bool:
        return self.is_closed


def test_only_the_connected_holder_is_shown() -> None:
    holders, connection = {"backup": "a"}, Connection()
    jobs = ClaimJobs(holders.__getitem__, lambda *_: None)
    jobs.on_claim_request(ClaimRequest("backup", 0, "a", JOB), connection, 0)
    jobs.on_claim_request(ClaimRequest("backup", 0, "b"), Connection(), 0)
    assert jobs.jobs_by_name() == {"backup": JOB}
    holders["backup"] = "b"
    assert not jobs.jobs_by_name()
    holders["backup"], connection.is_closed = "a", True
    assert not jobs.jobs_by_name()


def test_each_job_is_logged_once_and_only_one_a_second() -> None:
    logged, connections = [], {"backup": Connection(), "report": Connection()}
    jobs = ClaimJobs(lambda name: "a", lambda name, job: logged.append(name))
    for second in range(3):
        for name, connection in connections.items():
            jobs.on_claim_request(ClaimRequest(name, 0, "a", JOB), connection, second * SECOND)
        assert logged == ["backup", "report"][: second + 1]


def test_the_manual_shows_the_real_warning() -> None:
    job = ClaimJob(processes=(JobProcess(4711, "rsync"),), process_count=1, has_command_exited=True)
    assert f"warning: {format_job('backup', job)}" in (REPO_ROOT / "docs/recipes/claims.md").read_text().splitlines()
