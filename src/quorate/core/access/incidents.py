"""Filters the incident record for a user who may read only a part of the CIB.

The record outlives the elements that the ACLs name. So such a user gets only facts about what is visible now, and no
text that could quote a parameter, except the reasons that the status shows to that user anyway.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from msgspec.structs import replace

from quorate.core.incidents.bounds import clean_fact
from quorate.model.agents.results import RC_TEXT, result_message
from quorate.model.cib import Cib
from quorate.model.cib.status_marks import EXIT_REASON_ATTRIBUTE, exit_reason
from quorate.model.incidents import Fact, FactKind, Incident, IncidentCause, primitive_name
from quorate.model.return_codes import OP_STATUS_TIMEOUT
from quorate.model.sentences import LocalizedText
from quorate.model.words import in_words


def count_items(cib: Cib) -> object:
    """Return a number that differs if the ACLs hide any element or attribute."""
    return cib.root.xpath("count(.//*) + count(*//@*)")


def filter_incidents(incidents: Iterable[Incident], visible_cib: Cib, resources: Collection[str]) -> Iterator[Incident]:
    """Yield what concerns the visible `resources` on the nodes whose status is visible."""
    states = visible_cib.root.findall("status/node_state")
    nodes = {state.get("uname", "") for state in states} - {""}
    histories = {
        primitive_name(history.get("id", ""))
        for state in states
        for history in state.iterfind("lrm/lrm_resources/lrm_resource[lrm_rsc_op]")
    }
    names = histories.intersection(resources)
    records = (record for state in states for record in state.iter("lrm_rsc_op") if record.get(EXIT_REASON_ATTRIBUTE))
    reasons = {(record.get("transition-key", ""), record.get("rc-code", "")): exit_reason(record) for record in records}
    for incident in incidents:
        facts = [
            fact
            for fact in incident.facts
            if (fact.node in nodes if fact.node else fact.nodes)
            and fact.kind is not FactKind.ATTRIBUTE
            and nodes.issuperset(fact.nodes)
            and not (fact.kind is FactKind.NODE_LOST and fact.actor and fact.actor not in nodes)
            and (not fact.resource or primitive_name(fact.resource) in names)
        ]
        if not facts:
            continue
        gaps = (
            replace(
                gap,
                node=gap.node if gap.node in nodes else "",
                unconfirmed_node=gap.unconfirmed_node if gap.unconfirmed_node in nodes else "",
                service=gap.service if gap.service in resources else "",
            )
            for gap in incident.interruptions
            if gap.resource in names
        )
        yield replace(
            incident,
            cause=incident.cause if facts[0] is incident.cause_fact else IncidentCause.UNKNOWN,
            facts=tuple(
                _without_texts(_limit_sides(fact, nodes, resources), reasons.get((fact.key, str(fact.rc)), ""))
                for fact in facts
            ),
            change=None,
            interruptions=tuple(gaps),
            unfenced_nodes=tuple(node for node in incident.unfenced_nodes if node in nodes),
            failed_devices=tuple(name for name in incident.failed_devices if name in names),
        )


def _limit_sides(fact: Fact, nodes: set[str], resources: Collection[str]) -> Fact:
    if not all(nodes.issuperset(side.nodes) for side in fact.sides):
        return replace(fact, sides=())
    sides = (replace(side, started=tuple(name for name in side.started if name in resources)) for side in fact.sides)
    return replace(fact, sides=tuple(sides))


def _without_texts(fact: Fact, visible_reason: LocalizedText) -> Fact:
    bare = replace(fact, reason_text="", reason_message="", agent_output="", actor="", key="", onset=None, signal=None)
    if fact.kind is FactKind.NODE_LOST:
        return replace(bare, actor=fact.actor)
    if fact.kind is FactKind.CLUSTER_RESTARTED:  # Its reason names only its nodes.
        return replace(bare, reason_message=fact.reason_message)
    if fact.kind is FactKind.ACTION_FAILED and visible_reason:
        return clean_fact(replace(bare, reason_text=in_words(visible_reason), reason_message=visible_reason))
    if fact.kind is FactKind.ACTION_FAILED:
        message = result_message(fact.rc, OP_STATUS_TIMEOUT if fact.is_timed_out else 0)
        return replace(bare, reason_text=RC_TEXT.get(fact.rc, "error"), reason_message=message)
    has_fixed_text = fact.kind in (FactKind.WAIT_EXPIRED, FactKind.FAILOVER_DECISION, FactKind.MULTIPLE_ACTIVE)
    return replace(bare, reason_text=fact.reason_text) if has_fixed_text else bare
