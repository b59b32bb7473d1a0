"""The agent ocf:quorate:controld, with a stand-in for dlm_controld and a directory in place of /sys and /run."""

from __future__ import annotations

import os
import subprocess
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
from lxml import etree

AGENTS = Path(__file__).parents[3] / "agents/resource"
DAEMON = """#!/bin/sh
cd "$QUORATE_DLM_ROOT" && echo "$@" > arguments
(while [ ! -e killed ]; do sleep 0.05; done) >/dev/null 2>&1 &
echo $! > run/dlm_controld/dlm_controld.pid
mkdir -p sys/kernel/config/dlm/cluster/comms/1
"""


def write_program(root: Path, name: str, text: str) -> None:
    (root / name).write_text(text)
    (root / name).chmod(0o755)


@pytest.fixture
def root(tmp_path: Path) -> Iterator[Path]:
    for directory in ("run/dlm_controld", "sys/kernel/dlm", "sys/kernel/config/dlm"):
        (tmp_path / directory).mkdir(parents=True)
    write_program(tmp_path, "dlm_controld", DAEMON)
    write_program(tmp_path, "dlm_tool", "#!/bin/sh\necho stateful_merge_wait=0\n")
    write_program(tmp_path, "crm_mon", "#!/bin/sh\necho '<cluster_options stonith-enabled=\"true\"/>'\n")
    yield tmp_path
    (tmp_path / "killed").touch()


def run(root: Path, action: str, provider: str = "quorate", **values: str) -> subprocess.CompletedProcess[str]:
    environment = {"PATH": f"{root}:{os.defpath}", "QUORATE_DLM_ROOT": str(root)}
    environment |= {f"OCF_RESKEY_{name}": value for name, value in values.items()}
    argv = [str(AGENTS / provider / "controld"), action]
    return subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=30, check=False)


@pytest.mark.parametrize("provider", ["quorate", "pacemaker"])
def test_the_daemon_is_started_and_stopped(root: Path, provider: str) -> None:
    assert etree.fromstring(run(root, "meta-data", provider).stdout.encode()).get("name") == "controld"
    actions = ("monitor", "start", "start", "monitor", "stop", "stop", "monitor")
    assert [run(root, action, provider).returncode for action in actions] == [7, 0, 0, 0, 0, 0, 7]
    assert (root / "arguments").read_text() == "-s 0\n"


@pytest.mark.parametrize("action", ["monitor", "stop", "start"])
def test_lockspaces_without_a_daemon_are_a_failure(root: Path, action: str) -> None:
    (root / "sys/kernel/dlm/data").mkdir()
    (root / "run/dlm_controld/dlm_controld.pid").write_text(f"{os.getpid()}\n")  # The PID has been reused.
    result = run(root, action)
    assert result.returncode == 1 and "left lockspaces" in result.stderr
    assert not (root / "arguments").exists()


def test_a_merge_that_is_stuck_is_a_failure(root: Path) -> None:
    assert run(root, "start").returncode == 0
    write_program(root, "dlm_tool", "#!/bin/sh\necho stateful_merge_wait=1\n")
    assert run(root, "monitor").returncode == 1


@pytest.mark.parametrize("name", ["allow_stonith_disabled", "allow_fencing_disabled"])
def test_it_does_not_start_without_fencing_unless_that_is_allowed(root: Path, name: str) -> None:
    write_program(root, "crm_mon", "#!/bin/sh\necho '<cluster_options stonith-enabled=\"false\"/>'\n")
    assert run(root, "start").returncode == 6
    assert run(root, "start", **{name: "true"}).returncode == 0


def test_a_missing_daemon_and_a_unique_clone_are_refused(root: Path) -> None:
    assert run(root, "start", daemon="no-such-daemon").returncode == 5
    assert run(root, "validate-all", CRM_meta_globally_unique="true").returncode == 6


def test_the_daemon_gets_no_signal_while_a_lockspace_is_closing(root: Path) -> None:
    assert run(root, "start").returncode == 0
    (root / "sys/kernel/dlm/data").mkdir()
    closing = threading.Timer(0.7, (root / "sys/kernel/dlm/data").rmdir)
    closing.start()
    result = run(root, "stop")
    closing.join()
    assert result.returncode == 0
