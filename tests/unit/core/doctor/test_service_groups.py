"""Whether services can have control groups on this machine."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.core.doctor import MachineFacts, Severity, examine_cluster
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
        (ROOT + CONTAINER + HOST, ""),  # a second one, which can be written
        (ROOT, "Cgroup v2 is not mounted here"),
    ],
)
def test_services_need_a_writable_mount(tmp_path: Path, mounts: str, told: str) -> None:
    (tmp_path / "mountinfo").write_text(mounts)
    machine = MachineFacts(problems=tuple(cgroup_problems(tmp_path / "mountinfo")))
    found = [each for each in examine_cluster(facts(machine=machine)).findings if each.code == "no-service-groups"]
    assert [each.severity for each in found] == [Severity.ADVICE] * bool(told)
    assert all(in_words(each.problem).startswith(told) and "cgroup2" in in_words(each.remedy) for each in found)


def test_what_cannot_be_read_says_nothing(tmp_path: Path) -> None:
    assert list(cgroup_problems(tmp_path / "nothing")) == []
