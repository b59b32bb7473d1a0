# Derived from Pacemaker (pe_output.c): HIDDEN_ATTRIBUTE_PREFIXES, _history, _is_in_shown_clone_or_bundle, _operations,
# expected_ping_value, resource_histories_by_node.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""The cluster status as a single value: the unpacked CIB plus the data that the CIB does not hold.

`build_status` takes a CIB and, for a live cluster, the `StatusReply` of the manager. All crm_mon renderers get their
data from this module. It makes no scheduling decisions; it only looks up which operations, failures, bans and fencing
events to show.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import msgspec
from lxml import etree

from quorate.core.scheduler import Cluster, unpack
from quorate.core.scheduler.cluster import Node, Resource, ResourceVariant, Ticket
from quorate.core.scheduler.past_migrations import list_failed_migrations
from quorate.model.cib.status_marks import exit_reason
from quorate.model.messages import protocol
from quorate.model.options import invalid_value_messages
from quorate.model.posix import PatternError, compile_pattern
from quorate.model.rules import RuleInput, evaluate_rule
from quorate.model.sentences import LocalizedText
from quorate.model.values import parse_digits, parse_integer, parse_score
from quorate.model.words import in_words

from .formatting import newest_first
from .headlines import failover_risk_lines, format_fixed_line, headlines, is_service_down, top_lines
from .options import DisplayOptions
from .resources import bundle_parts, display_id, masked_probe_exit_code
from .selection import Selection

PER_OPERATION_FEATURE_SET = [3, 0, 13]  # the first CRM feature set that counts failures per operation
HIDDEN_ATTRIBUTE_PREFIXES = ("fail-count-", "last-failure-", "shutdown", "terminate", "standby", "#")


class ClusterStatus(msgspec.Struct, kw_only=True):
    """The state of a cluster, together with the selection of what to show."""

    cluster: Cluster  # the CIB as the scheduler has unpacked it
    now: int  # wall-clock time of the snapshot, in seconds
    reply: protocol.StatusReply | None = None  # None if the CIB does not come from a live cluster
    options: DisplayOptions
    node_names: frozenset[str] | None = None  # names that pass the node filter; None for all
    resource_names: frozenset[str] | None = None  # names that pass the resource filter; None for all
    # ids of resources blocked by a lost ticket; the summary counts only those blocked by failures
    blocked_by_ticket: frozenset[str] = frozenset()

    @property
    def cib(self) -> etree._Element:
        return self.cluster.cib

    @property
    def selection(self) -> Selection:
        return Selection(self.node_names, self.resource_names)

    def shows_node(self, name: str) -> bool:
        return self.selection.has_node(name)

    def shows_any_part_of(self, rsc: Resource) -> bool:
        """Return whether the resource or any of its descendants passes the resource filter."""
        parts = list(bundle_parts(rsc)) if rsc.kind is ResourceVariant.BUNDLE else rsc.children
        return self.shows_resource(rsc) or any(self.shows_any_part_of(part) for part in parts)

    def shows_resource(self, rsc: Resource | None, name: str = "") -> bool:
        """Return whether the resource, one of its ancestors, or `name` matches the resource filter."""
        if self.resource_names is None:
            return True
        current = rsc
        while current is not None:
            if {current.id, current.history_id, display_id(current)} & self.resource_names:
                return True
            current = current.parent
        return name in self.resource_names

    @property
    def headlines(self) -> tuple[str, ...]:
        """The health warnings of a live cluster: what is down, and what one more failure would take down."""
        return () if self.reply is None else headlines(self.cib, self.now, self.reply)

    @property
    def outages(self) -> tuple[str, ...]:
        """The headlines that report what is down, an unfit node, a blocked shutdown, or a risk to the failover."""
        return () if self.reply is None else headlines(self.cib, self.now, self.reply, outages_only=True)

    @property
    def is_service_down(self) -> bool:
        return self.reply is not None and is_service_down(self.cib, self.now, self.reply)

    @property
    def is_failover_at_risk(self) -> bool:
        return self.reply is not None and bool(failover_risk_lines(self.reply))

    @property
    def banners(self) -> tuple[str, ...]:
        """The manager's warnings, and those about invalid values. A CIB file gets none; crm_verify checks it."""
        if self.reply is None:
            return ()
        return (*self.reply.banners, *self._invalid_value_banners)

    @property
    def top_lines(self) -> tuple[str, ...]:
        """The headlines and banners, most important first."""
        return () if self.reply is None else top_lines(self.cib, self.now, self.reply, self._invalid_value_banners)

    @property
    def printed_top_lines(self) -> tuple[str, ...]:
        """The top lines for text and XML. A script gets one fixed line in their place, without a name or a state."""
        lines = self.top_lines
        return (format_fixed_line(self.reply),) if self.reply and lines and self.options.is_for_script else lines

    @property
    def _invalid_value_banners(self) -> tuple[str, ...]:
        return tuple(f"NOT A VALID VALUE: {in_words(message)}" for message in invalid_value_messages(self.cib))


