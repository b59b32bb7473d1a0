"""Render the cluster status as XML for crm_mon and crm_resource, using the elements of Pacemaker's api-result schema.

pcs validates the document against this schema and rejects all of it if there is a single extra attribute. Information
that only quorate has is therefore in the `json` renderer.
"""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler.cluster import BundleReplica, Node, Resource, ResourceVariant, Ticket
from quorate.core.scheduler.cluster.queries import is_active_now
from quorate.model.cib.failures import failed_resource
from quorate.model.messages import protocol

from .formatting import format_ctime, format_iso_time, rc_text, status_text
from .output_schema import (
    FENCING_VERSION,
    LOCK_VERSION,
    MAINTENANCE_VERSION,
    ORIGIN_VERSION,
    REMOVED_VERSION,
    TICKET_STATE_VERSION,
    installed_schema_supports,
)
from .resources import MONITORING, display_id, is_disabled, replica_parts, shown_state, shown_target_role
from .selection import EVERYTHING, Selection, listed_resources
from .status import (
    ClusterStatus,
    all_tickets,
    attributes_of,
    expected_ping_value,
    failed_actions,
    feature_set_of,
    location_bans,
    resource_histories_by_node,
    shown_fence_records,
    shown_nodes,
)
from .summary import summarize_cluster
from .text import node_health

Element = etree._Element

_RESERVED_TICKET_ATTRIBUTES = ("attribute", "constraints")  # The schema allows any other name.


def add_status_sections(root: Element, status: ClusterStatus) -> None:
    """Add the selected sections to `root` (`crm_mon` or `pacemaker-result`)."""
    options = status.options
    if status.reply is not None:
        etree.SubElement(
            root, "pacemakerd", sys_from="pacemakerd", state="running", last_updated=format_iso_time(status.now)
        )
    if options.has_summary or summarize_cluster(status).dc is None:
        _add_summary(root, status)
    if options.has_section("nodes"):
        _add_nodes(root, status)
    if options.has_section("resources"):
        add_resources(root, status)
    if options.has_section("attributes"):
        _add_attributes(root, status)
    if options.has_section("operations") or options.has_section("failcounts"):
        _add_histories(root, status)
    if options.has_section("failures"):
        _add_failures(root, status)
    if options.fence_level:
        _add_fence_history(root, status)
    if options.has_section("tickets"):
        _add_tickets(root, status)
    if options.has_section("bans"):
        _add_bans(root, status)
    # `top_lines` are quorate's banners, the warnings at the top of the status. They are XML comments because the schema
    # has no element for them. They come last because some resource agents use this output as a printf format,
    # which cuts it off at the first "%" in a banner.
    for banner in status.printed_top_lines:
        root.append(etree.Comment(f" {banner.replace('--', '- -')} "))


def _format_bool(value: object) -> str:
    return "true" if value else "false"


def _add_child(parent: Element, tag: str, **attributes: str) -> Element:
    return etree.SubElement(parent, tag, attributes)


def _add_summary(root: Element, status: ClusterStatus) -> None:
    display_options, summary, cluster = status.options, summarize_cluster(status), status.cluster
    section = _add_child(root, "summary")
    live_reply = status.reply if installed_schema_supports(ORIGIN_VERSION, by_default=True) else None
    if display_options.has_section("stack"):
        stack = _add_child(section, "stack", type=summary.stack)
        if live_reply is not None:
            stack.set("pacemakerd-state", "running")
    if summary.dc is None:  # never hidden
        _add_child(section, "current_dc", present="false")
    elif display_options.has_section("dc"):
        _add_child(
            section,
            "current_dc",
            present="true",
            version="" if summary.dc_version == "unknown" else summary.dc_version,
            name=summary.dc.name,
            id=summary.dc.id,
            with_quorum=_format_bool(summary.has_quorum),
            mixed_version=_format_bool(summary.mixed_version),
        )
    if display_options.has_section("times"):
        last_update = _add_child(section, "last_update", time=format_ctime(status.now))
        if live_reply is not None and live_reply.node:
            last_update.set("origin", live_reply.node)
        _add_child(
            section,
            "last_change",
            time=summary.last_change,
            user=summary.change_user,
            client=summary.change_client,
            origin=summary.change_origin,
        )
    if display_options.has_section("counts"):
        _add_child(section, "nodes_configured", number=str(summary.node_count))
        _add_child(
            section,
            "resources_configured",
            number=str(summary.instance_count),
            disabled=str(summary.disabled_count),
            blocked=str(summary.blocked_count),
        )
    if display_options.has_section("options"):
        policy = cluster.quorum_policy.value
        cluster_options = {
            "stonith-enabled": _format_bool(cluster.fencing_enabled),
            "symmetric-cluster": _format_bool(cluster.symmetric),
            "no-quorum-policy": "suicide" if policy == "fence" else policy,
            "maintenance-mode": _format_bool(cluster.maintenance_mode),
            "stop-all-resources": _format_bool(cluster.stop_all),
            "stonith-timeout-ms": str(cluster.options.stonith_timeout_ms),
            "priority-fencing-delay-ms": str(cluster.options.priority_fencing_delay_ms or 0),
        }
        if installed_schema_supports(
            FENCING_VERSION, by_default=True
        ):  # ocf:pacemaker:controld reads `fencing-enabled`
            cluster_options |= {
                "fencing-enabled": cluster_options["stonith-enabled"],
                "fencing-timeout-ms": cluster_options["stonith-timeout-ms"],
            }
        etree.SubElement(section, "cluster_options", cluster_options)


