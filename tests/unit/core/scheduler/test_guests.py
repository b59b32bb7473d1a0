"""Tests for guest and remote nodes, bundles, tickets, unfencing and simulated events, with one small cluster for each
rule.
"""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.core.scheduler import schedule, unpack
from quorate.core.scheduler.cluster import Role
from quorate.model.graph import Action
from tests.build import NOW, history, live_cib, primitive
from tests.unit.core.scheduler.schedule_helpers import DUMMY, actions

from .guests_helpers import FENCER, FENCING, REMOTE, remote_state, with_remote


def scheduled(root: etree._Element) -> dict[tuple[str, str | None], Action]:
    graph = schedule(root, NOW).graph
    return {(action.key, action.node): action for synapse in graph.synapses for action in synapse.actions}


def waits_for(root: etree._Element, key: str) -> set[str]:
    """Return the keys of all actions that come before `key`, directly or indirectly."""
    graph = schedule(root, NOW).graph
    keys = {action.id: action.key for synapse in graph.synapses for action in synapse.actions}
    inputs = {action.id: synapse.inputs for synapse in graph.synapses for action in synapse.actions}
    work = [number for number, name in keys.items() if name == key]
    seen: set[int] = set()
    while work:
        for before in inputs.get(work.pop(), ()):
            if before not in seen:
                seen.add(before)
                work.append(before)
    return {keys[number] for number in seen if number in keys}


def test_history_of_a_remote_node_waits_for_its_connection() -> None:
    root = with_remote(history("a", ("start", 0, 0)))
    cluster = unpack(root, NOW)
    node = cluster.node_by_name["r"]
    assert node.online
    assert not node.unclean
    assert [place.name for place in cluster.resource_by_id["a"].running_on] == ["r"]


def test_remote_node_never_seen_is_unclean_until_it_is_connected() -> None:
    root = live_cib(f'<primitive id="r" {REMOTE}/>' + FENCER, options=FENCING, nodes=1)
    assert unpack(root, NOW).node_by_name["r"].unclean
    assert not any(key.startswith("stonith-") for key, _ in actions(root))


def test_removed_remote_node_is_drained_and_its_connection_closed() -> None:
    root = with_remote(history("a", ("start", 0, 0)))
    connection = root.find(".//primitive[@id='r']")
    connection.getparent().remove(connection)
    done = actions(root)
    assert {("a_stop_0", "r"), ("r_stop_0", "n2"), ("r_delete_0", "n2")} <= done
    assert "a_stop_0" in waits_for(root, "r_stop_0")


def test_reconnect_interval_is_the_failure_timeout() -> None:
    pairs = '<instance_attributes id="i"><nvpair id="p" name="reconnect_interval" value="60"/></instance_attributes>'
    cluster = unpack(with_remote(attributes=pairs), NOW)
    assert cluster.resource_by_id["r"].failure_timeout_ms == 60_000


def test_unmanaged_connection_is_a_node_in_maintenance() -> None:
    pairs = '<meta_attributes id="i"><nvpair id="p" name="is-managed" value="false"/></meta_attributes>'
    assert unpack(with_remote(attributes=pairs), NOW).node_by_name["r"].maintenance


def test_guest_whose_host_is_in_a_group_is_no_member_of_it() -> None:
    host = primitive("vm", '<meta_attributes id="m"><nvpair id="p" name="remote-node" value="g"/></meta_attributes>')
    cluster = unpack(live_cib(f'<group id="grp">{primitive("x")}{host}</group>', nodes=2), NOW)
    assert [rsc.id for rsc in cluster.resource_by_id["grp"].children] == ["x", "vm"]
    assert cluster.resource_by_id["g"].container is cluster.resource_by_id["vm"]


def test_order_between_a_guests_resource_and_its_host_is_dropped() -> None:
    host = primitive("vm", '<meta_attributes id="m"><nvpair id="p" name="remote-node" value="g"/></meta_attributes>')
    order = '<rsc_order id="o" first="a" then="vm"/><rsc_location id="l" rsc="a" node="g" score="INFINITY"/>'
    started = history("vm", ("start", 0, 0)) + history("g", ("start", 0, 0)).replace(DUMMY, REMOTE)
    root = live_cib(host + primitive("a"), order, nodes=1, status={1: started})
    root.find("status").append(etree.fromstring(remote_state("g", history("a", ("start", 0, 0)))))
    assert not {key for key, _ in actions(root)} & {"a_stop_0", "vm_stop_0"}
    assert "guest-ordering" in [message.code for message in schedule(root, NOW).messages]


BUNDLE = (
    '<bundle id="b"><podman image="i" replicas="2" promoted-max="1"/><network ip-range-start="10.0.0.5"/>'
    f'<primitive id="x" {DUMMY.replace("Dummy", "Stateful")}/></bundle>'
)


def test_own_nodes_of_a_bundle_are_not_for_the_bundle() -> None:
    result = schedule(live_cib(BUNDLE, nodes=2), NOW)
    names = {node.name for node in result.placement.scores_of(result.cluster.resource_by_id["b"])}
    assert names == {"n1", "n2"}


def test_probe_of_a_container_comes_before_what_runs_inside() -> None:
    assert {"b-podman-0_monitor_0", "b-podman-1_monitor_0"} <= waits_for(live_cib(BUNDLE, nodes=2), "x:0_start_0")


def test_exclusive_discovery_of_a_bundle_reaches_its_containers() -> None:
    where = '<rsc_location id="l" rsc="b" node="n1" score="0" resource-discovery="exclusive"/>'
    planned = actions(live_cib(BUNDLE, where, nodes=2))
    assert {node for key, node in planned if key.startswith("b-podman-") and key.endswith("_start_0")} == {"n1"}