class HistoryOperation(msgspec.Struct, frozen=True, kw_only=True):
    """One operation in a resource's history on a node."""

    call_id: str
    task: str  # "probe" for a monitor without interval
    rc: int
    interval_ms: int
    last_change: int | None
    exec_ms: str | None
    queue_ms: str | None


class ResourceHistory(msgspec.Struct, frozen=True, kw_only=True):
    """A resource's operation history and fail count on one node."""

    id: str
    resource: Resource | None
    migration_threshold: int
    fail_count: int
    last_failure: int
    operations: tuple[HistoryOperation, ...]  # if empty, only the fail count is shown


class ShownFailure(msgspec.Struct, frozen=True, kw_only=True):
    """One entry under "Failed Resource Actions"."""

    key: str
    has_key: bool  # whether the entry has an operation key; older histories have only ids
    resource: str
    task: str
    interval_ms: int
    node: str
    rc: int
    status: int
    call_id: str
    reason: str
    last_change: int | None
    exec_ms: int | None
    queue_ms: int | None
    raw_reason: str  # as recorded; "none" and "" mean that there is no reason
    exec_text: str | None  # `exec-time` as recorded
    queue_text: str | None  # `queue-time` as recorded
    localized_reason: LocalizedText = ""  # the exit reason as a localizable message, with its message code


class LocationBan(msgspec.Struct, frozen=True, kw_only=True):
    """A location constraint that gives a resource a negative score on a node."""

    id: str
    resource: str
    node: str
    weight: int
    promoted_only: bool


def build_status(
    cib: etree._Element, now: int, *, reply: protocol.StatusReply | None = None, options: DisplayOptions | None = None
) -> ClusterStatus:
    """Build the status from a CIB and, for a live cluster, the manager's reply.

    Raises CommandFailed(105) if a filter names nothing known.
    """
    cluster = unpack(cib, now)
    options = options or DisplayOptions()
    already_blocked = {rsc.id for rsc in cluster.all_resources if rsc.blocked}
    # the effect of a lost ticket on its resources is shown along with the tickets
    if options.has_section("tickets") or options.has_section("bans"):
        from quorate.core.scheduler.prospects import apply_ticket_losses  # Short commands need no constraints.

        cluster = apply_ticket_losses(cluster)
    return ClusterStatus(
        cluster=cluster,
        now=now,
        reply=reply,
        options=options,
        node_names=_node_names(cluster, options.only_node),
        resource_names=_expand_filter(cluster, options.only_resource),
        blocked_by_ticket=frozenset(
            rsc.id for rsc in cluster.all_resources if rsc.blocked and rsc.id not in already_blocked
        ),
    )


def _expand_filter(cluster: Cluster, name: str | None) -> frozenset[str] | None:
    """Return `name` plus, if it is a tag, the ids that it refers to. Return None if there is no filter."""
    if name is None or name == "*":
        return None
    return frozenset((name, *cluster.tags.get(name, ())))


