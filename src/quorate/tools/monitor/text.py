"""Render the cluster status as text, in the layout of Pacemaker 3's crm_mon."""

from __future__ import annotations

from quorate.core.scheduler.working_set import Node, WorkingSet
from quorate.model.cib.failures import failed_resource
from quorate.model.escaping import one_line
from quorate.model.messages import protocol
from quorate.model.promise_summary import summarize_promises
from quorate.model.words import in_words

from . import resource_text
from .formatting import (
    Lines,
    format_ctime,
    format_interval,
    format_iso_time,
    format_later_resolution,
    newest_first,
    plural,
    rc_text,
    status_text,
)
from .resource_text import ResourceText
from .resources import display_id, format_primitive, is_bundle_connection
from .status import (
    ClusterStatus,
    HistoryOperation,
    ResourceHistory,
    ShownFailure,
    attributes_of,
    bans,
    display_name,
    expected_pingd,
    failures,
    feature_set_of,
    fences,
    histories,
    shown_nodes,
    sorted_nodes,
    tickets,
)
from .summary import summarize

BANNER_MARK = "!!"
RECENT_FENCING_S = 24 * 3600  # how long a fencing caused by a failed resource is shown by default


def render(status: ClusterStatus) -> str:
    """Return the status as text: the banners first, then the sections in crm_mon's order."""
    lines = Lines()
    for banner in status.first_lines:
        lines.raw(f"{BANNER_MARK} {banner}")
    shown = status.shown
    if shown.any_summary or summarize(status).dc is None:
        _write_summary(status, lines)
    if shown.has("nodes"):
        _write_nodes(status, lines)
    if shown.has("resources"):
        _resource_writer(status, lines).write_list()
        resource_text.write_storage_sets(status, lines)
    if shown.has("attributes"):
        _write_attributes(status, lines)
    if shown.has("operations") or shown.has("failcounts"):
        _write_histories(status, lines)
    if shown.has("failures"):
        _write_failures(status, lines)
    failed, pending, successes = fences(status)
    if shown.fence_level and shown.has("fencing-failed") and failed:
        _write_fencing(status, lines, "Failed Fencing Actions", failed)
    if shown.has("tickets"):
        _write_tickets(status, lines)
    if shown.has("bans"):
        _write_bans(status, lines)
    if shown.fence_level and shown.has("fencing-pending") and pending:
        _write_fencing(status, lines, "Pending Fencing Actions", pending)
    if shown.fence_level == 1:
        successes = [record for record in successes if _is_recent_failure_fencing(record, status.now)]
    if (
        shown.fence_level
        and shown.has("fencing-succeeded" if shown.fence_level > 1 else "fencing-failed")
        and successes
    ):
        _write_fencing(status, lines, "Fencing History", successes)
    return lines.text


def _resource_writer(status: ClusterStatus, lines: Lines) -> ResourceText:
    return ResourceText(
        status.ws, lines, status.shown, only_nodes=status.node_names, only_resources=status.resource_names
    )


def _write_summary(status: ClusterStatus, lines: Lines) -> None:
    shown, summary = status.shown, summarize(status)
    lines.section("Cluster Summary")
    if shown.has("stack"):
        running = " (Pacemaker is running)" if summary.pacemaker_running else ""
        lines.item(f"Stack: {summary.stack}{running}")
    if summary.dc is None:  # never hidden
        lines.item("Current DC: NONE")
    elif shown.has("dc"):
        quorum = "with" if summary.has_quorum else "WITHOUT"
        name = display_name(summary.dc, detail=shown.detail)
        mixed = "MIXED-VERSION " if summary.mixed_version else ""
        lines.item(f"Current DC: {name} (version {summary.dc_version}) - {mixed}partition {quorum} quorum")
    if shown.has("times"):
        on = f" on {status.reply.node}" if status.reply is not None and status.reply.node else ""
        lines.item(f"Last updated: {format_ctime(status.now)}{on}")
        by = [(" by ", summary.change_user), (" via ", summary.change_client), (" on ", summary.change_origin)]
        lines.item(f"Last change:  {summary.last_change}{''.join(word + value for word, value in by if value)}")
    if shown.has("counts"):
        lines.item(f"{plural(summary.nodes, 'node')} configured")
        lines.item(
            f"{plural(summary.instances, 'resource instance')} configured{_format_inactive_counts(summary.disabled, summary.blocked)}"
        )
    if shown.has("stack") and status.reply is not None:
        for sentence in summarize_promises(status.reply.promises):
            lines.item(f"Self-fencing: {in_words(sentence)}")
    if shown.has("options"):
        _write_options(status, lines)
    lines.end_section()
    if shown.has("maint-mode"):
        _write_maintenance_notice(status, lines)


