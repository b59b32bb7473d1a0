"""A good moment for a node to be without its engine: nothing is under way in the cluster, and no other node is reloaded.

Nodes agree on who is first by an attribute that each sets for itself. The log has these changes in one order, so who finds another's
beside its own takes its own back and waits. It goes with the node: one that is lost meanwhile and fenced holds nobody up.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable

from quorate.core.doctor import objection_to_reload
from quorate.host import clock, places
from quorate.host.manager_client import ask
from quorate.host.sockets.exchange import NotRunning
from quorate.model import settings
from quorate.model.cib import Cib
from quorate.model.cib.handovers import ATTRIBUTE
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.model.words import in_words
from quorate.supervisor import reloading

STEADY_NS = (
    61 * SECOND
)  # nodes of older versions take an engine that ends more often for faulty (core/manager/engine_restarts)
_AGAIN_SECONDS = 1.0
_ANSWER_SECONDS = 30
_IDLE_MS = 5_000
_BACK_NS = 60 * SECOND  # for a manager that is started again


def _ending(node: str) -> str:
    """The command after which nobody takes the node for one that is being reloaded."""
    return f"attrd_updater -D -p -n '{ATTRIBUTE}' -N {node}"


class GoodMoment:
    """Waits for a moment at which this node can be reloaded without harm. `say` is told what is waited for, once."""

    def __init__(self, where: places.Places, chosen: settings.Settings, say: Callable[[str], None]) -> None:
        self._where, self._chosen, self._say = where, chosen, say
        self._members = {node.name for node in chosen.nodes}
        self._said = ""

    def take(self, timeout_s: int) -> None:
        """Wait for a good moment, and claim it. The other nodes wait from then on, until `release`. Raises TimeoutError with what was
        waited for."""
        until = clock.now() + timeout_s * SECOND
        while objection := self._objection() or self._claim():
            if clock.now() > until:
                raise TimeoutError(f"There was no good moment within {timeout_s} s: {objection}")
            if objection != self._said:
                self._said = objection
                self._say(f"Waits: {objection}")
            time.sleep(_AGAIN_SECONDS + 0.1 * self._chosen.node_id)  # two that have met do not meet again

    def claim(self) -> None:
        """Claim the moment, whatever the other nodes do."""
        self._set(str(clock.wall()))

    def settle(self) -> None:
        """Wait until the cluster has found what runs on this node, as after each start of its manager."""
        until = clock.now() + _BACK_NS
        while self._under_way() and clock.now() < until:
            time.sleep(_AGAIN_SECONDS)

    def release(self) -> None:
        until = clock.now() + _BACK_NS
        while not self._set(None):
            if clock.now() > until:
                self._say(f"The other nodes cannot be reloaded before this is done: {_ending(self._chosen.node)}")
                return
            time.sleep(_AGAIN_SECONDS)

    def _claim(self) -> str:
        self.claim()
        found = self._ask(protocol.AttributeQuery(serial=1, name=ATTRIBUTE, node=""))
        if not isinstance(found, protocol.AttributeReply):
            return "the manager of this node does not answer"
        names = [
            value.node for value in found.values if value.node in self._members
        ]  # a remote node could hold up all others for ever
        if names == [self._chosen.node]:
            return ""
        self._set(None)
        others = [name for name in names if name != self._chosen.node]
        if not others:
            return "this node is not in the cluster"
        return f"{' '.join(others)} is being reloaded. If that was interrupted, type: {'; '.join(map(_ending, others))}"

    def _objection(self) -> str:
        status = self._ask(protocol.StatusQuery(serial=1))
        if not isinstance(status, protocol.StatusReply) or status.cib is None:
            return "this node is not in the cluster yet"
        told, old = (
            reloading.told(self._where.run),
            [node.name for node in status.nodes if node.manager and not node.knows_handovers],
        )
        if old and told is not None and told.engine_at and clock.now() < told.engine_at + STEADY_NS:
            return (
                f"the engine of this node was started again a moment ago, and {' '.join(old)} runs an older version, which takes an engine "
                f"for faulty if it does not run for {STEADY_NS // SECOND} s"
            )
        return (
            in_words(objection_to_reload(Cib.parse(status.cib), status, self._chosen, clock.wall()))
            or self._under_way()
        )

    def _under_way(self) -> str:
        idle = self._ask(protocol.WaitIdle(serial=1, timeout_ms=_IDLE_MS))
        return (
            ""
            if isinstance(idle, protocol.Reply) and idle.rc == 0
            else "the cluster is busy starting, stopping or fencing something"
        )

    def _set(self, value: str | None) -> bool:
        request = f"reload-{os.urandom(8).hex()}"
        said = self._ask(protocol.AttributeSet(serial=1, request=request, name=ATTRIBUTE, value=value, private=True))
        return isinstance(said, protocol.Reply) and said.rc == 0

    def _ask(self, request: protocol.Request) -> protocol.Answer | None:
        try:
            return ask(self._where.manager_socket, request, _ANSWER_SECONDS)
        except NotRunning:
            return None
