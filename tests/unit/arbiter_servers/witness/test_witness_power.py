"""A reboot by the witness turns power devices on again, and leaves storage fences closed."""

import asyncio

import pytest

from quorate.arbiter_servers.witness.config import FenceDeviceConfig, ServedCluster, ServedNode, WitnessConfig
from quorate.arbiter_servers.witness.power import run_fence_action
from quorate.cli.quorate_witness import _config_warnings
from quorate.host.agents.settings import AgentSettings
from tests.unit.core.controller.rig import agent_metadata

AGENT = """#!/bin/sh
action=$(sed -n 's/^action=//p')
if [ "$action" = metadata ]; then cat "$0.xml"; else echo "${0##*_} $action" >>"${0%/*}/calls"; fi
"""


@pytest.mark.parametrize(
    ("metadata", "is_turned_on"),
    [(agent_metadata(), True), (agent_metadata(on='automatic="1"'), False), (b"", False)],
    ids=["power", "storage", "no metadata"],
)
def test_a_reboot_by_several_devices_restores_only_power(tmp_path, metadata, is_turned_on):
    agents = {"fence_other": metadata, "fence_pdu": agent_metadata()}
    for agent, xml in agents.items():
        (tmp_path / f"{agent}.xml").write_bytes(xml)
        (tmp_path / agent).write_text(AGENT)
        (tmp_path / agent).chmod(0o755)
    node = ServedNode(name="n1", token_sha256="0" * 64, power=tuple(FenceDeviceConfig(agent=agent) for agent in agents))
    settings = AgentSettings(run_directory=tmp_path, fence_directories=(tmp_path,))
    assert asyncio.run(run_fence_action(node, "reboot", settings)).is_confirmed
    calls = (tmp_path / "calls").read_text().splitlines()
    assert calls == ["other off", "pdu off", *(["other on"] if is_turned_on else []), "pdu on"]


def test_the_check_warns_of_a_node_without_a_power_device():
    storage, power = FenceDeviceConfig(agent="fence_brocade"), FenceDeviceConfig(agent="fence_apc")
    devices = {"n1": (storage, power), "n2": (storage,)}
    nodes = tuple(ServedNode(name=name, token_sha256="", power=devices[name]) for name in devices)
    (warning,) = _config_warnings(WitnessConfig(clusters=(ServedCluster(name="db", nodes=nodes),)))
    assert "leaves n2 running" in warning
