"""Tests that `quorate drill --check` is not READY while a service is down, or while something was not checked."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from quorate.analysis.drill import check, text
from quorate.analysis.drill.services import find_services
from quorate.model.readiness import PrimitiveReport, Readiness, ReadinessFact
from quorate.tools.commands import node_comparison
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
