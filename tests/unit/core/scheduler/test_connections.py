"""Tests that services inside stored rkt bundles are left alone in a quorate cluster, and that nothing waits for them.
Remote and guest nodes are scheduled as in Pacemaker.
"""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import schedule, unpack
from tests.build import NOW, history, live_cib, primitive
from tests.unit.core.scheduler.schedule_helpers import DUMMY, actions

from .connections_helpers import DEVICE, OURS

REMOTE = '<primitive id="far" class="ocf" provider="pacemaker" type="remote"/>'
GUEST = primitive("vm", '<meta_attributes id="m"><nvpair id="r" name="remote-node" value="inside"/></meta_attributes>')
INSIDE = (
    '<bundle id="b"><rkt image="x" replicas="1"/><network ip-range-start="10.0.0.9" control-port="3121"/>'
    '<primitive id="web" class="ocf" provider="heartbeat" type="Dummy"/></bundle>'
)


def status(*names: str) -> dict[int, str]:
    return {n: "".join(history(name, ("monitor", 0, 7)) for name in ("power", *names)) for n in (1, 2, 3)}


def test_resources_inside_an_rkt_bundle_are_left_alone() -> None:
    root = live_cib(DEVICE + primitive("a") + INSIDE, options=OURS, status=status("a"))
    done = {key for key, _ in actions(root)}
    assert {"a_start_0", "power_start_0"} <= done
    assert not any(key.startswith(("web", "b-0_", "stonith")) for key in done)
    assert schedule(root, NOW).graph.recheck_at is None


def test_connections_to_remote_and_guest_nodes_are_made() -> None:
    root = live_cib(DEVICE + REMOTE + GUEST + INSIDE, options=OURS, status=status("far", "vm"))
    done = {key for key, _ in actions(root)}
    assert {"far_start_0", "vm_start_0", "inside_start_0"} <= done and not any("stonith" in key for key in done)


def test_files_of_pacemakers_clusters_are_planned_as_pacemaker_does() -> None:
    root = live_cib(DEVICE + INSIDE, options={**OURS, "dc-version": "2.1.5"}, status=status())
    assert any(key.startswith("b-0_") for key, _ in actions(root))
    assert unpack(root, NOW).node_by_name["b-0"].is_remote_or_guest


def test_services_are_probed_over_an_unmanaged_connection_without_quorum() -> None:
    unmanaged = '<meta_attributes id="u"><nvpair id="u1" name="is-managed" value="false"/></meta_attributes>'
    remote = REMOTE.replace("/>", f">{unmanaged}</primitive>")
    histories = (
        history("a", ("monitor", 0, 7)) + history("far", ("monitor", 0, 0)) + history("power", ("monitor", 0, 7))
    )
    root = live_cib(DEVICE + remote + primitive("a"), options=OURS, status={**status("a", "far"), 1: histories})
    root.set("have-quorum", "0")
    assert ("a_monitor_0", "far") in actions(root)


def with_far(resources: str, constraints: str, here: str, there: str) -> etree._Element:
    """Return a CIB with one node that is connected to the remote node `far`. `here` and `there` are their histories."""
    connected = history("far", ("start", 0, 0)).replace(DUMMY, 'class="ocf" provider="pacemaker" type="remote"')
    options = {**OURS, "no-quorum-policy": "freeze", "fencing-enabled": "false"}
    root = live_cib(REMOTE + resources, constraints, options=options, nodes=1, status={1: here + connected})
    known = f'<lrm id="far"><lrm_resources>{there}</lrm_resources></lrm>'
    root.find("status").append(
        etree.fromstring(f'<node_state id="far" uname="far" remote_node="true" in_ccm="true">{known}</node_state>')
    )
    return root


def test_without_quorum_nothing_is_moved_to_a_remote_node() -> None:
    """The other partition would fence the host of the connection, and start the service elsewhere."""
    prefers = '<rsc_location id="l" rsc="a" node="far" score="100"/>'
    root = with_far(primitive("a"), prefers, history("a", ("start", 0, 0)), history("a", ("monitor", 0, 7)))
    assert ("a_start_0", "far") in actions(root)
    root.set("have-quorum", "0")
    assert not {"a_start_0", "a_stop_0"} & {key for key, _ in actions(root)}


def test_without_quorum_half_a_group_stays_on_its_remote_node() -> None:
    group = f'<group id="g">{primitive("a")}{primitive("b")}</group>'
    gone = history("a", ("monitor", 0, 7)) + history("b", ("monitor", 0, 7))
    root = with_far(group, "", gone, history("a", ("start", 0, 0)) + history("b", ("monitor", 0, 7)))
    root.set("have-quorum", "0")
    assert "a_stop_0" not in {key for key, _ in actions(root)}
