"""Test that the shell stops a running service by its definition before a forced commit removes that definition."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest
from lxml import etree

from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.shell.configuration import StagedCib
from tests.campaigns.daily.configuration import ConfigurationPiece, format_cib, format_primitive
from tests.campaigns.daily.run import SimulatedDay
from tests.campaigns.shell import run_crm

MEMBERS = format_primitive("fs", "Service") + format_primitive("db", "Service", meta={"target-role": "Started"})
GROUP = f'<group id="shop">{MEMBERS}</group>'


def start_cluster(xml: str = GROUP) -> SimulatedDay:
    cib = format_cib(["n1", "n2", "n3"], [ConfigurationPiece(id="shop", xml=xml)], {"stonith-enabled": "true"}, 100)
    day = SimulatedDay(1, partial(run_crm, stops_before_removal=True), fixed_cib=cib)
    day._start_cluster()
    return day


def serialize_resources(day: SimulatedDay) -> bytes:
    return etree.tostring(day.cluster.nodes["n1"].manager.state.cib.section("resources"))


@pytest.mark.parametrize(
    ("xml", "command"),
    [
        (GROUP, "configure delete --force shop fs db"),
        (GROUP, "-F configure rename db db2"),
        (f'<clone id="all">{GROUP}</clone>', "-F configure erase"),
    ],
    ids=["delete", "rename", "erase"],
)
def test_a_service_has_stopped_when_its_definition_goes(
    monkeypatch: pytest.MonkeyPatch, xml: str, command: str
) -> None:
    day, commit, owners = start_cluster(xml), StagedCib.commit, {}

    def record_owners(staged: StagedCib, **options: bool) -> None:
        owners.update({name: day.cluster.owners(name) for name in staged.removed_resources()})
        commit(staged, **options)

    monkeypatch.setattr(StagedCib, "commit", record_owners)
    assert day.cluster.owners("db") and day.crm(command) == 0 and day.wait_idle()
    assert owners["db"] == [] and not owners.get("fs")
    assert b"Stopped" not in serialize_resources(day)
    assert bool(day.cluster.owners("db2")) == ("rename" in command)


def test_a_dependent_that_stays_is_not_stopped() -> None:
    day = start_cluster()
    _, output = run_crm(day.cluster, "n1", "-F configure delete fs", stops_before_removal=True)
    assert "to keep db running" in output and "stopping" not in output
    assert day.wait_idle() and day.cluster.owners("db") and not day.cluster.owners("fs")


def test_a_refused_commit_starts_the_service_again(monkeypatch: pytest.MonkeyPatch) -> None:
    day, commit = start_cluster(), StagedCib.commit
    before = serialize_resources(day)

    def refuse_removal(staged: StagedCib, **options: bool) -> None:
        if staged.removed_resources():
            raise CommandFailed(Exit.INSUFFICIENT_PRIV, "denied")
        commit(staged, **options)

    monkeypatch.setattr(StagedCib, "commit", refuse_removal)
    assert day.crm("-F configure delete db") != 0 and day.wait_idle()
    assert day.cluster.owners("db") and serialize_resources(day) == before


@pytest.mark.parametrize(
    "line", ["property maintenance-mode=true", "property stop-orphan-resources=false", "location home nosuch 1: n1"]
)
def test_nothing_is_stopped_that_the_commit_would_leave_running(tmp_path: Path, line: str) -> None:
    day = start_cluster()
    (tmp_path / "new").write_text(line)
    _, output = run_crm(day.cluster, "n1", f"-F configure load replace {tmp_path}/new", stops_before_removal=True)
    assert "stopping" not in output and day.wait_idle() and day.cluster.owners("db")
