"""Answers the DLM's question whether a failed node is off, and has the node fenced if it is not.

`dlm_stonith` repeats its request until the answer is yes, so nothing is left open here when the DLM cancels it. After
that answer the DLM gives the node's locks to others. The answer is therefore yes in only two cases:

- A fence device, a watchdog or an operator has confirmed that the node's current boot is off, and the node is not seen
  to run on.
- The node has come back with another boot id since the failure, and has no lockspaces.

It is not enough that the node has left cleanly, is presumed off, or has rejoined: its kernel may still hold locks.

Both partitions of a two-node cluster ask at the same moment. So the fencing is of the cluster's own kind, with this
partition's permission and fencing delay, and not of an operator's. The other nodes need not know this request.

Source: docs/recipes/gfs2.md.
"""

from __future__ import annotations

from quorate.core import events as ev
from quorate.core.effects import ManagerOutput
from quorate.core.fencing.interface import FencerForClients
from quorate.core.fencing.race_times import DETECTION_SKEW_TOKENS, schedule_race
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.replication.refuted import is_refuted
from quorate.model.ids import MILLISECOND
from quorate.model.messages import protocol
from quorate.model.sentences import say
from quorate.model.storage import dlm

from ..cluster import ClusterView
from .answers import RC_NO_SUCH, RC_TIMEOUT, RC_USAGE, reply_to_request

SCHEDULER_WAIT_MS = 5_000  # The time in which the DC normally requests the fencing of a lost node.
DAEMON_START_WAIT_MS = 30_000  # The default `post_join_delay` of dlm_controld, which serves the same purpose.


class DlmFenceRequests:
    """Tracks the reboots of the other nodes, and answers each `DlmFenceRequest` at once."""

    def __init__(self, cluster: ClusterView, fencer: FencerForClients) -> None:
        self._cluster = cluster
        self._fencer = fencer
        self._boot_ids: dict[str, str] = {}  # The boot of each node that this manager last saw as a member.
        self._rebooted_at: dict[str, int] = {}  # When that boot replaced another one, in ns.
        # By target: its (boot id, number of losses, whether it is present), and since when the DLM has been asking
        # about it in that state although no fencing was in progress, in ns.
        self._waiting_since: dict[str, tuple[tuple[str, int, bool], int]] = {}

    def note_boots(self, now: int) -> None:
        """Record which nodes have come back with another boot id."""
        if not self._cluster.situation.synced:
            return
        state = self._cluster.state
        for name, boot_id in state.boot_ids.items():
            # Only a member's boot id is known to be current. After a merge, that of an absent node may be an older one.
            is_member = state.presence(name) in (Presence.JOINING, Presence.ONLINE)
            if is_member and self._boot_ids.setdefault(name, boot_id) != boot_id:
                self._boot_ids[name], self._rebooted_at[name] = boot_id, now

    def on_request(self, event: ev.Asked, request: protocol.DlmFenceRequest, now: int) -> list[ManagerOutput]:
        """Reply with success if the failed boot has ended. Otherwise reply with `RC_TIMEOUT` and what is awaited."""
        cluster, state = self._cluster, self._cluster.state
        target = next((name for name, id, _ in cluster.configuration.nodes if id == request.node_id), None)
        if target is None:
            return [reply_to_request(event, rc=RC_NO_SUCH, message=say("dlm.no-node", id=request.node_id))]
        if target == cluster.node:
            return [reply_to_request(event, rc=RC_USAGE, message=say("dlm.own-node", id=request.node_id))]
        self.note_boots(now)
        failed_at = now - max(0, request.failed_ago_ms) * MILLISECOND
        has_rebooted = target in self._rebooted_at and self._rebooted_at[target] > failed_at
        outputs: list[ManagerOutput] = []
        if not cluster.situation.synced:
            message = say("refusals.not-in-cluster")
        elif self._has_ended(target, has_rebooted):
            self._waiting_since.pop(target, None)
            return [reply_to_request(event)]
        elif has_rebooted and is_present(state.presence(target)):
            # The node uses the DLM again. dlm_controld cancels the request if it has accepted the node.
            message = say("dlm.rebooted-with-lockspaces", node=target)
        elif not cluster.options.stonith_enabled:
            message = say("dlm.fencing-disabled", node=target)
        else:
            outputs, message = self._fence_when_due(target, failed_at, now), say("dlm.not-fenced", node=target)
        return [*outputs, reply_to_request(event, rc=RC_TIMEOUT, message=message)]

    def _has_ended(self, target: str, has_rebooted: bool) -> bool:
        """Return whether the target's kernel can no longer hold the locks that it had when it failed."""
        state = self._cluster.state
        if state.presence(target) is Presence.DOWN:
            return not self._has_survived_fencing(target)
        return has_rebooted and not dlm.has_lockspaces(state.cib, target)

    def _has_survived_fencing(self, target: str) -> bool:
        """Return whether a device has falsely reported the target as off, and the target has not reset itself yet."""
        state, view = self._cluster.state, self._cluster.situation.view
        results = (fence.result for fence in reversed(state.fences.values()) if fence.request.target == target)
        confirmation = next((result for result in results if result is not None and result.confirmed), None)
        return is_refuted(confirmation) and view is not None and state.record(target).id in view.nodes

    def _fence_when_due(self, target: str, failed_at: int, now: int) -> list[ManagerOutput]:
        """Request the target's fencing, once the cluster has had time to do so itself."""
        cluster, state, situation = self._cluster, self._cluster.state, self._cluster.situation
        if (
            not situation.rights.may_fence
            or target in situation.postponed_nodes
            or self._fencer.is_in_progress(target, "reboot", state)
        ):
            self._waiting_since.pop(target, None)
            return []
        record = state.record(target)
        target_state = (record.boot_id, record.loss_count, is_present(record.presence))
        if target not in self._waiting_since or self._waiting_since[target][0] != target_state:
            self._waiting_since[target] = (target_state, now)
        # The DLM cancels a request without a word, so the recorded time may belong to an earlier failure.
        if now < max(self._waiting_since[target][1], failed_at) + self._wait_ms(target) * MILLISECOND:
            return []
        return list(self._fencer.request_fencing_for_dlm(target, say("dlm.cause", node=cluster.node), now, state))

    def _wait_ms(self, target: str) -> int:
        """Return how long to wait before requesting the target's fencing.

        The DLM may notice a loss before this manager does. An absent node is normally fenced by the DC. If it is not,
        the other partition may be about to fence this node, so a whole fence race is waited for. A member without
        lockspaces may have rebooted unnoticed, and the DLM cancels its request as soon as that node's daemon starts.
        """
        state, token_ms = self._cluster.state, self._fencer.token_ms
        skew_ms = DETECTION_SKEW_TOKENS * token_ms
        if is_present(state.presence(target)):
            return skew_ms + (0 if dlm.has_lockspaces(state.cib, target) else DAEMON_START_WAIT_MS)
        times = self._fencer.race_times(state)
        schedule = schedule_race(times, [target], [self._cluster.node])
        race_ms = 0 if times.configured_delay_ms == 0 else schedule.first_turn_ms + schedule.turn_ms
        return skew_ms + SCHEDULER_WAIT_MS + schedule.lead_in_ms + race_ms