def _node_names(cluster: Cluster, name: str | None) -> frozenset[str] | None:
    """Expand the node filter. A tag refers to nodes by id, so their names are added."""
    names = _expand_filter(cluster, name)
    if names is None:
        return None
    return names | {
        cluster.node_by_id[node_id].name
        for node_id in cluster.tags.get(name or "", ())
        if node_id in cluster.node_by_id
    }


def natural_sort_key(name: str) -> tuple[tuple[int, int, str], ...]:
    """Return a natural sort key for a name: digits compare as numbers, and case is ignored."""
    return tuple(
        (0, parse_digits(part), "") if part.isdecimal() else (1, 0, part.lower())
        for part in re.split(r"(\d+)", name)
        if part
    )


def sorted_nodes(cluster: Cluster) -> list[Node]:
    return sorted(cluster.nodes, key=lambda node: natural_sort_key(node.name))


def shown_nodes(status: ClusterStatus) -> list[Node]:
    return [node for node in sorted_nodes(status.cluster) if status.shows_node(node.name)]


def guest_host_name(node: Node) -> str:
    """Return the name of the node that runs a guest node's container, or "" if it is not running."""
    connection = node.remote_resource
    if connection is None or connection.container is None or not connection.container.running_on:
        return ""
    return connection.container.running_on[0].name


def display_name(node: Node, *, detail: bool) -> str:
    name = node.name
    if detail and node.is_guest:
        name += f"@{guest_host_name(node)}"
    if detail and not node.is_guest and node.id != node.name:
        name += f" ({node.id})"
    return name


def feature_set_of(status: ClusterStatus, node: Node) -> str | None:
    """Return a node's feature set, or None for remote and guest nodes.

    A cluster node that reports none is assumed to predate the feature set attribute.
    """
    if node.is_remote_or_guest:
        return None
    return _reported_feature_set(status, node) or "<3.15.1"


def _reported_feature_set(status: ClusterStatus, node: Node) -> str | None:
    """Return the feature set in the CIB, or else the one that the node has told the manager."""
    members = status.reply.nodes if status.reply is not None else ()
    told = (member.feature_set for member in members if status.cluster.node_by_name.get(member.name) is node)
    return node.feature_set or next(told, None) or None


def is_mixed_version(status: ClusterStatus) -> bool:
    """Return whether the members run versions that may decide differently, as during a rolling upgrade.

    In a CIB file, a missing feature set means an old version. In a live cluster, it means that the node has not
    reported it yet.
    """
    members = [
        node for node in status.cluster.nodes if node.online and node.expected_up and not node.is_remote_or_guest
    ]
    feature_sets = {
        _reported_feature_set(status, node) if status.reply else feature_set_of(status, node) for node in members
    }
    return len(feature_sets - {None}) > 1


def attributes_of(node: Node) -> list[tuple[str, str]]:
    """Return the node attributes to show, sorted by name. Internal attributes are left out."""
    return sorted((n, v) for n, v in node.attributes.items() if not n.startswith(HIDDEN_ATTRIBUTE_PREFIXES))


def expected_ping_value(status: ClusterStatus, node: Node, name: str) -> int | None:
    """Return the value of a node attribute when all hosts answer, or None if no ping resource there maintains it."""
    for rsc in status.cluster.all_resources:
        if node in rsc.running_on and rsc.agent_type in ("ping", "pingd"):
            parameters = rsc.definition.parameters_for(node.attributes)
            if parameters.get("name", "pingd") == name:
                hosts, multiplier = parameters.get("host_list", "").split(), parameters.get("multiplier", "")
                return len(hosts) * (parse_digits(multiplier) if multiplier.isdecimal() else 1)
    return None


