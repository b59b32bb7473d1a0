"""What becomes of resources whose agent only fails on a node since its boot (`facts/unseen`): they are ended there once. If that fails,
too, the agent is asked again now and then: what it needs may have come up since.

Nothing waits for these actions, and they wait for nothing: whatever runs elsewhere is in no order with them, and is not told of them.
What they may free is planned when they have ended (`ENDS_DOUBT`).
"""

from __future__ import annotations

from quorate.model.cib.status_marks import ASKED_AT, ENDS_DOUBT

from ..constraints.new_actions import new_action, stop_action
from ..facts.failcounts import parse_score_integer
from ..facts.unseen import Unseen, all_unseen
from ..placement.doubts import is_kept_by_doubt
from ..working_set import Node, WorkingSet
from ..working_set.actions import find_actions, op_key
from ..working_set.terms import OPTIONAL

AGAIN_S = 25  # after its last answer; where nobody misses it, at least three times as long as it took for that
ASKED_AGAIN = "asked-again"  # meta attribute of such a probe, when it was planned: whatever is planned meanwhile does not wait for it


def end_unseen(ws: WorkingSet) -> None:
    """Stop unseen resources, or ask their agent again if the stop has failed. This comes after everything else has its order and its
    notifications."""
    for unseen in all_unseen(ws):
        if unseen.is_under_way or unseen.is_resting or not _can_act(unseen.node):
            continue
        if unseen.has_failed_stop:
            if not unseen.node.shutdown or is_kept_by_doubt(ws, unseen.node):
                _ask_again(ws, unseen)
        elif unseen.is_served and unseen.rsc.managed:
            stop_action(ws, unseen.rsc, unseen.node).meta[ENDS_DOUBT] = "true"


def _can_act(node: Node) -> bool:
    return node.online and not (node.unclean or node.pending or node.maintenance)


def _asked_at(unseen: Unseen) -> int:
    """The time at which the agent was asked last, by the DC's clock. That of the node may be wrong, most of all after a boot: it counts for
    the first time only."""
    by_dc = max((parse_score_integer(op.xml.get(ASKED_AT) or "0") for op in unseen.operations), default=0)
    return by_dc or unseen.operations[-1].last_change or 0


def _ask_again(ws: WorkingSet, unseen: Unseen) -> None:
    last = unseen.operations[-1]
    took_s = parse_score_integer(last.xml.get("exec-time") or "0") // 1000
    pause_s = took_s + (max(AGAIN_S, 3 * took_s) if unseen.is_served else AGAIN_S)
    at = _asked_at(unseen) + pause_s
    if ws.now < at <= ws.now + pause_s:  # else a clock was put back, or a former DC had another one
        ws.recheck(at)
        return
    rsc, node = unseen.rsc, unseen.node
    key = op_key(rsc.id, "monitor")
    if not find_actions(rsc, key, node):
        probe = new_action(ws, rsc, key, "monitor", node, False)
        probe.flags &= ~OPTIONAL
        probe.meta["op_target_rc"] = "7"
        probe.meta[ASKED_AGAIN] = str(ws.now)
        probe.meta[ENDS_DOUBT] = "true"
