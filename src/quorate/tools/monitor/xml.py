"""Render the cluster status as XML for crm_mon and crm_resource, using the elements of Pacemaker's api-result schema.

pcs validates the document against this schema and rejects all of it if there is a single extra attribute. Information
that only quorate has is therefore in the `json` renderer.
"""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler.working_set import BundleReplica, Node, Resource, ResourceVariant, WorkingSet
from quorate.model.cib.failures import failed_resource
from quorate.model.messages import protocol

from .formatting import format_ctime, format_iso_time, rc_text, status_text
from .output_schema import FENCING, MAINTENANCE, REMOVED, has_feature
from .resources import (
    display_id,
    is_active,
    is_disabled,
    pending_text,
    replica_parts,
    runs_on_any,
    shown_state,
    target_role_text,
)
from .status import (
    ClusterStatus,
    all_fences,
    attributes_of,
    bans,
    expected_pingd,
    failures,
    feature_set_of,
    histories,
    shown_nodes,
    tickets,
)
from .summary import summarize
from .text import health_of

Element = etree._Element


def fill(root: Element, status: ClusterStatus) -> None:
    """Add the selected sections to `root` (`crm_mon` or `pacemaker-result`)."""
    shown = status.shown
    if status.reply is not None:
        etree.SubElement(
            root, "pacemakerd", sys_from="pacemakerd", state="running", last_updated=format_iso_time(status.now)
        )
    if shown.any_summary or summarize(status).dc is None:
        _add_summary(root, status)
    if shown.has("nodes"):
        _add_nodes(root, status)
    if shown.has("resources"):
        fill_resources(root, status)
    if shown.has("attributes"):
        _add_attributes(root, status)
    if shown.has("operations") or shown.has("failcounts"):
        _add_histories(root, status)
    if shown.has("failures"):
        _add_failures(root, status)
    if shown.fence_level:
        _add_fence_history(root, status)
    if shown.has("tickets"):
        _add_tickets(root, status)
    if shown.has("bans"):
        _add_bans(root, status)
    # Banners are XML comments because the schema has no element for them. They come last because agents pass the output
    # to printf, which stops at a stray "%".
    for banner in status.first_lines:
        root.append(etree.Comment(f" {banner.replace('--', '- -')} "))


def _bool(value: object) -> str:
    return "true" if value else "false"


def _sub(parent: Element, tag: str, **attributes: str) -> Element:
    return etree.SubElement(parent, tag, attributes)


def _add_summary(root: Element, status: ClusterStatus) -> None:
    shown, summary, ws = status.shown, summarize(status), status.ws
    section = _sub(root, "summary")
    if shown.has("stack"):
        _sub(section, "stack", type=summary.stack)
    if summary.dc is None:  # never hidden
        _sub(section, "current_dc", present="false")
    elif shown.has("dc"):
        _sub(
            section,
            "current_dc",
            present="true",
            version="" if summary.dc_version == "unknown" else summary.dc_version,
            name=summary.dc.name,
            id=summary.dc.id,
            with_quorum=_bool(summary.has_quorum),
            mixed_version=_bool(summary.mixed_version),
        )
    if shown.has("times"):
        _sub(section, "last_update", time=format_ctime(status.now))
        _sub(
            section,
            "last_change",
            time=summary.last_change,
            user=summary.change_user,
            client=summary.change_client,
            origin=summary.change_origin,
        )
    if shown.has("counts"):
        _sub(section, "nodes_configured", number=str(summary.nodes))
        _sub(
            section,
            "resources_configured",
            number=str(summary.instances),
            disabled=str(summary.disabled),
            blocked=str(summary.blocked),
        )
    if shown.has("options"):
        policy = ws.quorum_policy.value
        options = {
            "stonith-enabled": _bool(ws.fencing_enabled),
            "symmetric-cluster": _bool(ws.symmetric),
            "no-quorum-policy": "suicide" if policy == "fence" else policy,
            "maintenance-mode": _bool(ws.maintenance_mode),
            "stop-all-resources": _bool(ws.stop_all),
            "stonith-timeout-ms": str(ws.fencing_timeout_ms),
            "priority-fencing-delay-ms": str(ws.priority_fencing_delay_ms),
        }
        if has_feature(FENCING):
            options |= {
                "fencing-enabled": options["stonith-enabled"],
                "fencing-timeout-ms": options["stonith-timeout-ms"],
            }
        etree.SubElement(section, "cluster_options", options)


def _add_nodes(root: Element, status: ClusterStatus) -> None:
    section = _sub(root, "nodes")
    for node in shown_nodes(status):
        element = add_node_element(section, status.ws, node)
        if status.shown.by_node:
            for rsc in node.running:
                if status.shows_any_of(rsc.top_with_bundle):
                    _add_primitive(element, rsc, described=True)