def _format_inactive_counts(disabled: int, blocked: int) -> str:
    parts = [f"{disabled} DISABLED"] * bool(disabled)
    parts += [f"{blocked} BLOCKED from further action due to failure"] * bool(blocked)
    return f" ({', '.join(parts)})" if parts else ""


def _write_options(status: ClusterStatus, lines: Lines) -> None:
    ws = status.ws
    policy_labels = {
        "ignore": "Ignore",
        "demote": "Demote non-remote promotable resources",
        "freeze": "Freeze resources",
        "stop": "Stop ALL resources",
        "fence": "Fence",
        "suicide": "Suicide",
    }
    lines.item(f"STONITH of failed nodes {'enabled' if ws.fencing_enabled else 'disabled'}")
    lines.item(f"Cluster is {'symmetric' if ws.symmetric else 'asymmetric'}")
    lines.item(f"No quorum policy: {policy_labels.get(ws.quorum_policy.value, ws.quorum_policy.value)}")


def _write_maintenance_notice(status: ClusterStatus, lines: Lines) -> None:
    if status.ws.maintenance_mode:
        lines.raw("")
        lines.raw("              *** Resource management is DISABLED ***")
        lines.raw("  The cluster will not attempt to start, stop or recover services")
    elif status.ws.stop_all:
        lines.raw("")
        lines.raw("    *** Resource management is DISABLED ***")
        lines.raw("  The cluster will keep all resources stopped")


def format_node_state(node: Node) -> str:
    if node.unclean:
        state = "online" if node.online else ("pending" if node.pending else "offline")
        return f"UNCLEAN ({state})"
    if node.pending:
        return "pending"
    if node.standby_onfail and node.online:
        return "standby (on-fail)"
    if node.standby:
        if not node.online:
            return "OFFLINE (standby)"
        return "standby (with active resources)" if node.running else "standby"
    if node.maintenance:
        return "maintenance" if node.online else "OFFLINE (maintenance)"
    return "online" if node.online else "OFFLINE"


def health_of(ws: WorkingSet, node: Node) -> str:
    """Return the worst of the node's health attributes, or "green" if node-health-strategy is "none"."""
    worst = "green"
    if ws.options.node_health_strategy == "none":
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


def _write_nodes(status: ClusterStatus, lines: Lines) -> None:
    shown = status.shown
    lists: dict[str, list[str]] = {}
    nodes = shown_nodes(status)
    if not nodes:
        return
    lines.section("Node List")
    for node in nodes:
        health = health_of(status.ws, node)
        needs_own_line = (
            node.unclean
            or node.pending
            or (node.standby_onfail and node.online)
            or node.standby
            or node.maintenance
            or shown.by_node
            or shown.detail
            or health != "green"
        )
        if needs_own_line:
            _write_node(status, lines, node, health)
        elif node.online:
            key = "GuestOnline" if node.is_guest else "RemoteOnline" if node.is_remote else "Online"
            lists.setdefault(key, []).append(node.name)
        elif not node.is_guest:
            lists.setdefault("RemoteOFFLINE" if node.is_remote else "OFFLINE", []).append(node.name)
    for key in ("Online", "OFFLINE", "RemoteOnline", "RemoteOFFLINE", "GuestOnline"):
        if key in lists:
            lines.item(f"{key}: [ {' '.join(lists[key])} ]")
    lines.end_section()


