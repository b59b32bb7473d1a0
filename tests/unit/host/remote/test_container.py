"""Tests of what a bundle's container is given, and of `quorate remote` as its PID 1."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from quorate.core.effects import RunAgent
from quorate.host.agents import bundle_keys
from quorate.host.remote import container
from quorate.model.files.authkey import AuthKeyError


def action(operation: str, node: str = "box-0") -> RunAgent:
    return RunAgent(
        key="k",
        resource="box-podman-0",
        agent_class="ocf",
        provider="heartbeat",
        agent="podman",
        operation=operation,
        interval_ms=0,
        timeout_ms=1,
        parameters={},
        meta={"bundle_node": node},
    )


def test_the_key_is_there_from_the_start_to_the_stop_and_only_root_reads_it(tmp_path: Path) -> None:
    file = tmp_path / "keys/box-0.key"
    for operation, is_there in (
        ("monitor", False),
        ("start", True),
        ("monitor", True),
        ("stop", False),
        ("stop", False),
    ):
        bundle_keys.update_bundle_key_file(action(operation), lambda resource, node: f"of {node}", file.parent)
        assert file.exists() is is_there
        assert not is_there or (file.read_text(), file.stat().st_mode & 0o777) == ("of box-0", 0o600)


def test_a_name_does_not_lead_out_of_the_directory(tmp_path: Path) -> None:
    bundle_keys.update_bundle_key_file(action("start", "../out"), lambda resource, node: "key", tmp_path / "keys")
    assert list(tmp_path.iterdir()) == []


def test_without_a_key_the_start_says_why(tmp_path: Path) -> None:
    def none(resource: str, node: str) -> str:
        raise AuthKeyError("/etc/quorate/authkey", "is missing")

    with pytest.raises(
        bundle_keys.NoBundleKey, match=r"cannot be given its key .*box-0\.key: /etc/quorate/authkey: is missing"
    ):
        bundle_keys.update_bundle_key_file(action("start"), none, tmp_path)


def test_a_renewed_key_is_not_replaced_by_the_given_one(tmp_path: Path) -> None:
    container.copy_key("given", tmp_path).write_text("renewed")
    assert container.copy_key("given", tmp_path).read_text() == "renewed"


def test_a_long_log_is_rotated(tmp_path: Path) -> None:
    (log := tmp_path / "log").touch()
    os.truncate(log, container.LOG_BYTES_MAX + 1)
    assert container.prepare_log_file(log) == str(log) and [entry.name for entry in tmp_path.iterdir()] == ["log.1"]


FIRST = """
import os, subprocess, sys, time
from quorate.host.remote import container
container.fork_from_pid_one()
orphan = subprocess.run(["sh", "-c", "sleep 0.1 >/dev/null & echo $!"], stdout=subprocess.PIPE, text=True).stdout.strip()
while os.path.exists(f"/proc/{orphan}"):
    time.sleep(0.05)
print(container.container_boot_id())
sys.exit(5)
"""


def test_pid_1_reaps_orphans_and_each_container_is_a_new_boot() -> None:
    inside = ["unshare", "--pid", "--fork", "--mount-proc", "--kill-child"]
    if subprocess.run([*inside, "true"], capture_output=True, check=False).returncode:
        pytest.skip("needs root, for a namespace of processes")
    runs = [
        subprocess.run(
            [*inside, sys.executable, "-Pc", FIRST], capture_output=True, text=True, timeout=120, check=False
        )
        for _ in "ab"
    ]
    assert [result.returncode for result in runs] == [5, 5] and runs[0].stdout != runs[1].stdout, runs
