"""Other users of the machine cannot enter a lab, and the users of its nodes work as on a real machine."""

from __future__ import annotations

import subprocess

import pytest

from quorate.lab import Laboratory, LabPlan

pytestmark = pytest.mark.namespaces

WORK = "cat /etc/hostname && echo kept >/var/lib/service/file && touch /tmp/file /dev/shm/file && ls /var/log /run >/dev/null && id -un"


def test_a_lab_is_closed_to_other_users_and_works_for_those_of_its_nodes() -> None:
    with Laboratory(LabPlan(nodes=("n1",))) as lab:
        lab.power_on()
        lab.run("n1", ["install", "-d", "-o", "nobody", "/var/lib/service"])
        assert lab.run("n1", ["su", "-s", "/bin/sh", "nobody", "-c", WORK]).stdout.split() == ["n1", "nobody"]
        assert lab.read("n1", "/var/lib/service/file") == "kept\n"
        assert (
            subprocess.run(["test", "-e", f"{lab.directory}/n1/etc/hostname"], user="nobody", check=False).returncode
            == 1
        )
