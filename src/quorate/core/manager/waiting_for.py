"""Explains to the operator what the cluster is waiting for, and which command ends each wait.

This module builds the messages and decides when they are reported. They appear at the top of the status immediately.
They go to the system log and to alerts only after they have lasted for `REPORT_AFTER_NS`, so that a normal start raises
no alert. The waits themselves are decided by quorum, arbitration, fencing and the controller.

A cluster that starts after a power cut waits for every node (`wait_for_all`), because a node that it has not seen may
be running services alone. A node that a fence device or an operator has confirmed as off cannot be, so it is not waited
for (`is_accounted_for`).
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration.lost_node_waits import NEVER
from quorate.core.arbitration.machine import Arbitration
from quorate.core.controller import scheduler_runs
from quorate.core.effects import Output
from quorate.core.fencing import Fencer
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.core.quorum.conditions import Presence, settled_by
from quorate.core.quorum.file_comparison import describe_conflict
from quorate.core.quorum.rights import Electorate
from quorate.core.replication.apply import LAPSE
from quorate.core.replication.state import ReplicatedState
from quorate.model.agents.error_output import shorten
from quorate.model.arbiters import Verdict
from quorate.model.cib.failures import failed_resource, failure_on
from quorate.model.cib.holdings import possibly_active
from quorate.model.cib.private import known_attribute
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import Waiting
from quorate.model.promises import describe_promise
from quorate.model.sentences import Said, Sentence, say
from quorate.model.store import won
from quorate.model.words import in_words

from .cluster import KnownCluster
from .engine_restarts import EngineRestarts
from .signs_of_life import Sign, Signs


class Awaited(msgspec.Struct, frozen=True, kw_only=True):
    """One thing that the cluster is waiting for."""

    code: str  # the kind of wait, such as "fencing" or "votes"
    said: Sentence  # the localized message for the operator
    command: str = ""  # the command that ends the wait, if there is one
    stops_all: bool = False  # nothing at all is started in this partition meanwhile

    @property
    def for_client(self) -> Waiting:
        """This wait in the form that is sent to clients."""
        return Waiting(
            code=self.code, text=in_words(self.said), command=self.command, stops_all=self.stops_all, said=self.said
        )


def format_with_spaces(names: Sequence[str], limit: int) -> Sentence:
    """Return a message that lists at most `limit` of the names, separated by spaces."""
    return _format_list("manager.names", names, limit)


def format_with_commas(names: Sequence[Said], limit: int) -> Sentence:
    """Return a message that lists at most `limit` of the names, separated by commas."""
    return _format_list("manager.row", names, limit)


def _format_list(code: str, names: Sequence[Said], limit: int) -> Sentence:
    more = say("manager.and-more", count=len(names) - limit) if len(names) > limit else ""
    return say(code, names=tuple(names[:limit]), more=more)


# Messages about a fencing that does not succeed: which resources wait for it, why it fails, what to check, and how to
# confirm it by hand.
# They cover lost nodes, and members that must be fenced because a resource could not be stopped there, for as long as
# the resource's history shows that failure.


CONFIRM_COMMAND = "stonith_admin --confirm"
HELD_MAX = 5  # the most services of a node that a message lists
_REASON_CHARACTERS_MAX = 200


def lost_node_wait(
    state: ReplicatedState, online: Collection[str], fencer: Fencer, name: str, sign: Sign | None
) -> Awaited:
    """Describe the wait for the fencing of a lost node.

    `sign` is a sign that the node is alive, if there is one. A manual confirmation does not help then; the operator has
    to fix what keeps the node out of the cluster.
    """
    elsewhere = {resource for other in online for resource in possibly_active(state.cib, other)}
    names = tuple(resource for resource in possibly_active(state.cib, name) if resource not in elsewhere)
    failed = fencer.last_failure(name, state)
    # The operator is asked only after all devices have failed.
    if failed is None and (devices := fencer.devices_in_use(name, state)):
        return Awaited(code="device", said=say("manager.being-fenced", node=name, devices=devices))
    hint = _fencing_hint(state, fencer, name, failed[1] if failed else "")
    if sign is not None:
        services = say("manager.alive-serving", services=format_with_spaces(names, HELD_MAX)) if names else ""
        message = say(
            "manager.alive-lost", node=name, sign=sign.description, services=services, look=hint, remedy=sign.remedy
        )
        return Awaited(code="fencing", said=message)
    store_holdings = won.parse_attribute(known_attribute(state.cib, name, won.ATTRIBUTE))
    if store_holdings.keys:
        hint = say("manager.primary-by-store", node=name, look=hint)
    elif store_holdings.claims:
        hint = say("manager.claims-by-store", node=name, look=hint)
    command = f"{CONFIRM_COMMAND} {name}"
    if names:
        message = say(
            "manager.unfenced", node=name, services=format_with_spaces(names, HELD_MAX), look=hint, command=command
        )
    else:
        message = say("manager.unfenced-idle", node=name, look=hint, command=command)
    return Awaited(code="fencing", said=message, command=command)


def member_fencing_waits(state: ReplicatedState, fencer: Fencer) -> Iterator[Awaited]:
    """Yield a wait for each member that must be fenced after a failed stop, and whose fencing has failed."""
    for name, presence in state.presences.items():
        failed = fencer.last_failure(name, state) if presence is Presence.ONLINE else None
        resource = failed_resource(failed[0]) if failed else ""
        cause = (
            failure_on(state.cib, name, resource) if resource and resource in possibly_active(state.cib, name) else ""
        )
        if failed is None or not cause:
            continue
        command = f"{CONFIRM_COMMAND} {name}"
        hint = _fencing_hint(state, fencer, name, failed[1])
        message = say("manager.unfenced-member", node=name, resource=resource, cause=cause, look=hint, command=command)
        yield Awaited(code="fencing", said=message, command=command)


def _fencing_hint(state: ReplicatedState, fencer: Fencer, name: str, reason: Said) -> Said:
    """Return a hint that says what is wrong with the node's fencing, and which device to check first."""
    devices = fencer.devices(state)
    usable = [device for device in fencer.devices(state, name) if device in devices]
    if not usable:
        return say("manager.no-device")
    if not reason:
        return ""
    return say("manager.fencing-fails", reason=_shorten_reason(reason), device=usable[0])


