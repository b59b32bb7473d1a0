"""Who left the cluster while services ran there is given `dc-deadtime` to come back before it is fenced for them.

The services are managed again, and the node is still away: somebody gives it up, or its new software is just starting and the command
came a little early. Nothing is urgent: what ran there runs on. Meanwhile it is left alone, and everything else goes on. Whoever wants the
node to be fenced at once asks for that.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.core.arbitration import lost_node_waits as waits
from quorate.core.quorum.conditions import Presence
from quorate.core.replication.state import ReplicatedState
from quorate.model.cib import Cib
from quorate.model.cib.holdings import mark_awaited
from quorate.model.graph import Graph

from .transition import is_fencing


class Returning:
    """Keeps the deadlines by which nodes that left with running services must be back. They belong to this DC: another one counts anew."""

    def __init__(self) -> None:
        self._until: dict[str, int] = {}  # ns, by node; what is over stays while the node should be fenced

    def begin(self, graph: Graph, now: int, state: ReplicatedState, dc_deadtime_ms: int) -> tuple[str, ...]:
        """Nodes that the graph would fence, and whose time begins now: it is to be made anew without that."""
        away = {name for name, presence in state.presences.items() if presence is Presence.HOLDING}
        if not away:
            self._until.clear()
            return ()
        fenced = {action.node or "" for synapse in graph.synapses for action in synapse.actions if is_fencing(action)}
        wanted = fenced & away
        new = tuple(sorted(wanted - self._until.keys()))
        self._until = {node: at for node, at in self._until.items() if node in away and (now < at or node in wanted)}
        self._until |= {node: waits.rejoin_until(now, dc_deadtime_ms) for node in new}
        return new

    def awaits(self, now: int) -> bool:
        return any(now < at for at in self._until.values())

    def is_due(self, now: int) -> bool:
        return any(now >= at for at in self._until.values())

    def next_end(self, now: int) -> int:
        return min(at for at in self._until.values() if now < at)

    def shown(self, cib: Cib, now: int, lost: Collection[str] = ()) -> Cib:
        """What the scheduler is to see. `lost`: nodes that were lost, and whose fencing is held back."""
        awaited = {node for node, at in self._until.items() if now < at} | {*lost}
        if not awaited:
            return cib
        marked = cib.copy()
        for node in sorted(awaited):
            mark_awaited(marked, node)
        return marked

    def forget(self) -> None:
        self._until.clear()