def _write_node(status: ClusterStatus, lines: Lines, node: Node, health: str) -> None:
    shown = status.shown
    text = f"{node_kind(node)} {display_name(node, detail=shown.detail)}: {format_node_state(node)}"
    if health != "green":
        text += f" (health is {health.upper()})"
    feature_set = feature_set_of(node)
    if shown.detail and node.online and feature_set:
        text += f", feature set {feature_set}"
    if not shown.by_node:
        lines.item(text)
        return
    running = [r for r in node.running if status.shows_any_of(r.top_with_bundle)]
    if shown.brief and not running:
        return
    lines.begin(f"{text}:")
    lines.begin("Resources:")
    if shown.brief:
        _resource_writer(status, lines).write_brief(running, by_node=True)
    else:
        for rsc in (r for r in running if not is_bundle_connection(r)):
            lines.item(format_primitive(status.ws, rsc, display_id(rsc), None, with_node=False))
    lines.end()
    lines.end()


def _write_attributes(status: ClusterStatus, lines: Lines) -> None:
    attributes_by_node = [(n, a) for n in shown_nodes(status) if n.online and (a := attributes_of(n))]
    if not attributes_by_node:
        return
    lines.section("Node Attributes")
    for node, attributes in attributes_by_node:
        lines.begin(f"Node: {display_name(node, detail=status.shown.detail)}:")
        for name, value in attributes:
            text = f"{name:<32}\t: {value:<10}"
            expected = expected_pingd(status, node, name)
            if expected is not None:
                number = int(value) if value.lstrip("-").isdecimal() else 0
                if number <= 0:
                    text += "\t: Connectivity is lost"
                elif number < expected:
                    text += f"\t: Connectivity is degraded (Expected={expected})"
            lines.item(text)
        lines.end()
    lines.end_section()


def _write_histories(status: ClusterStatus, lines: Lines) -> None:
    operations = status.shown.has("operations")
    node_histories = list(histories(status, operations=operations))
    if not node_histories:
        return
    lines.section("Operations" if operations else "Migration Summary")
    for node, entries in node_histories:
        if not entries:
            continue
        lines.begin(f"Node: {display_name(node, detail=status.shown.detail)}:")
        for entry in entries:
            head = _format_history_heading(entry)
            if not entry.operations:
                lines.item(head)
                continue
            lines.begin(f"{head}:")
            for operation in entry.operations:
                lines.item(_format_operation(operation, timing=status.shown.timing))
            lines.end()
        lines.end()
    lines.end_section()


def _format_history_heading(entry: ResourceHistory) -> str:
    if entry.resource is None:
        return f"{entry.id}: orphan"
    text = f"{entry.id}: migration-threshold={entry.threshold}"
    if entry.fail_count > 0:
        text += f" fail-count={entry.fail_count}"
    if entry.last_failure > 0:
        text += f" last-failure='{format_ctime(entry.last_failure)}'"
    return text


def _format_operation(operation: HistoryOperation, *, timing: bool) -> str:
    text = f"({operation.call}) {operation.task}"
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


