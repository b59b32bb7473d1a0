"""Tracks the clients that wait for the cluster to become idle, on any node.

Only the DC knows whether anything is left to do. It answers its own clients directly, and those of other nodes through
the replicated log: the client's node logs `IdleWaitRequested`, and the DC replies with a `RequestOutcomeRecorded` entry
that has the same request id. A wait is announced again in each view (agreed membership), so it survives a change of the
DC.

At most `WAITS_MAX` waits of local clients are kept, and as many announced ones.
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.controller.interface import ControllerView
from quorate.core.effects import ManagerOutput
from quorate.model import entries
from quorate.model.ids import MILLISECOND, ViewId
from quorate.model.messages import protocol
from quorate.model.sentences import LocalizedText, say

from ..cluster import ClusterView
from .answers import RC_TIMEOUT

WAITS_MAX = 2_000
# The delay before a lost announcement is submitted again.
RETRY_NS = 50 * MILLISECOND
TIMER = "request-waits"


class IdleWait(msgspec.Struct):
    """One client's wait for the cluster to become idle."""

    client: int
    serial: int
    deadline: int  # in ns
    view: ViewId | None = None  # the view in which the wait was announced to the other members
    not_before: int = 0  # the earliest time to announce it again, in ns
    rc: int = 0  # `rc` and `message` are the reply, once the wait is over
    message: LocalizedText = ""


class IdleWaits:
    """The waits of local clients, and those that members have announced through the log.

    The methods that return a list mix outputs with finished `IdleWait` objects. The caller sends the replies for the
    latter.
    """

    def __init__(self, cluster: ClusterView, controller: ControllerView) -> None:
        self._cluster = cluster
        self._controller = controller
        self._local_waits: dict[str, IdleWait] = {}  # the waits of local clients, by request id
        # The waits that members have announced in this view, by request id. The value is whether this node, as the DC,
        # has answered.
        self._announced_waits: dict[str, bool] = {}
        self._view: ViewId | None = None

    @property
    def has_local_waits(self) -> bool:
        return bool(self._local_waits)

    @property
    def has_waits(self) -> bool:
        return bool(self._local_waits or self._announced_waits)

    def add(self, key: str, client: int, request: protocol.WaitIdle, now: int) -> bool:
        """Add a client's wait. Return False if the limit is reached."""
        if len(self._local_waits) >= WAITS_MAX:
            return False
        self._local_waits[key] = IdleWait(client, request.serial, now + request.timeout_ms * MILLISECOND)
        return True

    def on_client_gone(self, client: int) -> None:
        self._local_waits = {key: wait for key, wait in self._local_waits.items() if wait.client != client}

    def on_log_event(
        self,
        entry: entries.IdleWaitRequested | entries.RequestOutcomeRecorded,
        event: ev.EntryApplied | ev.EntryCommitted | ev.EntryLost,
        now: int,
    ) -> list[IdleWait | ManagerOutput]:
        """Handle the announcement of a wait or the DC's answer. If the log has lost the entry, arrange to send it
        again.
        """
        self._forget_former_view()
        key = entry.request_id
        match event:
            case ev.EntryApplied() if isinstance(entry, entries.IdleWaitRequested):
                if len(self._announced_waits) < WAITS_MAX:
                    self._announced_waits.setdefault(key, False)
            case ev.EntryApplied():
                self._announced_waits.pop(key, None)
                if key in self._local_waits:
                    return [self._local_waits.pop(key)]
            case ev.EntryLost() if isinstance(entry, entries.RequestOutcomeRecorded):
                if key in self._announced_waits:
                    self._announced_waits[key] = False
            case ev.EntryLost():
                wait = self._local_waits.get(key)
                if wait is not None:
                    wait.view, wait.not_before = None, now + RETRY_NS
                    return [fx.SetTimer(name=TIMER, at=wait.not_before)]
            case ev.EntryCommitted():
                pass
        return []

    def advance(self, now: int) -> list[IdleWait | ManagerOutput]:
        """Finish all waits if this node is the DC and the cluster is idle. Otherwise announce those that this view does
        not know yet.

        This is called after all other handling of an event is done.
        """
        replica = self._cluster.replica
        if replica is None or not self.has_waits:
            return []
        self._forget_former_view()
        outputs: list[IdleWait | ManagerOutput] = []
        if self._controller.is_idle and replica.is_stable():
            outputs += self._local_waits.values()
            self._local_waits = {}
            for key in [key for key, is_answered in self._announced_waits.items() if not is_answered]:
                self._announced_waits[key] = True
                outputs.append(fx.SubmitEntry(entry=entries.RequestOutcomeRecorded(request_id=key, rc=0, message="")))
            return outputs
        for key, wait in self._local_waits.items():
            if replica.is_synced and wait.view != self._view and now >= wait.not_before:
                wait.view = self._view
                outputs.append(fx.SubmitEntry(entry=entries.IdleWaitRequested(request_id=key)))
        return outputs

    def take_expired(self, now: int) -> list[IdleWait | ManagerOutput]:
        """Remove and return the waits that have timed out."""
        expired_keys = [key for key, wait in self._local_waits.items() if wait.deadline <= now]
        outputs: list[IdleWait | ManagerOutput] = []
        for key in expired_keys:
            wait = self._local_waits.pop(key)
            wait.rc, wait.message = RC_TIMEOUT, say("refusals.not-idle")
            outputs.append(wait)
        return outputs

    def _forget_former_view(self) -> None:
        """Drop the announcements of a previous view. Nodes whose clients still wait announce them again."""
        replica = self._cluster.replica
        view = None if replica is None or replica.view is None else replica.view.id
        if self._view != view:
            self._view, self._announced_waits = view, {}
