"""Tests for failures, fail counts, cancellations and unmanaged resources, with one small cluster for each rule."""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import schedule, unpack
from quorate.core.scheduler.cluster import Role
from tests.build import NOW, history, live_cib, primitive
from tests.unit.core.scheduler.schedule_helpers import DUMMY, actions


def failed_monitor(on_fail: str = "") -> etree._Element:
    block = f' on-fail="{on_fail}"' if on_fail else ""
    inner = (
        '<meta_attributes id="a-m"><nvpair id="a-t" name="failure-timeout" value="10s"/></meta_attributes>'
        f'<operations><op id="a-mon" name="monitor" interval="10s"{block}/></operations>'
    )
    ran = history("a", ("start", 0, 0), ("monitor", 10_000, 1))
    root = live_cib(primitive("a", inner), nodes=1, status={1: ran})
    state = root.find("status/node_state")
    transient = etree.SubElement(state, "transient_attributes", id="1")
    block_of = etree.SubElement(transient, "instance_attributes", id="s")
    for name, value in (("fail-count-a#monitor_10000", "1"), ("last-failure-a#monitor_10000", str(NOW - 90))):
        etree.SubElement(block_of, "nvpair", id=name, name=name, value=value)
    return root


def test_expired_failure_is_cleared_and_the_monitor_restarted() -> None:
    done = actions(failed_monitor())
    assert ("a_clear_failcount_0", "n1") in done
    assert ("a_stop_0", "n1") not in done


def test_failure_with_on_fail_block_never_expires() -> None:
    root = failed_monitor("block")
    assert actions(root) == set()
    rsc = unpack(root, NOW).resource_by_id["a"]
    assert rsc.blocked
    assert [count.is_expired for count in rsc.fail_counts.values()] == [False]


def test_count_without_a_failed_entry_expires_too() -> None:
    root = failed_monitor()
    entry = root.find(".//lrm_rsc_op[@operation='monitor']")
    entry.set("rc-code", "0")
    assert actions(root) == {("a_clear_failcount_0", "n1")}


def test_expired_probe_that_could_not_run_is_repeated() -> None:
    inner = '<meta_attributes id="a-m"><nvpair id="a-t" name="failure-timeout" value="10s"/></meta_attributes>'
    root = live_cib(primitive("a", inner), nodes=1, status={1: history("a", ("monitor", 0, 5))})
    root.find(".//lrm_rsc_op").set("transition-key", "1:1:0:u")
    assert ("a_monitor_0", "n1") in actions(root)


def test_an_unmanaged_resource_is_at_most_monitored() -> None:
    inner = (
        '<meta_attributes id="a-m"><nvpair id="a-t" name="is-managed" value="false"/></meta_attributes>'
        '<operations><op id="a-mon" name="monitor" interval="10s"/></operations>'
    )
    ran = history("a", ("start", 0, 0), ("monitor", 10_000, 0))
    root = live_cib(primitive("a", inner), nodes=2, status={1: ran, 2: history("a", ("start", 0, 0))})
    assert not {key for key, _ in actions(root)} & {"a_stop_0", "a_start_0", "a_monitor_10000"}


def test_operation_that_is_gone_is_cancelled_once() -> None:
    ran = history("a", ("start", 0, 0), ("monitor", 10_000, 0))
    root = live_cib(primitive("a"), nodes=1, status={1: ran})
    matches = [action for synapse in schedule(root, NOW).graph.synapses for action in synapse.actions]
    assert [(action.operation, action.key) for action in matches] == [("cancel", "a_monitor_10000")]


