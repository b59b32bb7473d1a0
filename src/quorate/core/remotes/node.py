"""The remote machine's end of a connection: the state machine of the `quorate remote` daemon.

It runs the same action executor as a cluster node, but the replicated log is at the other end of the connection. The
cluster node that holds the connection is the "host", and an accepted connection is a "session".

This module decides which session is valid, how a result reaches the log, and what may begin without a session (nothing
that activates a resource). Monitors keep running without the cluster and across a migration of the connection; their
results are sent when there is a session. Nothing is stopped because the cluster is unreachable: as with Pacemaker
Remote, the services keep running, and the cluster fences this machine before it starts them elsewhere.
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

# The executor's timeout for stops that no transition graph requested. A remote node never makes such stops.
STOP_MS = 60_000
NO_SESSION = remote.Allowed(token=0, keep=False, take_over=False, why="no cluster node is connected")


class SendToHost(msgspec.Struct, frozen=True):
    """The effect that sends a message to the session's host, or to a caller that wants a session. `CallerRefused` also
    closes the connection.
    """

    message: remote.FromRemote


class LetRemoteStop(msgspec.Struct, frozen=True):
    """The effect that lets the remote daemon stop. A stop was requested, and the cluster has released the node or is
    not connected.
    """


RemoteOutput = Union[fx.Effect, SendToHost, LetRemoteStop]


class _Facts(msgspec.Struct, frozen=True, array_like=True):
    """The requests with which the local services were started.

    They are saved for the daemon's next run in this boot, because no probe can determine their parameters.
    """

    boot_id: str
    activities: tuple[entries.ActionRequest, ...]


class RemoteNode:
    """The state machine of a remote node.

    The I/O driver sends `greeting` to each caller, passes its session request to `on_begin`, and passes later messages
    to `on_message`. All other events go to `handle`.
    """

    def __init__(self, name: str, boot_id: str, run_id: str, release: str = "") -> None:
        self.name = name
        self._greeting = remote.RemoteHello(
            version=remote.VERSION, node=name, boot_id=boot_id, run=run_id, release=release
        )
        self.host = ""  # The session's host, or "" without a session.
        self.is_leaving = False
        self._executor = Executor(name, lambda resource: STOP_MS, predict_recovery=read_recovery, is_remote=True)
        # The highest log epoch (`token` in messages) that the host of any session has sent.
        self._token = 0
        # Results not known to be in the log, by transition key.
        self._unacknowledged: dict[str, entries.ActionResult] = {}
        # Unacknowledged results whose `event` field is set, keyed by the same result without that field. A host of an
        # earlier release acknowledges them without it.
        self._with_event: dict[entries.ActionResult, entries.ActionResult] = {}
        self._saved_activity_changes = 0  # The executor's change counter when the activities were last saved.

    @property
    def greeting(self) -> remote.RemoteHello:
        return msgspec.structs.replace(self._greeting, is_new=not self._token)

    def handle(self, event: ev.Event, now: int) -> list[RemoteOutput]:
        if isinstance(event, ev.Started):
            self._executor.handle(event, Moment(now))
            return [*self._restore_activities(event.facts), *self._apply_permissions(NO_SESSION, now)]
        return self._route_effects(self._executor.handle(event, Moment(now)))

    def _restore_activities(self, data: bytes) -> list[RemoteOutput]:
        if not data:
            return []
        try:
            facts = decode_msgpack(data, _Facts)
        except msgspec.MsgspecError as error:
            return [fx.Report(severity="warning", code="facts-unreadable", fields={"text": str(error)})]
        if facts.boot_id == self._greeting.boot_id:
            self._executor.restore_activities(facts.activities)
        return []

    def on_begin(self, begin: remote.Begin, now: int) -> list[RemoteOutput]:
        """Accept or refuse a caller as the host. A caller with an older cluster state is refused, because another host
        has superseded it.
        """
        if begin.token < self._token:
            why = f"{self.name} was served by this cluster in a later state than {begin.host} has; if the cluster was set up anew, restart"
            return [SendToHost(remote.CallerRefused(reason=f"{why} quorate-remote there"))]
        if begin.start_kind is remote.SessionStart.RESUME and self.host not in ("", begin.host):
            return [
                SendToHost(
                    remote.CallerRefused(
                        reason=f"{self.name} is served by another node of the cluster, which came after {begin.host}"
                    )
                )
            ]
        self._token, self.host = begin.token, begin.host
        outputs: list[RemoteOutput] = [SendToHost(remote.Ready())]
        if begin.start_kind is remote.SessionStart.START:
            # Cancel the monitors. Only this node knows the parameters with which a service runs, and the next probe
            # reports them.
            self._unacknowledged = {
                key: result for key, result in self._unacknowledged.items() if not result.interval_ms
            }
            cleanup = entries.HistoryCleared(
                request="", node=self.name, resource=None, operation="monitor", failcounts=False
            )
            outputs += self._route_effects(self._executor.handle(_committed_event(cleanup), Moment(now)))
        outputs += [SendToHost(remote.ActionOutcome(entry=result)) for result in self._unacknowledged.values()]
        if self.is_leaving:
            outputs.append(SendToHost(remote.Leaving()))
        return outputs

    def on_session_lost(self, now: int) -> list[RemoteOutput]:
        """Handle the end of the session, whatever its cause."""
        self.host = ""
        return self._apply_permissions(NO_SESSION, now)

    def on_message(self, message: remote.ToRemote, now: int) -> list[RemoteOutput]:
        """Handle a message from the session's host."""
        match message:
            case remote.Committed(entry=entry):
                return self._route_effects(
                    self._executor.handle(_committed_event(self._with_local_executor(entry)), Moment(now))
                )
            case remote.Allowed():
                return self._apply_permissions(message, now)
            case remote.Recorded(entry=recorded):
                result = self._with_event.pop(_without_event(recorded), recorded)
                if self._unacknowledged.get(result.key) == result:
                    del self._unacknowledged[result.key]
                return self._route_effects(
                    self._executor.handle(ev.Applied(entry=result, view_index=0, mine=True), Moment(now))
                )
            case remote.End():
                self.host = ""
                return [*self._apply_permissions(NO_SESSION, now), *([LetRemoteStop()] if self.is_leaving else [])]
            case _:
                return []  # A message for the I/O driver, or a keepalive.

    def leave(self) -> list[RemoteOutput]:
        """Handle a request to stop `quorate remote`. If the cluster is not connected, it cannot move the services, so
        they keep running.
        """
        self.is_leaving = True
        return [SendToHost(remote.Leaving())] if self.host else [LetRemoteStop()]

    def _with_local_executor(self, entry: remote.ForwardedEntry) -> remote.ForwardedEntry:
        """Return the entry with this node as its executor. The log names the host instead."""
        if isinstance(entry, entries.HistoryCleared):
            return entry
        return msgspec.structs.replace(entry, executor=self.name)

    def _apply_permissions(self, allowed: remote.Allowed, now: int) -> list[RemoteOutput]:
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
        return self._route_effects(self._executor.handle(situation, Moment(now)))

    def _route_effects(self, effects: Sequence[fx.Effect]) -> list[RemoteOutput]:
        """Turn the executor's log entries into messages to the host, pass other effects on, and save the activities if
        they changed.
        """
        outputs: list[RemoteOutput] = []
        for effect in effects:
            if not isinstance(effect, fx.Log):
                outputs.append(effect)
                continue
            result = effect.entry
            assert isinstance(result, entries.ActionResult)
            self._unacknowledged.pop(result.key, None)  # A monitor's newer result replaces its older one.
            self._unacknowledged[result.key] = result
            if result.event:
                self._with_event[_without_event(result)] = result
            if self.host:
                outputs.append(SendToHost(remote.ActionOutcome(entry=result)))
        if self._executor.activity_changes != self._saved_activity_changes:
            self._saved_activity_changes = self._executor.activity_changes
            facts = _Facts(self._greeting.boot_id, self._executor.activities())
            outputs.append(fx.SaveFacts(data=msgspec.msgpack.encode(facts)))
        return outputs


def _without_event(result: entries.ActionResult) -> entries.ActionResult:
    return msgspec.structs.replace(result, event=msgspec.UNSET)


def _committed_event(entry: remote.ForwardedEntry) -> ev.Committed:
    return ev.Committed(entry=entry, view_index=0, mine=False)