def resource_histories_by_node(
    status: ClusterStatus, *, with_operations: bool
) -> Iterator[tuple[Node, list[ResourceHistory]]]:
    """Yield each online node with its resource histories (possibly none), in the order of the CIB's status section.

    Without `with_operations`, include only resources that have failed.
    """
    for state in status.cib.iterfind("status/node_state"):
        node = status.cluster.node_by_name.get(state.get("uname", "")) or status.cluster.node_by_id.get(
            state.get("id", "")
        )
        if node is None or not node.online or not status.shows_node(node.name):
            continue
        node_histories = []
        for entry in state.iterfind("lrm/lrm_resources/lrm_resource"):
            history = _history(status, node, entry, with_operations)
            if history is not None:
                node_histories.append(history)
        yield node, node_histories


def _history(status: ClusterStatus, node: Node, entry: etree._Element, with_operations: bool) -> ResourceHistory | None:
    name = entry.get("id", "")
    rsc = find_resource_by_history_id(status.cluster, name, node)
    if not status.shows_resource(rsc, name) and (rsc is None or not _is_in_shown_clone_or_bundle(status, rsc)):
        return None
    shown_operations = tuple(_operations(entry)) if with_operations else ()
    count, last_failure = fail_count_and_last_failure(node, name, status.cib.get("crm_feature_set"))
    if with_operations and not shown_operations or not with_operations and (count <= 0 or rsc is None):
        return None
    return ResourceHistory(
        id=display_id(rsc) if rsc is not None else name,
        resource=rsc,
        migration_threshold=rsc.migration_threshold if rsc is not None else 0,
        fail_count=count,
        last_failure=last_failure,
        operations=shown_operations,
    )


def _is_in_shown_clone_or_bundle(status: ClusterStatus, rsc: Resource) -> bool:
    """Return whether the resource is shown because another part of its clone or bundle passes the filter.

    Members of a plain group are not shown this way.
    """
    top = rsc.top_with_bundle
    return top.kind is not ResourceVariant.GROUP and status.shows_any_part_of(top)


def find_resource_by_history_id(cluster: Cluster, history_id: str, node: Node | None = None) -> Resource | None:
    """Return the resource that a history id refers to, preferring the clone instance that runs on `node`."""
    exact_match = cluster.resource_by_id.get(history_id)
    candidates = (
        [exact_match]
        if exact_match is not None
        else [
            r
            for r in cluster.all_resources
            if r.kind is ResourceVariant.PRIMITIVE and history_id in (r.history_id, r.xml.get("id"))
        ]
    )
    if node is not None:
        for rsc in candidates:
            if any(n is node for n in rsc.running_on):
                return rsc
    return candidates[0] if candidates else None


def _operations(entry: etree._Element) -> list[HistoryOperation]:
    operations = []
    for xml in entry.iterfind("lrm_rsc_op"):
        task = xml.get("operation", "")
        interval_ms = _parse_optional_int(xml.get("interval-ms") or xml.get("interval")) or 0
        rc = _parse_optional_int(xml.get("rc-code"))
        if task == "monitor" and interval_ms == 0:
            task = "probe"
        if task == "notify" or (task == "probe" and rc == 7):
            continue
        operations.append(
            HistoryOperation(
                call_id=xml.get("call-id", "0"),
                task=task,
                rc=rc if rc is not None else -1,
                interval_ms=interval_ms,
                last_change=_parse_optional_int(xml.get("last-rc-change")),
                exec_ms=xml.get("exec-time"),
                queue_ms=xml.get("queue-time"),
            )
        )
    # A pending operation has no call id yet, and comes last.
    operations.sort(key=lambda op: (op.call_id == "-1", _parse_optional_int(op.call_id) or 0))
    return operations


