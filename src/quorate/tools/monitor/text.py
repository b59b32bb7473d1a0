"""Render the cluster status as text, in the layout of Pacemaker 3's crm_mon.

Banners are quorate's addition: warning lines that begin with "!!" and come before all sections. `fence_level` is the
level of --fence-history: 0 shows none, 1 failed and pending fencing, 2 also successful and cancelled fencing, and 3
everything.
"""

from __future__ import annotations

from quorate.base.manual import with_installed_pages
from quorate.core.scheduler.cluster import Cluster, Node
from quorate.diagnosis.promise_summary import summarize_promises
from quorate.model.cib.failures import failed_resource
from quorate.model.messages import protocol
from quorate.model.text.escaping import escape_one_line
from quorate.model.values import parse_digits
from quorate.model.words import in_words

from . import resource_text
from .formatting import (
    ListWriter,
    format_count,
    format_ctime,
    format_interval,
    format_iso_time,
    format_resolved_suffix,
    name_lists,
    newest_first,
    rc_text,
    status_text,
)
from .resource_text import ResourceOutline, agent_counts_on_node
from .resources import display_id, format_primitive, is_bundle_connection
from .status import (
    ClusterStatus,
    HistoryOperation,
    ResourceHistory,
    ShownFailure,
    all_tickets,
    attributes_of,
    cancelled_fence_records,
    display_name,
    expected_ping_value,
    failed_actions,
    feature_set_of,
    fence_records_by_state,
    location_bans,
    resource_histories_by_node,
    shown_nodes,
    sorted_nodes,
)
from .summary import summarize_cluster

BANNER_PREFIX = "!!"
RECENT_FENCING_S = 24 * 3600  # how long a fencing caused by a failed resource is shown by default

# The states that crm_mon prints, each with its conditions. A node gets the first state whose conditions it meets.
_NODE_STATES: dict[str, tuple[str, ...]] = {
    "UNCLEAN (online)": ("unclean", "online"),
    "UNCLEAN (pending)": ("unclean", "pending"),
    "UNCLEAN (offline)": ("unclean",),
    "pending": ("pending",),
    "standby (on-fail)": ("online", "on-fail"),
    "standby (with active resources)": ("online", "standby", "busy"),
    "standby": ("online", "standby"),
    "maintenance": ("online", "maintenance"),
    "online": ("online",),
    "OFFLINE (standby)": ("standby",),
    "OFFLINE (maintenance)": ("maintenance",),
    "OFFLINE": (),
}
# The list that names a node of this kind and state, if there is no more to say about it. Offline guests are in none.
_NODE_LISTS = {
    ("Node", "online"): "Online",
    ("Node", "OFFLINE"): "OFFLINE",
    ("RemoteNode", "online"): "RemoteOnline",
    ("RemoteNode", "OFFLINE"): "RemoteOFFLINE",
    ("GuestNode", "online"): "GuestOnline",
    ("GuestNode", "OFFLINE"): "",
}


def render(status: ClusterStatus) -> str:
    """Return the status as text: the banners first, then the sections in crm_mon's order."""
    writer = ListWriter()
    for banner in status.printed_top_lines:
        writer.add_line(f"{BANNER_PREFIX} {with_installed_pages(banner)}")
    options = status.options
    if options.has_summary or summarize_cluster(status).dc is None:
        _write_summary(status, writer)
    if options.has_section("nodes"):
        _write_nodes(status, writer)
    if options.has_section("resources"):
        ResourceOutline(status.cluster, options).write_section(writer, status.selection)
        resource_text.write_storage_sets(status, writer)
    if options.has_section("attributes"):
        _write_attributes(status, writer)
    if options.has_section("operations") or options.has_section("failcounts"):
        _write_histories(status, writer)
    if options.has_section("failures"):
        _write_failures(status, writer)
    failed_fencings, pending_fencings, successful_fencings = fence_records_by_state(status)
    if options.fence_level and options.has_section("fencing-failed") and failed_fencings:
        _write_fencing(status, writer, "Failed Fencing Actions", failed_fencings)
    if options.has_section("tickets"):
        _write_tickets(status, writer)
    if options.has_section("bans"):
        _write_bans(status, writer)
    if options.fence_level and options.has_section("fencing-pending") and pending_fencings:
        _write_fencing(status, writer, "Pending Fencing Actions", pending_fencings)
    if options.fence_level == 1:
        successful_fencings = [
            record
            for record in successful_fencings
            if not options.is_for_script and _is_recent_failure_fencing(record, status.now)
        ]
    if (
        options.fence_level
        and options.has_section("fencing-succeeded" if options.fence_level > 1 else "fencing-failed")
        and successful_fencings
    ):
        _write_fencing(status, writer, "Fencing History", successful_fencings)
    if options.fence_level > 1 and options.has_section("fencing-succeeded"):
        if cancelled_fencings := cancelled_fence_records(status):
            _write_fencing(status, writer, "Cancelled Fencing Actions", cancelled_fencings)
    return writer.text


