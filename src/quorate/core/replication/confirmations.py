"""Finds the absent nodes that no administrator has confirmed off.

A fence device or a clean shutdown shows only that a node has stopped. It may boot again at once, behind a cut, and act
by the configuration on its disk. Changes that this would make unsafe need an administrator's confirmation.

Source: docs/decisions/0760-nodes-that-stay-away.md.
"""

from __future__ import annotations

from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import Electorate

from .state import ReplicatedState

CONFIRMATION_AGE_S_MAX = 300  # A confirmation says that the node is off now, not that nobody will start it again.


def find_unconfirmed_nodes(state: ReplicatedState, electorate: Electorate, wall_time: int) -> list[str]:
    """Return the nodes that do not receive the log and are not confirmed off, except those that have never joined."""
    return [
        name
        for name in electorate.names
        if state.presence(name) not in (Presence.ONLINE, Presence.JOINING)
        and name not in electorate.awaited_nodes
        and not _is_confirmed_off(state, name, wall_time)
    ]


def _is_confirmed_off(state: ReplicatedState, node: str, wall_time: int) -> bool:
    results = (fence.result for fence in reversed(state.fences.values()) if fence.result is not None)
    latest = next((result for result in results if result.target == node and result.confirmed), None)
    return (
        state.presence(node) is Presence.DOWN
        and latest is not None
        and latest.by_hand
        and abs(wall_time - latest.at) <= CONFIRMATION_AGE_S_MAX  # The clock may have stepped back.
    )
