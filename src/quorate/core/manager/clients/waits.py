"""Clients that wait until nothing is left to do, on whichever node they ask.

Decided here: when such a wait is over, and the way to it. Only the DC knows whether anything is left to do: it answers its
own clients at once and those of the other nodes through the log (`IdleAsked`, then `Noted` of the same request). A wait is
told anew in each view, so that it outlives the DC. Bound: `WAITS_MAX` own ones, and as many of others.
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.controller import Controller
from quorate.core.effects import Output
from quorate.model import entries
from quorate.model.ids import MILLISECOND, ViewId
from quorate.model.messages import protocol
from quorate.model.sentences import Said, say

from ..cluster import KnownCluster
from .answers import RC_TIMEOUT

WAITS_MAX = 2_000
RETRY_NS = 50 * MILLISECOND  # before the engine is given again what it had no room for, or had left
TIMER = "request-waits"


class Wait(msgspec.Struct):
    """One client's wait. `view`: in which it was told to the others. Over: `rc` and `message` are its answer."""

    client: int
    serial: int
    deadline: int
    view: ViewId | None = None
    not_before: int = 0
    rc: int = 0
    message: Said = ""


class Waits:
    """Every method returns what is over, as the `Wait` itself, and outputs."""

    def __init__(self, cluster: KnownCluster, controller: Controller) -> None:
        self._cluster = cluster
        self._controller = controller
        self._own: dict[str, Wait] = {}  # by request id
        self._told: dict[str, bool] = {}  # of all members, in this view: whether this node, as the DC, has answered
        self._view: ViewId | None = None

    @property
    def any_own(self) -> bool:
        return bool(self._own)

    @property
    def any_open(self) -> bool:
        return bool(self._own or self._told)

    def add(self, key: str, client: int, request: protocol.WaitIdle, now: int) -> bool:
        """Add a client's wait. Returns False if there is no room for another."""
        if len(self._own) >= WAITS_MAX:
            return False
        self._own[key] = Wait(client, request.serial, now + request.timeout_ms * MILLISECOND)
        return True

    def client_gone(self, client: int) -> None:
        self._own = {key: wait for key, wait in self._own.items() if wait.client != client}

    def inner(
        self, entry: entries.IdleAsked | entries.Noted, event: ev.Applied | ev.Committed | ev.EntryLost, now: int
    ) -> list[Wait | Output]:
        """A wait was told to all, or the DC has answered it, or the word was lost and is said again."""
        self._forget_former_view()
        key = entry.request
        match event:
            case ev.Applied() if isinstance(entry, entries.IdleAsked):
                if len(self._told) < WAITS_MAX:
                    self._told.setdefault(key, False)
            case ev.Applied():
                self._told.pop(key, None)
                if key in self._own:
                    return [self._own.pop(key)]
            case ev.EntryLost() if isinstance(entry, entries.Noted):
                if key in self._told:
                    self._told[key] = False
            case ev.EntryLost():
                wait = self._own.get(key)
                if wait is not None:
                    wait.view, wait.not_before = None, now + RETRY_NS
                    return [fx.SetTimer(name=TIMER, at=wait.not_before)]
            case ev.Committed():
                pass
        return []

    def settle(self, now: int) -> list[Wait | Output]:
        """What can be answered or told now; called when nothing else is left to do for an event."""
        replica = self._cluster.replica
        if replica is None or not self.any_open:
            return []
        self._forget_former_view()
        out: list[Wait | Output] = []
        if self._controller.is_idle and replica.is_stable():
            out += self._own.values()
            self._own = {}
            for key in [key for key, answered in self._told.items() if not answered]:
                self._told[key] = True
                out.append(fx.Log(entry=entries.Noted(request=key, rc=0, message="")))
            return out
        for key, wait in self._own.items():
            if replica.is_synced and wait.view != self._view and now >= wait.not_before:
                wait.view = self._view
                out.append(fx.Log(entry=entries.IdleAsked(request=key)))
        return out

    def expired(self, now: int) -> list[Wait | Output]:
        over = [key for key, wait in self._own.items() if wait.deadline <= now]
        out: list[Wait | Output] = []
        for key in over:
            wait = self._own.pop(key)
            wait.rc, wait.message = RC_TIMEOUT, say("refusals.not-idle")
            out.append(wait)
        return out

    def _forget_former_view(self) -> None:
        """What was told in a view that is over is told again in the next by who still waits."""
        replica = self._cluster.replica
        view = None if replica is None or replica.view is None else replica.view.id
        if self._view != view:
            self._view, self._told = view, {}
