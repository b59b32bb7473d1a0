"""Test `quorate prove` on the DRBD pair that `make soak ONLY=drbd PART=scripted` has recorded. Its primary is db2."""

from __future__ import annotations

import pytest

from quorate.analysis.proof import inputs as proof_inputs
from quorate.analysis.proof.drbd_inputs import mark_without_handler
from quorate.analysis.proof.proof import NO_FAULT_KEY, Proof, form_cluster, prove
from quorate.analysis.proof.text import drbd_messages, format_proof
from quorate.analysis.proof.verdicts import FaultOutcome
from quorate.cli.prove import EXIT_UNSAFE, EXIT_WARNING, exit_code
from quorate.diagnosis.doctor import Finding, Severity
from quorate.model.cib import Cib, status
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import PowerCut
from tests.unit.diagnosis.doctor.drbd_helpers import recorded_cib

from .proved import given, settings

PREFERENCE = b'<rsc_location id="home" rsc="drbd-clone" role="Promoted" node="db2" score="500"/></constraints>'
CUT = "the replication link of drbd fails"
CUT_THEN_LOSS = f"{CUT}, then db2 loses power"


def renamed(cib: Cib) -> Cib:
    text = cib.serialize().replace(b'"c1"', b'"db1"').replace(b'"c2"', b'"db2"')
    return Cib.parse(text.replace(b"</constraints>", PREFERENCE))


def proved(cib: Cib, *faults: str) -> Proof:
    proof = prove(settings(), cib, jobs=1, seeds_max=1, is_selected=lambda fault: fault.text in faults)
    assert not any(verdict.problem for verdict in proof.verdicts)
    return proof


def outcomes(proof: Proof) -> dict[str, FaultOutcome]:
    return {verdict.text: verdict.outcome for verdict in proof.verdicts}


def test_a_pair_in_sync_fails_over_unless_the_link_was_cut() -> None:
    expected = {
        "db2 loses power": FaultOutcome.OUTAGE,
        "db2 is put into standby": FaultOutcome.OUTAGE,
        "db1 loses power": FaultOutcome.SURVIVES,
        "drbd dies, its start times out": FaultOutcome.OUTAGE,  # after 240 s
        CUT: FaultOutcome.SURVIVES,
        CUT_THEN_LOSS: FaultOutcome.STAYS_DOWN,
    }
    cib = renamed(recorded_cib())
    proof = proved(cib, *expected)
    assert outcomes(proof) == expected and exit_code(given(cib), proof) == EXIT_WARNING
    assert any("has banned db1" in line for line in format_proof(given(cib), proof, {}))


def test_without_a_handler_a_cut_and_a_loss_lose_writes() -> None:
    cib = mark_without_handler(renamed(recorded_cib()), ["drbd-clone"])
    proof = proved(cib, "db2 loses power", CUT_THEN_LOSS)
    assert outcomes(proof) == {"db2 loses power": FaultOutcome.OUTAGE, CUT_THEN_LOSS: FaultOutcome.UNSAFE}
    assert exit_code(given(cib), proof) == EXIT_UNSAFE
    assert any("promoted on db1 with outdated data" in line for line in format_proof(given(cib), proof, {}))


@pytest.mark.parametrize(
    ("is_banned", "score", "expected"),
    [
        (True, "1000", FaultOutcome.STAYS_DOWN),
        (True, "10000", FaultOutcome.STAYS_DOWN),
        (False, None, FaultOutcome.STAYS_DOWN),
        (False, "10", FaultOutcome.STAYS_DOWN),
        (False, "1000", FaultOutcome.UNSAFE),
    ],
)
def test_no_failover_is_claimed_to_a_doubtful_peer(is_banned: bool, score: str | None, expected: FaultOutcome) -> None:
    cib = renamed(recorded_cib(is_banned=is_banned, score=score))
    assert outcomes(proved(cib, "db2 loses power")) == {"db2 loses power": expected}


def test_the_handler_bans_a_lost_peer_until_it_is_back() -> None:
    cluster, _ = form_cluster(settings(), renamed(recorded_cib()))

    def observe(seconds: int) -> tuple[bool, str | None]:
        cluster.world.run_until(cluster.world.now + seconds * SECOND)
        manager = cluster.nodes["db2"].manager
        assert manager is not None
        cib = manager.state.cib
        return b"drbd-fence-by-handler" in cib.serialize(), status.get_attribute(cib, "db1", "master-drbd")

    assert observe(15) == (False, "10000")
    PowerCut(node="db1").inject(cluster)
    assert observe(30) == (True, None)
    cluster.nodes["db1"].boot()
    assert observe(60) == (False, "10000")


def test_the_agent_needs_notifications() -> None:
    cib = Cib.parse(renamed(recorded_cib()).serialize().replace(b'"notify" value="true"', b'"notify" value="false"'))
    assert outcomes(proved(cib)) == {NO_FAULT_KEY: FaultOutcome.STAYS_DOWN}


@pytest.mark.parametrize(
    ("code", "expected"),
    [("drbd-no-fencing", ["drbd.handler-missing"]), ("drbd-unknown", ["drbd.handler-assumed"]), ("drbd-ban-left", [])],
)
def test_the_doctor_is_asked_for_the_handler(code: str, expected: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    finding = Finding(code=code, severity=Severity.WARNING, problem="", location="", remedy="")
    cib = renamed(recorded_cib())
    monkeypatch.setattr(proof_inputs, "read_settings", lambda _: settings())
    monkeypatch.setattr(proof_inputs, "_local_cib", lambda _: cib)
    monkeypatch.setattr(proof_inputs, "inspect_drbd", lambda *_: {"drbd-clone": [finding]})
    assert [message.code for message in drbd_messages(proof_inputs.read_inputs(None, None))] == expected
    offline_inputs = proof_inputs.read_inputs("quorate.toml", None)
    assert [message.code for message in drbd_messages(offline_inputs)] == ["drbd.handler-assumed"]
