"""Tracks the fencing requests and manual confirmations of this node's clients until their result is in the replicated
log.

This module decides whether a request is already fulfilled, whether its target is unknown, and whether the fencer has
dropped it. `core/fencing` decides the fencing itself.
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import Output
from quorate.core.fencing import Fencer
from quorate.core.fencing.due_requests import action_satisfies, need_of, recent_fencing
from quorate.model import entries
from quorate.model.cib import status
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.messages import protocol
from quorate.model.sentences import Said, say

from ..cluster import KnownCluster
from .answers import RC_ERROR, RC_NO_SUCH, RC_TIMEOUT, reply
from .open_requests import TIMER, OpenRequest, OpenRequests

CONFIRM_TIMEOUT_MS = 20_000  # how long a manual confirmation waits for the log


class FenceRequests:
    """Passes clients' fencing requests to the fencer, and replies when they succeed, fail or time out."""

    def __init__(self, cluster: KnownCluster, fencer: Fencer, open_requests: OpenRequests) -> None:
        self._cluster = cluster
        self._fencer = fencer
        self._open_requests = open_requests

    def on_request(
        self, event: ev.Asked, request: protocol.FenceAsked | protocol.FenceConfirmed, now: int
    ) -> list[Output]:
        """Handle a request to fence a node or to confirm that it is off. Reply at once if the outcome is already known."""
        if refusal := self._unknown_target_refusal(request):
            return [reply(event, rc=RC_NO_SUCH, message=refusal)]
        state, wall = self._cluster.state, self._cluster.wall
        timeout_ms = request.timeout_ms if isinstance(request, protocol.FenceAsked) else CONFIRM_TIMEOUT_MS
        key = request.request or self._open_requests.new_id()
        fence = state.fences.get(key)
        if fence is not None and fence.result is not None and isinstance(request, protocol.FenceAsked):
            # The client retries after a lost reply. A void result means that nothing was done, so the request is made
            # again.
            if not fence.result.void:
                return [reply(event, rc=0 if fence.result.confirmed else RC_ERROR, message=fence.result.reason)]
            request = msgspec.structs.replace(request, request=self._open_requests.new_id())
        if isinstance(request, protocol.FenceAsked) and recent_fencing(request, wall, state) is not None:
            return [reply(event, message=say("refusals.just-fenced", node=request.target))]
        fencer_outputs = self._fencer.on_operator_request(request, event.user, now, state, wall)
        outputs: list[Output] = [*fencer_outputs, *self._open_requests.redirect(key, event)]
        deadline, boot_id = now + timeout_ms * MILLISECOND, state.boot_ids.get(request.target, "")
        self._open_requests.add(key, msgspec.structs.replace(event, request=request), None, deadline, boot_id)
        return [*outputs, fx.SetTimer(name=TIMER, at=now + SECOND)]

    def _unknown_target_refusal(self, request: protocol.FenceAsked | protocol.FenceConfirmed) -> Said:
        """Return the reason to refuse an unknown target, or "" if the target is known or a device can fence it."""
        state, target = self._cluster.state, request.target
        # not all nodes are known before the sync
        if target in state.nodes or not self._cluster.situation.synced:
            return ""
        if isinstance(request, protocol.FenceConfirmed):
            return say("refusals.no-node", node=target)
        if status.find_node_state(state.cib, target) is not None or self._fencer.devices(state, target):
            return ""
        return say("refusals.no-node-no-device", node=target)

    def on_result(self, result: entries.FenceResult, applied: ev.Applied) -> list[Output]:
        """Reply to the clients whose requests this fencing result concludes."""
        outputs: list[Output] = []
        for key, pending in self._open_requests:
            request = pending.request
            if (
                not isinstance(request, (protocol.FenceAsked, protocol.FenceConfirmed))
                or request.target != result.target
            ):
                continue
            # `by_hand` marks a manual confirmation
            if isinstance(request, protocol.FenceConfirmed) and not result.by_hand:
                continue
            if isinstance(request, protocol.FenceAsked) and not action_satisfies(
                result.target, result.action, need_of(request.target, request.action, True)
            ):
                continue  # for example, the result of a reboot that precedes the requested `off`
            if applied.rc:  # a manual confirmation was refused; a requested fencing continues
                if isinstance(request, protocol.FenceConfirmed):
                    outputs.append(self._open_requests.close(key, rc=applied.rc, message=applied.message))
                continue
            if result.confirmed or self._fencer.is_final(result):
                outputs.append(
                    self._open_requests.close(key, rc=0 if result.confirmed else RC_ERROR, message=result.reason)
                )
        return outputs

    def close_if_dropped(self, key: str, pending: OpenRequest) -> list[Output]:
        """Reply to a fencing request that the fencer no longer pursues, usually because the target has rebooted since."""
        request, state = pending.request, self._cluster.state
        if not isinstance(request, protocol.FenceAsked) or not self._cluster.situation.synced:
            return []
        if self._fencer.is_in_progress(request.target, request.action, state):
            return []
        if state.boot_ids.get(request.target, "") == pending.boot_id:
            return [
                self._open_requests.close(
                    key, rc=RC_ERROR, message=say("refusals.fencing-dropped", node=request.target)
                )
            ]
        if request.action == "reboot":
            return [self._open_requests.close(key, message=say("refusals.booted-since", node=request.target))]
        return [
            self._open_requests.close(key, rc=RC_ERROR, message=say("refusals.booted-unfenced", node=request.target))
        ]

    def expire(self, key: str, pending: OpenRequest) -> Output:
        """Reply to a request that has timed out. Withdraw the fencing if it has not begun and no other client waits for
        it.
        """
        request = pending.request
        if isinstance(request, protocol.FenceAsked) and request.action != "on":
            if self._cluster.state.boot_ids.get(request.target, "") != pending.boot_id:
                return self._open_requests.close(
                    key, rc=RC_ERROR, message=say("refusals.booted-unfenced", node=request.target)
                )
        if (
            isinstance(request, protocol.FenceAsked)
            and not self._is_wanted_by_others(key, request)
            and (self._fencer.withdraw(request.target, request.action))
        ):
            return self._open_requests.close(
                key, rc=RC_TIMEOUT, message=say("refusals.fencing-not-begun", node=request.target)
            )
        return self._open_requests.close(key, rc=RC_TIMEOUT, message=say("refusals.fencing-goes-on"))

    def on_client_gone(self, client: int) -> None:
        """Withdraw the fencings that only this client waited for. The user may have interrupted the command.

        A fencing that has already begun continues.
        """
        for key, pending in self._open_requests:
            request = pending.request
            if (
                pending.client == client
                and isinstance(request, protocol.FenceAsked)
                and not self._is_wanted_by_others(key, request)
            ):
                self._fencer.withdraw(request.target, request.action)

    def _is_wanted_by_others(self, key: str, request: protocol.FenceAsked) -> bool:
        """Return whether another open request on this node waits for the same fencing."""
        need = need_of(request.target, request.action, True)
        other_requests = (pending.request for other_key, pending in self._open_requests if other_key != key)
        return any(
            isinstance(other_request, protocol.FenceAsked)
            and need_of(other_request.target, other_request.action, True) == need
            for other_request in other_requests
        )
