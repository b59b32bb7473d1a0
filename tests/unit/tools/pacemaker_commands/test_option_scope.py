"""Tests of options that select what a command works on: a file, a node, a resource's constraints, or some bans."""

from __future__ import annotations

from pathlib import Path

import pytest
from lxml import etree

from tests.unit.tools.commands_helpers import CIB, Shell
from tests.unit.tools.fake_manager import FakeManager

from .attributes_live_helpers import run


@pytest.fixture
def shell(tmp_path: Path) -> Shell:
    return Shell(tmp_path / "cib.xml")


def location_ids(shell: Shell) -> list[str | None]:
    return [location.get("id") for location in etree.fromstring(shell.text).iter("rsc_location")]


def add_expired_bans(shell: Shell, *resources: str) -> None:
    for resource in resources:
        for node in ("node1", "node2"):
            shell.ok("crm_resource", "-r", resource, "--ban", "-N", node, "--lifetime", "PT1H")
    shell.path.write_text(shell.text.replace('end="2027-', 'end="2001-'))


def test_crm_resource_with_a_file_leaves_the_cluster_alone(shell: Shell, tmp_path: Path) -> None:
    with FakeManager(str(tmp_path)) as manager:
        assert "r1" in run(manager, "crm_resource", "-x", str(shell.path), "--list-raw")[1].split()
        assert run(manager, "crm_resource", "-x", str(shell.path), "-r", "r1", "--ban", "-N", "node1")[0] == 0
        assert run(manager, "crm_resource", "-x", str(shell.path), "--clear", "--expired")[0] == 0
        assert run(manager, "crm_resource", "-x", str(tmp_path / "missing.xml"), "--list")[0] != 0
        assert run(manager, "crm_resource", "-x", "", "--list")[0] == 64
        assert manager.asked == []
    assert location_ids(shell) == ["cli-ban-r1-on-node1"]


def test_the_file_of_crm_resource_takes_precedence_over_the_environment(shell: Shell, tmp_path: Path) -> None:
    (tmp_path / "other.xml").write_text(CIB.replace('"r2"', '"other"'))
    shell.environ = {"CIB_shadow": "none", "CIB_shadow_dir": str(tmp_path)}
    assert "other" in shell.ok("crm_resource", "-x", "other.xml", "--list-raw").split()


@pytest.mark.parametrize("selection", [(), ("-r", "r1")])
def test_expired_bans_are_cleared_only_on_the_named_node(shell: Shell, selection: tuple[str, ...]) -> None:
    add_expired_bans(shell, "r1")
    shell.ok("crm_resource", "--clear", "--expired", "--node", "node2", *selection)
    assert location_ids(shell) == ["cli-ban-r1-on-node1"]


def test_expired_bans_of_group_members_are_cleared_too(shell: Shell) -> None:
    add_expired_bans(shell, "r2", "g")
    shell.ok("crm_resource", "-r", "r3", "--ban", "-N", "node1", "--lifetime", "PT1H")
    shell.ok("crm_resource", "--clear", "--expired")
    assert location_ids(shell) == ["cli-ban-r3-on-node1"]


def test_clearing_a_resource_keeps_the_bans_of_one_with_a_longer_name(shell: Shell) -> None:
    shell.path.write_text(CIB.replace('"r2"', '"r1-on-x"'))
    for resource in ("r1", "r1-on-x"):
        shell.ok("crm_resource", "-r", resource, "--ban", "-N", "node1")
    shell.ok("crm_resource", "-r", "r1", "--clear")
    assert location_ids(shell) == ["cli-ban-r1-on-x-on-node1"]


def test_a_ban_is_cleared_after_its_resource_was_put_into_a_group(shell: Shell) -> None:
    """Cluster shells then point the constraint at the group, and keep its id."""
    shell.ok("crm_resource", "-r", "r2", "--ban", "-N", "node1")
    shell.path.write_text(shell.text.replace('rsc="r2"', 'rsc="g"'))
    shell.ok("crm_resource", "-r", "r2", "--clear")
    assert location_ids(shell) == []


def test_a_group_is_cleared_with_its_members(shell: Shell) -> None:
    for resource in ("r1", "r2", "r3", "g"):
        shell.ok("crm_resource", "-r", resource, "--ban", "-N", "node1")
    assert "cli-ban-r3-on-node1 still applies to r2" in "".join(shell.run("crm", "resource", "clear", "r2")[1:])
    shell.ok("crm_resource", "-r", "g", "--clear")
    assert location_ids(shell) == ["cli-ban-r1-on-node1"]


def test_an_expired_ban_of_another_member_is_not_said_to_apply(shell: Shell) -> None:
    ban = """<rsc_location id="cli-ban-r3-on-node1" rsc="r3"><rule id="rule" score="-INFINITY">
        <date_expression id="end" operation="lt" end="2001-01-01"/></rule></rsc_location>"""
    shell.ok("cibadmin", "--create", "-o", "constraints", "--xml-text", ban)
    assert "still applies" not in "".join(shell.run("crm", "resource", "clear", "r2")[1:])


def test_a_group_is_moved_in_spite_of_a_members_earlier_move(shell: Shell) -> None:
    shell.ok("crm_resource", "-r", "r3", "--ban", "-N", "node2")
    shell.ok("crm_resource", "-r", "r2", "--move", "-N", "node1", "--force")
    shell.ok("crm_resource", "-r", "g", "--move", "-N", "node2")
    assert location_ids(shell) == ["cli-prefer-g"]


def test_a_number_that_is_none_is_set_with_a_warning(shell: Shell) -> None:
    _, _, errors = shell.run("crm_resource", "-r", "r1", "--meta", "-p", "resource-stickiness", "-v", "lots")
    assert "must be a whole number" in errors
    assert shell.run("crm_resource", "-r", "r1", "--meta", "-p", "resource-stickiness", "-v", "#default")[2] == ""


def test_crm_mon_includes_the_bans_with_a_prefix(shell: Shell) -> None:
    for resource in ("r1", "g"):
        shell.ok("crm_resource", "-r", resource, "--ban", "-N", "node2")
    out = shell.ok("crm_mon", "-1", "--include=none,bans:cli-ban-g,nodes")
    assert "cli-ban-g-on-node2" in out and "cli-ban-r1" not in out and "Node List" in out
    assert "cli-ban-r1" in shell.ok("crm_mon", "-1", "--include=bans:cli-ban-g", "--include=bans")
    assert shell.run("crm_mon", "-1", "--exclude=bans:cli")[0] == 64
