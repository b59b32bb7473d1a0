"""Tests of what crm_resource and crm_mon say about one resource: its operations, its line and where it is active."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.unit.tools.commands_helpers import CIB, Shell


@pytest.fixture
def shell(tmp_path: Path) -> Shell:
    return Shell(tmp_path / "cib.xml")


@pytest.mark.parametrize(
    ("history", "listed"),
    [
        ("monitor stop start monitor", "start monitor"),
        ("start monitor stop", ""),
        ("monitor promote monitor", "promote monitor"),
        ("start promote monitor", "start promote monitor"),
    ],
)
def test_the_active_operations_are_those_since_the_start(shell: Shell, history: str, listed: str) -> None:
    entries = "".join(
        f'<lrm_rsc_op id="r1_{task}_{call}" operation="{task}" call-id="{call}" rc-code="0" op-status="0" interval="0"/>'
        for call, task in enumerate(history.split(), 1)
    )
    shell.path.write_text(re.sub(r'<lrm_rsc_op id="r1_last_0"[^>]*>', entries, CIB))
    assert re.findall(r": r1_([a-z]+)_", shell.ok("crm_resource", "-O", "-r", "r1")) == listed.split()


def test_a_line_without_a_node_has_the_description(shell: Shell) -> None:
    shell.path.write_text(CIB.replace('<primitive id="r1"', '<primitive id="r1" description="the shop"'))
    assert "Started (the shop): r1_start_0" in shell.ok("crm_resource", "-O")
    assert "the shop" not in shell.ok("crm_mon", "-1")


def test_the_history_of_an_anonymous_instance_has_no_number(shell: Shell) -> None:
    shell.path.write_text(CIB.replace('<lrm_resource id="r4"', '<lrm_resource id="r4:0"'))
    assert "* r4: migration-threshold" in shell.ok("crm_mon", "-1", "--operations")


def test_a_refused_ban_counts_the_active_and_the_promoted_nodes(shell: Shell) -> None:
    code, _, error = shell.run("crm_resource", "--ban", "-r", "r1", "--promoted")
    assert code == 64 and "active in 1 locations (promoted in 0)" in error
