"""Converts entries of the cluster's replicated log to *facts*.

A fact is a single event, such as a failed action or a lost node. The module `grouping` combines facts into incidents
for `quorate explain --incident`. The entries come from the manager's log, or from a node's recording.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import msgspec
from lxml import etree
from msgspec.structs import replace

from quorate.core.scheduler.cluster import Cluster, ResourceVariant, Role
from quorate.core.scheduler.outcome import primitives
from quorate.model import entries
from quorate.model.addresses.reports import (
    TROUBLE_ATTRIBUTE_PREFIX,
    AddressTrouble,
    address_verdict,
)
from quorate.model.addresses.trouble_messages import format_trouble
from quorate.model.agents.results import RC_TEXT, result_message
from quorate.model.cib import CibError
from quorate.model.cib.document import parse_fragment
from quorate.model.cib.healing import HEALING_ATTRIBUTE_PREFIX, placement_mark
from quorate.model.cib.health import HEALTH_ATTRIBUTE_PREFIX, decode_mark
from quorate.model.cib.status import effective_rc, is_failed_result
from quorate.model.health_check import CHECK_INTERVAL_NS
from quorate.model.ids import MILLISECOND
from quorate.model.incidents import ConfigurationSummary, Fact, FactKind, Placement, primitive_name
from quorate.model.masking.masks import mask_parameter, mask_secrets
from quorate.model.options import CLUSTER_OPTIONS_BY_NAME
from quorate.model.return_codes import (
    OCF_ERROR,
    OCF_NOT_RUNNING,
    OCF_OK,
    OCF_PROMOTED,
    OCF_UNKNOWN,
    OP_STATUS_COMPLETE,
    OP_STATUS_TIMEOUT,
)
from quorate.model.secrets import MASKED, names_a_secret
from quorate.model.sentences import LocalizedText, say
from quorate.model.words import in_words, message_or_fallback

# The keys of the facts that come from a health check. With the second, nothing speaks against the instance any more.
UNANSWERED_KEY, ANSWERED_KEY = "health-check:unanswered", "health-check:answered"


def summarize_configuration(cluster: Cluster, *, with_placements: bool = True) -> ConfigurationSummary:
    enabled, single_instance, promotable, ignored, placements = set(), set(), set(), set(), set()
    members = set()
    for top_resource in cluster.resources:
        for primitive in primitives(top_resource):
            name = primitive_name(primitive.history_id)
            if primitive.is_fencing_device or primitive.removed:
                continue
            if primitive.target_role is not Role.STOPPED:
                enabled.add(name)
            if top_resource.kind in (ResourceVariant.PRIMITIVE, ResourceVariant.GROUP):
                single_instance.add(name)
            if top_resource is not primitive:
                members.add((name, top_resource.id))
            if top_resource.promotable:
                promotable.add(name)
            ignored |= {
                (name, op.name or "") for op in primitive.configured_operations if op.xml.get("on-fail") == "ignore"
            }
            placements |= {
                Placement(primitive.history_id, node.name, primitive.role is Role.PROMOTED)
                for node in primitive.running_on
            }
    return ConfigurationSummary(
        enabled_primitives=frozenset(enabled),
        single_instance=frozenset(single_instance),
        harmless=cluster.overlaps.harmless_ids,
        promotable=frozenset(promotable),
        members=frozenset(members),
        ignored_failures=frozenset(ignored),
        placements=frozenset(placements) if with_placements else None,
    )


# operations that change a resource's location or role
STATE_CHANGING_OPERATIONS = frozenset({"start", "stop", "promote", "demote", "migrate_to", "migrate_from"})

# attributes that only reflect other events
_DERIVED_ATTRIBUTE_PREFIXES = (
    "fail-count-",
    "last-failure-",
    "master-",
    "#",
    "probe_complete",
    "shutdown",
)
# attributes with which an operator instructs the cluster
_OPERATOR_ATTRIBUTES = frozenset({"standby", "maintenance", "terminate"})
# the only XML tags that occur in a change of node attributes or cluster properties
_ATTRIBUTE_CHANGE_TAGS = frozenset(
    {
        "cib",
        "configuration",
        "nodes",
        "node",
        "instance_attributes",
        "utilization",
        "crm_config",
        "cluster_property_set",
        "nvpair",
    }
)


def facts_of_entry(at: int, message: entries.Message, node_names: Mapping[str, str] | None = None) -> Iterator[Fact]:
    """Yield the facts in a log entry. `node_names` maps node ids to node names."""
    match message:
        case entries.ActionRequest():
            if not message.interval_ms and message.operation in STATE_CHANGING_OPERATIONS:
                yield _action_fact(at, message, FactKind.ACTION_STARTED)
        case entries.ActionResult():
            yield from _result_facts(at, message)
        case entries.FenceRequest(action="off" | "reboot"):
            yield Fact(
                at=at,
                kind=FactKind.FENCING_REQUESTED,
                node=message.target,
                actor=message.executor,
                operation=message.action,
                reason_text=message.cause,
                reason_message=message.why,
                key=message.id,
                boot_id=message.boot_id,
                fencing_delay_ns=message.delay_ms * MILLISECOND,
            )
        case entries.FenceResult(action="off" | "reboot"):
            kind = (
                FactKind.CONFIRMED_OFF
                if message.by_hand
                else FactKind.FENCED
                if message.confirmed
                else FactKind.FENCING_FAILED
            )
            yield Fact(
                at=at,
                kind=kind,
                node=message.target,
                actor=message.device,
                duration_ns=message.took_ms * MILLISECOND if isinstance(message.took_ms, int) else 0,
                operation=message.action,
                reason_text=message.reason,
                reason_message=message.why,
                key=message.id,
                boot_id=message.boot_id,
            )
        case entries.ManagerLapsed():  # The grace period for a node's absent manager has expired.
            yield Fact(
                at=at,
                kind=FactKind.WAIT_EXPIRED,
                node=message.node,
                reason_text="its manager did not come back in time",
                is_alive=True,
            )
        case entries.PeerLeaseExpired(cause=entries.MAINTENANCE_CAUSE):
            reason = "it is in maintenance, so its services may still run"
            yield Fact(at=at, kind=FactKind.WAIT_EXPIRED, node=message.node, reason_text=reason, is_alive=True)
        case entries.PeerLeaseExpired():  # An absent node's permission to run resources has expired.
            yield Fact(
                at=at, kind=FactKind.WAIT_EXPIRED, node=message.node, reason_text=message.cause, boot_id=message.boot_id
            )
        case entries.FailoverDecisionMade():  # An operator has allowed or forbidden the failover from a lost node.
            yield Fact(
                at=at,
                kind=FactKind.FAILOVER_DECISION,
                node=message.node,
                actor=message.user,
                reason_text=message.decision,
            )
        case entries.ShutdownAsked():
            yield Fact(
                at=at,
                kind=FactKind.SHUTDOWN_REQUESTED,
                node=message.node,
                actor=message.user or "",
                signal=message.signal or None,
            )
        case entries.Change() if not message.changes_only_status and (message.command or message.user):
            yield from _change_facts(at, message, node_names or {})
        case entries.AttributeUpdate() if message.name.startswith(TROUBLE_ATTRIBUTE_PREFIX):
            yield from _address_facts(at, message)
        case entries.AttributeUpdate() if message.name.startswith(HEALING_ATTRIBUTE_PREFIX):
            yield _healing_fact(at, message)
        case entries.AttributeUpdate() if message.name.startswith(HEALTH_ATTRIBUTE_PREFIX):
            yield _health_fact(at, message)
        case entries.AttributeUpdate() if not message.name.startswith(_DERIVED_ATTRIBUTE_PREFIXES):
            yield Fact(
                at=at,
                kind=FactKind.ATTRIBUTE,
                node=message.node,
                reason_text=_format_attribute(message.name, message.value),
                actor=message.user,
                operation=message.name,
                change=message,
            )
        case _:
            return


def _address_facts(at: int, update: entries.AttributeUpdate) -> Iterator[Fact]:
    """Yield the fact that a node cannot serve a virtual IP, or can again. It explains why the address then moves or stays
    stopped.
    """
    resource = update.name.removeprefix(TROUBLE_ATTRIBUTE_PREFIX)
    fact = Fact(at=at, kind=FactKind.ATTRIBUTE, node=update.node, operation=update.name, change=update)
    trouble = address_verdict({update.name: update.value or ""}, resource)
    if update.value is None:
        yield replace(fact, reason_text=_format_attribute(update.name, None))
    elif trouble is not None and (trouble.cannot_serve or trouble.is_degraded):
        yield with_verdict(fact, update.node, trouble)


def with_verdict(fact: Fact, node: str, trouble: AddressTrouble) -> Fact:
    """Return the change of an attribute as the report that a node is not fit to serve an address."""
    message = format_trouble(node, trouble)
    text = f"{fact.operation} is set ({in_words(message)})"
    return replace(fact, node=node, actor="", reason_text=text, reason_message=message)


def _healing_fact(at: int, update: entries.AttributeUpdate) -> Fact:
    """Return the fact that a harmless service does not work on a node, or works again. That can move its address."""
    resource = update.name.removeprefix(HEALING_ATTRIBUTE_PREFIX)
    if (mark := placement_mark({update.name: update.value or ""}, resource)) is None:
        text = _format_attribute(update.name, None)
    else:
        state = "is down" if mark.is_down else "was restarted" if mark.may_keep_address else "keeps crashing"
        text = f"{update.name} is set ({resource} {state} on {update.node})"
    return Fact(
        at=at, kind=FactKind.ATTRIBUTE, node=update.node, reason_text=text, operation=update.name, change=update
    )


def _health_fact(at: int, update: entries.AttributeUpdate) -> Fact:
    """Return what a health check says. Only the beginning of a failure is an event, and only if the check has ever passed."""
    mark, resource = decode_mark(update.value), update.name.removeprefix(HEALTH_ATTRIBUTE_PREFIX)
    key = UNANSWERED_KEY if mark is not None and mark.is_unanswered else ANSWERED_KEY
    fact = Fact(at=at, kind=FactKind.MONITOR_RESULT, node=update.node, resource=resource, rc=OCF_UNKNOWN, key=key)
    if mark is None or not (mark.is_news and mark.state == "failing" and mark.has_ever_passed):
        return fact
    reason, lasted_ns = say("health.check-failed", why=mark.reason), max(1, mark.lasted_ms) * MILLISECOND
    return replace(
        fact,
        kind=FactKind.ACTION_FAILED,
        operation="monitor",
        rc=OCF_ERROR,
        interval_ns=CHECK_INTERVAL_NS,
        duration_ns=lasted_ns,
        last_healthy_at=at - lasted_ns - CHECK_INTERVAL_NS,
        reason_text=in_words(reason),
        reason_message=reason,
    )


def is_operator_request(fact: Fact) -> bool:
    """Return whether a fact is an operator's instruction to the cluster.

    Other attributes do not count, because agents write attributes too and the author is unknown.
    """
    return fact.kind in (FactKind.COMMAND, FactKind.SHUTDOWN_REQUESTED) or (
        fact.kind is FactKind.ATTRIBUTE and fact.operation in _OPERATOR_ATTRIBUTES
    )


def mask_value(name: str, value: str) -> str:
    return MASKED if names_a_secret(name) else mask_parameter(name, value)


def _format_attribute(name: str, value: str | None) -> str:
    return f"{name} is {'gone' if value is None else mask_value(name, value)}"


def _action_fact(at: int, message: entries.ActionRequest | entries.ActionResult, kind: FactKind) -> Fact:
    return Fact(
        at=at,
        kind=kind,
        node=message.node,
        resource=message.resource,
        operation=message.operation,
        key=message.key,
        is_device=message.agent_class == "stonith",
        interval_ns=message.interval_ms * MILLISECOND,
    )


def _result_facts(at: int, message: entries.ActionResult) -> Iterator[Fact]:
    rc = effective_rc(message.rc)
    duration_ns = message.execution_ms * MILLISECOND
    is_conclusive = message.status == OP_STATUS_COMPLETE and rc in (OCF_OK, OCF_NOT_RUNNING, OCF_PROMOTED)
    is_failure = is_failed_result(rc, message.status, message.key)
    if (
        message.operation == "monitor"
        and is_conclusive
        and not (is_failure and (message.interval_ms or rc == OCF_NOT_RUNNING))
    ):
        # a probe that finds the resource running has not failed
        fact = replace(_action_fact(at, message, FactKind.MONITOR_RESULT), rc=rc, duration_ns=duration_ns)
        onset = _onset_fact(at, message) if message.event and message.event.down_ms is not None else None
        yield fact if onset is None else replace(fact, onset=onset, last_healthy_at=onset.at)
    elif is_failure:
        queued_at = at - duration_ns - message.queue_ms * MILLISECOND
        onset = _onset_fact(at, message)
        previous_run_at = queued_at - message.interval_ms * MILLISECOND if message.interval_ms else 0
        yield msgspec.structs.replace(
            _action_fact(at, message, FactKind.ACTION_FAILED),
            duration_ns=duration_ns,
            rc=rc,
            is_timed_out=message.status == OP_STATUS_TIMEOUT,
            agent_output=message.output,
            reason_text=message.reason or f"{RC_TEXT.get(message.rc, 'an unknown code')} (exit code {message.rc})",
            reason_message=_failure_message(message),
            onset=onset,
            last_healthy_at=previous_run_at if onset is None else onset.at,
        )
    elif message.operation in STATE_CHANGING_OPERATIONS:
        yield msgspec.structs.replace(_action_fact(at, message, FactKind.ACTION_COMPLETED), duration_ns=duration_ns)


def _onset_fact(at: int, message: entries.ActionResult) -> Fact | None:
    event = message.event
    if event is msgspec.UNSET:
        return None
    return Fact(
        at=at - event.age_ms * MILLISECOND,
        kind=FactKind.SERVICE_EVENT,
        node=message.node,
        resource=message.resource,
        event=event,
    )


def _failure_message(message: entries.ActionResult) -> LocalizedText:
    return message_or_fallback(message.localized_reason, message.reason) or say(
        "reasons.said-code", why=result_message(message.rc, 0), code=message.rc
    )


def _change_facts(at: int, message: entries.Change, node_names: Mapping[str, str]) -> Iterator[Fact]:
    """Yield the facts for a configuration change.

    Database agents store their state in node attributes and in custom cluster properties. A change that sets only those
    may therefore come from an agent, so it yields ATTRIBUTE facts. Any other change yields a COMMAND fact.
    """
    attributes = _changed_attributes(message)
    if attributes is None:
        if message.command:
            author = f"{message.user or 'root'}@{message.origin}"
            yield Fact(
                at=at, kind=FactKind.COMMAND, actor=author, reason_text=mask_secrets(message.command), change=message
            )
        return
    for index, (node, name, value) in enumerate(attributes):
        change = None if index else message
        yield Fact(
            at=at,
            kind=FactKind.ATTRIBUTE,
            node=node_names.get(node, node),
            operation=name,
            reason_text=_format_attribute(name, value),
            change=change,
        )


def _changed_attributes(change: entries.Change) -> list[tuple[str, str, str | None]] | None:
    """Return (node, name, value) for each attribute that a change sets, or None if it changes anything else."""
    try:
        root = parse_fragment(change.xml) if change.xml else None
    except CibError:
        return None
    if root is None or any(element.tag not in _ATTRIBUTE_CHANGE_TAGS for element in root.iter()):
        return None
    if root.tag in ("nvpair", "instance_attributes", "utilization") and change.section not in ("nodes", "crm_config"):
        return None  # Resources have these elements too.
    attributes = [
        (_node_of(pair), pair.get("name") or pair.get("id") or "", pair.get("value")) for pair in root.iter("nvpair")
    ]
    return None if not attributes or any(_is_operator_setting(name) for _, name, _ in attributes) else attributes


def _is_operator_setting(name: str) -> bool:
    """Return whether an attribute or option is one with which operators instruct the cluster.

    `name` is its name or, for a deletion, its id, which ends with the name.
    """
    return any(
        name == setting or name.endswith(f"-{setting}") for setting in (*_OPERATOR_ATTRIBUTES, *CLUSTER_OPTIONS_BY_NAME)
    )


def _node_of(pair: etree._Element) -> str:
    """Return the name of the node that an nvpair belongs to, or else its id. A change need not contain both."""
    node = next(pair.iterancestors("node"), None)
    return "" if node is None else node.get("uname") or node.get("id") or ""
