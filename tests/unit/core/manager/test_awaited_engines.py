"""Tests that the log says once that the engine of a lost node is awaited, if its machine still answers."""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from quorate.core.replication.state import FenceState
from quorate.model.messages import protocol
from quorate.model.words.reports import format_report
from tests.unit.core.fencing.fencer_helpers import request_for

from .fates_helpers import Several


def test_a_node_that_boots_while_it_is_being_fenced_is_not_reported() -> None:
    """Its BMC takes longer than the boot. If the fencing fails, the operator must learn what the cluster is waiting
    for.
    """
    both = Several(2)
    both.views((1, 2))
    both.views((1,))
    state = both.managers["n1"].state
    fence = state.fences["r1"] = FenceState(request=request_for("n1", "n2", boot_id=state.boot_ids["n2"]))
    judge = both.managers["n1"].arbitration_inputs

    def told() -> list[str]:
        return [effect.code for effect in judge._on_sign_of_life("n2", both.now) if hasattr(effect, "code")]

    assert told() == []
    assert judge.engine_restarts.awaited_nodes == ("n2",)
    fence.request = request_for("n1", "n2", boot_id="a former boot")
    assert told() == ["engine-awaited"]
    assert told() == []


@pytest.mark.parametrize(
    ("enabled", "end"), [("true", "before its node is fenced"), ("false", "without fencing (stonith-enabled=false)")]
)
def test_the_consequence_is_reported_as_configured(enabled: str, end: str) -> None:
    both = Several(2)
    both.views((1, 2))
    pair = f'<cluster_property_set id="o"><nvpair id="o-s" name="stonith-enabled" value="{enabled}"/></cluster_property_set>'
    xml = f"<crm_config>{pair}</crm_config>".encode()
    change = protocol.CibChange(serial=1, request="r1", kind="modify", xml=xml, section="crm_config", allow_create=True)
    assert both.ask("n1", change).rc == 0
    both.views((1,))
    (report,) = [
        effect
        for effect in both.managers["n1"].arbitration_inputs._on_sign_of_life("n2", both.now)
        if isinstance(effect, fx.Report)
    ]
    assert format_report(report.code, report.fields).endswith(end)
