"""Test that a proof distinguishes services whose death is noticed at once from those that are only polled."""

from __future__ import annotations

import pytest

from quorate.analysis.proof.proof import prove
from quorate.analysis.proof.text import detail_message
from quorate.model.words import in_words

from .proved import cib, devices, given, service


@pytest.mark.parametrize(
    ("agent", "most", "told"),
    [
        ("nginx", 10, "web"),
        ("Dummy", 70, "web; its monitor runs every 60 s"),
    ],
)
def test_the_outage_of_a_dead_service(agent: str, most: int, told: str) -> None:
    inputs = given(cib(devices(), service("web", monitor="60s", agent=agent)))
    proof = prove(inputs.settings, inputs.cib, jobs=1, seeds_max=1, is_selected=lambda fault: fault.text == "web dies")
    verdict = proof.find_verdict("web dies")
    assert verdict is not None and 0 < verdict.outage_seconds < most
    assert (verdict.outage_seconds > 50) is (agent == "Dummy")
    assert in_words(detail_message(verdict, proof)) == told
