"""The crm shell accepts the examples of docs/setup/fencing.md, one after the other. The agents only have metadata."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest

from quorate.tools.commands import agents
from tests import REPO_ROOT
from tests.machines.transcript import read_transcript
from tests.unit.tools.apply.desk import Desk

# The required parameters and some optional ones, as in fence-agents 4.12.
AGENTS = {
    "fence_ipmilan": ((), ("ip", "lanplus", "cipher", "username", "password", "privlvl", "plug")),
    "fence_apc_snmp": (("ip", "plug"), ("community",)),
    "fence_virsh": (("ip", "plug", "username"), ("identity_file",)),
}


def install_fence_agents(directory: Path) -> None:
    directory.mkdir()
    actions = "".join(f'<action name="{name}"/>' for name in ("on", "off", "reboot", "status", "monitor", "metadata"))
    for agent, (required, optional) in AGENTS.items():
        parameters = "".join(
            f'<parameter name="{name}" required="{int(name in required)}"><content type="string"/></parameter>'
            for name in (*required, *optional)
        )
        content = f"<parameters>{parameters}</parameters><actions>{actions}</actions>"
        (directory / agent).write_text(
            f"#!/bin/sh\necho '<resource-agent name=\"{agent}\">{content}</resource-agent>'\n"
        )
        (directory / agent).chmod(0o755)


def test_the_examples_are_accepted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shell = Desk(tmp_path, monkeypatch).shell
    install_fence_agents(tmp_path / "fence")
    monkeypatch.setattr(agents, "FENCE_DIRECTORIES", (str(tmp_path / "fence"),))
    pages = (REPO_ROOT / "docs/setup" / name for name in ("fencing.md", "fence-race.md"))
    for block in read_transcript("\n".join(page.read_text() for page in pages)):
        command, _, document = block.script.replace("\\\n", "").partition(" - <<END\n")
        program, *arguments = shlex.split(command)
        if document:
            (tmp_path / "input").write_text(document.removesuffix("END\n"))
            arguments.append(str(tmp_path / "input"))
        done = shell.run(*arguments)
        assert (program, done.code) == ("crm", 0), block.script + done.err
    for agent in AGENTS:
        assert done.find(f".//primitive[@type='{agent}']") is not None
    for node in ("n1", "n2"):
        levels = [done.find(f".//fencing-level[@target='{node}'][@index='{index}']") for index in (1, 2)]
        assert [level.get("devices") for level in levels] == [f"fence-{node}", "pdu"]
    for name in ("priority-fencing-delay", "pcmk_delay_base"):
        assert done.find(f".//nvpair[@name='{name}']").get("value") == "15s"
