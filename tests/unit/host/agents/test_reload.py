"""Changed parameters are applied with the reload action that the agent advertises, whatever the cluster calls it."""

from __future__ import annotations

import pytest

from quorate.core import effects as fx

from .conftest import AgentRig, agent

METADATA = (
    'test "$1" = meta-data && {{ {pause} echo "<resource-agent name=\'x\'><version>{api}</version>'
    '<actions><action name=\'{action}\'/></actions></resource-agent>"; exit 0; }}; echo "$1"; exit 0'
)


@pytest.mark.parametrize(
    ("api", "action", "called"),
    [
        ("1.0", "reload", "reload\n"),
        ("1.1", "reload-agent", "reload-agent\n"),
        ("1.1", "reload", ""),
        ("1.0", "start", ""),
    ],
)
def test_the_agent_is_called_with_its_own_reload_action(rig: AgentRig, api: str, action: str, called: str) -> None:
    rig.ocf(METADATA.format(api=api, action=action, pause=""))
    exited = rig.exited(agent("reload-agent"))
    assert exited.output == called and exited.rc == (0 if called else 3)
    assert called or "while the resource runs" in exited.reason


def test_without_metadata_nothing_is_reloaded(rig: AgentRig) -> None:
    rig.ocf("exit 1")
    exited = rig.exited(agent("reload-agent"))
    assert exited.rc == 3 and "exited with code 1" in exited.reason


def test_a_reload_is_killed_while_it_waits_for_the_metadata(rig: AgentRig) -> None:
    rig.ocf(METADATA.format(api="1.0", action="reload", pause="sleep 0.3;"))
    assert rig.exited(agent("reload-agent"), fx.KillAgent(key="k")).killed