def fail_count_and_last_failure(node: Node, name: str, feature_set: str | None = None) -> tuple[int, int]:
    """Return a resource's fail count (summed over its operations) and the time of its last failure.

    Both come from node attributes, whether expired or not. Clusters up to feature set 3.0.12 counted per resource, so
    per-operation counts in their status are ignored.
    """
    by_operation = _version_numbers(feature_set) >= PER_OPERATION_FEATURE_SET
    total, last_failure = 0, 0
    for key, value in node.attributes.items():
        for prefix in ("fail-count-", "last-failure-"):
            if not key.startswith(prefix):
                continue
            resource, _, operation = key[len(prefix) :].partition("#")
            if bool(operation) != by_operation:
                continue
            if resource != name and resource.partition(":")[0] != name:
                continue
            if prefix == "fail-count-":
                number = 1_000_000 if value in ("INFINITY", "+INFINITY") else _parse_optional_int(value) or 0
                total = min(1_000_000, total + number)
            else:
                last_failure = max(last_failure, _parse_optional_int(value) or 0)
    return total, last_failure


def _version_numbers(version: str | None) -> list[int]:
    return [parse_digits(part) for part in re.findall(r"\d+", version or "")]


def _parse_optional_int(text: str | None) -> int | None:
    return None if text is None else parse_integer(text)


def failed_actions(status: ClusterStatus) -> list[ShownFailure]:
    """Return the failed actions on online nodes that pass the filters, one per operation and node."""
    shown_failures = []
    seen: set[tuple[str, str]] = set()
    for operation in (*status.cluster.failures, *list_failed_migrations(status.cluster)):
        xml, node = operation.xml, operation.node
        if masked_probe_exit_code(xml) is not None or not node.online:
            continue
        key = xml.get("operation_key") or operation.key or operation.id
        rsc = find_resource_by_history_id(status.cluster, operation.history_id)
        if not status.shows_node(node.name) or not status.shows_resource(rsc, operation.history_id):
            continue
        if (key, node.name) in seen:
            continue
        seen.add((key, node.name))
        shown_failures.append(
            ShownFailure(
                key=key,
                has_key=xml.get("operation_key") is not None,
                resource=_resource_from_key(key, operation.history_id),
                task=operation.task,
                interval_ms=operation.interval_ms,
                node=node.name,
                rc=operation.rc,
                status=_parse_optional_int(xml.get("op-status")) or 0,
                call_id=xml.get("call-id", "0"),
                reason=operation.exit_reason or "",
                last_change=operation.last_change,
                exec_ms=_parse_optional_int(xml.get("exec-time")),
                queue_ms=_parse_optional_int(xml.get("queue-time")),
                raw_reason=xml.get("exit-reason", "none"),
                exec_text=xml.get("exec-time"),
                queue_text=xml.get("queue-time"),
                localized_reason=exit_reason(xml),
            )
        )
    return shown_failures


def _resource_from_key(key: str, fallback: str) -> str:
    """Return the resource name in an operation key of the form NAME_TASK_INTERVAL."""
    head, _, interval = key.rpartition("_")
    if not interval.isdecimal():
        return fallback
    for task in ("migrate_to", "migrate_from"):
        if head.endswith(f"_{task}"):
            return head[: -len(task) - 1]
    return head.rpartition("_")[0] or fallback


def location_bans(status: ClusterStatus) -> list[LocationBan]:
    """Return the location constraints that ban a resource from a node, in reverse configuration order (as crm_mon
    does).
    """
    shown_bans = []
    constraints = status.cib.findall("configuration/constraints/rsc_location")
    for location in reversed(constraints):
        if not location.get("id", "").startswith(status.options.ban_prefix):
            continue
        for rsc in reversed(constrained_resources(status.cluster, location)):
            if not status.shows_resource(rsc):
                continue
            for id, node, weight, promoted_only in reversed(list(location_scores(status.cluster, location))):
                if weight < 0:
                    shown_bans.append(
                        LocationBan(id=id, resource=rsc.id, node=node.name, weight=weight, promoted_only=promoted_only)
                    )
    return shown_bans


def all_tickets(cluster: Cluster) -> list[Ticket]:
    """Return the tickets that have a state, followed by those that only constraints name, which count as revoked."""
    ticket_names = [
        str(constraint.get("ticket"))
        for constraint in cluster.cib.iterfind("configuration/constraints/rsc_ticket")
        if constraint.get("ticket")
    ]
    return [
        *cluster.tickets.values(),
        *(Ticket(id=name) for name in dict.fromkeys(ticket_names) if name not in cluster.tickets),
    ]