def _add_nodes(root: Element, status: ClusterStatus) -> None:
    section = _add_child(root, "nodes")
    for node in shown_nodes(status):
        element = _add_node(section, status, node)
        if status.options.by_node:
            for rsc in node.running_resources:
                if status.shows_any_part_of(rsc.top_with_bundle):
                    _add_primitive(element, rsc, with_description=True)


def _add_node(parent: Element, status: ClusterStatus, node: Node) -> Element:
    element = _add_child(
        parent,
        "node",
        name=node.name,
        id=node.id,
        online=_format_bool(node.online),
        standby=_format_bool(node.standby),
        standby_onfail=_format_bool(node.standby_onfail),
        maintenance=_format_bool(node.maintenance),
        pending=_format_bool(node.pending),
        unclean=_format_bool(node.unclean),
        health=node_health(status.cluster, node),
    )
    feature_set = feature_set_of(status, node)
    if feature_set is not None and node.online:
        element.set("feature_set", feature_set)
    element.set("shutdown", _format_bool(node.shutdown))
    element.set("expected_up", _format_bool(node.expected_up))
    element.set("is_dc", _format_bool(node.is_dc))
    element.set("resources_running", str(len(node.running_resources)))
    element.set("type", node.kind.value)
    if node.is_guest and node.remote_resource is not None and node.remote_resource.container is not None:
        element.set("id_as_resource", node.remote_resource.container.id)
    return element


def add_resources(root: Element, status: ClusterStatus) -> None:
    if resources := listed_resources(status.cluster, status.options, status.selection):
        section = _add_child(root, "resources")
        for rsc in resources:
            add_resource_element(section, rsc, status.selection, with_description=status.options.has_descriptions)


def add_resource_element(
    parent: Element, rsc: Resource, selection: Selection = EVERYTHING, *, with_description: bool = False
) -> None:
    """Add the element of a resource to `parent`.

    Clone instances and bundle replicas that run only on nodes outside the selection are left out. `with_description`
    adds the description from the configuration.
    """
    if not selection.has_part_of(rsc):
        return
    if rsc.kind is ResourceVariant.PRIMITIVE:
        _add_primitive(parent, rsc, with_description=with_description)
        return
    selection = selection.inside(rsc)
    if rsc.kind is ResourceVariant.BUNDLE:
        _add_bundle(parent, rsc, selection, with_description=with_description)
        return
    if rsc.kind is ResourceVariant.GROUP:
        element = _add_child(parent, "group", id=rsc.id, number_resources=str(len(rsc.children)))
        _set_managed(element, rsc)
        element.set("disabled", _format_bool(is_disabled(rsc)))
    else:
        element = _add_child(
            parent,
            "clone",
            id=rsc.id,
            multi_state=_format_bool(rsc.promotable),
            unique=_format_bool(rsc.unique),
        )
        _set_managed(element, rsc)
        element.set("disabled", _format_bool(is_disabled(rsc)))
        element.set("failed", _format_bool(rsc.failed))
        element.set("failure_ignored", _format_bool(rsc.failure_ignored))
        _set_target_role(element, rsc)
    _set_description(element, rsc, with_description)
    for child in rsc.children:
        if rsc.kind is ResourceVariant.GROUP:
            add_resource_element(element, child, selection, with_description=with_description)
        elif selection.has_part_of(child) and not selection.is_elsewhere(child):
            # an instance is shown with all its parts
            add_resource_element(element, child, with_description=with_description)