def _write_failures(status: ClusterStatus, lines: Lines) -> None:
    shown_failures = failures(status)
    if not shown_failures:
        return
    lines.section("Failed Resource Actions")
    for failure in shown_failures:
        lines.item(format_failure_detail(failure) if status.shown.detail else format_failure(failure))
    lines.end_section()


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
        f"{failure.key} on {failure.node} '{rc_text(failure.rc)}' ({failure.rc}): call={failure.call}, "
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

    Such a fencing is still worth showing: the operator who is called out would otherwise find only a healthy cluster.
    """
    return record.ended_at > now - RECENT_FENCING_S and bool(failed_resource(record.why))


def format_fencing(record: protocol.FenceRecord, later: str = "") -> str:
    """Return the status line of a fencing event.

    `resolution` says what has since resolved a failed fencing. If a resource failure caused the fencing, the cause is
    appended last, so that the text before it matches crm_mon's.
    """
    return _format_fencing_outcome(record) + later + (f": {record.cause}" if failed_resource(record.why) else "")


def _format_fencing_outcome(record: protocol.FenceRecord) -> str:
    text = f"{record.action} of {record.target}"
    if record.executor and record.state != "pending":
        text += f" by {record.executor}"
    text += f" for {record.client}@{record.origin}"
    if record.state == "pending":
        return f"{text} pending"
    text += " successful" if record.state == "success" else " failed"
    if record.state == "failed" and record.reason:
        text += f" ({record.reason})"
    return f"{text} at {format_iso_time(record.ended_at)}" if record.ended_at else text


def format_fencing_detail(record: protocol.FenceRecord) -> str:
    state_labels = {"success": "successful", "failed": "failed"}
    parts = [f"delegate={record.executor}"] * bool(record.executor)
    parts += [f"client={record.client}", f"origin={record.origin}"]
    if record.state == "failed" and record.reason:
        parts.append(f"exit-reason='{record.reason}'")
    if record.state != "pending":
        parts.append(f"completed='{format_iso_time(record.ended_at)}'")
    if failed_resource(record.why):
        parts.append(f"cause='{record.cause}'")
    return f"{record.action} of {record.target} {state_labels.get(record.state, 'pending')}: {', '.join(parts)}"


def _write_fencing(status: ClusterStatus, lines: Lines, title: str, records: list[protocol.FenceRecord]) -> None:
    lines.section(title)
    history = newest_first(status.reply.fences) if status.reply else []
    for record in records:
        later = format_later_resolution(record, history)
        lines.item(format_fencing_detail(record) + later if status.shown.detail else format_fencing(record, later))
    lines.end_section()


def _write_tickets(status: ClusterStatus, lines: Lines) -> None:
    if not tickets(status.ws):
        return
    lines.section("Tickets")
    for ticket in tickets(status.ws):
        text = f"{ticket.id}: {'granted' if ticket.granted else 'revoked'}{' [standby]' if ticket.standby else ''}"
        if ticket.last_granted is not None and ticket.last_granted >= 0:
            text += f' last-granted="{format_ctime(ticket.last_granted)}"'
        lines.item(text)
    lines.end_section()


def _write_bans(status: ClusterStatus, lines: Lines) -> None:
    shown_bans = bans(status)
    if not shown_bans:
        return
    lines.section("Negative Location Constraints")
    for ban in shown_bans:
        node = status.ws.node_by_name[ban.node]
        promoted = "as promoted " if ban.promoted_only else ""
        lines.item(
            f"{ban.id}\tprevents {ban.resource} from running {promoted}on "
            f"{display_name(node, detail=status.shown.detail)}"
        )
    lines.end_section()


def format_simple_status(status: ClusterStatus) -> str:
    """Return the one-line status for monitoring systems (crm_mon --simple-status). As in Pacemaker, standby is not a
    warning.
    """
    ws = status.ws
    has_node_states = status.reply is None or ws.cib.find("status/node_state") is not None
    offline = [node.name for node in sorted_nodes(ws) if not node.online and has_node_states]
    problems = ["No DC"] * (summarize(status).dc is None)
    if offline:
        problems.append(" ".join(f"offline node: {name}" for name in offline))
    problems += status.outages
    if problems:
        return one_line(f"CLUSTER WARN: {', '.join(problems)}") + "\n"
    online = [node for node in ws.nodes if node.online]
    standby = sum(node.standby for node in online)
    maintenance = sum(node.maintenance and not node.standby for node in online)
    parts = [f"{plural(len(online) - standby - maintenance, 'node')} online"]
    parts += [plural(standby, "standby node")] * bool(standby)
    parts += [plural(maintenance, "maintenance node")] * bool(maintenance)
    parts.append(f"{plural(summarize(status).instances, 'resource instance')} configured")
    return f"CLUSTER OK: {', '.join(parts)}\n"