def constrained_resources(cluster: Cluster, location: etree._Element) -> list[Resource]:
    """Return the resources that a location constraint applies to, with patterns, tags and templates expanded."""
    names = [location.get("rsc")] if location.get("rsc") else []
    names += [ref.get("id") for ref in location.iterfind("resource_set/resource_ref")]
    pattern = location.get("rsc-pattern")
    if pattern:
        is_negated = pattern.startswith("!")
        try:
            expression = compile_pattern(pattern.removeprefix("!"))
        except PatternError:  # the scheduler also skips the constraint, and reports that
            return []
        names += [r.id for r in cluster.resources if (expression.search(r.id) is not None) != is_negated]
    resources: list[Resource] = []
    for name in names:
        for resource_id in (
            cluster.tags.get(name or "", None) or cluster.templates.get(name or "", None) or [name or ""]
        ):
            rsc = cluster.resource_by_id.get(resource_id)
            if rsc is not None:
                resources.append(rsc)
    return resources


def location_scores(cluster: Cluster, location: etree._Element) -> Iterator[tuple[str, Node, int, bool]]:
    """Yield (constraint or rule id, node, score, promoted only) for each node that a location constraint scores.

    The constraint either names its node or has rules, which are evaluated for the current time.
    """
    promoted_only = (location.get("role") or "").lower() in ("master", "promoted")
    if location.get("node"):
        node = cluster.node_by_name.get(location.get("node", ""))
        if node is not None:
            yield location.get("id", ""), node, parse_score(location.get("score"), 0) or 0, promoted_only
        return
    for rule in location.iterfind("rule"):
        weight = parse_score(rule.get("score"), 0) or 0
        is_promoted_rule = (rule.get("role") or "").lower() in ("master", "promoted")
        nodes = sorted_nodes(cluster)
        # Pacemaker lists the nodes of an "or" rule in reverse
        for node in reversed(nodes) if (rule.get("boolean-op") or "").lower() == "or" else nodes:
            if evaluate_rule(rule, RuleInput(now=cluster.now, node_attributes=_rule_attributes(node))):
                yield rule.get("id", ""), node, weight, is_promoted_rule


def _rule_attributes(node: Node) -> dict[str, str]:
    return {
        **node.attributes,
        "#uname": node.name,
        "#id": node.id,
        "#kind": "remote" if node.is_remote_or_guest else "cluster",
    }


def shown_fence_records(status: ClusterStatus) -> list[protocol.FenceRecord]:
    """Return the fencing events, newest first. Below fence history level 3, keep only the latest of each kind."""
    records = newest_first(r for r in (status.reply.fences if status.reply else ()) if status.shows_node(r.target))
    if status.options.fence_level >= 3:
        return records
    latest: dict[tuple[str, str, str, str], protocol.FenceRecord] = {}
    for record in records:
        latest.setdefault((record.state, record.target, record.action, record.reason), record)
    return list(latest.values())


def cancelled_fence_records(status: ClusterStatus) -> list[protocol.FenceRecord]:
    """Return the fencings that were called off, newest first. Pacemaker's XML has no state for them."""
    return newest_first(
        r for r in (status.reply.cancelled_fences if status.reply else ()) if status.shows_node(r.target)
    )


def fence_records_by_state(
    status: ClusterStatus,
) -> tuple[list[protocol.FenceRecord], list[protocol.FenceRecord], list[protocol.FenceRecord]]:
    """Return the failed, pending and successful fencing events, each list newest first."""
    by_state: dict[str, list[protocol.FenceRecord]] = {"failed": [], "pending": [], "success": []}
    for record in shown_fence_records(status):
        by_state.setdefault(record.state, []).append(record)
    return by_state["failed"], by_state["pending"], by_state["success"]
