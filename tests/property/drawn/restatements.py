"""Edits of Pacemaker's input that state one of quorate's own rules in terms that Pacemaker knows.

Such a rule can move other resources too. Pacemaker works out those consequences, and the plans must then agree. Each
function changes a copy of the CIB, or leaves it alone if its rule does not apply.
"""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster import GROUP, Cluster, QuorumPolicy, Requires, Role
from quorate.core.scheduler.cluster.digests import operation_parameters
from quorate.core.scheduler.cluster.queries import replicas_of
from quorate.model.cib.digests import parameters_digest
from tests.property.drawn.plans import Case, Step, without_live_marks
from tests.property.scheduler_helpers import NOW

_LATEST_CALL = 100_000
_OUTDATED_DIGEST = "0" * 32


def _add_constraint(cib: etree._Element, tag: str, attributes: dict[str, str]) -> None:
    constraints = cib.find("configuration/constraints")
    etree.SubElement(constraints, tag, attributes, id=f"restated-{len(constraints)}")


def _ban(cib: etree._Element, resource: str, node: str, **attributes: str) -> None:
    _add_constraint(cib, "rsc_location", {"rsc": resource, "node": node, "score": "-INFINITY", **attributes})


def _forbid_migration(cib: etree._Element, resource: str) -> None:
    for option in cib.iterfind(f".//primitive[@id='{resource}']//nvpair[@name='allow-migrate']"):
        option.set("value", "false")


def _find_history(cib: etree._Element, node: str, resource: str) -> etree._Element:
    return cib.find(f"status/node_state[@uname='{node}']//lrm_resource[@id='{resource}']")


def _record_success(record: etree._Element, task: str, call: int = _LATEST_CALL) -> None:
    """Turn a record of the history into the successful result of a task."""
    name = record.getparent().get("id")
    record.attrib.update({"id": f"{name}_last_0", "operation": task, "operation_key": f"{name}_{task}_0"})
    record.attrib.update({"op-status": "0", "rc-code": "0", "call-id": str(call), "last-rc-change": str(NOW)})
    record.set("transition-magic", f"0:0;{record.get('transition-key')}")


def set_container_digests(cib: etree._Element) -> None:
    """Give the containers of bundles the digests that they would have if Pacemaker had started them."""
    histories = cib.findall("status//lrm_resource[@type='docker']")
    if not histories:
        return
    cluster = unpack(without_live_marks(cib), NOW)
    resources = {rsc.id: rsc for rsc in cluster.all_resources}
    for history in histories:
        for record in history:
            node, task, interval = record.get("on_node"), record.get("operation"), int(record.get("interval"))
            parameters = operation_parameters(resources[history.get("id")], cluster.node_by_name[node], task, interval)
            record.set("op-digest", parameters_digest(parameters))


def forget_failed_device_starts(case: Case, cib: etree._Element) -> None:
    for device in cib.xpath("configuration//primitive[@class='stonith']/@id"):
        for count in cib.findall(f"status//nvpair[@name='fail-count-{device}#start_0']"):
            count.getparent().remove(count)


def keep_joining_nodes_pending(case: Case, cib: etree._Element) -> None:
    """Enable fencing, without which Pacemaker ignores a joining node, and remove every reason to fence."""
    if case.cluster.fencing_enabled or cib.find("status/node_state[@join='pending']") is None:
        return
    cib.find("configuration//nvpair[@name='stonith-enabled']").set("value", "true")
    for state in cib.iterfind("status/node_state[@crmd='offline']"):
        state.set("expected", "down")
        del state[:]
    device = {"id": "restated-device", "class": "stonith", "type": "fence_dummy"}
    etree.SubElement(cib.find("configuration/resources"), "primitive", device)
    for node in cib.xpath("configuration/nodes/node/@uname"):
        _ban(cib, device["id"], node, **{"resource-discovery": "never"})
    for primitive in cib.iter("primitive"):
        if primitive.find("operations") is None:
            etree.SubElement(primitive, "operations")
        stop = {"id": f"{primitive.get('id')}-restated-stop", "name": "stop", "interval": "0", "on-fail": "block"}
        etree.SubElement(primitive.find("operations"), "op", stop)


def hold_promotions(case: Case, cib: etree._Element) -> None:
    """While a node joins, ban the promoted role wherever it is not held already."""
    if cib.find("status/node_state[@join='pending']") is None:
        return
    cluster = case.cluster
    for clone in (rsc for rsc in cluster.resources if rsc.promotable):
        holders = {
            node.name
            for rsc in clone.children
            if rsc.role is Role.PROMOTED and not rsc.failed
            for node in rsc.running_on
        }
        for node in cluster.nodes:
            if node.name not in holders:
                _ban(cib, clone.id, node.name, role="Promoted")