def _write_summary(status: ClusterStatus, writer: ListWriter) -> None:
    options, summary = status.options, summarize_cluster(status)
    writer.begin_section("Cluster Summary")
    if options.has_section("stack"):
        program = "quorate" if options.is_on_terminal else "Pacemaker"  # Scripts may look for Pacemaker's words.
        running_text = f" ({program} is running)" if summary.pacemaker_running else ""
        writer.add_item(f"Stack: {summary.stack}{running_text}")
    if summary.dc is None:  # never hidden
        writer.add_item("Current DC: NONE")
    elif options.has_section("dc"):
        quorum = "with" if summary.has_quorum else "WITHOUT"
        name = display_name(summary.dc, detail=options.detail)
        mixed_text = "MIXED-VERSION " if summary.mixed_version else ""
        writer.add_item(f"Current DC: {name} (version {summary.dc_version}) - {mixed_text}partition {quorum} quorum")
    if options.has_section("times"):
        node_text = f" on {status.reply.node}" if status.reply is not None and status.reply.node else ""
        writer.add_item(f"Last updated: {format_ctime(status.now)}{node_text}")
        change_details = [
            (" by ", summary.change_user),
            (" via ", summary.change_client),
            (" on ", summary.change_origin),
        ]
        writer.add_item(
            f"Last change:  {summary.last_change}{''.join(preposition + value for preposition, value in change_details if value)}"
        )
    if options.has_section("counts"):
        writer.add_item(f"{format_count(summary.node_count, 'node')} configured")
        writer.add_item(
            f"{format_count(summary.instance_count, 'resource instance')} "
            f"configured{_format_inactive_counts(summary.disabled_count, summary.blocked_count)}"
        )
    if options.has_section("stack") and status.reply is not None and not options.is_for_script:
        # a promise is a node's commitment to self-fence
        for sentence in summarize_promises(status.reply.promises):
            writer.add_item(f"Self-fencing: {in_words(sentence)}")
    if options.has_section("options"):
        _write_options(status, writer)
    writer.end_section()
    if options.has_section("maint-mode"):
        _write_maintenance_notice(status, writer)


def _format_inactive_counts(disabled: int, blocked: int) -> str:
    parts = [f"{disabled} DISABLED"] * bool(disabled)
    parts += [f"{blocked} BLOCKED from further action due to failure"] * bool(blocked)
    return f" ({', '.join(parts)})" if parts else ""


def _write_options(status: ClusterStatus, writer: ListWriter) -> None:
    cluster = status.cluster
    policy_labels = {
        "ignore": "Ignore",
        "demote": "Demote non-remote promotable resources",
        "freeze": "Freeze resources",
        "stop": "Stop ALL resources",
        "fence": "Fence",
        "suicide": "Suicide",
    }
    writer.add_item(f"STONITH of failed nodes {'enabled' if cluster.fencing_enabled else 'disabled'}")
    writer.add_item(f"Cluster is {'symmetric' if cluster.symmetric else 'asymmetric'}")
    writer.add_item(f"No quorum policy: {policy_labels.get(cluster.quorum_policy.value, cluster.quorum_policy.value)}")


def _write_maintenance_notice(status: ClusterStatus, writer: ListWriter) -> None:
    if status.cluster.maintenance_mode:
        writer.add_line("")
        writer.add_line("              *** Resource management is DISABLED ***")
        writer.add_line("  The cluster will not attempt to start, stop or recover services")
    elif status.cluster.stop_all:
        writer.add_line("")
        writer.add_line("    *** Resource management is DISABLED ***")
        writer.add_line("  The cluster will keep all resources stopped")


