"""Tests for a partition without quorum, whose remote nodes may belong to the other partition by now."""

from __future__ import annotations

import pytest
from lxml import etree

from tests.build import LOST, history, live_cib, primitive
from tests.unit.core.scheduler.schedule_helpers import DUMMY, actions

REMOTE = 'class="ocf" provider="pacemaker" type="remote"'
DEVICE = '<primitive id="f" class="stonith" type="fence_x"/>'


@pytest.mark.parametrize(
    ("quorum", "policy", "fences"),
    [("1", "stop", True), ("0", "stop", False), ("0", "freeze", False), ("0", "ignore", True)],
)
def test_a_partition_without_quorum_fences_no_remote_node(quorum: str, policy: str, fences: bool) -> None:
    connected = history("far", ("start", 0, 0)).replace(DUMMY, REMOTE)
    options = {"fencing-enabled": "true", "no-quorum-policy": policy}
    root = live_cib(
        primitive("a") + f'<primitive id="far" {REMOTE}/>' + DEVICE, options=options, nodes=1, status={1: connected}
    )
    root.set("have-quorum", quorum)
    stuck = f'<lrm id="far"><lrm_resources>{history("a", ("stop", 0, 1))}</lrm_resources></lrm>'
    root.find("status").append(
        etree.fromstring(f'<node_state id="far" uname="far" remote_node="true" in_ccm="true">{stuck}</node_state>')
    )
    assert bool({key for key, _ in actions(root) if key.startswith("stonith-far")}) is fences


def test_a_service_stops_with_its_connection_although_its_dependent_is_awaited() -> None:
    root = live_cib(
        primitive("a") + primitive("b") + f'<primitive id="far" {REMOTE}/>' + DEVICE,
        '<rsc_order id="o" first="a" then="b"/>',
        options={"fencing-enabled": "true"},
        nodes=2,
        status={1: history("far", ("start", 0, 0)).replace(DUMMY, REMOTE), 2: history("b", ("start", 0, 0))},
        states={2: f'{LOST} return-awaited="true"'},
    )
    root.set("have-quorum", "0")
    running = f'<lrm id="far"><lrm_resources>{history("a", ("start", 0, 0))}</lrm_resources></lrm>'
    root.find("status").append(
        etree.fromstring(f'<node_state id="far" uname="far" remote_node="true" in_ccm="true">{running}</node_state>')
    )
    stops = {key for key, _ in actions(root) if "_stop_" in key}
    assert stops == {"a_stop_0", "far_stop_0"}


@pytest.mark.parametrize("host", [1, 2])
def test_an_arriving_guest_is_stopped_only_through_a_host_that_is_present(host: int) -> None:
    status = {1: "", 2: history("vm", ("start", 0, 0), ("migrate_to", 0, 0))}
    status[host] += history("far", ("start", 0, 0)).replace(DUMMY, REMOTE)
    root = live_cib(
        primitive("vm") + f'<primitive id="far" {REMOTE}/>' + DEVICE,
        options={"fencing-enabled": "true"},
        nodes=2,
        status=status,
        states={2: f'{LOST} return-awaited="true"'},
    )
    root.set("have-quorum", "0")
    pending = {"call-id": "-1", "rc-code": "193", "op-status": "-1", "crm-debug-origin": "quorate"}
    root.find(".//*[@operation='migrate_to']").attrib.update(
        pending | {"migrate_source": "n2", "migrate_target": "far"}
    )
    etree.SubElement(root.find("status"), "node_state", id="far", uname="far", remote_node="true", in_ccm="true")
    assert (("vm_stop_0", "far") in actions(root)) == (host == 1)
