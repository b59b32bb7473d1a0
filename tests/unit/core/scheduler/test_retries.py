"""Tests that a start that failed for lack of something outside the cluster is retried without an operator."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.scheduler import schedule
from tests.build import NOW, live_cib
from tests.unit.core.scheduler.schedule_helpers import actions

LOCK = 'class="ocf" provider="quorate" type="lock"'
SHELF = 'class="ocf" provider="heartbeat" type="makeRAID"'
DEVICE = 'class="stonith" type="fence_ipmilan"'
OURS = {"dc-version": "quorate-0.1.0", "fencing-enabled": "false"}


def refused(
    agent: str, age: int, *, meta: str = "", options: dict[str, str] | None = None, stop_rc: int = 0
) -> etree._Element:
    """Return a CIB with one node, on which the start of `a` failed `age` seconds ago."""
    pair = f'<meta_attributes id="a-m"><nvpair id="a-t" name="{meta}" value="0"/></meta_attributes>' if meta else ""
    entry = (
        '<lrm_rsc_op id="{}" operation="{}" interval="0" op-status="0" rc-code="{}" call-id="{}" transition-key="1:1:0:u" '
        f'transition-magic="0:{{}};1:1:0:u" last-rc-change="{NOW - age}" crm_feature_set="3.19.0"/>'
    )
    history = (
        f'<lrm_resource id="a" {agent}>{entry.format("a_last_failure_0", "start", 5, 1, 5)}'
        f"{entry.format('a_last_0', 'stop', stop_rc, 2, stop_rc)}</lrm_resource>"
    )
    root = live_cib(
        f'<primitive id="a" {agent}>{pair}</primitive>', nodes=1, status={1: history}, options=options or OURS
    )
    state = root.find("status/node_state")
    block = etree.SubElement(etree.SubElement(state, "transient_attributes", id="1"), "instance_attributes", id="s")
    failed = ["start_0", *(["stop_0"] if stop_rc else [])]
    for name, value in [
        (f"{what}-a#{operation}", value)
        for operation in failed
        for what, value in (("fail-count", "INFINITY"), ("last-failure", str(NOW - age)))
    ]:
        etree.SubElement(block, "nvpair", id=name, name=name, value=value)
    return root


@pytest.mark.parametrize("agent", [LOCK, SHELF, DEVICE])
def test_after_a_pause_the_failure_is_cleared_and_the_start_retried(agent: str) -> None:
    early = schedule(refused(agent, 30 - 1), NOW).graph
    assert not early.synapses
    assert early.recheck_at == NOW + 1
    assert ("a_clear_failcount_0", "n1") in actions(refused(agent, 30))


@pytest.mark.parametrize(
    ("agent", "more"),
    [
        ('class="ocf" provider="heartbeat" type="Dummy"', {}),
        (DEVICE, {"options": {"dc-version": "2.1.5", "fencing-enabled": "true"}}),
        (LOCK, {"meta": "failure-timeout"}),
        (DEVICE, {"meta": "failure-timeout"}),
    ],
    ids=[
        "a service of the cluster's own",
        "Pacemaker's configuration",
        "the operator's own failure-timeout",
        "that of a device",
    ],
)
def test_other_failures_wait_for_an_operator(agent: str, more: dict[str, object]) -> None:
    graph = schedule(refused(agent, 10_000, **more), NOW).graph  # type: ignore[arg-type]
    assert not graph.synapses and graph.recheck_at is None


def test_a_failed_stop_is_never_forgotten() -> None:
    assert ("a_clear_failcount_0", "n1") not in actions(refused(LOCK, 10_000, stop_rc=1))