def _set_managed(element: Element, rsc: Resource) -> None:
    """Set `managed`, and `maintenance` unless the installed schema is too old for it."""
    if installed_schema_supports(MAINTENANCE_VERSION, by_default=True):
        element.set("maintenance", _format_bool(rsc.maintenance))
    element.set("managed", _format_bool(rsc.managed))


def _set_target_role(element: Element, rsc: Resource) -> None:
    if (text := shown_target_role(rsc)) is not None:
        element.set("target_role", text)


def _set_description(element: Element, rsc: Resource, with_description: bool) -> None:
    description = rsc.xml.get("description")
    if with_description and description is not None:
        element.set("description", description)


def _add_bundle(parent: Element, rsc: Resource, selection: Selection, *, with_description: bool) -> None:
    assert rsc.bundle is not None
    element = _add_child(
        parent,
        "bundle",
        id=rsc.id,
        type=rsc.bundle.agent,
        image=rsc.bundle.image,
        unique=_format_bool(rsc.unique),
    )
    _set_managed(element, rsc)
    element.set("failed", _format_bool(rsc.failed))
    _set_description(element, rsc, with_description)
    for replica in rsc.bundle.replicas:
        if not selection.is_elsewhere(replica.container):
            _add_replica(element, replica, selection, with_description)


def _add_replica(parent: Element, replica: BundleReplica, selection: Selection, with_description: bool) -> None:
    parts = [part for part in replica_parts(replica) if selection.has_part_of(part)]
    if parts:
        element = _add_child(parent, "replica", id=str(replica.offset))
        for part in parts:
            add_resource_element(element, part, selection, with_description=with_description)


def _add_primitive(parent: Element, rsc: Resource, *, with_description: bool) -> None:
    element = _add_child(parent, "resource", id=display_id(rsc), resource_agent=rsc.agent, role=shown_state(rsc))
    _set_target_role(element, rsc)
    element.set("active", _format_bool(is_active_now(rsc)))
    element.set("orphaned", _format_bool(rsc.removed))
    if installed_schema_supports(REMOVED_VERSION):
        element.set("removed", _format_bool(rsc.removed))
    element.set("blocked", _format_bool(rsc.blocked))
    _set_managed(element, rsc)
    element.set("failed", _format_bool(rsc.failed))
    element.set("failure_ignored", _format_bool(rsc.failure_ignored))
    element.set("nodes_running_on", str(len(rsc.running_on)))
    if rsc.pending_task == MONITORING:
        element.set("pending", MONITORING)
    if rsc.lock_node is not None and installed_schema_supports(LOCK_VERSION, by_default=True):
        element.set("locked_to", rsc.lock_node.name)
    _set_description(element, rsc, with_description)
    for node in rsc.running_on:
        _add_child(element, "node", name=node.name, id=node.id, cached=_format_bool(node.online))


def _add_attributes(root: Element, status: ClusterStatus) -> None:
    section = etree.Element("node_attributes")
    for node in shown_nodes(status):
        attributes = attributes_of(node)
        if not node.online or not attributes:
            continue
        element = _add_child(section, "node", name=node.name)
        for name, value in attributes:
            attribute = _add_child(element, "attribute", name=name, value=value)
            expected_value = expected_ping_value(status, node, name)
            if expected_value is not None:
                attribute.set("expected", str(expected_value))
    if len(section):
        root.append(section)


