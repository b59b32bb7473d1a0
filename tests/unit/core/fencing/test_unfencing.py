"""Tests for unfencing: `on` for a joining node, run by another node or by the node itself, and how it is recorded."""

from __future__ import annotations

import pytest

from quorate.core.fencing.plan import levels_for
from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.fencing.devices import parse_agent_capabilities
from tests.build import device
from tests.unit.core.controller.rig import ControllerRig, agent_metadata, cib_with, fencing, operation, synapse

from .fencer_helpers import requests, results


def rig_with(on: str) -> ControllerRig:
    rig = ControllerRig(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")))
    rig.metadata = agent_metadata(on=on)
    rig.all_online()
    return rig


@pytest.mark.parametrize(("on", "executor"), [('automatic="1"', "n1"), ('automatic="1" on_target="1"', "n2")])
def test_a_node_is_unfenced_before_resources_that_require_it_start(on: str, executor: str) -> None:
    rig = rig_with(on)
    rig.schedule(
        synapse(fencing(1, "n2", "on", CRM_meta_digests_all="f:fence_sim:abc,")),
        synapse(operation(2, "start", "web", "n2"), 1),
    )
    (request,) = requests(rig)
    assert (request.action, request.target, request.executor) == ("on", "n2", executor)
    assert rig.requests() == []
    if executor == "n1":
        assert rig.agents()[0].parameters["action"] == "on"
        rig.agent_exits(rc=0)
    else:
        assert rig.agents() == []
        rig.foreign(
            entries.FenceResult(
                id=request.id,
                target="n2",
                boot_id=request.boot_id,
                action="on",
                executor="n2",
                device="f",
                confirmed=True,
            )
        )
    assert [requested.resource for requested in rig.requests()] == ["web"]
    written = {e.name: e.value for e in rig.logged if isinstance(e, entries.AttributeUpdate)}
    assert set(written) == {"#node-unfenced", "#digests-all", "#digests-tracked"}
    assert rig.state.presence("n2") is Presence.ONLINE, "it is no reason to take the node for off"


def test_an_unfencing_is_no_fencing_of_the_same_node() -> None:
    rig = rig_with('automatic="1"')
    rig.schedule(synapse(fencing(1, "n2", "on")), synapse(fencing(2, "n2", "off")))
    assert sorted(request.action for request in requests(rig)) == ["off", "on"]
    assert [(result.action, result.confirmed) for result in results(rig)] == [("on", False)]
    assert [run.action for run in rig.agents()] == ["off"]


def test_a_node_is_unfenced_by_exactly_the_devices_that_require_it() -> None:
    """A BMC is configured beside disk reservations. `on` of the BMC registers no key."""
    resources = device("bmc", agent="fence_bmc", pcmk_host_list="n2") + "".join(
        device(name, agent="fence_disk", pcmk_host_list="n1 n2") for name in ("disk1", "disk2")
    )
    levels = (
        '<fencing-level id="l1" target="n2" index="1" devices="bmc"/>'
        '<fencing-level id="l2" target="n2" index="2" devices="disk1,disk2"/>'
    )
    facts = {
        "fence_bmc": parse_agent_capabilities(agent_metadata(), "stonith:fence_bmc"),
        "fence_disk": parse_agent_capabilities(agent_metadata(on='automatic="1" on_target="1"'), "stonith:fence_disk"),
    }
    for topology in ("", levels):
        cib = cib_with(resources=resources, topology=topology)
        assert [[member.id for member in level.devices] for level in levels_for(cib, "n2", facts, action="on")] == [
            ["disk1", "disk2"]
        ]
        assert levels_for(cib, "n2", facts)[0].devices[0].id == "bmc"
