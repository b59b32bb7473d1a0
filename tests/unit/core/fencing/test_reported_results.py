"""Tests that a result that does not count is not shown as an outcome."""

import msgspec
import pytest

from quorate.core import effects as fx
from quorate.core.fencing.result_reports import report_result
from quorate.core.manager.clients.status_page import cancelled_fence_records, fence_records
from quorate.model.sentences import say
from quorate.model.words import in_words

from .fencer_helpers import lost, results, rig_with, want


def fence_lost_node():
    rig = rig_with()
    lost(rig)
    want(rig)
    rig.agent_exits(rc=0)
    return rig


def test_a_second_result_of_a_request_is_not_logged() -> None:
    rig = fence_lost_node()
    rig.foreign(results(rig)[0])
    reports = [effect for effect in rig.effects if isinstance(effect, fx.Report) and effect.code == "fenced"]
    assert [report.severity for report in reports] == ["notice", "debug"]


def test_the_logged_duration_does_not_depend_on_the_clock_of_another_executor() -> None:
    rig = fence_lost_node()
    (fence,) = rig.state.fences.values()
    result = msgspec.structs.replace(results(rig)[0], at=fence.request.at + 7200, took_ms=2100)
    assert report_result(result, None, rig.state, is_repeat=False).fields["took_s"] == "2"


def test_a_request_that_is_planned_again_is_no_failed_fencing() -> None:
    rig = fence_lost_node()
    (fence,) = rig.state.fences.values()
    fence.result = msgspec.structs.replace(
        fence.result, confirmed=False, is_obsolete=True, localized_reason=say("reasons.replanned")
    )
    assert fence_records(rig.state) == []


@pytest.mark.parametrize(
    ("code", "is_obsolete", "state"),
    [
        *((code, True, "cancelled") for code in ("member-again", "withdrawn", "booted-since", "postponed")),
        ("ran-on", True, "failed"),
        ("stays-fenced", False, "failed"),
    ],
)
def test_a_fencing_that_is_called_off_has_not_failed(code: str, is_obsolete: bool, state: str) -> None:
    rig = fence_lost_node()
    (fence,) = rig.state.fences.values()
    reason = in_words(say(f"reasons.{code}", node="n2"))  # Beside 0.4.0, a reason may have no code.
    fence.result = msgspec.structs.replace(fence.result, confirmed=False, is_obsolete=is_obsolete, reason=reason)
    listed, cancelled = fence_records(rig.state), cancelled_fence_records(rig.state)
    assert [record.state for record in (*listed, *cancelled)] == [state]
    assert bool(cancelled) == (state == "cancelled")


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
