"""The manual's commands that move a configuration through a file: back to Pacemaker, and into `quorate apply`.

They run on saved CIBs. quorate's own cibadmin and crm_verify stand in for Pacemaker's.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

from lxml import etree

from tests.machines.installation.guide import DOCS, code_blocks
from tests.machines.transcript import read_transcript

from .shells import ADDRESS_AGENTS, Shell, install_agents


def run_script(shell: Shell, script: str, directory: Path) -> None:
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    environ = {**os.environ, **shell.environ, "PATH": path}
    result = subprocess.run(["sh", "-ec", script], cwd=directory, env=environ, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr


def configuration(shell: Shell) -> list[tuple[str, dict[str, str]]]:
    return [(node.tag, dict(node.attrib)) for node in etree.parse(shell.path).iterfind("configuration//*")]


def test_later_changes_and_maintenance_mode_are_carried_back(shell: Shell, tmp_path: Path) -> None:
    blocks = read_transcript((DOCS / "recipes/pacemaker.md").read_text())
    save, load = (block.script for block in blocks if block.heading == "Carry configuration changes back")
    (tmp_path / "pacemaker").mkdir()
    pacemaker = Shell(tmp_path / "pacemaker")
    changes = ("delete b", "primitive c Dummy", "colocation c-with-a inf: c a", "property maintenance-mode=true")
    assert shell.configure(*changes, "commit").code == 0
    assert configuration(pacemaker) != configuration(shell)

    run_script(shell, save, tmp_path)
    run_script(pacemaker, load, tmp_path)

    assert configuration(pacemaker) == configuration(shell)


def test_the_document_for_apply_adds_its_resource(shell: Shell, tmp_path: Path) -> None:
    install_agents(shell.agents, ADDRESS_AGENTS)
    assert shell.configure("primitive database Dummy", "commit").code == 0
    (document,) = code_blocks((DOCS / "setup/apply.md").read_text(), "Export, edit and apply", "toml")
    (tmp_path / "db.toml").write_text(document)

    run_script(shell, "quorate apply --yes db.toml; quorate apply --check db.toml", tmp_path)

    assert etree.parse(shell.path).find(".//rsc_colocation[@rsc='reports-vip'][@with-rsc='database']") is not None
