"""Repeat, in order, commands that were recorded on a live one-node Pacemaker cluster, on a one-node cluster of ours.

The exit codes must be the same, and XML must be answered with XML. Substitutes replace the recorded cluster's agents.
Runs that concern those agents, Corosync's commands or Pacemaker's daemons are left out. The recordings are not part of
the project. Without them the test is skipped and reports their number.
"""

from __future__ import annotations

import json
import re

import pytest

from quorate.lab import Laboratory
from quorate.lab.stacks import QuorateStack
from tests.conformance.shared import recorded
from tests.waiting import PATIENCE_SECONDS

pytestmark = pytest.mark.namespaces

NODE = "node1"
RUNS = 151
ELSEWHERE = ("corosync-", "pacemakerd")
AGENTS = re.compile(r"fakelsb|fence_dump|systemd|--force-check|--help|^\S*stonith_admin.* (node7|fd)\b")
CONFIGURATION = """\
property stonith-enabled=false
primitive de1 ocf:pacemaker:Dummy params fake=f op monitor interval=10s timeout=20s meta priority=5
primitive de2 ocf:pacemaker:Stateful op monitor interval=10s role=Promoted op monitor interval=11s role=Unpromoted
clone ms2 de2 meta promotable=true notify=true
primitive de3 ocf:pacemaker:Dummy
clone c3 de3
"""
# Intended differences (docs/reference/commands.md): malformed XML is refused as such, and the other options came with later
# releases of Pacemaker.
OTHERWISE = {
    "cibadmin -R --xml-text <bad": 78,
    "crm_attribute --list-options=cluster": 0,
    "crm_node -l --output-as=xml": 0,
    "crm_node -n --output-as=xml": 0,
}


def test_the_same_exit_codes_as_recorded(capsys: pytest.CaptureFixture[str]) -> None:
    file = recorded("live_vectors.json")
    if file is None:
        pytest.skip(f"{RUNS} recorded runs are not here (set QUORATE_SHARED)")
    stack = QuorateStack()
    if problem := stack.missing_prerequisite():
        pytest.skip(problem)
    mismatches, count = [], 0
    with Laboratory(stack.plan((NODE,))) as lab:
        lab.power_on()
        stack.wait_until_online(lab)
        lab.run(NODE, ["crm", "-F", "-w", "configure", "load", "replace", "-"], input=CONFIGURATION, timeout=90)
        lab.run(NODE, ["attrd_updater", "-n", "testattr", "-U", "42"])
        lab.run(NODE, ["crm_attribute", "--promotion=de2:0", "-N", NODE, "-v", "10"])
        for vector in json.loads(file.read_text())["vectors"]:
            line = " ".join(vector["argv"])
            if vector["argv"][0].startswith(ELSEWHERE) or AGENTS.search(line):
                continue
            count += 1
            if vector["argv"][0] == "crm_verify":  # it warns about deleted resources that still run
                lab.run(NODE, ["crm_resource", "--wait"], timeout=PATIENCE_SECONDS)
            result = lab.run(NODE, vector["argv"], check=False, timeout=PATIENCE_SECONDS)
            if result.returncode != OTHERWISE.get(line, vector["rc"]):
                mismatches.append(
                    f"{line}: {vector['rc']} was recorded, here {result.returncode}: {result.stderr.strip()[:200]}"
                )
            elif vector["stdout"].startswith("<pacemaker-result") and not result.stdout.startswith("<pacemaker-result"):
                mismatches.append(f"{line}: no XML")
    with capsys.disabled():
        print(f"\nlive vectors: {count - len(mismatches)} of {count} runs with the recorded exit code")
    assert not mismatches, "\n".join(mismatches)
