"""The command that makes a stock virtual IP follow its carrier works as typed."""

from __future__ import annotations

import shlex
import shutil

import pytest
from lxml import etree

from quorate.model.addresses.remedies import agent_change_command
from tests import REPO_ROOT

from .shells import Shell


@pytest.mark.parametrize(
    ("lines", "name", "owner"),
    [
        (["primitive vip IPaddr2 ip=10.0.0.5 op monitor interval=10s", "group web vip"], "vip", "primitive[@id='vip']"),
        (["primitive res_IPaddr2 IPaddr2 ip=10.0.0.5"], "res_IPaddr2", "primitive[@id='res_IPaddr2']"),
        (["rsc_template t IPaddr2", "primitive vip @t params ip=10.0.0.5"], "vip", "template[@id='t']"),
    ],
)
def test_the_command_changes_only_the_agent(shell: Shell, lines: list[str], name: str, owner: str) -> None:
    agents = shell.agents / "resource.d"
    (agents / "quorate").mkdir()
    shutil.copy(agents / "heartbeat/IPaddr2", agents / "quorate/address")
    before = shell.configure(*lines, "commit")
    assert before.code == 0, before.err

    program, *words = shlex.split(agent_change_command(before.find(f".//primitive[@id='{name}']")))
    after = shell.run(*words)

    assert (program, after.code) == ("crm", 0), after.err
    expected = before.configuration
    expected.find(f".//{owner}").attrib.update({"provider": "quorate", "type": "address"})
    assert [(each.tag, dict(each.attrib)) for each in after.configuration.iter()] == [
        (each.tag, dict(each.attrib)) for each in expected.iter()
    ]


def test_the_manual_shows_this_command() -> None:
    command = agent_change_command(etree.Element("primitive", id="vip"))
    assert command in (REPO_ROOT / "docs/troubleshoot/doctor.md").read_text().splitlines()
