"""Use `quorate lab` as an administrator would: two labs side by side, one with a custom configuration."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from quorate.lab.stacks import QuorateCorosyncStack
from tests.messages import has_message

pytestmark = pytest.mark.namespaces
CIB = """<cib><configuration><crm_config><cluster_property_set id="o"><nvpair id="o1" name="stonith-action" value="off"/>
</cluster_property_set></crm_config><nodes><node id="7" uname="east"/><node id="8" uname="west"/></nodes><resources>
<primitive id="off" class="stonith" type="fence_ipmilan"/><primitive id="db" class="ocf" provider="heartbeat" type="pgsql"/>
</resources><constraints/></configuration></cib>"""


def lab(*words: str, code: int = 0) -> str:
    result = subprocess.run(
        [sys.executable, "-m", "quorate.cli.main", "lab", *words], capture_output=True, text=True, timeout=300
    )
    assert result.returncode == code, result.stdout + result.stderr
    return result.stdout + result.stderr


def test_named_labs_are_independent(tmp_path: Path) -> None:
    (tmp_path / "web.xml").write_text(CIB)
    names = [f"--name=lab{number}-{os.getpid()}" for number in (1, 2)]
    try:
        lab("up", names[0], f"--cib={tmp_path / 'web.xml'}")
        lab("up", names[1], "--nodes=n1")
        assert "is already running" in lab("up", names[0], code=1)
        assert has_message(lab("off", names[0], "n1", code=64), "detector.no-node", node="n1")
        assert "west has no power" in lab("off", names[0], "west")
        lab(
            "enter", names[1], "n1", "crm", "configure", "primitive", "web", "ocf:heartbeat:Dummy"
        )  # refused without a fence device
        lab("down", names[1])
        assert f"{names[0][7:]}: east on, west off" in lab("list")
        xml = lab("enter", names[0], "east", "cibadmin", "--query", "--xpath", "//primitive[@id='db']")
        assert 'type="Dummy"' in xml
    finally:
        for name in names:
            subprocess.run(
                [sys.executable, "-m", "quorate.cli.main", "lab", "down", name], capture_output=True, timeout=300
            )


@pytest.mark.skipif(bool(QuorateCorosyncStack().missing_prerequisite()), reason="Corosync is not installed")
def test_a_lab_can_run_corosync() -> None:
    name = f"--name=ring-{os.getpid()}"
    try:
        lab("up", name, "--nodes=n1,n2", "--engine=corosync")
        assert "Stack: corosync" in lab("enter", name, "n1", "crm_mon", "-1")
    finally:
        subprocess.run(
            [sys.executable, "-m", "quorate.cli.main", "lab", "down", name], capture_output=True, timeout=300
        )
