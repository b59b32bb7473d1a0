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
from quorate.core.quorum.agreement import told_apart
from quorate.core.quorum.conditions import Presence, settled_by
from quorate.core.quorum.rights import Electorate
from quorate.core.replication.apply import LAPSE
from quorate.core.replication.state import ReplicatedState
from quorate.model.agents import shortened
from quorate.model.arbiters import Verdict
from quorate.model.cib.failures import failed_resource, failure_on
from quorate.model.cib.holdings import held
from quorate.model.cib.private import known_attribute
from quorate.model.ids import SECOND
from quorate.model.messages.protocol import Waiting
from quorate.model.promises import describe
from quorate.model.sentences import Said, Sentence, say
from quorate.model.store import won
from quorate.model.words import in_words

from .cluster import KnownCluster
from .engine_restarts import EngineRestarts
from .signs import Sign, Signs


class Awaited(msgspec.Struct, frozen=True, kw_only=True):
    """One thing that the cluster is waiting for."""

    code: str  # the kind of wait, such as "fencing" or "votes"
    said: Sentence  # the localized message for the operator
    command: str = ""  # the command that ends the wait, if there is one
    stops_all: bool = False  # nothing at all is started in this partition meanwhile

    @property
    def told(self) -> Waiting:
        """This wait in the form that is sent to clients."""
        return Waiting(
            code=self.code, text=in_words(self.said), command=self.command, stops_all=self.stops_all, said=self.said
        )


def shown(names: Sequence[str], most: int) -> Sentence:
    """Return a message that lists at most `limit` of the names, separated by spaces."""
    return _shown("manager.names", names, most)


def row(names: Sequence[Said], most: int) -> Sentence:
    """Return a message that lists at most `limit` of the names, separated by commas."""
    return _shown("manager.row", names, most)


def _shown(code: str, names: Sequence[Said], most: int) -> Sentence:
    more = say("manager.and-more", count=len(names) - most) if len(names) > most else ""
    return say(code, names=tuple(names[:most]), more=more)


# Messages about a fencing that does not succeed: which resources wait for it, why it fails, what to check, and how to
# confirm it by hand.
# They cover lost nodes, and members that must be fenced because a resource could not be stopped there, for as long as
# the resource's history shows that failure.


CONFIRM = "stonith_admin --confirm"
HELD_MAX = 5  # the most services of a node that a message lists
_REASON_CHARACTERS_MAX = 200


def of_lost(state: ReplicatedState, online: Collection[str], fencer: Fencer, name: str, sign: Sign | None) -> Awaited:
    """Describe the wait for the fencing of a lost node.

    `sign` is a sign that the node is alive, if there is one. A manual confirmation does not help then; the operator has
    to fix what keeps the node out of the cluster.
    """
    elsewhere = {resource for other in online for resource in held(state.cib, other)}
    names = tuple(resource for resource in held(state.cib, name) if resource not in elsewhere)
    failed = fencer.failed(name, state)
    # The operator is asked only after all devices have failed.
    if failed is None and (devices := fencer.attempt(name, state)):
        return Awaited(code="device", said=say("manager.being-fenced", node=name, devices=devices))
    look = _look(state, fencer, name, failed[1] if failed else "")
    if sign is not None:
        services = say("manager.alive-serving", services=shown(names, HELD_MAX)) if names else ""
        said = say("manager.alive-lost", node=name, sign=sign.said, services=services, look=look, remedy=sign.remedy)
        return Awaited(code="fencing", said=said)
    has_won = won.read(known_attribute(state.cib, name, won.ATTRIBUTE))
    if has_won.keys:
        look = say("manager.primary-by-store", node=name, look=look)
    elif has_won.claims:
        look = say("manager.claims-by-store", node=name, look=look)
    command = f"{CONFIRM} {name}"
    if names:
        said = say("manager.unfenced", node=name, services=shown(names, HELD_MAX), look=look, command=command)
    else:
        said = say("manager.unfenced-idle", node=name, look=look, command=command)
    return Awaited(code="fencing", said=said, command=command)