def require_stops_in_flight(case: Case, cib: etree._Element) -> None:
    """Show a resource that is being demoted as promoted, and one that is stopping as running. If that one is to stay on
    its node, outdated parameters make Pacemaker restart it.
    """
    for record in cib.xpath("status//lrm_rsc_op[@op-status='-1'][@operation='stop' or @operation='demote']"):
        history = record.getparent()
        if history.find("*[@operation='migrate_to']") is not None:
            history.remove(record)  # The migration requires this stop anyway.
            continue
        if record.get("operation") == "stop":
            _forbid_migration(cib, history.get("id"))
            node = case.cluster.node_by_name[history.xpath("string(ancestor::node_state/@uname)")]
            instances = (rsc for rsc in case.cluster.all_resources if rsc.history_id == history.get("id"))
            if node in map(case.assigned_node, instances):
                record.set("op-digest", _OUTDATED_DIGEST)
        latest = max(history, key=lambda other: int(other.get("call-id")))
        history[:] = [record, latest] if "_last_failure_" in latest.get("id") else [record]
        _record_success(record, "start" if record.get("operation") == "stop" else "promote", call=0)


def forget_recovered_failures(case: Case, cib: etree._Element) -> None:
    """Remove the records that precede a start in flight. The stop between them is no longer in the history."""
    for record in cib.xpath("status//lrm_rsc_op[@op-status='-1'][@operation='start' or @operation='promote']"):
        record.getparent()[:] = [record]


def complete_migrations(case: Case, cib: etree._Element) -> None:
    """Show each migrating guest as started on its target, and as stopped on its source."""
    for name, migration in case.cluster.begun_migrations.items():
        source, target = (_find_history(cib, node.name, name) for node in (migration.source, migration.target))
        departure = dict(source.find("*[@operation='migrate_to']").attrib)
        start = source.find("*[@operation='start']")
        if start is not None and migration.remaining_steps[0][0] != "stop":
            departure["op-digest"] = start.get("op-digest")
        for history, task in ((source, "stop"), (target, "start")):
            del history[:]
            _record_success(etree.SubElement(history, "lrm_rsc_op", departure), task)


def ban_stuck_instances(case: Case, cib: etree._Element) -> None:
    for clone, node in sorted(case.result.restrictions.futile_bans):
        _ban(cib, case.cluster.resource_by_id[clone].top_with_bundle.id, node)


def separate_clones(case: Case, cib: etree._Element) -> None:
    """Ban an interleaved clone from the nodes of the clone that it must avoid."""
    clones = {rsc.id: rsc for rsc in case.cluster.resources if rsc.clone is not None}
    for colocation in cib.findall("configuration/constraints/rsc_colocation[@score='-INFINITY']"):
        dependent, primary = clones.get(colocation.get("rsc")), clones.get(colocation.get("with-rsc"))
        if dependent is not None and primary is not None and dependent.meta.get("interleave") == "true":
            for instance in primary.children:
                if (node := case.assigned_node(instance)) is not None:
                    _ban(cib, dependent.id, node.name)


def forbid_deadlocked_migrations(case: Case, cib: etree._Element) -> None:
    """Forbid the migration of a guest that starts after a clone's restart, if that is on its node, is
    everywhere, or has begun. For Pacemaker's own CIB, that needs a cycle in its plan.
    """
    is_stuck = any(step.task == "migrate_to" and step in earlier_steps for step, earlier_steps in case.theirs.items())
    if not (case.cluster.policy.migration_deadlock or is_stuck):
        return
    stopping = {step.resource for step in case.ours if step.task == "stop"}
    stopping |= {rsc.history_id for node in case.cluster.nodes if node.unclean for rsc in node.running_resources}
    stopping &= set(cib.xpath("configuration//clone//primitive/@id"))
    begun = case.cluster.cib.xpath("status//lrm_resource[*[@operation='stop'][@op-status='-1']]/@id")
    lasting = {
        rsc.history_id
        for node in case.cluster.nodes
        for rsc in node.running_resources
        if not node.unclean and Step(rsc.history_id, "stop", node.name) not in case.ours
    }
    begun += stopping - lasting
    for step, earlier_steps in case.ours.items():
        starts = (first for first in earlier_steps if first.task == "start" and first.resource in stopping)
        if step.task == "start" and any(first.node == step.node or first.resource in begun for first in starts):
            _forbid_migration(cib, step.resource)


