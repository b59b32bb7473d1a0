"""Test the proof of a cluster without a fence device: it shows the self-fencing promise, with the real
feeder's times.
"""

from __future__ import annotations

import json

import pytest

from quorate.analysis.proof.proof import prove
from quorate.analysis.proof.remedies import find_remedies
from quorate.analysis.proof.text import format_proof
from quorate.analysis.proof.verdicts import FaultOutcome
from quorate.cli.prove import format_json
from tests.messages import has_message

from .proved import NODES, cib, devices, given, service, settings

WATCHDOG = '[watchdog]\ndevice = "/dev/watchdog"\n'
ON_DB1 = '<rsc_location id="home" rsc="web" node="db1" score="50"/>'


@pytest.mark.parametrize(("time", "seconds"), [("auto", 10), ("20s", 20), ("clean-stop", 40), ("200s", 200)])
def test_the_outage_is_the_failover_time(time: str, seconds: int) -> None:
    configuration = cib(service("web"), count=3, constraints=ON_DB1, stonith_enabled="false", failover_time=time)
    inputs = given(configuration, settings(3, more=WATCHDOG))
    proof = prove(
        inputs.settings, configuration, is_selected=lambda fault: fault.text == "db1 loses power", seeds_max=1
    )
    (verdict,) = proof.verdicts
    assert verdict.outcome is FaultOutcome.OUTAGE and abs(verdict.outage_seconds - seconds) < 2
    (line,) = (line for line in format_proof(inputs, proof, {}) if line.startswith("PROMISE"))
    assert "each node is reset by its watchdog" in line and has_message(line, "promise.with-pause")
    assert [entry["node"] for entry in json.loads(format_json(inputs, proof, {}, 0))["promises"]] == list(NODES)


def test_a_node_that_hangs_is_reset_by_its_watchdog() -> None:
    configuration = cib(service("web"), count=3, constraints=ON_DB1, stonith_enabled="false", failover_time="auto")
    inputs = given(configuration, settings(3, more=WATCHDOG))
    proof = prove(
        inputs.settings, configuration, is_selected=lambda fault: fault.text.startswith("db1 hangs"), seeds_max=1
    )
    (verdict,) = proof.verdicts
    assert verdict.outcome is FaultOutcome.OUTAGE and verdict.worst_run.self_fenced_nodes == ("db1",)
    assert any("db1 self-fences" in line for line in format_proof(inputs, proof, {}))


def test_a_watchdog_is_proposed_where_the_bmc_loses_power_with_its_node() -> None:
    inputs = given(cib(devices(3), service("web"), count=3, constraints=ON_DB1), settings(3))
    proof = prove(
        inputs.settings, inputs.cib, is_selected=lambda fault: fault.text == "db1 and fence-db1 lose power", seeds_max=1
    )
    (verdict,) = proof.verdicts
    assert verdict.outcome is FaultOutcome.STAYS_DOWN
    assert "[watchdog]" in find_remedies(inputs, proof)[verdict.id].lines[0]
