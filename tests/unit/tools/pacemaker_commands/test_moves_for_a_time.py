"""With --promoted, crm_resource --ban and --move move only the role, with or without --lifetime."""

from __future__ import annotations

from pathlib import Path

import pytest
from lxml import etree

from quorate.core.scheduler import schedule
from tests.unit.tools.commands_helpers import Shell

LATER = 1_800_000_100


def planned(shell: Shell, now: int) -> set[tuple[str, str | None]]:
    """Return the actions that the scheduler plans for the replicas at the time `now`.

    The promotion scores are equal.
    """
    root = etree.fromstring(shell.path.read_bytes())
    options = (
        '<cluster_property_set id="o"><nvpair id="o-1" name="stonith-enabled" value="false"/></cluster_property_set>'
    )
    root.find("configuration/crm_config").append(etree.fromstring(options))
    for number in ("1", "2"):
        state = root.find(f"status/node_state[@id='{number}']")
        state.append(
            etree.fromstring(
                f'<transient_attributes id="{number}"><instance_attributes id="t{number}"><nvpair '
                f'id="p{number}" name="master-r4" value="5"/>'
                "</instance_attributes></transient_attributes>"
            )
        )
    graph = schedule(root, now).graph
    actions = [action for synapse in graph.synapses for action in synapse.actions]
    return {
        (action.operation, action.node)
        for action in actions
        if (action.resource or "").startswith("r4") and action.node
    }


@pytest.mark.parametrize("lifetime", [[], ["--lifetime", "PT1H"]], ids=["for ever", "for a time"])
def test_a_ban_of_the_promoted_role_keeps_the_replica(tmp_path: Path, lifetime: list[str]) -> None:
    shell = Shell(tmp_path / "cib.xml")
    shell.ok("crm_resource", "-r", "cl", "--ban", "--promoted", "--node", "node1", *lifetime)
    actions = planned(shell, LATER)
    assert ("demote", "node1") in actions and ("promote", "node2") in actions
    assert ("stop", "node1") not in actions
    if lifetime:
        assert ("demote", "node1") not in planned(shell, LATER + 3_600)


@pytest.mark.parametrize("lifetime", [[], ["--lifetime", "PT1H"]], ids=["for ever", "for a time"])
def test_a_move_of_the_promoted_role_draws_no_other_replica_along(tmp_path: Path, lifetime: list[str]) -> None:
    shell = Shell(tmp_path / "cib.xml")
    shell.ok("crm_resource", "-r", "cl", "--move", "--promoted", "--node", "node2", *lifetime)
    assert {("demote", "node1"), ("promote", "node2")} <= planned(shell, LATER)
    roles = {
        constraint.get("role") for constraint in etree.fromstring(shell.path.read_bytes()).iter("rsc_location", "rule")
    }
    assert roles == {"Promoted"}
    shell.ok("crm_resource", "-r", "cl", "--clear", "--node", "node2")
    assert "cli-prefer" not in shell.text


def test_clear_removes_a_ban_of_older_tools_and_claims_only_what_it_has_removed(tmp_path: Path) -> None:
    shell = Shell(tmp_path / "cib.xml")
    ban = '<rsc_location id="cli-standby-cl" rsc="cl" node="node1" score="-INFINITY"/>'
    shell.ok("cibadmin", "--create", "--scope", "constraints", "--xml-text", ban)
    assert "removed: cli-standby-cl" in shell.ok("crm", "resource", "clear", "cl")
    assert "cli-standby-cl" not in shell.text
    assert "nothing was removed" in shell.ok("crm", "resource", "clear", "cl")