def node_health(cluster: Cluster, node: Node) -> str:
    """Return the worst of the node's health attributes, or "green" if node-health-strategy is "none"."""
    worst = "green"
    if cluster.options.node_health_strategy == "none":
        return worst
    for name, value in node.attributes.items():
        if not name.startswith("#health"):
            continue
        if value == "red":
            return "red"
        if value == "yellow":
            worst = "yellow"
    return worst


def node_kind(node: Node) -> str:
    return "GuestNode" if node.is_guest else "RemoteNode" if node.is_remote else "Node"


def format_node_state(node: Node) -> str:
    """Return a node's presence, combined with the most important condition that keeps resources away from it."""
    conditions = {
        "unclean": node.unclean,
        "pending": node.pending,
        "online": node.online,
        "on-fail": node.standby_onfail,
        "standby": node.standby,
        "busy": bool(node.running_resources),
        "maintenance": node.maintenance,
    }
    return next(text for text, names in _NODE_STATES.items() if all(conditions[name] for name in names))


def _write_nodes(status: ClusterStatus, writer: ListWriter) -> None:
    health = {node: node_health(status.cluster, node) for node in shown_nodes(status)}
    if not health:
        return
    lists = {} if status.options.by_node or status.options.detail else _NODE_LISTS
    states = {node: (node_kind(node), format_node_state(node)) for node in health if health[node] == "green"}
    entries = {node: (lists[state], node.name) for node, state in states.items() if state in lists}
    writer.begin_section("Node List")
    for node in health:
        if node not in entries:
            _write_node(status, writer, node, health[node])
    writer.add_items(name_lists(filter(None, lists.values()), entries.values()))
    writer.end_section()


def _write_node(status: ClusterStatus, writer: ListWriter, node: Node, health: str) -> None:
    options = status.options
    text = f"{node_kind(node)} {display_name(node, detail=options.detail)}: {format_node_state(node)}"
    if health != "green":
        text += f" (health is {health.upper()})"
    feature_set = feature_set_of(status, node)
    if options.detail and node.online and feature_set:
        text += f", feature set {feature_set}"
    if not options.by_node:
        writer.add_item(text)
        return
    running_resources = [r for r in node.running_resources if status.shows_any_part_of(r.top_with_bundle)]
    if options.brief and not running_resources:
        return
    writer.begin_list(f"{text}:")
    writer.begin_list("Resources:")
    if options.brief:
        writer.add_items(agent_counts_on_node(running_resources))
    else:
        for rsc in (r for r in running_resources if options.detail or not is_bundle_connection(r)):
            writer.add_item(format_primitive(status.cluster, rsc, display_id(rsc), None, with_node=False))
    writer.end_list()
    writer.end_list()


def _write_attributes(status: ClusterStatus, writer: ListWriter) -> None:
    attributes_by_node = [(n, a) for n in shown_nodes(status) if n.online and (a := attributes_of(n))]
    if not attributes_by_node:
        return
    writer.begin_section("Node Attributes")
    for node, attributes in attributes_by_node:
        writer.begin_list(f"Node: {display_name(node, detail=status.options.detail)}:")
        for name, value in attributes:
            text = f"{name:<32}\t: {value:<10}"
            expected_value = expected_ping_value(status, node, name)
            if expected_value is not None:
                number = parse_digits(value) if value.isdecimal() else 0
                if number <= 0:
                    text += "\t: Connectivity is lost"
                elif number < expected_value:
                    text += f"\t: Connectivity is degraded (Expected={expected_value})"
            writer.add_item(text)
        writer.end_list()
    writer.end_section()


def _write_histories(status: ClusterStatus, writer: ListWriter) -> None:
    with_operations = status.options.has_section("operations")
    node_histories = list(resource_histories_by_node(status, with_operations=with_operations))
    if not node_histories:
        return
    writer.begin_section("Operations" if with_operations else "Migration Summary")
    for node, entries in node_histories:
        if not entries:
            continue
        writer.begin_list(f"Node: {display_name(node, detail=status.options.detail)}:")
        for entry in entries:
            heading = _format_history_heading(entry)
            if not entry.operations:
                writer.add_item(heading)
                continue
            writer.begin_list(f"{heading}:")
            for operation in entry.operations:
                writer.add_item(_format_operation(operation, timing=status.options.show_timing))
            writer.end_list()
        writer.end_list()
    writer.end_section()


