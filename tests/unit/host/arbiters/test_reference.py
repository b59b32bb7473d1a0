"""With ARP, a reference address counts only if some machine answers for it."""

from __future__ import annotations

import asyncio
from unittest.mock import AsyncMock

import pytest

from quorate.host.arbiters import reference
from quorate.host.probes import ProbeError, echo, neighbour
from quorate.model.arbiters import Verdict

from .surroundings import arbiter, look, surroundings

ANSWERED, UNANSWERED = frozenset({"02:00:00:00:00:01"}), frozenset()
UNSENT = ProbeError("no permission")


@pytest.mark.parametrize(
    ("outcomes", "need", "verdict"),
    [
        ((UNANSWERED, UNANSWERED), 1, Verdict.OBJECTS),
        ((UNANSWERED, ANSWERED), 1, Verdict.CLEAR),
        ((UNANSWERED, ANSWERED), 2, Verdict.OBJECTS),
        ((ANSWERED, ANSWERED), 2, Verdict.CLEAR),
        ((UNSENT, ANSWERED), 1, Verdict.CLEAR),
        ((UNSENT, UNANSWERED), 1, Verdict.OBJECTS),
        ((UNSENT, UNSENT), 1, Verdict.SILENT),
    ],
)
def test_too_few_answers_are_a_veto(tmp_path, monkeypatch, outcomes, need, verdict):
    monkeypatch.setattr(echo, "is_own", lambda _: False)
    monkeypatch.setattr(echo, "ask", AsyncMock(side_effect=AssertionError("no ping is expected")))
    monkeypatch.setattr(neighbour, "holders", AsyncMock(side_effect=outcomes))
    settings = arbiter("reference", addresses="192.0.2.1 192.0.2.2", method="arp", need=str(need))
    assert asyncio.run(reference.Driver(settings, surroundings(tmp_path)).ask(look())).verdict is verdict
