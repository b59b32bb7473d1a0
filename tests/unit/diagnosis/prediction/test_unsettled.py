"""Predictions that start from a cluster with failures, or with actions under way."""

from __future__ import annotations

import pytest

from quorate.diagnosis.prediction import CibChanges, Fate, predict
from quorate.model.cib.digests import parameters_digest
from tests.build import meta, parameters, primitive
from tests.unit.diagnosis.doctor.states import POWER, cluster, failed, history, ran, up

from .live_states import live

CHANGE = parameters("app", port="80")
CASES = {
    "corrected": (failed("app"), CHANGE, Fate.STARTS),
    "expired": (failed("app"), meta("app", failure_timeout="1s"), Fate.STARTS),
    "not corrected": (failed("app"), "", None),
    "not stopped yet": (history("app", ran("app", "start", 1)), CHANGE, Fate.STARTS),
}


@pytest.mark.parametrize("case", CASES)
def test_a_change_after_failed_starts_names_what_starts(case: str) -> None:
    records, change, fate = CASES[case]
    failures = {"fail-count-app#start_0": "INFINITY", "last-failure-app#start_0": "1"}
    before, after = (
        live(
            cluster(
                records,
                up("power") + failed("app"),
                size=2,
                resources=f'<group id="g">{primitive("app", inside)}{primitive("shop")}</group>{POWER}',
                attributes={1: failures, 2: failures},
            )
        )
        for inside in ("", change)
    )
    for state in (before, after):
        for record in state.cib.status.iterfind(".//lrm_resource[@id='app']/lrm_rsc_op"):
            record.set("op-digest", parameters_digest({}))
    prediction = predict(before, CibChanges(cib=after.cib))
    fates = {impact.primitive: impact.fate for impact in prediction.services}
    assert (fates.get("app"), fates.get("shop"), prediction.unknowns) == (fate, fate, ())
