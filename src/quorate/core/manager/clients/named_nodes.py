"""Checks the node that a request names, before the request writes anything about it.

A mistyped name must not leave a `node_state` in the CIB, and a node that cannot be reached must not seem to have obeyed.
Fencing requests are checked in `fence_requests`, because a fence device may know machines that are not nodes.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence, is_present, stop_evidence
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import status
from quorate.model.cib.remotes import remote_names
from quorate.model.messages import protocol
from quorate.model.sentences import Sentence, say

from ..cluster_wait import format_with_commas
from .answers import RC_DISCONNECTED, RC_NO_SUCH, RC_UNSAFE, reply_to_request

_LISTED_NODES_MAX = 32


def node_names(state: ReplicatedState) -> list[str]:
    """Return the names of the cluster nodes, the remote and guest nodes, and any other entry of the nodes section."""
    configured_names = (node.get("uname", "") for node in state.cib.configuration.iterfind("nodes/node"))
    return sorted({*state.nodes, *remote_names(state.cib), *configured_names} - {""})


def unknown_node_message(state: ReplicatedState, node: str) -> Sentence:
    """Return the message that there is no such node, with the names of those that exist."""
    return say("unknown.no-node", node=node, nodes=format_with_commas(node_names(state), _LISTED_NODES_MAX))


def reply_for_unavailable_node(state: ReplicatedState, event: ev.Asked, *, has_joined: bool) -> fx.AnswerClient | None:
    """Return the final reply to a request whose node is unknown or cannot obey, or None if the request may proceed.

    Until the local node `has_joined`, `state` does not say which nodes are present, not even for the local node.
    """
    request = event.request
    if not isinstance(
        request, protocol.AttributeSet | protocol.ClearHistory | protocol.ResourceFail | protocol.ShutdownRequest
    ):
        return None
    node = request.node
    if not node or request.request in state.request_outcomes:  # It concerns the local node, or it is a retry.
        return None
    if node not in state.nodes:
        if node in node_names(state) or _removes_leftovers(state, request, node):
            return None
        return reply_to_request(event, rc=RC_NO_SUCH, message=unknown_node_message(state, node))
    presence = state.presence(node)
    if is_present(presence) or not has_joined:
        return None
    if isinstance(request, protocol.ResourceFail):  # The exit code is Pacemaker's.
        return reply_to_request(event, rc=RC_DISCONNECTED, message=say("unknown.not-online", node=node))
    if not isinstance(request, protocol.ShutdownRequest):
        return None  # As in Pacemaker, the attributes and the history of an offline node may be changed.
    if stop_evidence(presence) is not None:
        return reply_to_request(event, message=say("unknown.already-stopped", node=node))
    if presence is Presence.LEFT_WITH_SERVICES:
        return reply_to_request(event, rc=RC_UNSAFE, message=say("unknown.stop-left-with-services", node=node))
    return reply_to_request(event, rc=RC_UNSAFE, message=say("unknown.stop-lost", node=node))


def _removes_leftovers(state: ReplicatedState, request: protocol.Request, node: str) -> bool:
    """Return whether the request only deletes what the status section still has about a former node."""
    is_deletion = isinstance(request, protocol.ClearHistory) or (
        isinstance(request, protocol.AttributeSet) and request.value is None
    )
    return is_deletion and status.find_node_state(state.cib, node) is not None
