"""Test that a misspelt option value does not disable the protection that the option controls."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.quorum.conditions import Presence
from quorate.model.ids import SECOND
from tests.campaigns.random_faults.cluster import PlannedCluster
from tests.campaigns.random_faults.plan import (
    RECIPES,
    DefenceRecipe,
    SeedPlan,
    single_service_configuration,
)


@pytest.mark.parametrize(("value", "presence"), [("ture", Presence.LOST), ("False", Presence.PRESUMED_OFF)])
def test_a_lost_node_counts_as_fenced_only_without_fencing(
    value: str, presence: Presence, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Two nodes have a lock service, no watchdogs, and a device that can fence neither. One is off for two minutes."""
    monkeypatch.setitem(RECIPES, "bare", DefenceRecipe(name="bare", description="", arbiters=RECIPES["lock"].arbiters))
    cluster = PlannedCluster(
        3,
        SeedPlan(
            node_count=2,
            fault_phase_ns=0,
            fault_kinds=("partition",),
            two_node=False,
            no_quorum_policy="stop",
            recipe="bare",
        ),
    )
    original = single_service_configuration(sorted(cluster.nodes), stonith=True)
    xml = original.xml.replace(
        b'name="stonith-enabled" value="true"', f'name="stonith-enabled" value="{value}"'.encode()
    )
    xml = xml.replace(b'name="pcmk_host_list" value="n1 n2"', b'name="pcmk_host_list" value="n8 n9"')
    assert b"n8 n9" in xml and value.encode() in xml
    cluster.configuration = msgspec.structs.replace(original, xml=xml)
    cluster.owner_checker.exclusive_resources = original.exclusive_resources
    cluster.form()
    (owner,) = cluster.owners("service1")
    (other,) = set(cluster.nodes) - {owner}
    cluster.nodes[owner].is_unplugged = True
    cluster.nodes[owner].power_off()
    cluster.world.run_until(cluster.world.now + 120 * SECOND)
    manager = cluster.nodes[other].manager
    assert manager is not None and manager.situation.rights.may_fence
    assert manager.state.presence(owner) is presence
    assert cluster.owners("service1") == ([other] if presence is Presence.PRESUMED_OFF else [])
