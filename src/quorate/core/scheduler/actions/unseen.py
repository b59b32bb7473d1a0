"""Schedules actions for resources whose state on a node is unknown, because their agent has failed every call there
since the node booted.

For example, the agent may need a daemon that comes up later than the cluster. Such a resource is called "unseen" on
that node (`facts/unseen`).

Nobody knows whether such a resource is running on that node, so it is stopped there once. If the stop fails too, it is
probed again periodically, because whatever the agent depends on may have come up since.

These actions are not ordered with any others, and instances elsewhere are not notified of them. They carry the meta
attribute `RESOLVES_NEVER_SEEN_META`, which makes the scheduler run again when they have completed.
"""

from __future__ import annotations

from quorate.model.cib.status_marks import RESOLVES_NEVER_SEEN_META, RETRIED_AT_ATTRIBUTE

from ..constraints.new_actions import new_action, stop_action
from ..facts.failcounts import parse_score_integer
from ..facts.unseen import UnseenResource, unseen_resources_of
from ..placement.doubts import has_unstoppable_resource_in_doubt
from ..working_set import Node, WorkingSet
from ..working_set.actions import find_actions, op_key
from ..working_set.terms import OPTIONAL

# The delay between the agent's last result and the next probe. If another node provides the service, the delay is also
# at least three times the duration of the agent's last run.
REPROBE_DELAY_S = 25
# The meta attribute of a repeated probe: the time at which it was scheduled. Later transitions do not wait for such a
# probe.
REPROBE_META = "asked-again"


def stop_or_reprobe_unseen(ws: WorkingSet) -> None:
    """Stop unseen resources, or probe them again if the stop has failed. This runs after all other orderings and
    notifications are created.
    """
    for unseen in unseen_resources_of(ws):
        if unseen.has_pending_operation or unseen.is_suspended or not _can_act(unseen.node):
            continue
        if unseen.has_failed_stop:
            if not unseen.node.shutdown or has_unstoppable_resource_in_doubt(ws, unseen.node):
                _schedule_reprobe(ws, unseen)
        elif unseen.is_active_elsewhere and unseen.rsc.managed:
            stop_action(ws, unseen.rsc, unseen.node).meta[RESOLVES_NEVER_SEEN_META] = "true"


def _can_act(node: Node) -> bool:
    return node.online and not (node.unclean or node.pending or node.maintenance)


def _last_probe_time(unseen: UnseenResource) -> int:
    """Return when the agent was last run, by the DC's clock.

    Until the first repeated probe, only the node's own timestamp is available. That clock may be wrong, especially
    after a boot.
    """
    dc_time = max((parse_score_integer(op.xml.get(RETRIED_AT_ATTRIBUTE) or "0") for op in unseen.operations), default=0)
    return dc_time or unseen.operations[-1].last_change or 0


def _schedule_reprobe(ws: WorkingSet, unseen: UnseenResource) -> None:
    last_operation = unseen.operations[-1]
    duration_s = parse_score_integer(last_operation.xml.get("exec-time") or "0") // 1000
    delay_s = duration_s + (max(REPROBE_DELAY_S, 3 * duration_s) if unseen.is_active_elsewhere else REPROBE_DELAY_S)
    due_at = _last_probe_time(unseen) + delay_s
    # A due time more than one delay ahead is ignored: a clock was set back, or an earlier DC's clock differed.
    if ws.now < due_at <= ws.now + delay_s:
        ws.request_recheck(due_at)
        return
    rsc, node = unseen.rsc, unseen.node
    key = op_key(rsc.id, "monitor")
    if not find_actions(rsc, key, node):
        probe = new_action(ws, rsc, key, "monitor", node, False)
        probe.flags &= ~OPTIONAL
        probe.meta["op_target_rc"] = "7"  # OCF_NOT_RUNNING
        probe.meta[REPROBE_META] = str(ws.now)
        probe.meta[RESOLVES_NEVER_SEEN_META] = "true"
