"""Record resources that were found active on several nodes although they may run only once. This may be the only trace
of a split brain.

The data of such a resource may be damaged, but the cluster resolves the state within seconds, so an operator could miss
it. The finding is therefore kept until the resource's history is cleaned up. It is stored as a transient attribute on
each of the nodes, because a node loses its own attributes when it restarts.
"""

from __future__ import annotations

from collections.abc import Collection

import msgspec

from quorate.model import entries
from quorate.model.return_codes import OCF_NOT_RUNNING, OP_STATUS_COMPLETE, OP_STATUS_PENDING

from .document import Cib, Element
from .holdings import ACTIVE_MONITOR_RCS, numeric_attribute
from .overlap import cached_overlap_declarations
from .status import expected_rc_of, find_history

_ATTRIBUTE_PREFIX = "#found-twice-"
# Limits a stored timestamp to a range that can be shown as a date. Anyone who can set attributes may have written the
# value.
_TIME_DIGITS_MAX = 11
_MULTI_INSTANCE_TAGS = frozenset({"clone", "master", "bundle"})


class MultipleActive(msgspec.Struct, frozen=True, kw_only=True):
    """A resource that was found active on several nodes."""

    resource: str
    nodes: tuple[str, ...]
    at: int  # When it was found, in wall-clock seconds.
    recording_nodes: tuple[str, ...] = ()  # The nodes that have the attribute.


def detect_multiple_active(
    cib: Cib, result: entries.ActionResult, online: Collection[str], at: int
) -> MultipleActive | None:
    """Return the finding if this probe result shows that a resource is active on several nodes, else None.

    Only the nodes in `online` count, because it is unknown what runs on a lost node.
    """
    is_probe = (
        result.operation == "monitor" and not result.interval_ms and expected_rc_of(result.key) == OCF_NOT_RUNNING
    )
    if (
        not is_probe
        or result.status != OP_STATUS_COMPLETE
        or result.rc not in ACTIVE_MONITOR_RCS
        or result.agent_class == "stonith"
    ):
        return None
    element = cib.find_id(result.resource)
    if element is None or any(ancestor.tag in _MULTI_INSTANCE_TAGS for ancestor in element.iterancestors()):
        return None
    if cached_overlap_declarations(cib).is_harmless(result.resource):
        return None
    histories = {name: find_history(cib, name, result.resource) for name in online if name != result.node}
    other_nodes = [name for name, history in histories.items() if history is not None and _is_active(history)]
    return (
        MultipleActive(resource=result.resource, nodes=tuple(sorted((*other_nodes, result.node))), at=at)
        if other_nodes
        else None
    )


def _is_active(history: Element) -> bool:
    """Return whether the resource is active according to the agent's last result. Pending operations have no result
    yet.
    """
    results = [
        record
        for record in history.iterchildren("lrm_rsc_op")
        if numeric_attribute(record, "op-status") != OP_STATUS_PENDING
    ]
    last = max(results, key=lambda record: numeric_attribute(record, "call-id"), default=None)
    is_successful = (
        last is not None
        and numeric_attribute(last, "op-status") == OP_STATUS_COMPLETE
        and numeric_attribute(last, "rc-code") in ACTIVE_MONITOR_RCS
    )
    return last is not None and is_successful and last.get("operation") not in ("stop", "migrate_to")


def recording_updates(finding: MultipleActive, request_id: str) -> list[entries.AttributeUpdate]:
    """Return the attribute updates that record a finding on its nodes."""
    return _attribute_updates(finding, finding.nodes, " ".join((str(finding.at), *finding.nodes)), request_id)


def cleanup_updates(finding: MultipleActive, request_id: str) -> list[entries.AttributeUpdate]:
    """Return the attribute updates that delete a finding."""
    return _attribute_updates(finding, finding.recording_nodes, None, request_id)


def _attribute_updates(
    finding: MultipleActive, nodes: tuple[str, ...], value: str | None, request_id: str
) -> list[entries.AttributeUpdate]:
    name = _ATTRIBUTE_PREFIX + finding.resource
    return [
        entries.AttributeUpdate(request_id=f"{request_id}:{finding.resource}:{node}", node=node, name=name, value=value)
        for node in nodes
    ]


def multiple_active_findings(root: Element) -> tuple[MultipleActive, ...]:
    """Return the latest finding of each resource that has not been cleaned up, oldest first. `root` is the root of a
    CIB.
    """
    by_resource: dict[str, MultipleActive] = {}
    for state in root.iterfind("status/node_state"):
        for pair in state.iterfind("transient_attributes/instance_attributes/nvpair"):
            name, (at, *nodes) = pair.get("name") or "", (pair.get("value") or "").split() or [""]
            if name.startswith(_ATTRIBUTE_PREFIX) and at.isdecimal() and len(at) <= _TIME_DIGITS_MAX:
                resource, recording_node = name.removeprefix(_ATTRIBUTE_PREFIX), state.get("uname") or ""
                finding = MultipleActive(resource=resource, nodes=tuple(nodes), at=int(at))
                latest_finding = max(by_resource.get(resource, finding), finding, key=lambda candidate: candidate.at)
                recording_nodes = (
                    *(by_resource[resource].recording_nodes if resource in by_resource else ()),
                    recording_node,
                )
                by_resource[resource] = msgspec.structs.replace(latest_finding, recording_nodes=recording_nodes)
    return tuple(sorted(by_resource.values(), key=lambda entry: entry.at))
