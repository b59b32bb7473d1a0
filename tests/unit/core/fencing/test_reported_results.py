"""Tests that a result that does not count is not shown as an outcome."""

import msgspec

from quorate.core import effects as fx
from quorate.core.manager.clients.status_page import fence_records
from quorate.model.sentences import say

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


def test_a_request_that_is_planned_again_is_no_failed_fencing() -> None:
    rig = fence_lost_node()
    (fence,) = rig.state.fences.values()
    fence.result = msgspec.structs.replace(
        fence.result, confirmed=False, is_obsolete=True, localized_reason=say("reasons.replanned")
    )
    assert fence_records(rig.state) == []