def _shorten_reason(reason: Said) -> Said:
    """Return the reason unchanged, or as plain text with its middle cut out if it is too long."""
    text = in_words(reason)
    return reason if len(text) <= _REASON_CHARACTERS_MAX else shorten(text, _REASON_CHARACTERS_MAX)


TIMER = "node-standstill"
REPORT_AFTER_NS = 10 * SECOND  # how long a wait lasts before it is logged and alerted
SHOWN_MAX = 4  # the most differences between two settings files that a message lists
_PRESENT = (Presence.ONLINE, Presence.JOINING, Presence.GRACED)


def is_accounted_for(electorate: Electorate, presences: Mapping[str, Presence]) -> bool:
    """Return whether every voter is present or confirmed off by a device or an operator, so that no other node can be
    running services.
    """
    return all(presences.get(name) in (*_PRESENT, Presence.DOWN) for name in electorate.votes)


def lacks_votes(situation: ev.Situation) -> bool:
    """Return whether this partition has too few votes to fence. It then takes nothing over, whatever an operator
    confirms about absent nodes.
    """
    return dict(situation.rights.why).get("fence") == "votes"


class WaitingFor(ManagerPart):
    """The part of the manager that finds what the cluster is waiting for.

    `current_waits` gives the list for the status. Waits that last are also reported to the system log and to alerts.
    """

    EVENTS = (ev.SituationChanged,)
    TIMERS = (TIMER,)

    def __init__(
        self,
        cluster: KnownCluster,
        arbitration: Arbitration,
        engine_restarts: EngineRestarts,
        fencer: Fencer,
        signs: Signs,
    ) -> None:
        self._cluster = cluster
        self._arbitration = arbitration
        self._engine_restarts = engine_restarts
        self._fencer = fencer
        self._signs = signs
        self._since: dict[str, int] = {}  # when each wait began, in ns, by `_key`
        self._told: dict[str, Awaited] = {}  # the waits that have been reported, by `_key`

    def current_waits(self, now: int) -> tuple[Awaited, ...]:
        """Return everything that the cluster is waiting for now."""
        situation = self._cluster.situation
        if situation.synced and situation.rights.is_disputed:
            return (self._differing_files_wait(),)
        if not situation.synced or situation.rights.deliberating:
            return ()
        members = member_fencing_waits(self._cluster.state, self._fencer)
        lost, holding = self._lost_node_waits(now), self._holding_node_waits()
        return (
            *self._scheduler_waits(),
            *self._quorum_waits(now),
            *lost,
            *members,
            *holding,
            *self._unjoined_node_waits(),
        )

    @property
    def reported_keys(self) -> Collection[str]:
        """The keys of the waits that have lasted long enough to be reported."""
        return self._told.keys()

    def reported_waits(self, now: int) -> tuple[Awaited, ...]:
        """Return the current waits that have already been reported."""
        return tuple(wait for wait in self.current_waits(now) if _key(wait) in self._told) if self._told else ()

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        return self._on_timer(moment.now) if isinstance(event, ev.TimerFired) else self._track_waits(moment.now)

    def _track_waits(self, now: int) -> list[fx.Effect]:
        """Record the current waits, report those that have ended, and set the timer for the next one that is due to be
        reported.
        """
        current = {_key(wait): wait for wait in self.current_waits(now)}
        self._since = {key: self._since.get(key, now) for key in current}
        out: list[fx.Effect] = []
        for key in [key for key in self._told if key not in current]:
            code = self._told.pop(key).code
            if not any(wait.code == code for wait in current.values()):
                out.append(fx.Report(severity="notice", code="waiting-ended", fields={"what": code}))
        due = [since + REPORT_AFTER_NS for key, since in self._since.items() if key not in self._told]
        return [*out, fx.SetTimer(name=TIMER, at=min(due))] if due else out

    def _on_timer(self, now: int) -> list[fx.Effect]:
        """Report the waits that have now lasted long enough."""
        out: list[fx.Effect] = []
        for wait in self.current_waits(now):
            key = _key(wait)
            if key not in self._told and now >= self._since.get(key, now) + REPORT_AFTER_NS:
                self._told[key] = wait
                fields = {"what": wait.code, "text": in_words(wait.said), "command": wait.command}
                code = "waiting" if wait.stops_all else "waiting-for-one"  # a lost node has alerts of its own
                out.append(fx.Report(severity="warning", code=code, fields=fields))
        return [*out, *self._track_waits(now)]

    def _scheduler_waits(self) -> Iterator[Awaited]:
        """Yield a wait if the scheduler is holding the cluster up."""
        if (message := scheduler_runs.failure_message(self._cluster.state.cib, self._cluster.situation.dc)) is not None:
            yield Awaited(code="scheduler", said=message, command="quorate history", stops_all=True)

    def _differing_files_wait(self) -> Awaited:
        """Describe the wait that is caused by settings files that differ between the nodes."""
        cluster = self._cluster
        assert cluster.replica is not None
        node = cluster.node
        other, differences = describe_conflict(cluster.replica.differing_counts, node)
        seems_off = other not in cluster.situation.online and self._signs.best_sign(other) is None
        remedy = say("manager.if-off-for-good", node=other, command=f"{CONFIRM_COMMAND} {other}") if seems_off else ""
        summary = format_with_commas(differences, SHOWN_MAX)
        return Awaited(
            code="files",
            said=say("manager.files-differ", node=node, other=other, differences=summary, remedy=remedy),
            command="quorate stop",
            stops_all=True,
        )

    def _quorum_waits(self, now: int) -> Iterator[Awaited]:
        """Yield the waits that explain why this partition may not fence."""
        cluster = self._cluster
        rights = cluster.situation.rights
        reason = dict(rights.why).get("fence", "")
        if not reason:
            return
        electorate, presences = cluster.electorate, cluster.state.presences
        missing = [name for name in electorate.votes if presences.get(name) not in (*_PRESENT, Presence.DOWN)]
        signs = {name: sign for name in missing if (sign := self._signs.best_sign(name)) is not None}
        silent = [name for name in missing if name not in signs]
        if reason in ("wait-for-all", "votes"):
            for name, sign in signs.items():
                # the message about the arbiter covers that sign
                if reason == "wait-for-all" or sign.kind != "holds":
                    message = say("manager.alive-awaited", node=name, sign=sign.description, remedy=sign.remedy)
                    yield Awaited(code="nodes", said=message, stops_all=True)
        if reason == "wait-for-all" and missing:
            if silent:
                command = f"{CONFIRM_COMMAND} {silent[0]}"
                message = say("manager.waiting-for-nodes", nodes=tuple(silent), command=command)
                yield Awaited(code="nodes", said=message, command=command, stops_all=True)
        elif reason == "engine" and missing:
            command = f"{CONFIRM_COMMAND} {silent[0]}" if silent else ""
            yield Awaited(
                code="nodes", said=say("manager.seeking-nodes", nodes=tuple(missing)), command=command, stops_all=True
            )
        elif reason == "votes":
            yield from self._vote_waits(now)

    def _vote_waits(self, now: int) -> Iterator[Awaited]:
        """Yield the wait for missing votes: those of an arbiter that is silent or has not granted its vote, or else
        those of absent nodes.
        """
        cluster = self._cluster
        electorate, presences = cluster.electorate, cluster.state.presences
        arbiter_verdicts = self._arbitration.status(now)
        # The votes of leaving arbiters count only under the former settings.
        leaving = arbiter_verdicts.leaving if electorate.former is not None else 0
        votes = self._arbitration.facts.votes + arbiter_verdicts.granted - leaving
        count = say("manager.votes-here", votes=votes, needed=electorate.needed)
        stops_all = cluster.situation.rights.policy not in ("ignore", "freeze")
        offline = tuple(name for name in electorate.votes if presences.get(name) not in _PRESENT)
        voting_arbiters = [line for line in self._arbitration.states if line.is_voter and line.last is not None]
        for line in voting_arbiters:
            assert line.last is not None
            if line.last.verdict is Verdict.SILENT:
                start = say("manager.or-start", nodes=offline) if offline else ""
                detail = line.last.detail or say("manager.no-answer")
                yield Awaited(
                    code="arbiter",
                    said=say(
                        "manager.waiting-for-arbiter", name=line.arbiter.name, count=count, start=start, detail=detail
                    ),
                    command="quorate arbiters --try",
                    stops_all=stops_all,
                )
                return
            if line.last.verdict is Verdict.HELD:
                holder = line.last.holder
                if line.last.detail and (
                    not holder or holder == cluster.node or settled_by(presences.get(holder, Presence.UNSEEN))
                ):
                    message = say(
                        "manager.arbiter-not-yet", name=line.arbiter.name, detail=line.last.detail, count=count
                    )
                    yield Awaited(code="arbiter", said=message, command="quorate arbiters --try", stops_all=stops_all)
                    return
                yield Awaited(
                    code="arbiter",
                    said=say(
                        "manager.arbiter-decided",
                        name=line.arbiter.name,
                        holder=holder or say("manager.other-side"),
                        count=count,
                    ),
                    command="quorate links",
                    stops_all=stops_all,
                )
                return
        if offline:
            yield Awaited(
                code="votes",
                said=say("manager.waiting-for-quorum", count=count, nodes=offline),
                command="quorate links",
                stops_all=stops_all,
            )

    def _lost_node_waits(self, now: int) -> Iterator[Awaited]:
        """Yield for each lost node the wait that keeps its services from failing over."""
        cluster = self._cluster
        situation = cluster.situation
        promise_expiries = dict(situation.lapsed_at)
        is_outvoted = lacks_votes(situation)
        for name, presence in cluster.state.presences.items():
            if presence is not Presence.LOST:
                continue
            sign = self._signs.best_sign(name)
            if name in self._engine_restarts.names:
                seconds = max(0, -(-(self._engine_restarts.latest[name] - now) // SECOND))
                yield Awaited(code="engine", said=say("manager.engine-expected", node=name, seconds=seconds))
            elif is_outvoted:
                continue  # without the votes, no confirmation would start anything
            elif name in situation.postponed:
                if sign is not None:
                    message = say("manager.alive-postponed", node=name, sign=sign.description, remedy=sign.remedy)
                    yield Awaited(code="takeover", said=message)
                    continue
                yield self._postponed_failover_wait(name, now)
            elif promise_expiries.get(name, 0) > now and not {*self._fencer.devices(cluster.state, name)} - {LAPSE}:
                seconds = -(-(promise_expiries[name] - now) // SECOND)
                if sign is not None:
                    message = say(
                        "manager.alive-lapse", node=name, sign=sign.description, seconds=seconds, remedy=sign.remedy
                    )
                    yield Awaited(code="lapse", said=message)
                    continue
                command = f"{CONFIRM_COMMAND} {name}"
                yield Awaited(
                    code="lapse",
                    said=say("manager.lapse", node=name, seconds=seconds, command=command),
                    command=command,
                )
            elif (
                name in situation.unproven
                and (record := cluster.promises.records.get(name)) is not None
                and not record.promise.off_ms
            ):
                command = f"{CONFIRM_COMMAND} {name}"
                message = say("promise.unproven", node=name, promise=describe_promise(record.promise), command=command)
                yield Awaited(code="unproven", said=message, command=command)
            else:
                yield lost_node_wait(cluster.state, situation.online, self._fencer, name, sign)

    def _postponed_failover_wait(self, name: str, now: int) -> Awaited:
        """Describe a failover that is postponed or that an operator has denied."""
        command = f"quorate takeover now {name}"
        lost = next((node for node in self._arbitration.facts.lost if node.name == name), None)
        until = NEVER if lost is None else self._arbitration.postponed_until(lost)
        if lost is not None and lost.word == "no":
            message = say("manager.takeover-refused", node=name, command=command)
        elif until >= NEVER:
            names = tuple(possibly_active(self._cluster.state.cib, name))
            services = say("manager.lost-with", names=names) if names else ""
            message = say("manager.takeover-asked", node=name, held=services, command=command)
        else:
            message = say("manager.takeover-soon", node=name, seconds=-(-(until - now) // SECOND), command=command)
        return Awaited(code="takeover", said=message, command=command)

    def _holding_node_waits(self) -> Iterator[Awaited]:
        """Yield a wait for each node that has left the cluster while services kept running on it."""
        state = self._cluster.state
        for name, presence in state.presences.items():
            if presence is not Presence.HOLDING:
                continue
            services = format_with_spaces(possibly_active(state.cib, name), HELD_MAX)
            if self._signs.best_sign(name) is not None:
                yield Awaited(code="left", said=say("manager.alive-holding", node=name, services=services))
                continue
            command = f"{CONFIRM_COMMAND} {name}"
            yield Awaited(
                code="left",
                said=say("manager.left-holding", node=name, services=services, command=command),
                command=command,
            )

    def _unjoined_node_waits(self) -> Iterator[Awaited]:
        """Yield a wait for each node that has left or was fenced, and runs the cluster software again without having
        joined.
        """
        for name, presence in self._cluster.state.presences.items():
            if settled_by(presence) is not None and (sign := self._signs.best_sign(name)) is not None:
                yield Awaited(
                    code="outside",
                    said=say("manager.alive-outside", node=name, sign=sign.description, remedy=sign.remedy),
                )


def _key(waiting: Awaited) -> str:
    """Return a key that identifies a wait, and stays the same while only the remaining time in its message changes."""
    return f"{waiting.code} {waiting.command or waiting.said.fields.get('node', '')}"