def test_nodes_of_an_unmanaged_bundle_are_told_of_maintenance() -> None:
    """The bundle's nodes count as in maintenance as soon as their history says anything."""
    bundle = BUNDLE.replace(
        "<podman", '<meta_attributes id="m"><nvpair id="u" name="is-managed" value="false"/></meta_attributes><podman'
    )
    podman = 'class="ocf" provider="heartbeat" type="podman"'
    entries = history("b-podman-0", ("start", 0, 0)).replace(DUMMY, podman) + history("b-0", ("start", 0, 0)).replace(
        DUMMY, REMOTE
    )
    for in_maintenance, expected in (("0", True), ("1", False)):
        root = live_cib(bundle, nodes=2, status={1: entries})
        status = root.find("status")
        assert status is not None
        state = etree.fromstring(remote_state("b-0"))
        state.set("node_in_maintenance", in_maintenance)
        status.append(state)
        assert (("maintenance_nodes", None) in scheduled(root)) is expected


def test_location_of_the_unpromoted_role_holds_for_every_role() -> None:
    where = '<rsc_location id="l" rsc="a" role="Unpromoted" node="n2" score="10"/>'
    assert ("a_start_0", "n2") in actions(live_cib(primitive("a"), where))


def promotable(loss: str, ticket: str) -> etree._Element:
    clone = (
        '<clone id="c"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/></meta_attributes>'
        f'<primitive id="s" {DUMMY.replace("Dummy", "Stateful")}/></clone>' + FENCER
    )
    constraint = f'<rsc_ticket id="t" rsc="c" rsc-role="Promoted" ticket="T" loss-policy="{loss}"/>'
    ran = {1: history("s", ("start", 0, 0), ("promote", 0, 0)), 2: history("s", ("start", 0, 0))}
    ran = {node: entries.replace("Dummy", "Stateful") for node, entries in ran.items()}
    root = live_cib(clone, constraint, options=FENCING, nodes=2, status=ran)
    root.find("status").insert(0, etree.fromstring(f'<tickets><ticket_state id="T" {ticket}/></tickets>'))
    return root


def test_lost_ticket_fences_only_where_the_role_needs_it() -> None:
    fenced = {node for key, node in actions(promotable("fence", 'granted="false"')) if key.startswith("stonith-")}
    assert fenced == {"n1"}


def test_frozen_ticket_leaves_the_unpromoted_instance_managed() -> None:
    result = schedule(promotable("freeze", 'granted="false"'), NOW)
    managed = {
        result.placement.role_of(rsc): result.placement.assignments[rsc].managed
        for rsc in result.cluster.resource_by_id["c"].children
    }
    assert managed == {Role.PROMOTED: False, Role.UNPROMOTED: True}


@pytest.mark.parametrize(("loss", "stopped"), [("stop", 2), ("demote", 0)])
def test_a_ticket_in_standby_stops_what_its_loss_policy_says(loss: str, stopped: int) -> None:
    done = actions(promotable(loss, 'granted="true" standby="true"'))
    assert len([key for key, node in done if key.endswith("_stop_0") and node is not None]) == stopped


def test_a_resource_that_must_stop_is_banned_from_every_node() -> None:
    inner = '<meta_attributes id="m"><nvpair id="p" name="target-role" value="Stopped"/></meta_attributes>'
    result = schedule(live_cib(primitive("a", inner), options={"symmetric-cluster": "false"}), NOW)
    assert list(result.placement.scores_of(result.cluster.resource_by_id["a"]).values()) == [-1_000_000] * 3


def test_changed_fencing_device_unfences_again() -> None:
    device = (
        '<primitive id="d" class="stonith" type="new"><meta_attributes id="m"><nvpair id="p" name="provides" '
        'value="unfencing"/></meta_attributes></primitive>'
    )
    ran = history("d", ("start", 0, 0)).replace(DUMMY, 'class="stonith" type="old"')
    root = live_cib(device, options=FENCING, nodes=1, status={1: ran})
    node = root.find("configuration/nodes/node")
    block = etree.SubElement(node, "instance_attributes", id="u")
    etree.SubElement(block, "nvpair", id="v", name="#node-unfenced", value="1")
    unfencing = scheduled(root)[("stonith-n1-on", "n1")]
    assert unfencing.attributes["CRM_meta_stonith_action"] == "on"
    assert unfencing.attributes["CRM_meta_digests_all"].startswith("d:new:")


@pytest.mark.parametrize("came_by", ["start", "monitor", "migrate_from"])  # a restarted manager finds the connection
def test_a_resource_migrating_to_a_remote_node_is_active_there_whichever_history_is_read_first(came_by: str) -> None:
    """n1's history is read before that of the connection, which is on n2. If the resource counted as active only on n1,
    it would run twice.
    """
    probe = history("a", ("monitor", 0, 7)).replace("<lrm_resource ", '<lrm_resource arriving-from="n1" ')
    entries = history("r", (came_by, 0, 0)).replace(DUMMY, REMOTE)
    moves = '<meta_attributes id="a-m"><nvpair id="a-t" name="allow-migrate" value="true"/></meta_attributes>'
    configured = f'<primitive id="r" {REMOTE}/>' + primitive("a", moves) + FENCER
    root = live_cib(configured, options=FENCING, nodes=2, status={1: history("a", ("migrate_to", 0, 0)), 2: entries})
    status = root.find("status")
    assert status is not None
    status.append(etree.fromstring(remote_state("r", probe)))
    departure = root.find(".//lrm_rsc_op[@operation='migrate_to']")
    assert departure is not None
    departure.set("migrate_source", "n1")
    departure.set("migrate_target", "r")
    resource = unpack(root, NOW).resource_by_id["a"]
    assert "r" in {node.name for node in resource.running_on} and not resource.failed
