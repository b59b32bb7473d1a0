"""Tests that `quorate drill --check` is not READY while a service is down, or while something was not checked."""

from __future__ import annotations

from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from quorate.analysis.drill import check, text
from quorate.analysis.drill.for_doctor import with_node_comparison
from quorate.analysis.drill.services import find_services
from quorate.diagnosis.doctor import RunningClusterFacts
from quorate.model.readiness import PrimitiveReport, Readiness, ReadinessFact
from quorate.model.sentences import say
from quorate.model.state.drills import DrillRecord, ReadinessProblem, ServiceReadinessCheck
from quorate.tools.commands import node_comparison
from quorate.tools.doctor.gathering import GatheredFacts
from tests.unit.diagnosis.doctor import clusters
from tests.unit.diagnosis.doctor.states import NOW
from tests.unit.diagnosis.doctor.verdict_helpers import MATRIX


@pytest.mark.parametrize(
    ("name", "unchecked", "verdict", "exit_code"),
    [
        ("all is well", (), "READY", 0),
        ("all is well", ("n3: no answer",), "UNKNOWN", 3),
        ("a service has failed on every node", (), "NOT READY", 2),
        ("the server of a group starts nowhere", (), "NOT READY", 2),
        ("constraints keep it from every node", (), "NOT READY", 2),
    ],
)
def test_equal_nodes_are_not_enough(
    monkeypatch: pytest.MonkeyPatch, name: str, unchecked: tuple[str, ...], verdict: str, exit_code: int
) -> None:
    state, more, _ = MATRIX[name]
    comparison = check.ReadinessCheckResult(
        services=find_services(state.cib, NOW), nodes=("n1", "n2"), problems=(), unchecked=unchecked, at=NOW, took_s=1
    )
    monkeypatch.setattr(check, "compare_nodes", lambda *_: comparison)
    result = check.check_readiness({}, state.reply(**more), state.cib)
    assert (text.format_summary(result).partition(":")[0], text.exit_code(result)) == (verdict, exit_code)


@pytest.mark.parametrize(
    ("agent", "by_doctor"),
    [
        ('class="systemd" type="srv.mount"', False),
        ('class="ocf" provider="heartbeat" type="ZFS"', False),
        ('class="ocf" provider="heartbeat" type="Filesystem"', False),
        ('class="ocf" provider="heartbeat" type="nginx"', True),
    ],
)
def test_only_the_doctor_leaves_out_tests_beside_managed_storage(monkeypatch, agent, by_doctor):
    """A doctor that runs no test reports the last one that failed."""
    tested = []

    def ask_nodes(environ, requests, *_):
        tested.extend({request.with_agents for request in requests.values()})
        return {node: Readiness(node=node) for node in requests}

    monkeypatch.setattr(node_comparison, "_ask_nodes", ask_nodes)
    status = clusters.status()
    status = replace(status, nodes=tuple(replace(node, supports_drills=True) for node in status.nodes))
    given = clusters.facts(
        configuration=clusters.pair_cib(f'<primitive id="data" {agent}/>'),
        running_cluster=RunningClusterFacts(status=status, peers={"n2": Mock()}),
    )
    message = say("drill.test-fails", command="test", text="typo")
    problem = ReadinessProblem(node="n2", services=("data",), severity="error", localized_message=message)
    stored = ServiceReadinessCheck(service="data", checked_at=given.now, nodes=("n2",), problems=(problem,))
    given = replace(given, drills=DrillRecord(checks=(stored,)))
    gathered = with_node_comparison(GatheredFacts(facts=given, sources=""), {}, is_polled=False)
    check.compare_nodes({}, status, given.cib, ())
    assert tested == [by_doctor, True]
    assert gathered.facts.readiness_problems == (() if by_doctor else (problem,))
    assert any("the disk of data in use" in line for line in gathered.unchecked) != by_doctor


@pytest.mark.parametrize(
    ("agents", "device", "is_reported"),
    [
        (("LVM-activate", "Filesystem"), "/dev/shared/data", False),
        (("Raid1", "Dummy", "Filesystem"), "/dev/disk/by-uuid/1234", False),
        (("iscsi", "Filesystem"), "/dev/disk/by-id/scsi-1", False),
        (("LVM-activate", "Filesystem"), "/dev/disk/by-id/scsi-1", True),
        (("Filesystem", "LVM-activate"), "/dev/shared/data", True),
        (("Dummy", "Filesystem"), "/dev/shared/data", True),
        (("LVM-activate", "Filesystem"), "/dev/mapper/shared-data", False),
        (("LVM-activate", "Filesystem"), "/dev/disk/by-label/data", False),
        (("drbd", "Filesystem"), "/dev/drbd/by-res/data/0", False),
        (("LVM-activate", "Filesystem"), "/dev/other/data", True),
        (("LVM-activate", "Filesystem"), "/dev/mapper/shared--2-data", True),
        (("LVM-activate", "Filesystem"), "/dev/md0", True),
        (("drbd", "Filesystem"), "/dev/shared/data", True),
    ],
)
def test_a_volume_may_be_missing_until_the_cluster_activates_it(
    monkeypatch: pytest.MonkeyPatch, agents: tuple[str, ...], device: str, is_reported: bool
) -> None:
    def answer(node: str, value: str) -> Readiness:
        report = PrimitiveReport(facts=(ReadinessFact("disk", device, value),), is_active=bool(value))
        return Readiness(node=node, services={"Filesystem": report})

    answers = {"n1": answer("n1", "present"), "n2": answer("n2", "")}
    monkeypatch.setattr(node_comparison, "_ask_nodes", lambda _, requests, *__: answers if requests else {})
    monkeypatch.setattr(node_comparison, "_without_banned_services", lambda answer, _: answer)
    parameters = {
        "LVM-activate": '<instance_attributes id="a"><nvpair id="b" name="vgname" value="shared"/></instance_attributes>'
    }
    members = "".join(
        f'<primitive id="{agent}" class="ocf" provider="heartbeat" type="{agent}">{parameters.get(agent, "")}</primitive>'
        for agent in agents
    )
    status = clusters.status()
    status = replace(status, nodes=tuple(replace(node, supports_drills=True) for node in status.nodes))
    cib = clusters.facts(configuration=clusters.pair_cib(f'<group id="data">{members}</group>')).cib
    result = check.compare_nodes({}, status, cib, ())
    assert [problem.localized_message.code for problem in result.problems] == ["drill.no-disk"] * is_reported
    assert any(device in note for note in result.notes) != is_reported
