"""Arbitration within one node's manager: facts in, rights' standing out, and what follows from a right that is gone.

Decided here: what arbitration is told of the replicated state; how long an absent node's right lasts at most (`lapses`);
that a node whose right to keep has ended, and that has not stopped what it runs by its longest stop, goes down; that one
objected to by an arbiter with the option `reboot` goes down at once. Where neither an arbiter nor a watchdog is
configured nothing of this happens: others fence such a node.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.arbitration import lost_node_waits as waits
from quorate.core.arbitration.machine import Arbitration, ArbitrationFacts, LostNode
from quorate.core.effects import Output
from quorate.core.executor import Executor
from quorate.core.fencing.last_owners import LastOwners
from quorate.core.fencing.race import weight
from quorate.core.fencing.watchdog_fencing import may_be_armed
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.core.quorum.conditions import Presence, all_stops_ms, blocks_takeover, is_bound, is_sound, longest_stop_ms
from quorate.core.quorum.last_man import change_of_voters, next_voters
from quorate.core.quorum.rights import Standing, present_votes
from quorate.core.replication.guard import CLIENT
from quorate.model import entries
from quorate.model.cib import option_name
from quorate.model.cib.handovers import ATTRIBUTE
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND

from .cluster import KnownCluster
from .effective_token import EffectiveToken
from .engine_restarts import EngineRestarts

# ---- last man standing -----------------------------------------------------------------------------------------------
# Last man standing: who votes follows who is here.
# Decided here: when the DC of a side with quorum puts the next step of the electorate into the log. What that step is says
# `core/quorum/last_man`.


VOTERS_TIMER = "arbitration-voters"
VOTERS_RETRY_NS = 500 * MILLISECOND


class LastManStanding:
    def __init__(self, cluster: KnownCluster) -> None:
        self._cluster = cluster
        self._away_since: dict[str, int] = {}

    def move(self, now: int) -> list[Output]:
        """Put the next step of the electorate into the log, once the former one is committed. Only the DC of a side with quorum does so."""
        cluster = self._cluster
        window_ms = cluster.configuration.last_man_standing_ms
        situation, replica = cluster.situation, cluster.replica
        if window_ms < 0 or replica is None or not situation.synced:
            return []
        present = (*situation.online, *situation.graced)
        names = tuple(cluster.electorate.votes)
        self._away_since = {name: self._away_since.get(name, now) for name in names if name not in present}
        rights = situation.rights
        if situation.dc != cluster.node or not (rights.quorate and rights.write) or rights.deliberating:
            return []
        if not replica.is_stable():
            return [fx.SetTimer(name=VOTERS_TIMER, at=now + VOTERS_RETRY_NS)]
        away = {name: now - since for name, since in self._away_since.items()}
        window = window_ms * MILLISECOND
        step = next_voters(cluster.electorate, cluster.state.cib, present, away, window)
        if step is None:
            later = [since + window for since in self._away_since.values() if since + window > now]
            return [fx.SetTimer(name=VOTERS_TIMER, at=min(later))] if later else []
        if step.former:
            why = "nodes have stayed away" if len(step.names) < len(step.former) else "nodes are back"
            fields = {"voters": " ".join(step.names), "why": why}
            told: list[Output] = [fx.Report(severity="notice", code="electorate-changes", fields=fields)]
        else:
            told = []
        entry = change_of_voters(step, node=cluster.node, incarnation=situation.incarnation, at=cluster.wall, client=CLIENT)
        return [*told, fx.Log(entry=entry), fx.SetTimer(name=VOTERS_TIMER, at=now + VOTERS_RETRY_NS)]


# ---- the inputs of the arbitration -----------------------------------------------------------------------------------


KEEP_TIMER = "arbitration-keep"
RETURN_TIMER = "arbitration-return"
_COUNTED = (Presence.ONLINE, Presence.GRACED)


class ArbitrationInputs(ManagerPart):
    """The manager's side of `core/arbitration`."""

    EVENTS = (
        ev.Applied, ev.EntryLost, ev.ArbiterAnswered, ev.SituationChanged, ev.HeartbeatRefused, group.LinkChanged, group.ViewChanged,
        group.EngineGone,
    )  # fmt: skip
    TIMERS = ("arbitration-",)

    def __init__(self, cluster: KnownCluster, executor: Executor, last_owners: LastOwners, effective_token: EffectiveToken) -> None:
        configuration = cluster.configuration
        self._cluster = cluster
        self._executor = executor
        self._last_owners = last_owners
        self._effective_token = effective_token
        self._last_man_standing = LastManStanding(cluster)
        self.keepless_since: int | None = None
        self.ring = (0, 0)  # the view's id without the comings and goings of managers
        self._stop_at = -1
        self._stop_ms = 0
        self.engine_restarts = EngineRestarts()
        self._awaited: set[str] = set()  # nodes of which it was told that they are expected back
        self.unmoved: set[tuple[str, str]] = set()  # (node, boot id): lost in maintenance mode, so nothing stops there
        self.arbitration = Arbitration(
            node=configuration.node,
            cluster=configuration.cluster,
            arbiters=configuration.arbiters,
            token_ms=configuration.token_ms,
            electorate=cluster.electorate,
            place=self._place,
            serves=self._serves,
            all_have=self._all_have,
            wall=self._wall,
        )

    def reconfigure(self, now: int) -> None:
        """Other settings were agreed."""
        configuration = self._cluster.configuration
        leaving, coming = configuration.leaving_arbiters, configuration.coming_arbiters
        self.arbitration.reconfigure(configuration.arbiters, self._cluster.electorate, now, leaving, coming)

    def _wall(self) -> int:
        return self._cluster.wall

    def _all_have(self, index: int) -> bool:
        replica = self._cluster.replica
        return replica is not None and replica.all_have(index)

    def _place(self) -> tuple[int, int]:
        replica = self._cluster.replica
        return (0, 0) if replica is None else (replica.epoch, self._cluster.state.position.lineage)

    def _serves(self) -> bool:
        """Whether this is the node that serves, by the weight that also decides a race; with nothing served, the DC."""
        cluster = self._cluster
        state, node = cluster.state, cluster.node
        weights = {name: weight(state, (name,), with_won=True) for name in cluster.electorate.votes}
        first = max(weights, key=lambda name: weights[name])
        return first == node if any(weights[first][:-1]) else self.arbitration.facts.is_dc

    @property
    def version(self) -> int:
        return self.arbitration.version + self.engine_restarts.version

    @property
    def is_bound(self) -> bool:
        """Whether this node ends itself when it has not stopped in time: others may count on it."""
        configuration = self._cluster.configuration
        return is_bound(configuration.watchdog_ms, configuration.arbiters)

    # ---- inputs -----------------------------------------------------------------------------------------------------

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        now = moment.now
        match event:
            case ev.Applied() | ev.EntryLost():
                return self._of_the_log(event, now)
            case ev.ArbiterAnswered():
                return self.arbitration.answered(event.answer, now)
            case ev.SituationChanged():
                return self._situation_changed(event.before, event.after, now)
            case ev.HeartbeatRefused():
                return self._machine_lives(moment.name_of(event.peer), now)
            case group.LinkChanged() if event.cause in group.ENGINE_ENDED:
                return self._machine_lives(moment.name_of(event.peer), now)
            case group.ViewChanged():
                return self._view_changed(event.view, now)
            case group.EngineGone():
                return self.arbitration.view_changed(now)
            case ev.TimerFired():
                return self._timer(event.name, now)
        return ()

    def pass_time(self, now: int) -> None:
        self.arbitration.pass_time(now)

    def _view_changed(self, view: group.View, now: int) -> list[fx.Effect]:
        if (view.id.counter, view.id.coordinator) != self.ring:
            self.ring = (view.id.counter, view.id.coordinator)
            self._count_anew(view)
        return self.arbitration.view_changed(now)

    def _count_anew(self, view: group.View) -> None:
        """A loss is counted from when nobody here saw the node any more. Who joins may have been with it until now, and it may have
        had its rights, unless those who came along with this node left no quorum to anybody else."""
        name_of = self._cluster.configuration.name_of
        here, together = ({name_of(i) for i in ids} for ids in (view.nodes, view.transitional))
        is_news = here != together and not self._cluster.electorate.shuts_out(tuple(sorted(together)))
        lost_at = self.arbitration.lost_at
        self.arbitration.lost_at = {} if is_news else {boot: at for boot, at in lost_at.items() if boot[0] not in here}

    def _of_the_log(self, event: ev.Applied | ev.EntryLost, now: int) -> list[fx.Effect]:
        if isinstance(event.entry, entries.AttributeUpdate):
            if isinstance(event, ev.Applied) and event.entry.name == ATTRIBUTE and event.entry.value is not None:
                self.engine_restarts.expect(event.entry.node, now)
            return []
        if not isinstance(event.entry, entries.ArbiterGrant):
            return []
        if isinstance(event, ev.Applied):
            return self.arbitration.applied(event.entry, now, mine=event.mine, index=event.view_index)
        return self.arbitration.lost(event.entry, now)

    def _timer(self, name: str, now: int) -> list[Output]:
        if name == KEEP_TIMER:
            return self._keep_ends(now)
        if name == VOTERS_TIMER:
            return self._last_man_standing.move(now)
        if name == RETURN_TIMER:
            return self._look_for_returning(now)
        return list(self.arbitration.timer(now))

    def leave(self, now: int) -> list[fx.Effect]:
        return self.arbitration.leave(now)

    def _machine_lives(self, name: str, now: int) -> list[Output]:
        """A sign that a peer's machine is alive without its engine."""
        self.engine_restarts.sign(name, now)
        return self._look_for_returning(now)

    def _look_for_returning(self, now: int) -> list[Output]:
        cluster = self._cluster
        lost = (name for name, presence in cluster.state.presences.items() if presence is Presence.LOST)
        stops_ms = 0 if cluster.options.stonith_enabled else max((all_stops_ms(cluster.state.cib, name) for name in lost), default=0)
        patience_ms = waits.engine_grace_ms(cluster.configuration.grace_ms, stops_ms)
        until = self.engine_restarts.look(cluster.state.presences, patience_ms * MILLISECOND, now)
        self._awaited &= set(self.engine_restarts.names)
        known = self._awaited | cluster.state.being_fenced  # one that is being fenced boots, as a rule
        news = [name for name in self.engine_restarts.names if name not in known]
        self._awaited |= set(news)
        unfenced = {} if cluster.options.stonith_enabled else {"option": f"{option_name(cluster.state.cib, 'stonith-enabled')}=false"}
        told: list[Output] = [
            fx.Report(severity="warning", code="engine-awaited", fields={"node": name, "grace_ms": str(patience_ms), **unfenced})
            for name in news
        ]
        return told if until is None else [*told, fx.SetTimer(name=RETURN_TIMER, at=until)]

    def consider(self, now: int) -> list[Output]:
        cluster = self._cluster
        awaited = self._look_for_returning(now)
        replica, electorate = cluster.replica, cluster.electorate
        assert replica is not None
        presences = cluster.state.presences
        synced = replica.is_synced and replica.dc is not None and replica.view is not None
        counted = {name for name in electorate.names if presences.get(name) in _COUNTED}
        others = [name for name in electorate.names if name not in counted]
        parted = self._last_owners.parted
        others = [name for name in others if cluster.state.record(name).id in parted] or others  # who was away before is on neither side
        lost = (
            sorted(n for n in electorate.names if blocks_takeover(presences.get(n, Presence.UNSEEN))) if synced else []
        )
        facts = ArbitrationFacts(
            synced=synced,
            is_dc=synced and replica.dc == cluster.node,
            votes=present_votes(electorate, presences),
            largest=max((electorate.votes.get(name, 0) for name in sorted(counted)), default=0),
            complete=all(presences.get(name) is Presence.ONLINE for name in electorate.votes),
            members=tuple(sorted(counted)),
            lost=tuple(self._lost(name) for name in lost),
            leads=not lost
            or weight(cluster.state, sorted(counted), with_won=True) > weight(cluster.state, others, with_won=True),
            joining=tuple(sorted(replica.hellos.keys() - counted)),
        )
        owed = {each.boot for each in facts.lost}
        self.unmoved = (self.unmoved & owed if synced else self.unmoved) | (owed if self._is_maintained() else set())
        return [*awaited, *self.arbitration.consider(facts, now)]

    def _lost(self, name: str) -> LostNode:
        record = self._cluster.state.record(name)
        return LostNode(name=name, boot_id=record.boot_id, word=record.word, loss=record.losses)

    # ---- what the situation is told ----------------------------------------------------------------------------------

    def standing(self, now: int) -> Standing:
        return self.arbitration.standing(now)

    def postponed(self, now: int) -> tuple[str, ...]:
        """Lost nodes against which nothing is done yet."""
        return waits.postponed(self.arbitration.postponed(now), self.engine_restarts.names)

    def longest_stop_ms(self) -> int:
        at = self._cluster.state.cib.configuration_changes
        if at != self._stop_at:
            self._stop_at, self._stop_ms = at, longest_stop_ms(self._cluster.state.cib)
        return self._stop_ms

    def lapses(self, rights: ev.Rights, presences: Mapping[str, Presence]) -> tuple[tuple[str, int, int], ...]:
        """The times at which the rights of lost nodes lapse. For each lost node: how many milliseconds its right may outlast the last
        moment in which it could have had one, and the BOOTTIME ns at which that is over. It is empty where the other side may keep without
        votes, or where no node certainly ends itself."""
        cluster, arbitration = self._cluster, self.arbitration
        configuration = cluster.configuration
        sound = is_sound(
            bound=self.is_bound,
            policy=rights.policy,
            shares_quorum=cluster.electorate.shares_quorum,
            watchdog_ms=configuration.watchdog_ms,
            fencing=cluster.options.stonith_enabled,
        )
        if not (sound and rights.quorate and rights.fence):
            return ()
        wait = waits.lapse_wait_ms(
            token_ms=self._effective_token.token_ms,
            moment_ms=arbitration.moment_ms,
            stop_ms=self.longest_stop_ms(),
            stall_ms=configuration.stall_ms,
            watchdog_ms=configuration.watchdog_ms,
            drift_ppm=arbitration.drift_ppm,
        )
        found = []
        for lost in arbitration.facts.lost:
            since = arbitration.lost_at.get(lost.boot)
            if lost.boot in self.unmoved or not may_be_armed(cluster.state.cib, lost.name):
                continue
            if since is not None and blocks_takeover(presences.get(lost.name, Presence.UNSEEN)):
                found.append((lost.name, wait, waits.lapse_until(since, arbitration.granted_at, wait)))
        return tuple(found)

    def _is_maintained(self) -> bool:
        return self._cluster.options.maintenance_mode

    # ---- a right that is gone ----------------------------------------------------------------------------------------

    def _situation_changed(self, before: ev.Situation, situation: ev.Situation, now: int) -> list[Output]:
        rights = situation.rights
        self.arbitration.noted(quorate=situation.synced and rights.quorate)
        out = self._last_man_standing.move(now)
        if not self.is_bound or rights.keep or self._is_demoted(situation, now):  # an arbiter may just have been removed
            had, self.keepless_since = self.keepless_since, None
            return [*out, fx.CancelTimer(name=KEEP_TIMER)] if had is not None else out
        lost_now = before.synced and situation.synced and self.keepless_since is None
        objection = self.arbitration.ends_itself(self.standing(now)) if lost_now else ""
        if objection:
            return [fx.StopNode(how="reboot", cause=f"an arbiter objects to this node ({objection})")]
        if lost_now and rights.policy not in ("stop", "suicide"):
            out += self._executor.stop_all(now)  # an objection: the scheduler, by this policy, would not
        if self.keepless_since is None:
            self.keepless_since = now
            patience_ms = self.longest_stop_ms() + (0 if situation.synced else self.arbitration.moment_ms)
            out.append(fx.SetTimer(name=KEEP_TIMER, at=now + patience_ms * MILLISECOND))
        return out

    def _is_demoted(self, situation: ev.Situation, now: int) -> bool:
        """Whether the policy `demote` holds. Without quorum it lets stay what is not promoted, and the scheduler sees to the rest; an
        objection takes that, too."""
        objected = self.arbitration.facts.lost and self.standing(now).objections
        return situation.synced and situation.rights.policy == "demote" and not objected

    def recall(self, keepless_since: int | None, now: int) -> list[Output]:
        """What the former manager of this boot counted goes on: the others wait one longest stop, and no second one."""
        if keepless_since is None or not self.is_bound:
            return []
        self.keepless_since = keepless_since
        patience_ms = self.longest_stop_ms() + self.arbitration.moment_ms
        return [fx.SetTimer(name=KEEP_TIMER, at=max(now, keepless_since + patience_ms * MILLISECOND))]

    def _keep_ends(self, now: int) -> list[Output]:
        """The right to keep has been gone for as long as the longest stop may take."""
        if self.keepless_since is None or not self.is_bound:
            return []
        running = self._executor.services()
        if not running or self._is_maintained():
            return []
        names = " ".join(running)
        cause = f"the right to keep has been gone for the longest stop, and {names} still runs"
        return [
            fx.Report(severity="critical", code="keep-lapsed", fields={"resources": names}),
            fx.StopNode(how="reboot", cause=cause),
        ]