def _format_history_heading(entry: ResourceHistory) -> str:
    if entry.resource is None:
        return f"{entry.id}: orphan"
    text = f"{entry.id}: migration-threshold={entry.migration_threshold}"
    if entry.fail_count > 0:
        text += f" fail-count={entry.fail_count}"
    if entry.last_failure > 0:
        text += f" last-failure='{format_ctime(entry.last_failure)}'"
    return text


def _format_operation(operation: HistoryOperation, *, timing: bool) -> str:
    text = f"({operation.call_id}) {operation.task}"
    interval_text = f' interval="{operation.interval_ms}ms"' if operation.interval_ms else ""
    if not timing:
        return f"{text}:{interval_text}" if interval_text else text
    text += f":{interval_text}"
    if operation.last_change:
        text += f' last-rc-change="{format_ctime(operation.last_change)}"'
    if operation.exec_ms is not None:
        text += f' exec-time="{operation.exec_ms}ms"'
    if operation.queue_ms is not None:
        text += f' queue-time="{operation.queue_ms}ms"'
    return f"{text} rc={operation.rc} ({rc_text(operation.rc)})"


def _write_failures(status: ClusterStatus, writer: ListWriter) -> None:
    shown_failures = failed_actions(status)
    if not shown_failures:
        return
    writer.begin_section("Failed Resource Actions")
    for failure in shown_failures:
        writer.add_item(format_failure_detail(failure) if status.options.detail else format_failure(failure))
    writer.end_section()


def format_failure(failure: ShownFailure) -> str:
    if failure.task == "monitor":
        task = f"{format_interval(failure.interval_ms)}-interval monitor" if failure.interval_ms else "probe"
    else:
        task = failure.task
    text = f"{failure.resource} {task} on {failure.node}"
    if failure.status == 0:
        text += f" returned '{rc_text(failure.rc)}'"
        text += f" ({failure.reason})" if failure.reason else ""
    else:
        text += f" could not be executed ({status_text(failure.status)}"
        text += f": {failure.reason})" if failure.reason else ")"
    if failure.last_change:
        text += f" at {format_ctime(failure.last_change)}"
    if failure.exec_ms:
        text += f" after {format_interval(failure.exec_ms)}"
    return text


def format_failure_detail(failure: ShownFailure) -> str:
    text = (
        f"{failure.key} on {failure.node} '{rc_text(failure.rc)}' ({failure.rc}): call={failure.call_id}, "
        f"status='{status_text(failure.status)}'"
    )
    if failure.reason:
        text += f", exitreason='{failure.reason}'"
    if failure.last_change:
        text += f", last-rc-change='{format_ctime(failure.last_change)}'"
    if failure.queue_text is not None:
        text += f", queued={failure.queue_text}ms"
    if failure.exec_text is not None:
        text += f", exec={failure.exec_text}ms"
    return text


def _is_recent_failure_fencing(record: protocol.FenceRecord, now: int) -> bool:
    """Return whether a completed fencing is recent and was caused by a failed resource.

    Such a fencing is shown by default. Otherwise an operator who was paged for it would see only a healthy cluster.
    """
    return record.ended_at > now - RECENT_FENCING_S and bool(failed_resource(record.cause_message))


def format_fencing(record: protocol.FenceRecord, resolution: str = "", *, with_cause: bool = True) -> str:
    """Return the status line of a fencing event.

    `resolution` says what has since resolved a failed fencing. If a resource failure caused the fencing, the cause is
    appended last, so that the text before it matches crm_mon's.
    """
    return (
        _format_fencing_outcome(record)
        + resolution
        + (f": {record.cause}" if with_cause and failed_resource(record.cause_message) else "")
    )


def _format_fencing_outcome(record: protocol.FenceRecord) -> str:
    text = f"{record.action} of {record.target}"
    if record.executor and record.state != "pending":
        text += f" by {record.executor}"
    text += f" for {record.client}@{record.origin}"
    if record.state == "pending":
        return f"{text} pending"
    text += " successful" if record.state == "success" else f" {record.state}"
    if record.state != "success" and record.reason:
        text += f" ({record.reason})"
    return f"{text} at {format_iso_time(record.ended_at)}" if record.ended_at else text


