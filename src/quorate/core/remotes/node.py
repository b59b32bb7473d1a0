"""The remote machine's side: an executor like that of every node, whose log is at the other end of a connection.

Decided here: which session counts, what a result's way into the log is, and what may begin while there is no session (nothing that brings
a resource to life). Monitors go on without the cluster and over a move of the connection; what they find is told when there is a session.
Nothing is stopped because the cluster is gone: as with Pacemaker Remote the services run on, and the cluster fences this machine before
it starts them elsewhere.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Union

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.executor import Executor
from quorate.core.parts import Moment
from quorate.model import entries
from quorate.model.cib.recovery import read_recovery
from quorate.model.messages import remote
from quorate.model.untrusted import decode_msgpack

STOP_MS = 60_000  # for stops that no graph asks for; there are none here
NO_SESSION = remote.Allowed(token=0, keep=False, take_over=False, why="no cluster node is connected")


class Say(msgspec.Struct, frozen=True):
    """To the host of the session, or to the caller that wants to begin one; after `Refused` its connection ends."""

    message: remote.FromRemote


class LetRemoteStop(msgspec.Struct, frozen=True):
    """The effect that lets this remote machine stop. It was asked to, and the cluster has let it go or is not connected."""


Out = Union[fx.Effect, Say, LetRemoteStop]


class _Facts(msgspec.Struct, frozen=True, array_like=True):
    """The requests with which services run here, kept for the next run in this boot: no probe can tell their parameters."""

    boot_id: str
    activities: tuple[entries.ActionRequest, ...]


class RemoteNode:
    """`greeting` for who connects; `begins` decides about its session; then `hears` gets what it says. All others are events of the
    driver, for `handle`."""

    def __init__(self, name: str, boot_id: str, run: str, release: str = "") -> None:
        self.name = name
        self._here = remote.Here(version=remote.VERSION, node=name, boot_id=boot_id, run=run, release=release)
        self.host = ""  # of the session; "": there is none
        self.is_leaving = False
        self._executor = Executor(name, lambda resource: STOP_MS, predict_recovery=read_recovery, is_remote=True)
        self._token = 0  # the highest of any session
        self._owed: dict[str, entries.ActionResult] = {}  # by transition key: what no log is known to have
        # Unacknowledged results with an event, by the form in which a host of an earlier release acknowledges them: without it.
        self._with_event: dict[entries.ActionResult, entries.ActionResult] = {}
        self._activity_seen = 0

    @property
    def greeting(self) -> remote.Here:
        return msgspec.structs.replace(self._here, is_new=not self._token)

    def handle(self, event: ev.Event, now: int) -> list[Out]:
        if isinstance(event, ev.Started):
            self._executor.handle(event, Moment(now))
            return [*self._recall(event.facts), *self._allow(NO_SESSION, now)]
        return self._carried(self._executor.handle(event, Moment(now)))

    def _recall(self, data: bytes) -> list[Out]:
        if not data:
            return []
        try:
            facts = decode_msgpack(data, _Facts)
        except msgspec.MsgspecError as error:
            return [fx.Report(severity="warning", code="facts-unreadable", fields={"text": str(error)})]
        if facts.boot_id == self._here.boot_id:
            self._executor.recall(facts.activities)
        return []

    def begins(self, begin: remote.Begin, now: int) -> list[Out]:
        """The caller wants to be the host. A host of an older state of the cluster is not taken: another one has come after it."""
        if begin.token < self._token:
            why = f"{self.name} was served by this cluster in a later state than {begin.host} has; if the cluster was set up anew, restart"
            return [Say(remote.CallerRefused(why=f"{why} quorate-remote there"))]
        if begin.how is remote.How.RESUME and self.host not in ("", begin.host):
            return [
                Say(
                    remote.CallerRefused(
                        why=f"{self.name} is served by another node of the cluster, which came after {begin.host}"
                    )
                )
            ]
        self._token, self.host = begin.token, begin.host
        out: list[Out] = [Say(remote.Ready())]
        if begin.how is remote.How.START:
            # its monitors end; with which parameters a service runs is known here alone, and the next probe tells it
            self._owed = {key: result for key, result in self._owed.items() if not result.interval_ms}
            cleared = entries.HistoryCleared(
                request="", node=self.name, resource=None, operation="monitor", failcounts=False
            )
            out += self._carried(self._executor.handle(_committed(cleared), Moment(now)))
        out += [Say(remote.ActionOutcome(entry=result)) for result in self._owed.values()]
        if self.is_leaving:
            out.append(Say(remote.Leaving()))
        return out

    def lost(self, now: int) -> list[Out]:
        """The session has ended, whyever."""
        self.host = ""
        return self._allow(NO_SESSION, now)

    def hears(self, message: remote.ToRemote, now: int) -> list[Out]:
        match message:
            case remote.Committed(entry=entry):
                return self._carried(self._executor.handle(_committed(self._own(entry)), Moment(now)))
            case remote.Allowed():
                return self._allow(message, now)
            case remote.Recorded(entry=recorded):
                result = self._with_event.pop(_without_event(recorded), recorded)
                if self._owed.get(result.key) == result:
                    del self._owed[result.key]
                return self._carried(
                    self._executor.handle(ev.Applied(entry=result, view_index=0, mine=True), Moment(now))
                )
            case remote.End():
                self.host = ""
                return [*self._allow(NO_SESSION, now), *([LetRemoteStop()] if self.is_leaving else [])]
            case _:
                return []  # of the driver, or a sign of life

    def leave(self) -> list[Out]:
        """`quorate remote` was told to stop. Where no cluster is connected nobody could move the services: they run on."""
        self.is_leaving = True
        return [Say(remote.Leaving())] if self.host else [LetRemoteStop()]

    def _own(self, entry: remote.Given) -> remote.Given:
        """The log names the host as who executes it."""
        if isinstance(entry, entries.HistoryCleared):
            return entry
        return msgspec.structs.replace(entry, executor=self.name)

    def _allow(self, allowed: remote.Allowed, now: int) -> list[Out]:
        self._token = max(self._token, allowed.token)
        rights = ev.Rights(
            keep=allowed.keep,
            fence=False,
            write=False,
            take_over=allowed.take_over,
            quorate=allowed.keep,
            policy="stop",
            why=(("take-over", allowed.why),) if allowed.why else (),
        )
        situation = ev.Situation(
            view=None,
            synced=bool(self.host),
            node=self.name,
            dc=None,
            online=(),
            graced=(),
            absent=(),
            rights=rights,
            boot_ids=(),
            incarnation=0,
        )
        return self._carried(self._executor.handle(situation, Moment(now)))

    def _carried(self, effects: Sequence[fx.Effect]) -> list[Out]:
        """What is for the log goes to the host."""
        out: list[Out] = []
        for effect in effects:
            if not isinstance(effect, fx.Log):
                out.append(effect)
                continue
            result = effect.entry
            assert isinstance(result, entries.ActionResult)
            self._owed.pop(result.key, None)  # a monitor that tells something newer
            self._owed[result.key] = result
            if result.event:
                self._with_event[_without_event(result)] = result
            if self.host:
                out.append(Say(remote.ActionOutcome(entry=result)))
        if self._executor.activity_changes != self._activity_seen:
            self._activity_seen = self._executor.activity_changes
            facts = _Facts(self._here.boot_id, self._executor.activities())
            out.append(fx.SaveFacts(data=msgspec.msgpack.encode(facts)))
        return out


def _without_event(result: entries.ActionResult) -> entries.ActionResult:
    return msgspec.structs.replace(result, event=msgspec.UNSET)


def _committed(entry: remote.Given) -> ev.Committed:
    return ev.Committed(entry=entry, view_index=0, mine=False)
