"""Tests for the check whether services can have their own cgroups on this machine."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.diagnosis.doctor import MachineFacts, Severity, examine_cluster
from quorate.model.words import in_words
from quorate.tools.doctor.machine import cgroup_problems

from .clusters import facts

ROOT = "21 1 8:1 / / rw,relatime - ext4 /dev/sda1 rw\n"
HOST = "30 21 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
CONTAINER = "30 21 0:26 / /sys/fs/cgroup ro,nosuid - cgroup2 cgroup rw\n"


@pytest.mark.parametrize(
    ("mounts", "told"),
    [
        (ROOT + HOST, ""),
        (ROOT + CONTAINER, "Control groups are mounted read-only here"),
        (ROOT + CONTAINER + HOST, ""),  # a second mount, which is writable
        (ROOT, "Cgroup v2 is not mounted here"),
    ],
)
def test_services_need_a_writable_mount(tmp_path: Path, mounts: str, told: str) -> None:
    (tmp_path / "mountinfo").write_text(mounts)
    machine = MachineFacts(problems=tuple(cgroup_problems(tmp_path / "mountinfo")))
    findings = [
        candidate
        for candidate in examine_cluster(facts(machine=machine)).findings
        if candidate.code == "no-service-groups"
    ]
    assert [candidate.severity for candidate in findings] == [Severity.ADVICE] * bool(told)
    assert all(
        in_words(candidate.problem).startswith(told) and "cgroup2" in in_words(candidate.remedy)
        for candidate in findings
    )


def test_unreadable_input_gives_no_finding(tmp_path: Path) -> None:
    assert list(cgroup_problems(tmp_path / "nothing")) == []