def block_held_instances(case: Case, cib: etree._Element) -> None:
    """Show a failed stop for each clone instance that cannot restart beneath a blocked resource, and ban moves to it."""
    for rsc in (case.cluster.resource_by_id[name] for name in case.result.restrictions.kept):
        for node in rsc.running_on:
            record = _find_history(cib, node.name, rsc.history_id).find(f"*[@id='{rsc.history_id}_last_0']")
            _record_success(record, "stop")
            record.set("rc-code", "1")
    for service, node, _ in sorted(case.result.restrictions.needless_moves):
        _ban(cib, service, node)


def show_demotions_as_starts(case: Case, cib: etree._Element) -> None:
    """Both leave an instance unpromoted, but Pacemaker compares only the parameters of a start."""
    for record in cib.findall("status//lrm_rsc_op[@operation='demote'][@rc-code='0']"):
        _record_success(record, "start", int(record.get("call-id")))


def break_ties_alike(case: Case, cib: etree._Element) -> None:
    """Give one point to quorate's choice among equal nodes, if a resource or an instance has found no node."""
    cluster = case.cluster
    is_short = cluster.options.placement_strategy != "default" and any(
        rsc.utilization and case.assigned_node(rsc) is None for rsc in cluster.all_resources if not rsc.children
    )
    for top in cluster.resources if is_short or case.result.restrictions.futile_bans else ():
        rsc = top.children[0] if top.children else top
        if top.clone is None and top.bundle is None and (node := case.assigned_node(rsc)) is not None:
            _add_constraint(cib, "rsc_location", {"rsc": top.id, "node": node.name, "score": "1"})
        hosts = [case.assigned_node(replica.container) for replica in replicas_of(top)]
        for points, host in enumerate(filter(None, reversed(hosts)), 1):  # The first replica takes the best node.
            _add_constraint(cib, "rsc_location", {"rsc": top.id, "node": host.name, "score": str(points)})


def show_arrivals_as_starts(case: Case, cib: etree._Element) -> None:
    """Show a `migrate_from` in flight as a start in flight, if its source has lost its history."""
    for record in cib.findall("status//lrm_rsc_op[@operation='migrate_from'][@op-status='-1']"):
        history = record.getparent()
        source = case.cluster.node_by_name[record.get("migrate_source")]
        if _find_history(cib, source.name, history.get("id")) is None or not (
            source.online or case.cluster.fencing_enabled
        ):
            record.attrib.update({"operation": "start", "operation_key": f"{history.get('id')}_start_0"})
            history[:] = [record]


def finish_starts_on_lost_nodes(case: Case, cib: etree._Element) -> None:
    """Show an instance as started if it was starting on a lost node. The fencing stops it either way."""
    for record in cib.xpath("status//lrm_rsc_op[@operation='start'][@op-status='-1']"):
        node = case.cluster.node_by_name[record.xpath("string(ancestor::node_state/@uname)")]
        instances = (rsc for rsc in node.running_resources if rsc.history_id == record.getparent().get("id"))
        if node.unclean and any(rsc.top.clone and case.assigned_node(rsc) is None for rsc in instances):
            _record_success(record, "start")


def stop_above_cloned_groups(cluster: Cluster, cib: etree._Element) -> None:
    """Stop a promotable clone that must run with a cloned group, if `no-quorum-policy=demote` stops that group."""
    if cluster.has_quorum or cluster.quorum_policy is not QuorumPolicy.DEMOTE:
        return
    tops = {rsc.id: rsc for rsc in cluster.resources}
    for colocation in cib.xpath("configuration/constraints/rsc_colocation[@score='INFINITY'][not(@rsc-role)]"):
        dependent, primary = tops.get(colocation.get("rsc")), tops.get(colocation.get("with-rsc"))
        if dependent and dependent.promotable and primary and primary.clone and not primary.promotable:
            members = [member for group in primary.children if group.kind is GROUP for member in group.children]
            if members and all(member.managed and member.requires >= Requires.QUORUM for member in members):
                name = f"restated-{colocation.get('id')}"
                options = etree.Element("meta_attributes", id=name, score="INFINITY")
                etree.SubElement(options, "nvpair", id=f"{name}-role", name="target-role", value="Stopped")
                cib.find(f"configuration/resources/*[@id='{dependent.id}']").insert(0, options)


def ignore_blocked_rivals(case: Case, cib: etree._Element) -> None:
    for colocation in cib.xpath("configuration/constraints/rsc_colocation[@rsc][starts-with(@score, '-')]"):
        if any(rsc.id == colocation.get("rsc") and rsc.blocked for rsc in case.cluster.all_resources):
            colocation.set("influence", "false")