def format_fencing_detail(record: protocol.FenceRecord, *, with_cause: bool = True) -> str:
    state_labels = {"success": "successful", "failed": "failed", "cancelled": "cancelled"}
    parts = [f"delegate={record.executor}"] * bool(record.executor)
    parts += [f"client={record.client}", f"origin={record.origin}"]
    if record.state in ("failed", "cancelled") and record.reason:
        parts.append(f"exit-reason='{record.reason}'")
    if record.state != "pending":
        parts.append(f"completed='{format_iso_time(record.ended_at)}'")
    if with_cause and failed_resource(record.cause_message):
        parts.append(f"cause='{record.cause}'")
    return f"{record.action} of {record.target} {state_labels.get(record.state, 'pending')}: {', '.join(parts)}"


def _write_fencing(status: ClusterStatus, writer: ListWriter, title: str, records: list[protocol.FenceRecord]) -> None:
    writer.begin_section(title)
    history = newest_first(status.reply.fences) if status.reply else []
    with_cause = not status.options.is_for_script
    for record in records:
        resolution = format_resolved_suffix(record, history)
        writer.add_item(
            format_fencing_detail(record, with_cause=with_cause) + resolution
            if status.options.detail
            else format_fencing(record, resolution, with_cause=with_cause)
        )
    writer.end_section()


def _write_tickets(status: ClusterStatus, writer: ListWriter) -> None:
    if not all_tickets(status.cluster):
        return
    writer.begin_section("Tickets")
    for ticket in all_tickets(status.cluster):
        text = f"{ticket.id}: {'granted' if ticket.granted else 'revoked'}{' [standby]' if ticket.standby else ''}"
        if ticket.last_granted is not None and ticket.last_granted >= 0:
            text += f' last-granted="{format_ctime(ticket.last_granted)}"'
        writer.add_item(text)
    writer.end_section()


def _write_bans(status: ClusterStatus, writer: ListWriter) -> None:
    shown_bans = location_bans(status)
    if not shown_bans:
        return
    writer.begin_section("Negative Location Constraints")
    for ban in shown_bans:
        node = status.cluster.node_by_name[ban.node]
        role_text = "as promoted " if ban.promoted_only else ""
        writer.add_item(
            f"{ban.id}\tprevents {ban.resource} from running {role_text}on "
            f"{display_name(node, detail=status.options.detail)}"
        )
    writer.end_section()


def format_simple_status(status: ClusterStatus) -> str:
    """Return the one-line status for monitoring systems (crm_mon --simple-status). As in Pacemaker, standby is not a
    warning.
    """
    cluster = status.cluster
    has_node_states = status.reply is None or cluster.cib.find("status/node_state") is not None
    offline_names = [node.name for node in sorted_nodes(cluster) if not node.online and has_node_states]
    problems = ["No DC"] * (summarize_cluster(status).dc is None)
    if offline_names:
        problems.append(" ".join(f"offline node: {name}" for name in offline_names))
    problems += status.outages
    if problems:
        return escape_one_line(f"CLUSTER WARN: {', '.join(problems)}") + "\n"
    online_nodes = [node for node in cluster.nodes if node.online]
    standby_count = sum(node.standby for node in online_nodes)
    maintenance_count = sum(node.maintenance and not node.standby for node in online_nodes)
    parts = [f"{format_count(len(online_nodes) - standby_count - maintenance_count, 'node')} online"]
    parts += [format_count(standby_count, "standby node")] * bool(standby_count)
    parts += [format_count(maintenance_count, "maintenance node")] * bool(maintenance_count)
    parts.append(f"{format_count(summarize_cluster(status).instance_count, 'resource instance')} configured")
    # Maintenance is no warning in Pacemaker either, but the line must not vouch for what nobody checks.
    unmonitored_count = sum(
        rsc.maintenance and bool(rsc.running_on) and not rsc.children for rsc in cluster.all_resources
    )
    if unmonitored_count and status.reply is not None:
        parts.append(f"{unmonitored_count} not monitored (maintenance)")
    return f"CLUSTER OK: {', '.join(parts)}\n"