def add_node_element(parent: Element, ws: WorkingSet, node: Node) -> Element:
    element = _sub(
        parent,
        "node",
        name=node.name,
        id=node.id,
        online=_bool(node.online),
        standby=_bool(node.standby),
        standby_onfail=_bool(node.standby_onfail),
        maintenance=_bool(node.maintenance),
        pending=_bool(node.pending),
        unclean=_bool(node.unclean),
        health=health_of(ws, node),
    )
    feature_set = feature_set_of(node)
    if feature_set is not None and node.online:
        element.set("feature_set", feature_set)
    element.set("shutdown", _bool(node.shutdown))
    element.set("expected_up", _bool(node.expected_up))
    element.set("is_dc", _bool(node.is_dc))
    element.set("resources_running", str(len(node.running)))
    element.set("type", node.kind.value)
    if node.is_guest and node.remote_resource is not None and node.remote_resource.container is not None:
        element.set("id_as_resource", node.remote_resource.container.id)
    return element


def fill_resources(root: Element, status: ClusterStatus) -> Element | None:
    """Add the resource list to `root`. With `by_node`, list only what is not already shown under the nodes."""
    shown, ws = status.shown, status.ws
    if shown.by_node and not shown.inactive:
        return None
    section = etree.Element("resources")
    any_listed = False
    for rsc in ws.resources:
        wholly, partly = is_active(rsc, wholly=True), is_active(rsc, wholly=False)
        if rsc.removed and not wholly:
            continue
        if shown.by_node and wholly:
            continue
        if not shown.by_node and not partly and not shown.inactive:
            continue
        if not shown.by_node and partly and not runs_on_any(rsc, status.node_names):
            continue
        any_listed = True
        add_resource_element(section, rsc, status.resource_names, status.node_names, described=shown.description)
    if any_listed:  # even if the resource filter has left the list empty
        root.append(section)
    return section


def _matches_filter(rsc: Resource, only: frozenset[str] | None) -> bool:
    if only is None or {rsc.id, rsc.history_id, display_id(rsc)} & only:
        return True
    return any(_matches_filter(child, only) for child in rsc.children)


def add_resource_element(
    parent: Element,
    rsc: Resource,
    only: frozenset[str] | None,
    nodes: frozenset[str] | None = None,
    *,
    described: bool = False,
) -> None:
    """Add the element of a resource to `parent`.

    `name_filter` holds the resource names to show, and `node_filter` the node names; None means all. Clone instances
    and bundle replicas that run only on other nodes are left out. `with_description` adds the description from the
    configuration.
    """
    if not _matches_filter(rsc, only):
        return
    if rsc.kind is ResourceVariant.PRIMITIVE:
        _add_primitive(parent, rsc, described=described)
        return
    inner = None if only is not None and {rsc.id, display_id(rsc)} & only else only
    if rsc.kind is ResourceVariant.BUNDLE:
        _add_bundle(parent, rsc, inner, nodes, described=described)
        return
    if rsc.kind is ResourceVariant.GROUP:
        element = _sub(parent, "group", id=rsc.id, number_resources=str(len(rsc.children)))
        _set_managed(element, rsc)
        element.set("disabled", _bool(is_disabled(rsc)))
    else:
        element = _sub(
            parent,
            "clone",
            id=rsc.id,
            multi_state=_bool(rsc.promotable),
            unique=_bool(rsc.unique),
        )
        _set_managed(element, rsc)
        element.set("disabled", _bool(is_disabled(rsc)))
        element.set("failed", _bool(rsc.failed))
        element.set("failure_ignored", _bool(rsc.failure_ignored))
        target = target_role_text(rsc)
        if target is not None:
            element.set("target_role", target)
    _set_description(element, rsc, described)
    for child in rsc.children:
        if rsc.kind is ResourceVariant.GROUP:
            add_resource_element(element, child, inner, nodes, described=described)
        elif _matches_filter(child, inner) and (not is_active(child, wholly=False) or runs_on_any(child, nodes)):
            # an instance is shown with all its parts
            add_resource_element(element, child, None, nodes, described=described)


def _set_managed(element: Element, rsc: Resource) -> None:
    """Set the `managed` and `maintenance` attributes.

    Schema 2.28 added `maintenance` as optional. It is left out when possible, so that older programs get a document
    that they know.
    """
    if rsc.maintenance and has_feature(MAINTENANCE, by_default=True):
        element.set("maintenance", "true")
    element.set("managed", _bool(rsc.managed))


def _set_description(element: Element, rsc: Resource, described: bool) -> None:
    description = rsc.xml.get("description")
    if described and description is not None:
        element.set("description", description)


def _add_bundle(
    parent: Element, rsc: Resource, only: frozenset[str] | None, nodes: frozenset[str] | None, *, described: bool
) -> None:
    assert rsc.bundle is not None
    element = _sub(
        parent,
        "bundle",
        id=rsc.id,
        type=rsc.bundle.agent,
        image=rsc.bundle.image,
        unique=_bool(rsc.unique),
    )
    _set_managed(element, rsc)
    element.set("failed", _bool(rsc.failed))
    _set_description(element, rsc, described)
    for replica in rsc.bundle.replicas:
        if not is_active(replica.container, wholly=False) or runs_on_any(replica.container, nodes):
            _add_replica(element, replica, only, described)


