"""Tests for the cause of fencing a member: the request names the resource that failed there, and its error."""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.controller.requests import fence_cause
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.core.scheduler import schedule
from quorate.model.cib import Cib
from quorate.model.cib.failures import failed_resource
from quorate.model.graph import Action
from quorate.model.sentences import LocalizedText
from quorate.model.words import in_words
from tests.build import NOW, history, live_cib, primitive

DEVICE = '<primitive id="f" class="stonith" type="fence_sim"/>'


def fenced(root: etree._Element) -> tuple[Action, ReplicatedState]:
    (action,) = (
        graph_action
        for synapse in schedule(root, NOW).graph.synapses
        for graph_action in synapse.actions
        if graph_action.operation == "stonith"
    )
    return action, ReplicatedState(cib=Cib.parse(etree.tostring(root)))


def cause(root: etree._Element, presence: Presence = Presence.ONLINE) -> LocalizedText:
    action, state = fenced(root)
    record = state.record(action.node or "")
    record.id, record.presence = 1, presence
    return fence_cause(action, state)


def with_failed(*operations: tuple[str, int, int], inner: str = "", **values: str) -> etree._Element:
    """Return a CIB in which the last operation of `a` has failed on a node. A stop of `b` failed there earlier, without
    fencing.
    """
    blocked = '<operations><op id="b-stop" name="stop" interval="0" on-fail="block"/></operations>'
    status = history("b", ("start", 0, 0), ("stop", 0, 1)) + history("a", ("start", 0, 0), *operations)
    resources = primitive("a", inner) + primitive("b", blocked) + DEVICE
    root = live_cib(resources, nodes=2, status={1: status}, options={"fencing-enabled": "true"})
    for name, value in values.items():
        root.findall(".//lrm_resource[@id='a']/lrm_rsc_op")[-1].set(name.replace("_", "-"), value)
    return root


@pytest.mark.parametrize(
    ("values", "told"),
    [
        ({"exit_reason": "umount: /data: target is busy"}, "exit code 1; umount: /data: target is busy"),
        ({}, "exit code 1"),
        ({"exit_reason": "exit code 150; no such unit"}, "exit code 150; no such unit"),
        (
            {"op_status": "2", "exit_reason": "Resource agent did not complete within 20s"},
            "Resource agent did not complete within 20s",
        ),
        ({"op_status": "2"}, "timed out"),
    ],
)
def test_a_failed_stop_is_named_with_its_error(values: dict[str, str], told: str) -> None:
    reason = cause(with_failed(("stop", 0, 1), **values))
    assert in_words(reason) == f"a could not be stopped there ({told})"
    assert failed_resource(reason) == failed_resource(in_words(reason)) == "a"


def test_any_operation_may_require_fencing() -> None:
    demand = '<operations><op id="a-mon" name="monitor" interval="10s" on-fail="fence"/></operations>'
    reason = cause(with_failed(("monitor", 10_000, 7), inner=demand, exit_reason="no answer"))
    assert in_words(reason) == "monitor of a failed there (exit code 7; no answer)"
    assert failed_resource(reason) == failed_resource(in_words(reason)) == "a"


def test_the_scheduler_gives_the_cause_for_a_remote_node() -> None:
    action, state = fenced(with_failed(("stop", 0, 1)))
    assert in_words(fence_cause(action, state)) == "a could not be stopped there (exit code 1)"


def test_no_resource_failure_is_the_cause_for_a_lost_node() -> None:
    reason = cause(with_failed(("stop", 0, 1)), Presence.LOST)
    assert in_words(reason) == "the node was lost unexpectedly"
    assert failed_resource(reason) == failed_resource(in_words(reason)) == ""