def _add_histories(root: Element, status: ClusterStatus) -> None:
    section = etree.Element("node_history")
    has_nodes = False
    for node, entries in resource_histories_by_node(status, with_operations=status.options.has_section("operations")):
        has_nodes = True
        if not entries:
            continue
        element = _add_child(section, "node", name=node.name)
        for entry in entries:
            history = _add_child(element, "resource_history", id=entry.id)
            history.set("orphan", _format_bool(entry.resource is None))
            if installed_schema_supports(REMOVED_VERSION):
                history.set("removed", _format_bool(entry.resource is None))
            if entry.resource is not None:
                history.set("migration-threshold", str(entry.migration_threshold))
                if entry.fail_count > 0:
                    history.set("fail-count", str(entry.fail_count))
                if entry.last_failure > 0:
                    history.set("last-failure", format_ctime(entry.last_failure))
            for operation in entry.operations:
                operation_element = _add_child(
                    history,
                    "operation_history",
                    call=operation.call_id,
                    task=operation.task,
                    rc=str(operation.rc),
                    rc_text=rc_text(operation.rc),
                )
                if operation.interval_ms:
                    operation_element.set("interval", f"{operation.interval_ms}ms")
                if operation.last_change:
                    operation_element.set("last-rc-change", format_ctime(operation.last_change))
                if operation.exec_ms is not None:
                    operation_element.set("exec-time", f"{operation.exec_ms}ms")
                if operation.queue_ms is not None:
                    operation_element.set("queue-time", f"{operation.queue_ms}ms")
    if len(section) or has_nodes:
        root.append(section)


def _add_failures(root: Element, status: ClusterStatus) -> None:
    shown_failures = failed_actions(status)
    if not shown_failures:
        return
    section = _add_child(root, "failures")
    for failure in shown_failures:
        element = _add_child(
            section,
            "failure",
            **{"op_key" if failure.has_key else "id": failure.key},
            node=failure.node,
            exitstatus=rc_text(failure.rc),
            exitreason=failure.raw_reason,
            exitcode=str(failure.rc),
            call=failure.call_id,
            status=status_text(failure.status),
        )
        if failure.last_change:
            element.set("last-rc-change", format_iso_time(failure.last_change))
            if failure.queue_text is not None:
                element.set("queued", failure.queue_text)
            if failure.exec_text is not None:
                element.set("exec", failure.exec_text)
            element.set("interval", str(failure.interval_ms))
            element.set("task", failure.task)


def _add_fence_history(root: Element, status: ClusterStatus) -> None:
    if not (records := shown_fence_records(status)):
        return
    section = _add_child(root, "fence_history")
    for record in records:
        add_fence_element(section, record)


def add_fence_element(parent: Element, record: protocol.FenceRecord) -> Element:
    element = _add_child(
        parent,
        "fence_event",
        action=record.action,
        target=record.target,
        client=record.client,
        origin=record.origin,
        status=record.state,
    )
    # The schema that pcs validates against has only one attribute for both texts: why the fencing failed, and the
    # resource failure that caused it.
    texts = [record.reason] * (record.state == "failed") + [record.cause] * bool(failed_resource(record.cause_message))
    if any(texts):
        element.set("exit-reason", "; ".join(filter(None, texts)))
    if record.executor:
        element.set("delegate", record.executor)
    if record.state == "pending":
        element.set("extended-status", "pending")  # the DLM resource agent looks for this
    else:
        element.set("completed", format_iso_time(record.ended_at))
    return element


def _add_tickets(root: Element, status: ClusterStatus) -> None:
    if not all_tickets(status.cluster):
        return
    section = _add_child(root, "tickets")
    with_state = installed_schema_supports(TICKET_STATE_VERSION, by_default=True)
    for ticket in all_tickets(status.cluster):
        element = add_ticket_element(section, ticket, with_state=with_state)
        etree.strip_attributes(element, *_RESERVED_TICKET_ATTRIBUTES)


def add_ticket_element(parent: Element, ticket: Ticket, *, with_state: bool) -> Element:
    """Add a ticket's element. `with_state` adds what else is stored, such as `granted` and booth's attributes."""
    element = _add_child(
        parent,
        "ticket",
        id=ticket.id,
        status="granted" if ticket.granted else "revoked",
        standby=_format_bool(ticket.standby),
    )
    if ticket.last_granted is not None and ticket.last_granted >= 0:
        element.set("last-granted", format_ctime(ticket.last_granted))
    if with_state:
        element.attrib.update({name: value for name, value in ticket.state.items() if name not in element.attrib})
    return element


def _add_bans(root: Element, status: ClusterStatus) -> None:
    shown_bans = location_bans(status)
    if not shown_bans:
        return
    section = _add_child(root, "bans")
    for ban in shown_bans:
        element = _add_child(section, "ban", id=ban.id, resource=ban.resource, node=ban.node, weight=str(ban.weight))
        element.set("promoted-only", _format_bool(ban.promoted_only))
        element.set("master_only", _format_bool(ban.promoted_only))
