"""Tests of `quorate explain` for DRBD, on CIBs that `make soak ONLY=drbd PART=scripted` has recorded."""

from __future__ import annotations

import json
from pathlib import Path

import msgspec
import pytest

from quorate.diagnosis.doctor import MachineFacts, PeerFacts, RunningClusterFacts
from quorate.model.cib import Cib
from quorate.model.storage.drbd import DrbdConnection, DrbdDevice, DrbdReport, DrbdResource
from quorate.tools.doctor import drbd_findings
from quorate.tools.doctor.gathering import GatheredFacts
from quorate.tools.explain.command import format_explanation
from quorate.tools.explain.overview import format_overview
from tests.build import NOW
from tests.unit.diagnosis.doctor.clusters import facts, status
from tests.unit.diagnosis.doctor.drbd_helpers import BAN, FENCED, recorded_cib

from .explain_helpers import told

BANNED = f"DRBD's fence handler has banned c1 from promotion with {BAN}"


def with_address(cib: Cib) -> Cib:
    """Add a resource that needs DRBD only through the file system."""
    address = b'<primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2"/></resources>'
    colocation = b'<rsc_colocation id="a" score="INFINITY" rsc="address" with-rsc="files"/></constraints>'
    return Cib.parse(cib.serialize().replace(b"</resources>", address).replace(b"</constraints>", colocation))


def test_a_pair_in_sync_may_move_and_drbd_is_not_inspected() -> None:
    def inspect(clone_id: str) -> list[object]:
        raise AssertionError(clone_id)

    output = format_explanation(recorded_cib().root, NOW, "drbd-clone", None, False, (), inspect)
    assert "-> c1 (promoted)" in output and "DRBD" not in output


@pytest.mark.parametrize("name", ["drbd-clone", "drbd", "files", "address"])
@pytest.mark.parametrize("is_primary_lost", [False, True])
def test_the_ban_is_named_and_kept(name: str, is_primary_lost: bool) -> None:
    output = told(with_address(recorded_cib(is_banned=True, score="1000", is_primary_lost=is_primary_lost)).root, name)
    assert BANNED in output and "Keep the ban" in output and "The latest data is on c2" in output
    assert "delete" not in output and "c1 (promoted)" not in output


@pytest.mark.parametrize(("score", "kind"), [(None, "no-score"), ("10", "behind"), ("1000", "disconnected")])
@pytest.mark.parametrize(("name", "place"), [("drbd-clone", "c1 (promoted)"), ("files", "c1")])
def test_no_move_leads_to_doubtful_data(score: str | None, kind: str, name: str, place: str) -> None:
    output = format_explanation(recorded_cib(score=score).root, NOW, name, None, True)
    answer = json.loads(output)
    assert f'"drbd-{kind}"' in output and "c1" in answer["advice"][0]
    assert all(place not in move["places"] for move in answer["moves"])


def test_the_overview_names_the_ban() -> None:
    cib = recorded_cib(is_banned=True, score="1000", is_primary_lost=True)
    lines = json.loads(format_overview(cib.root, NOW, None, True))["resources"]
    assert {line["resource"] for line in lines if BANNED in line["cause"]} == {"drbd-clone", "files"}


def test_a_ban_for_an_unknown_host_name() -> None:
    cib = Cib.parse(recorded_cib(is_banned=True).serialize().replace(b'"ne" value="c2"', b'"ne" value="c2.example"'))
    assert f"{BAN} bans every node" in told(cib.root, "drbd-clone")


@pytest.mark.parametrize(
    ("connection", "is_split_brain", "expected", "unexpected"),
    [
        ("StandAlone", True, "drbdadm connect --discard-my-data data", "crm configure delete"),
        ("Connected", False, f"crm configure delete {BAN}", "Keep the ban"),
        ("WFConnection", False, "Keep the ban", "crm configure delete"),
    ],
)
def test_the_doctor_decides_the_way_out(
    connection: str, is_split_brain: bool, expected: str, unexpected: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    state = DrbdResource(
        name="data", devices=(DrbdDevice(0, disk_state="UpToDate"),), connections=(DrbdConnection(state=connection),)
    )
    reports = (DrbdReport(resource="data", settings=FENCED, states=(state,), is_split_brain=is_split_brain),)
    cib = recorded_cib(is_banned=True)
    cluster = RunningClusterFacts(status=status(), peers={"n2": PeerFacts(drbd=reports)})
    given = facts(configuration=cib, machine=MachineFacts(drbd=reports), running_cluster=cluster)
    monkeypatch.setattr(drbd_findings, "gather_facts", lambda *_: GatheredFacts(facts=given, sources=""))
    findings = drbd_findings.inspect_drbd(Path("quorate.toml"), {})
    assert findings is not None
    output = format_explanation(cib.root, NOW, "files", None, False, (), findings.__getitem__)
    assert expected in output and unexpected not in output
    given = msgspec.structs.replace(given, running_cluster=None)
    assert drbd_findings.inspect_drbd(Path("quorate.toml"), {}) is None