def test_start_in_flight_on_a_node_that_is_being_vacated_is_not_repeated_there() -> None:
    pending = (
        f'<lrm_resource id="a" {DUMMY}><lrm_rsc_op id="a_start_0" operation="start" interval="0" op-status="-1" '
        'rc-code="193" call-id="-1" transition-key="0:1:0:u"/></lrm_resource>'
    )
    root = live_cib(primitive("a"), nodes=2, status={2: pending})
    node = root.find("configuration/nodes/node[@id='2']")
    block = etree.SubElement(node, "instance_attributes", id="x")
    etree.SubElement(block, "nvpair", id="y", name="standby", value="true")
    done = actions(root)
    assert ("a_start_0", "n1") in done
    assert ("a_start_0", "n2") not in done


def test_a_resource_that_can_neither_be_stopped_nor_fenced_is_left_alone() -> None:
    options = {"fencing-enabled": "true", "no-quorum-policy": "freeze"}
    root = live_cib(
        primitive("a") + '<primitive id="f" class="stonith" type="null"/>',
        nodes=2,
        options=options,
        status={1: history("a", ("start", 0, 0), ("stop", 0, 5))},
        states={1: 'in_ccm="false" crmd="offline" join="down" expected="member"'},
    )
    root.set("have-quorum", "0")
    rsc = unpack(root, NOW).resource_by_id["a"]
    assert rsc.blocked
    assert not rsc.managed


def test_failed_migration_recovered_at_its_source_leaves_the_target_to_a_probe() -> None:
    ran = history("a", ("migrate_to", 0, 1), ("start", 0, 0))
    inner = '<meta_attributes id="a-m"><nvpair id="a-t" name="allow-migrate" value="true"/></meta_attributes>'
    root = live_cib(primitive("a", inner), nodes=2, status={1: ran})
    entry = root.find(".//lrm_rsc_op[@operation='migrate_to']")
    entry.set("migrate_source", "n1")
    entry.set("migrate_target", "n2")
    rsc = unpack(root, NOW).resource_by_id["a"]
    assert [node.name for node in rsc.running_on] == ["n1"]
    assert actions(root) == {("a_monitor_0", "n2")}


def test_history_under_the_name_of_a_clone_is_removed() -> None:
    root = live_cib(f"<clone id='c'>{primitive('x')}</clone>", nodes=1, status={1: history("c", ("stop", 0, 0))})
    assert ("c_delete_0", "n1") in actions(root)


def test_node_that_cannot_be_probed_keeps_further_instances_from_starting() -> None:
    resources = f"<clone id='c'>{primitive('x')}</clone>" + '<primitive id="f" class="stonith" type="null"/>'
    ran = {1: history("x", ("start", 0, 0)), 2: history("x", ("monitor", 0, 7))}

    def starts(join: str) -> set[tuple[str, str | None]]:
        state = f'in_ccm="true" crmd="online" join="{join}" expected="member"'
        root = live_cib(resources, options={"fencing-enabled": "true"}, status=ran, states={3: state})
        return {(key, node) for key, node in actions(root) if key.startswith("x") and "_start_" in key}

    assert {node for _, node in starts("member")} == {"n2", "n3"}
    assert starts("pending") == set()


def test_later_sets_win_over_earlier_ones_and_own_ones_over_the_template() -> None:
    template = (
        f'<template id="t" {DUMMY}><meta_attributes id="t-m"><nvpair id="t-p" name="priority" value="1"/>'
        '<nvpair id="t-s" name="resource-stickiness" value="3"/></meta_attributes></template>'
    )
    own = (
        '<primitive id="a" template="t"><meta_attributes id="a-1"><nvpair id="a-p" name="priority" value="5"/>'
        '</meta_attributes><meta_attributes id="a-2"><nvpair id="a-q" name="priority" value="7"/></meta_attributes>'
        "</primitive>"
    )
    rsc = unpack(live_cib(template + own), NOW).resource_by_id["a"]
    assert (rsc.priority, rsc.stickiness) == (7, 3)


def test_without_fencing_and_quorum_nothing_is_required() -> None:
    cluster = unpack(live_cib(primitive("a"), options={"no-quorum-policy": "ignore"}), NOW)
    assert cluster.resource_by_id["a"].requires.name == "NOTHING"
    assert unpack(live_cib(primitive("a")), NOW).resource_by_id["a"].requires.name == "QUORUM"


