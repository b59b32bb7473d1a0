"""Tests for the fencing delay of 0.2.0, which a node keeps until its peer is upgraded."""

from __future__ import annotations

from typing import Any

import pytest

from quorate.core.fencing.former.delay import (
    DEFAULT_POWER_OFF_MS,
    DETECTION_SKEW_TOKENS,
    are_all_agents_measured,
    required_lead_ms,
)
from quorate.core.replication.state import FenceState, ReplicatedState
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.fencing.configuration import read_devices
from tests.build import device
from tests.entries import make_result
from tests.unit.core.controller.rig import cib_with

from .fencer_helpers import lost, results, rig_with, want

TOKEN_MS = 1_000
NOTICE_MS = DETECTION_SKEW_TOKENS * TOKEN_MS


def state(**options: str) -> ReplicatedState:
    return ReplicatedState(cib=cib_with(resources=device("f", pcmk_host_list="n1 n2", **options)))


def fenced(state: ReplicatedState, took_s: int, **more: Any) -> None:
    number = str(len(state.fences))
    values = {"id": number, "target": "n2", "boot_id": "b", "action": "reboot", "executor": "n1"}
    request = entries.FenceRequest(
        **values,
        origin="n1",
        client="c",
        devices=("f",),
        timeout_ms=0,
        delay_ms=more.pop("delay_ms", 0),
        cause="",
        at=100,
    )
    result = entries.FenceResult(**{**values, "device": "f", "confirmed": True, "at": 100 + took_s, **more})
    state.fences[number] = FenceState(request=request, result=result)


def lead(state: ReplicatedState) -> int:
    return required_lead_ms(state, read_devices(state.cib), TOKEN_MS) - NOTICE_MS


def test_an_unmeasured_device_is_assumed_to_be_slow() -> None:
    assert lead(state()) == DEFAULT_POWER_OFF_MS
    assert lead(state(delay="3")) == DEFAULT_POWER_OFF_MS + 3_000
    assert not are_all_agents_measured(state(), read_devices(state().cib))


def test_a_slow_login_makes_the_fencing_slow() -> None:
    slow = state()
    monitor = make_result(
        resource="f",
        agent_class="stonith",
        provider="",
        agent="fence_x",
        operation="monitor",
        started_at=1,
        execution_ms=1_500,
    )
    status.record_result(slow.cib, monitor)
    assert lead(slow) == DEFAULT_POWER_OFF_MS + 3_000


@pytest.mark.parametrize(
    ("took_s", "more", "expected"),
    [
        (0, {}, 1_500),
        (7, {}, 12_000),
        (9, {"delay_ms": 7_000}, 4_500),
        (1, {"delay_ms": 7_000}, DEFAULT_POWER_OFF_MS),  # the target was off already
        (1, {"confirmed": False}, DEFAULT_POWER_OFF_MS),
        (1, {"by_hand": True, "device": "manual"}, DEFAULT_POWER_OFF_MS),
        (1, {"executor": "n3"}, DEFAULT_POWER_OFF_MS),  # by another clock
        (1, {"action": "on"}, DEFAULT_POWER_OFF_MS),
        (1, {"took_ms": 400}, 900),
        (1, {"took_ms": 1_600}, 2_400),
        (1, {"took_ms": 400, "executor": "n3"}, 900),
    ],
)
def test_recent_durations_count(took_s: int, more: dict[str, Any], expected: int) -> None:
    known = state()
    fenced(known, took_s, **more)
    assert lead(known) == expected


def test_the_slowest_of_all_times_and_devices_counts() -> None:
    known = state()
    for took_s in (1, 3, 2):
        fenced(known, took_s)
    assert lead(known) == 6_000
    known.cib = cib_with(
        resources=device("f", pcmk_host_list="n1") + device("g", pcmk_host_list="n2").replace("fence_", "fence_other_")
    )
    assert lead(known) == 6_000


def test_the_duration_of_a_device_is_measured_by_the_clock_of_the_executor() -> None:
    """Neither the preceding delay nor the offset between two clocks affects the measurement."""
    rig = rig_with()
    lost(rig)
    want(rig, delay_ms=3_000)
    rig.wait(3_000)
    rig.wait(250)
    rig.agent_exits(rc=0)
    (result,) = results(rig)
    assert result.took_ms == 250
