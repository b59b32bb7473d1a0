"""Failures that keep a resource from a node.

A failed start keeps a resource from its node until somebody cleans up. That is wrong for what waits for something outside the
cluster, which is as a rule not there yet after a power cut: a lock service, a power switch, an interface, a shelf of disks. Fencing
devices and the agents that come along are therefore tried again after `RETRY_MS`, unless the configuration has a failure-timeout for them.
"""

from __future__ import annotations

from quorate.model.values import INFINITY

from ..constraints.new_actions import new_action
from ..facts.activity import adjust
from ..facts.connections import is_ours
from ..facts.failcounts import Count, fail_count, fail_name, fail_table, strip_instance
from ..working_set import Action, Kind, Node, Resource, WorkingSet
from ..working_set.actions import op_key
from ..working_set.reasons import Cause, Reason

RETRY_MS = 30_000
OWN_PROVIDER, OWN_OTHERS = "quorate", (("heartbeat", "makeRAID"),)  # agents that come along under a name that users know


def _is_own(rsc: Resource) -> bool:
    is_ours = rsc.agent_provider == OWN_PROVIDER or (rsc.agent_provider, rsc.agent_type) in OWN_OTHERS
    return rsc.agent_class == "ocf" and is_ours


def _retry_at(ws: WorkingSet, rsc: Resource, node: Node) -> int:
    """The time (wall seconds) at which a start that failed on `node` is tried again without anybody's word; 0: never. What else has failed
    there is forgotten with it, but nothing is while a stop has failed too."""
    if not _is_own(rsc) and not (rsc.is_fencing_device and is_ours(ws)):
        return 0  # in another manager's configuration its own rules hold
    if "failure-timeout" in rsc.meta or any(op.xml.get("on-fail") == "block" for op in rsc.configured):
        return 0
    name = fail_name(rsc)
    failed = {
        operation
        for candidate, entries in fail_table(ws).of(node)[0].items()
        if candidate == name or (not rsc.unique and strip_instance(candidate) == name)
        for operation, _ in entries
    }
    if "start_0" not in failed or "stop_0" in failed:
        return 0
    return fail_count(ws, node, rsc, Count.DEFAULT).last_failure + RETRY_MS // 1000


def threshold_reached(ws: WorkingSet, rsc: Resource, node: Node) -> Resource | None:
    """The resource (outermost for anonymous clones) that failed too often on `node` to run there, or None: also where its failed
    start is forgotten by this very transition."""
    if rsc.migration_threshold == 0 or rsc.failure_ignored:
        return None
    retry_at = _retry_at(ws, rsc, node)
    if retry_at and ws.now >= retry_at:
        clear_fail_count(ws, rsc, node, "it is tried again")
        return None
    ws.recheck(retry_at or None)
    count = fail_count(ws, node, rsc).count
    if count > 0 and count >= rsc.migration_threshold:
        return rsc if rsc.unique else rsc.top
    return None


def clear_fail_count(ws: WorkingSet, rsc: Resource, node: Node, reason: str) -> Action:
    key = op_key(rsc.id, "clear_failcount")
    action = new_action(ws, rsc, key, "clear_failcount", node, False)
    action.meta["op_no_wait"] = "true"
    if action.reason is None:
        action.reason = reason
    return action


def apply_fail_limits(ws: WorkingSet) -> None:
    """Nodes where a resource failed too often are forbidden to it."""
    counted: list[Node] = [node for node in ws.nodes if any(name.startswith("fail-count-") for name in node.attributes)]
    if not counted:
        return
    for rsc in ws.all_resources:
        if rsc.children or rsc.kind is not Kind.PRIMITIVE:
            continue
        forgotten = [action.node for action in rsc.action_by_key.get(f"{rsc.id}_clear_failcount_0", ())]
        for node in counted:
            if node in forgotten:
                continue  # what is about to be cleared drives nothing away
            subject = threshold_reached(ws, rsc, node)
            if subject is not None:
                adjust(subject, node, -INFINITY)
                subject.reasons.append(Reason(Cause.FAIL_COUNT, rsc.id, node.index, -INFINITY))
