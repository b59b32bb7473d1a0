"""A PID file or process environment that another user wrote is no evidence about a service or an agent."""

from __future__ import annotations

import os
import subprocess

import pytest

from quorate.host.agents.ledger import ACTION_MARK_VARIABLE, ActionLedger
from quorate.host.services import survey

NOBODY = 65534
pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root, to act as two users")


@pytest.mark.parametrize(
    ("writer", "process_user", "counts"), [(0, NOBODY, True), (NOBODY, NOBODY, True), (NOBODY, 0, False)]
)
def test_a_pid_file_counts_only_if_root_or_the_user_of_the_process_owns_it(
    tmp_path, monkeypatch, writer, process_user, counts
):
    monkeypatch.setattr(survey, "PID_DIRECTORY", str(tmp_path))
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=process_user) as process:
        (tmp_path / "server.pid").write_text(str(process.pid))
        os.chown(tmp_path / "server.pid", writer, writer)
        assert (process.pid in survey.pids_in_pid_files(lambda path: False)) == counts


@pytest.mark.parametrize(("user", "keys"), [(0, ["key"]), (NOBODY, [])])
def test_only_a_process_of_the_managers_user_can_be_an_orphaned_agent(tmp_path, user, keys):
    environment = {ACTION_MARK_VARIABLE: f"{tmp_path}\tformer\tkey\t/bin/cat start"}
    with subprocess.Popen(
        ["/bin/cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, user=user, process_group=0, env=environment
    ) as cat:
        cat.stdin.write(b"ready\n")
        cat.stdin.flush()
        cat.stdout.readline()
        assert [orphan.key for orphan in ActionLedger(tmp_path).kill_orphans()] == keys