def _add_replica(parent: Element, replica: BundleReplica, only: frozenset[str] | None, described: bool) -> None:
    parts = [part for part in replica_parts(replica) if _matches_filter(part, only)]
    if parts:
        element = _sub(parent, "replica", id=str(replica.offset))
        for part in parts:
            add_resource_element(element, part, only, described=described)


def _add_primitive(parent: Element, rsc: Resource, *, described: bool) -> None:
    element = _sub(parent, "resource", id=display_id(rsc), resource_agent=rsc.agent, role=shown_state(rsc))
    target = target_role_text(rsc)
    if target is not None:
        element.set("target_role", target)
    element.set("active", _bool(is_active(rsc, wholly=True)))
    element.set("orphaned", _bool(rsc.removed))
    if has_feature(REMOVED):
        element.set("removed", _bool(rsc.removed))
    element.set("blocked", _bool(rsc.blocked))
    _set_managed(element, rsc)
    element.set("failed", _bool(rsc.failed))
    element.set("failure_ignored", _bool(rsc.failure_ignored))
    element.set("nodes_running_on", str(len(rsc.running_on)))
    pending = pending_text(rsc)
    if pending is not None:
        element.set("pending", pending)
    _set_description(element, rsc, described)
    for node in rsc.running_on:
        _sub(element, "node", name=node.name, id=node.id, cached=_bool(node.online))


def _add_attributes(root: Element, status: ClusterStatus) -> None:
    section = etree.Element("node_attributes")
    for node in shown_nodes(status):
        attributes = attributes_of(node)
        if not node.online or not attributes:
            continue
        element = _sub(section, "node", name=node.name)
        for name, value in attributes:
            attribute = _sub(element, "attribute", name=name, value=value)
            expected = expected_pingd(status, node, name)
            if expected is not None:
                attribute.set("expected", str(expected))
    if len(section):
        root.append(section)


def _add_histories(root: Element, status: ClusterStatus) -> None:
    section = etree.Element("node_history")
    entries_seen = False
    for node, entries in histories(status, operations=status.shown.has("operations")):
        entries_seen = True
        if not entries:
            continue
        element = _sub(section, "node", name=node.name)
        for entry in entries:
            history = _sub(element, "resource_history", id=entry.id)
            history.set("orphan", _bool(entry.resource is None))
            if has_feature(REMOVED):
                history.set("removed", _bool(entry.resource is None))
            if entry.resource is not None:
                history.set("migration-threshold", str(entry.threshold))
                if entry.fail_count > 0:
                    history.set("fail-count", str(entry.fail_count))
                if entry.last_failure > 0:
                    history.set("last-failure", format_ctime(entry.last_failure))
            for operation in entry.operations:
                line = _sub(
                    history,
                    "operation_history",
                    call=operation.call,
                    task=operation.task,
                    rc=str(operation.rc),
                    rc_text=rc_text(operation.rc),
                )
                if operation.interval_ms:
                    line.set("interval", f"{operation.interval_ms}ms")
                if operation.last_change:
                    line.set("last-rc-change", format_ctime(operation.last_change))
                if operation.exec_ms is not None:
                    line.set("exec-time", f"{operation.exec_ms}ms")
                if operation.queue_ms is not None:
                    line.set("queue-time", f"{operation.queue_ms}ms")
    if len(section) or entries_seen:
        root.append(section)


def _add_failures(root: Element, status: ClusterStatus) -> None:
    shown_failures = failures(status)
    if not shown_failures:
        return
    section = _sub(root, "failures")
    for failure in shown_failures:
        element = _sub(
            section,
            "failure",
            **{"op_key" if failure.has_key else "id": failure.key},
            node=failure.node,
            exitstatus=rc_text(failure.rc),
            exitreason=failure.raw_reason,
            exitcode=str(failure.rc),
            call=failure.call,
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
    if not (records := all_fences(status)):
        return
    section = _sub(root, "fence_history")
    for record in records:
        add_fence_element(section, record)


def add_fence_element(parent: Element, record: protocol.FenceRecord) -> Element:
    element = _sub(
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
    texts = [record.reason] * (record.state == "failed") + [record.cause] * bool(failed_resource(record.why))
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
    if not tickets(status.ws):
        return
    section = _sub(root, "tickets")
    for ticket in tickets(status.ws):
        element = _sub(
            section,
            "ticket",
            id=ticket.id,
            status="granted" if ticket.granted else "revoked",
            standby=_bool(ticket.standby),
        )
        if ticket.last_granted is not None and ticket.last_granted >= 0:
            element.set("last-granted", format_ctime(ticket.last_granted))


def _add_bans(root: Element, status: ClusterStatus) -> None:
    shown_bans = bans(status)
    if not shown_bans:
        return
    section = _sub(root, "bans")
    for ban in shown_bans:
        element = _sub(section, "ban", id=ban.id, resource=ban.resource, node=ban.node, weight=str(ban.weight))
        element.set("promoted-only", _bool(ban.promoted_only))
        element.set("master_only", _bool(ban.promoted_only))
