"""A sample of `make soak ONLY=parity` with the real peers, without verdicts on time."""

import shutil
import subprocess
import sys

import pytest

from quorate.lab.lab import PATH
from tests import REPO_ROOT

pytestmark = pytest.mark.namespaces
PROGRAMS = ("corosync", "pacemakerd", "crm", "sbd", "keepalived", "fence_scsi", "nginx")
SAMPLE = ("devices-1b-scsi-key", "plain-address-power-cut")
TWO_OWNERS = "[by-hand]\nsetup switch\nworkload database\non n2: /etc/init.d/database start\n"


@pytest.fixture(autouse=True)
def peers():
    if missing := [name for name in PROGRAMS if not shutil.which(name, path=PATH)]:
        pytest.skip(f"not installed: {', '.join(missing)}")


def run_parity(directory, *options):
    argv = [sys.executable, "-m", "tests.machines.parity", "--no-times", "--directory", directory, *options]
    result = subprocess.run(argv, cwd=REPO_ROOT, capture_output=True, text=True, check=False)
    timelines = (f"{file}\n{file.read_text()}" for file in sorted(directory.rglob("timeline.txt")))
    print(result.stdout, result.stderr, *timelines, sep="\n")
    return result


def test_quorate_is_not_worse_in_the_sample_and_a_second_campaign_reuses_the_runs(tmp_path):
    result = run_parity(tmp_path, "--only", ",".join(SAMPLE))
    assert result.returncode == 0 and " 0 worse, 0 error" in result.stdout and "for good" not in result.stdout
    for stack in ("quorate", "pacemaker"):
        (timeline,) = tmp_path.glob(f"runs/{SAMPLE[0]}/{stack}-*-1/timeline.txt")
        assert "disk preempt n2" in timeline.read_text()

    outcomes = {file: file.stat().st_mtime_ns for file in tmp_path.rglob("outcome.json")}
    assert run_parity(tmp_path, "--only", ",".join(SAMPLE)).returncode == 0
    assert {file: file.stat().st_mtime_ns for file in tmp_path.rglob("outcome.json")} == outcomes


@pytest.mark.soak
def test_two_owners_fail_although_the_peer_has_them_too(tmp_path):
    (tmp_path / "scenario.txt").write_text(TWO_OWNERS)
    result = run_parity(tmp_path, "--file", tmp_path / "scenario.txt")
    assert result.returncode == 1 and "two-owners: database (1 against 1)" in result.stdout