def of_members(state: ReplicatedState, fencer: Fencer) -> Iterator[Awaited]:
    """Yield a wait for each member that must be fenced after a failed stop, and whose fencing has failed."""
    for name, presence in state.presences.items():
        failed = fencer.failed(name, state) if presence is Presence.ONLINE else None
        resource = failed_resource(failed[0]) if failed else ""
        cause = failure_on(state.cib, name, resource) if resource and resource in held(state.cib, name) else ""
        if failed is None or not cause:
            continue
        command = f"{CONFIRM} {name}"
        look = _look(state, fencer, name, failed[1])
        said = say("manager.unfenced-member", node=name, resource=resource, cause=cause, look=look, command=command)
        yield Awaited(code="fencing", said=said, command=command)


def _look(state: ReplicatedState, fencer: Fencer, name: str, reason: Said) -> Said:
    """Return a hint that says what is wrong with the node's fencing, and which device to check first."""
    devices = fencer.devices(state)
    usable = [device for device in fencer.devices(state, name) if device in devices]
    if not usable:
        return say("manager.no-device")
    if not reason:
        return ""
    return say("manager.fencing-fails", reason=_shortened(reason), device=usable[0])


def _shortened(reason: Said) -> Said:
    """Return the reason unchanged, or as plain text with its middle cut out if it is too long."""
    text = in_words(reason)
    return reason if len(text) <= _REASON_CHARACTERS_MAX else shortened(text, _REASON_CHARACTERS_MAX)


TIMER = "node-standstill"
TOLD_NS = 10 * SECOND  # how long a wait lasts before it is logged and alerted
SHOWN_MAX = 4  # the most differences between two settings files that a message lists
_HERE = (Presence.ONLINE, Presence.JOINING, Presence.GRACED)


