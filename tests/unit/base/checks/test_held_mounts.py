"""A cluster's file system cannot be unmounted while a sandbox has a copy of it. Another node would mount it too."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any

import msgspec
import pytest

from quorate.base.checks.programs import ProgramResult
from quorate.host.readiness import sandboxed_tests
from quorate.model.readiness import Candidate, Look

# The sandbox waits for its task on standard input. Meanwhile, its caller lets go of the disk, as if it were killed.
SCRIPT = """
import os, subprocess, sys
from quorate.base.checks import programs

disk = sys.argv[1]
subprocess.check_call(["mount", "-n", "-t", "tmpfs", "disk", disk])

def unmount():
    print("busy" if subprocess.call(["umount", "-n", disk]) else "unmounted")

class Child(subprocess.Popen):
    def __init__(self, argv, pass_fds=(), **options):
        super().__init__(argv, pass_fds=pass_fds, **options)
        if "--kill-child" in argv:
            for descriptor in pass_fds:
                os.dup2(2, descriptor)
            unmount()

subprocess.Popen = Child
programs.run(["true"], sandbox=programs.Sandbox(held_mounts=(disk, "/nonexistent")))
unmount()
"""


@pytest.mark.namespaces
def test_a_mount_is_busy_as_long_as_the_sandbox_exists(tmp_path: Path) -> None:
    argv = ["unshare", "--mount", sys.executable, "-c", SCRIPT, str(tmp_path)]
    result = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert result.stdout.split() == ["busy", "unmounted"], result.stderr


def test_every_sandbox_of_a_check_holds_the_mounts(monkeypatch: pytest.MonkeyPatch) -> None:
    calls = []

    def run(argv: list[str], **options: Any) -> ProgramResult:
        calls.append((argv[0], options["sandbox"].held_mounts))
        return ProgramResult(code=0)

    monkeypatch.setattr(sandboxed_tests, "run", run)
    candidate = Candidate(id="db", standard="ocf", agent="a", program="/a", parameters={"binary": "/usr/bin/true"})
    sandboxed_tests.validate_parameters(Look(node="n1", candidates=(), salt=b"", disks={"/data": True}), candidate, 1)
    assert set(calls) == {("ldd", ("/data",)), ("/a", ("/data",))}


# The agent's validation lasts until it is killed. The stop begins once the sandbox holds the disk.
STOP_SCRIPT = """
mount -n -t tmpfs disk disk
"$0" -m quorate.host.readiness.look "$PWD" <request >/dev/null &
until ls -l /proc/$!/fd | grep -q "$PWD/disk"; do kill -0 $! || exit; sleep 0.05; done
truncate -s 1 check.lock
wait $! || umount -n disk
"""


@pytest.mark.namespaces
def test_a_check_ends_when_the_cluster_stops_a_file_system(tmp_path: Path) -> None:
    (tmp_path / "disk").mkdir()
    (tmp_path / "agent").write_text("#!/bin/sh\nsleep 1h\n")
    (tmp_path / "agent").chmod(0o755)
    candidate = Candidate(id="db", standard="ocf", agent="agent", program=str(tmp_path / "agent"))
    request = Look(node="n1", candidates=(candidate,), salt=b"", disks={str(tmp_path / "disk"): True})
    (tmp_path / "request").write_bytes(msgspec.msgpack.encode(request))
    (tmp_path / "check.lock").touch()
    argv = ["unshare", "--mount", "sh", "-c", STOP_SCRIPT, sys.executable]
    result = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, check=True, timeout=120)
    assert "a resource is being stopped" in result.stderr