def test_discovery_cannot_be_switched_off_for_cluster_nodes() -> None:
    root = live_cib(primitive("a"), nodes=2)
    for node in root.iter("node"):
        block = etree.SubElement(node, "instance_attributes", id=f"i{node.get('id')}")
        etree.SubElement(block, "nvpair", id=f"v{node.get('id')}", name="resource-discovery-enabled", value="false")
    assert {("a_monitor_0", "n1"), ("a_monitor_0", "n2")} <= actions(root)


def test_status_of_a_node_that_is_not_configured_is_ignored() -> None:
    root = live_cib(primitive("a"), nodes=1)
    state = etree.SubElement(root.find("status"), "node_state", id="9", uname="gone", in_ccm="false", crmd="offline")
    assert state is not None
    cluster = unpack(root, NOW)
    assert [node.name for node in cluster.nodes] == ["n1"]
    assert any(message.code == "node-state" for message in cluster.messages)


def test_role_of_a_resource_is_read_from_its_history() -> None:
    cluster = unpack(live_cib(primitive("a"), status={1: history("a", ("start", 0, 0))}), NOW)
    assert cluster.resource_by_id["a"].role is Role.STARTED


def set_attribute(root: etree._Element, node: int, name: str, value: str) -> etree._Element:
    element = root.find(f"configuration/nodes/node[@id='{node}']")
    block = etree.SubElement(element, "instance_attributes", id=f"i{node}")
    etree.SubElement(block, "nvpair", id=f"i{node}-{name}", name=name, value=value)
    return root


def test_node_with_something_blocked_does_not_shut_down() -> None:
    inner = '<operations><op id="a-stop" name="stop" interval="0" on-fail="block"/></operations>'

    def shutdowns(*operations: tuple[str, int, int]) -> bool:
        root = live_cib(primitive("a", inner), nodes=2, status={1: history("a", *operations)})
        return any(
            key.startswith("do_shutdown") for key, _ in actions(set_attribute(root, 1, "shutdown", str(NOW - 5)))
        )

    assert shutdowns(("start", 0, 0))
    assert not shutdowns(("start", 0, 0), ("stop", 0, 1))


def test_instance_that_loses_its_role_while_it_moves_is_restarted() -> None:
    clone = (
        '<clone id="c"><meta_attributes id="m"><nvpair id="p" name="promotable" value="true"/>'
        f'<nvpair id="q" name="clone-max" value="1"/></meta_attributes>{primitive("s")}</clone>'
    )
    ran = {1: history("s", ("start", 0, 0), ("promote", 0, 0))}
    root = set_attribute(live_cib(clone, nodes=2, status=ran), 1, "standby", "true")
    assert {("s_demote_0", "n1"), ("s_stop_0", "n1"), ("s_start_0", "n2")} <= actions(root)


def test_fail_count_of_a_healthy_monitor_does_not_restart_it() -> None:
    root = failed_monitor()
    failed = root.find(".//lrm_rsc_op[@operation='monitor']")
    healthy = etree.fromstring(etree.tostring(failed))
    healthy.set("rc-code", "0")
    healthy.set("last-rc-change", str(NOW - 99))
    failed.set("id", "a_last_failure_0")
    failed.addprevious(healthy)
    assert actions(root) == {("a_clear_failcount_0", "n1")}


def test_shutdown_needs_the_stop_of_a_blocked_resource() -> None:
    """The stop cannot run, but a collective such as a clone must know of it."""
    ran = history("a", ("start", 0, 0), ("stop", 0, 1))
    result = schedule(
        set_attribute(live_cib(primitive("a"), nodes=2, status={1: ran}), 1, "shutdown", str(NOW - 5)), NOW
    )
    (stop,) = result.plan.steps.of(result.cluster.resource_by_id["a"], "stop")
    assert stop in result.plan.needed and stop in result.plan.impossible
