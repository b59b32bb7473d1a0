"""Tests for agents that report "off" without stopping the node. They are not relied on, and the operator is
told why.
"""

from __future__ import annotations

import pytest

from quorate.core.manager.clients.protection_status import untrusted_device_banners
from quorate.migration.core.configuration import configuration_differences
from quorate.migration.core.members import ImportedNode
from quorate.model.cib import status
from quorate.model.fencing.advice import fencing_findings, unfenceable_nodes
from quorate.model.fencing.agents import UNGUARDED_DISK_AGENTS_ATTRIBUTE
from quorate.model.words import in_words
from tests.build import device
from tests.messages import has_message
from tests.unit.core.controller.rig import ControllerRig, cib_with

from .fencer_helpers import results, want

ALL = {"pcmk_host_list": "n1 n2 n3"}
LEVEL = '<fencing-level id="l{0}" target-pattern="n" index="{0}" devices="{1}"/>'


def lost(rig: ControllerRig) -> ControllerRig:
    rig.dc = "n1"
    rig.presence(n1="online", n2="online", n3="lost")
    rig.situation()
    want(rig)
    return rig


@pytest.mark.parametrize(
    "agent",
    [
        "fence_sbd",
        "fence_dummy",
        "fence_heuristics_ping",
        "fence_crosslink",
        "fence_compute",
        "fence_evacuate",
        "external/sbd",
    ],
)
def test_a_device_that_ends_nobody_is_not_run_and_its_node_stays_unclean(agent: str) -> None:
    cib = cib_with(resources=device("sbd", agent=agent, **ALL))
    rig = lost(ControllerRig(cib))
    assert rig.agents() == []
    assert not any(result.confirmed for result in results(rig))
    assert agent in results(rig)[0].reason  # the history says why
    texts = [in_words(item) for item in fencing_findings(cib, 0)]
    assert any(item.startswith(f"sbd: {agent} ") or item.startswith(f"sbd: stonith:{agent} ") for item in texts), texts
    assert [item.node for item in unfenceable_nodes(cib, 0, has_watchdogs=False)] == ["n1", "n2", "n3"]
    assert not unfenceable_nodes(cib, 0, has_watchdogs=True)
    (banner,) = untrusted_device_banners(rig.state)
    assert in_words(banner).startswith(f"sbd ({agent}) CANNOT STOP A NODE")
    members = [
        ImportedNode(name=f"n{number}", id=number, former_id=str(number), votes=1, addresses={}) for number in (1, 2, 3)
    ]
    assert any(agent in str(item) for item in configuration_differences(cib, members))


def test_a_check_only_device_is_used_beside_one_that_stops_the_node() -> None:
    both = device("ping", agent="fence_heuristics_ping", **ALL) + device("power", **ALL)
    cib = cib_with(resources=both, topology=LEVEL.format(1, "ping,power"))
    assert fencing_findings(cib, 0) == []
    assert [run.device for run in lost(ControllerRig(cib)).agents()] == ["ping"]
    alone = cib_with(resources=both)  # as separate levels, its result alone would count
    assert [run.device for run in lost(ControllerRig(alone)).agents()] == ["power"]
    assert has_message(in_words(fencing_findings(alone, 0)[0]), "devices.only-checks")


def test_kdump_is_trusted_but_cannot_stop_a_hanging_node() -> None:
    kdump = device("kdump", agent="fence_kdump", **ALL)
    alone = cib_with(resources=kdump)
    assert [run.device for run in lost(ControllerRig(alone)).agents()] == ["kdump"]
    assert has_message(in_words(fencing_findings(alone, 0)[0]), "devices.only-crash")
    assert len(unfenceable_nodes(alone, 0, has_watchdogs=False)) == 3
    levels = LEVEL.format(1, "kdump") + LEVEL.format(2, "power")
    assert fencing_findings(cib_with(resources=kdump + device("power", **ALL), topology=levels), 0) == []


def test_storage_fencing_counts_unless_the_node_reports_that_nothing_there_watches_for_it() -> None:
    cib = cib_with(resources=device("disks", agent="fence_scsi", **ALL))
    assert fencing_findings(cib, 0) == []
    rig = ControllerRig(cib)
    status.set_attribute(rig.state.cib, "n3", UNGUARDED_DISK_AGENTS_ATTRIBUTE, "fence_scsi fence_mpath")
    assert lost(rig).agents() == []
    texts = [in_words(finding) for finding in fencing_findings(rig.state.cib, 0)]
    assert has_message(texts[0], "devices.only-disk", agent="fence_scsi") and has_message(
        texts[1], "devices.unfenceable", node="n3"
    )