def is_accounted_for(electorate: Electorate, presences: Mapping[str, Presence]) -> bool:
    """Return whether every voter is present or confirmed off by a device or an operator, so that no other node can be
    running services.
    """
    return all(presences.get(name) in (*_HERE, Presence.DOWN) for name in electorate.votes)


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

    def waiting(self, now: int) -> tuple[Awaited, ...]:
        """Return everything that the cluster is waiting for now."""
        situation = self._cluster.situation
        if situation.synced and situation.rights.is_disputed:
            return (self._of_files(),)
        if not situation.synced or situation.rights.deliberating:
            return ()
        members = of_members(self._cluster.state, self._fencer)
        lost, holding = self._of_lost_nodes(now), self._of_holding_nodes()
        return (*self._of_plans(), *self._of_quorum(now), *lost, *members, *holding, *self._of_outsiders())

    @property
    def told(self) -> Collection[str]:
        """The keys of the waits that have lasted long enough to be reported."""
        return self._told.keys()

    def lasting(self, now: int) -> tuple[Awaited, ...]:
        """Return the current waits that have already been reported."""
        return tuple(each for each in self.waiting(now) if _key(each) in self._told) if self._told else ()

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        return self._timer(moment.now) if isinstance(event, ev.TimerFired) else self._settle(moment.now)

    def _settle(self, now: int) -> list[fx.Effect]:
        """Record the current waits, report those that have ended, and set the timer for the next one that is due to be
        reported.
        """
        standing = {_key(each): each for each in self.waiting(now)}
        self._since = {key: self._since.get(key, now) for key in standing}
        out: list[fx.Effect] = []
        for key in [key for key in self._told if key not in standing]:
            code = self._told.pop(key).code
            if not any(each.code == code for each in standing.values()):
                out.append(fx.Report(severity="notice", code="waiting-ended", fields={"what": code}))
        due = [since + TOLD_NS for key, since in self._since.items() if key not in self._told]
        return [*out, fx.SetTimer(name=TIMER, at=min(due))] if due else out

    def _timer(self, now: int) -> list[fx.Effect]:
        """Report the waits that have now lasted long enough."""
        out: list[fx.Effect] = []
        for each in self.waiting(now):
            key = _key(each)
            if key not in self._told and now >= self._since.get(key, now) + TOLD_NS:
                self._told[key] = each
                fields = {"what": each.code, "text": in_words(each.said), "command": each.command}
                code = "waiting" if each.stops_all else "waiting-for-one"  # a lost node has alerts of its own
                out.append(fx.Report(severity="warning", code=code, fields=fields))
        return [*out, *self._settle(now)]

    def _of_plans(self) -> Iterator[Awaited]:
        """Yield a wait if the scheduler is holding the cluster up."""
        if (said := scheduler_runs.said(self._cluster.state.cib, self._cluster.situation.dc)) is not None:
            yield Awaited(code="scheduler", said=said, command="quorate history", stops_all=True)

    def _of_files(self) -> Awaited:
        """Describe the wait that is caused by settings files that differ between the nodes."""
        cluster = self._cluster
        assert cluster.replica is not None
        node = cluster.node
        other, differences = told_apart(cluster.replica.differing, node)
        is_away = other not in cluster.situation.online and self._signs.of(other) is None
        remedy = say("manager.if-off-for-good", node=other, command=f"{CONFIRM} {other}") if is_away else ""
        told = row(differences, SHOWN_MAX)
        return Awaited(
            code="files",
            said=say("manager.files-differ", node=node, other=other, differences=told, remedy=remedy),
            command="quorate stop",
            stops_all=True,
        )

    def _of_quorum(self, now: int) -> Iterator[Awaited]:
        """Yield the waits that explain why this partition may not fence."""
        cluster = self._cluster
        rights = cluster.situation.rights
        reason = dict(rights.why).get("fence", "")
        if not reason:
            return
        electorate, presences = cluster.electorate, cluster.state.presences
        missing = [name for name in electorate.votes if presences.get(name) not in (*_HERE, Presence.DOWN)]
        signs = {name: sign for name in missing if (sign := self._signs.of(name)) is not None}
        silent = [name for name in missing if name not in signs]
        if reason in ("wait-for-all", "votes"):
            for name, sign in signs.items():
                # the message about the arbiter covers that sign
                if reason == "wait-for-all" or sign.kind != "holds":
                    said = say("manager.alive-awaited", node=name, sign=sign.said, remedy=sign.remedy)
                    yield Awaited(code="nodes", said=said, stops_all=True)
        if reason == "wait-for-all" and missing:
            if silent:
                command = f"{CONFIRM} {silent[0]}"
                said = say("manager.waiting-for-nodes", nodes=tuple(silent), command=command)
                yield Awaited(code="nodes", said=said, command=command, stops_all=True)
        elif reason == "engine" and missing:
            command = f"{CONFIRM} {silent[0]}" if silent else ""
            yield Awaited(
                code="nodes", said=say("manager.seeking-nodes", nodes=tuple(missing)), command=command, stops_all=True
            )
        elif reason == "votes":
            yield from self._of_votes(now)

    def _of_votes(self, now: int) -> Iterator[Awaited]:
        """Yield the wait for missing votes: those of an arbiter that is silent or has not granted its vote, or else
        those of absent nodes.
        """
        cluster = self._cluster
        electorate, presences = cluster.electorate, cluster.state.presences
        standing = self._arbitration.standing(now)
        # these count only for the former settings
        leaving = standing.leaving if electorate.former is not None else 0
        votes = self._arbitration.facts.votes + standing.granted - leaving
        count = say("manager.votes-here", votes=votes, needed=electorate.needed)
        stops_all = cluster.situation.rights.policy not in ("ignore", "freeze")
        away = tuple(name for name in electorate.votes if presences.get(name) not in _HERE)
        silent = [line for line in self._arbitration.lines if line.votes and line.last is not None]
        for line in silent:
            assert line.last is not None
            if line.last.verdict is Verdict.SILENT:
                start = say("manager.or-start", nodes=away) if away else ""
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
                    said = say("manager.arbiter-not-yet", name=line.arbiter.name, detail=line.last.detail, count=count)
                    yield Awaited(code="arbiter", said=said, command="quorate arbiters --try", stops_all=stops_all)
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
        if away:
            yield Awaited(
                code="votes",
                said=say("manager.waiting-for-quorum", count=count, nodes=away),
                command="quorate links",
                stops_all=stops_all,
            )

    def _of_lost_nodes(self, now: int) -> Iterator[Awaited]:
        """Yield for each lost node the wait that keeps its services from failing over."""
        cluster = self._cluster
        situation = cluster.situation
        lapses = dict(situation.lapsed_at)
        is_outvoted = lacks_votes(situation)
        for name, presence in cluster.state.presences.items():
            if presence is not Presence.LOST:
                continue
            sign = self._signs.of(name)
            if name in self._engine_restarts.names:
                seconds = max(0, -(-(self._engine_restarts.latest[name] - now) // SECOND))
                yield Awaited(code="engine", said=say("manager.engine-expected", node=name, seconds=seconds))
            elif is_outvoted:
                continue  # without the votes, no confirmation would start anything
            elif name in situation.postponed:
                if sign is not None:
                    said = say("manager.alive-postponed", node=name, sign=sign.said, remedy=sign.remedy)
                    yield Awaited(code="takeover", said=said)
                    continue
                yield self._of_takeover(name, now)
            elif lapses.get(name, 0) > now and not {*self._fencer.devices(cluster.state, name)} - {LAPSE}:
                seconds = -(-(lapses[name] - now) // SECOND)
                if sign is not None:
                    said = say("manager.alive-lapse", node=name, sign=sign.said, seconds=seconds, remedy=sign.remedy)
                    yield Awaited(code="lapse", said=said)
                    continue
                command = f"{CONFIRM} {name}"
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
                command = f"{CONFIRM} {name}"
                said = say("promise.unproven", node=name, promise=describe(record.promise), command=command)
                yield Awaited(code="unproven", said=said, command=command)
            else:
                yield of_lost(cluster.state, situation.online, self._fencer, name, sign)

    def _of_takeover(self, name: str, now: int) -> Awaited:
        """Describe a failover that is postponed or that an operator has denied."""
        command = f"quorate takeover now {name}"
        lost = next((each for each in self._arbitration.facts.lost if each.name == name), None)
        until = NEVER if lost is None else self._arbitration.postponed_until(lost)
        if lost is not None and lost.word == "no":
            said = say("manager.takeover-refused", node=name, command=command)
        elif until >= NEVER:
            names = tuple(held(self._cluster.state.cib, name))
            with_it = say("manager.lost-with", names=names) if names else ""
            said = say("manager.takeover-asked", node=name, held=with_it, command=command)
        else:
            said = say("manager.takeover-soon", node=name, seconds=-(-(until - now) // SECOND), command=command)
        return Awaited(code="takeover", said=said, command=command)

    def _of_holding_nodes(self) -> Iterator[Awaited]:
        """Yield a wait for each node that has left the cluster while services kept running on it."""
        state = self._cluster.state
        for name, presence in state.presences.items():
            if presence is not Presence.HOLDING:
                continue
            services = shown(held(state.cib, name), HELD_MAX)
            if self._signs.of(name) is not None:
                yield Awaited(code="left", said=say("manager.alive-holding", node=name, services=services))
                continue
            command = f"{CONFIRM} {name}"
            yield Awaited(
                code="left",
                said=say("manager.left-holding", node=name, services=services, command=command),
                command=command,
            )

    def _of_outsiders(self) -> Iterator[Awaited]:
        """Yield a wait for each node that has left or was fenced, and runs the cluster software again without having
        joined.
        """
        for name, presence in self._cluster.state.presences.items():
            if settled_by(presence) is not None and (sign := self._signs.of(name)) is not None:
                yield Awaited(
                    code="outside", said=say("manager.alive-outside", node=name, sign=sign.said, remedy=sign.remedy)
                )


def _key(waiting: Awaited) -> str:
    """Return a key that identifies a wait, and stays the same while only the remaining time in its message changes."""
    return f"{waiting.code} {waiting.command or waiting.said.fields.get('node', '')}"
