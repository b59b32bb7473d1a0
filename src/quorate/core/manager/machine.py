"""The manager: one node's machines, wired.

Decided here: the way of every event to the machine that owns it, and of every effect to another machine or to the driver; when the
node's situation has changed; what a node does that sees nobody for long. Everything else is decided by the machines, and by the parts
beside this file.

Shape of the work: `handle` runs one outer event through, then drains an inner queue of what the log and the machines produced, in order,
until nothing is left. Effects for the driver keep their order.
"""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.alerts import Alerts
from quorate.core.alerts.machine import TIMERS as ALERT_TIMERS
from quorate.core.arbitration.lapse import stop_ms
from quorate.core.attributes.machine import TIMER as ATTRIBUTE_TIMER
from quorate.core.attributes.machine import Attributes
from quorate.core.controller import Controller
from quorate.core.executor import Executor
from quorate.core.fencing import Fencer
from quorate.core.quorum.rights import Electorate
from quorate.core.remotes import Absent, Hosts
from quorate.core.remotes.absent import TIMER as ABSENT_TIMER
from quorate.core.remotes.hosts import TIMER as REMOTE_TIMERS
from quorate.core.remotes.rights import counts
from quorate.core.replication.machine import Replication
from quorate.core.replication.replica import Identity
from quorate.core.replication.state import ReplicatedState
from quorate.core.slowness import only_tells
from quorate.model.cib import bundles, reading_at
from quorate.model.cib.remotes import is_connection
from quorate.model.engine import group
from quorate.model.ids import SECOND
from quorate.model.messages import entries, remote
from quorate.model.settings.agreed import Agreed
from quorate.model.zones import LocalTime

from .clients import Requests
from .clients.status_page import StatusPage
from .cluster import Cluster, InvariantError, before_any_view
from .configuration import ManagerConfiguration
from .departure import DEPARTURE_TIMER, Departure
from .first_cib import first_cib
from .judging import TIMERS as JUDGE_TIMERS
from .judging import Judge
from .losses import Losses
from .members import Members
from .memory import FACTS_TIMER, Memory, restore
from .outputs import Outputs
from .patience import Patience
from .returning import REFUSED
from .safety import Safety
from .settings import TIMER as SETTINGS_TIMER
from .settings import AgreedSettings
from .signs import Signs
from .situation import situation_now
from .standstill import TIMER as STANDSTILL_TIMER
from .standstill import Standstill
from .updating import TIMER as UPDATE_TIMER
from .updating import Updating
from .wire import Wire

INNER_MAX = 100_000  # events drained for one outer event; more is a loop of our own making
NO_VIEW_STOP_NS = 5 * SECOND  # without a view for so long, this node stops what it runs
NO_VIEW_TIMER = "node-no-view"
TURN_TIMER = "node-options"


def until_the_end(effects: list[fx.Effect]) -> list[fx.Effect]:
    """Nothing is begun by a manager that ends: what stands after its `StopNode` is dropped, but for what it has to say."""
    for i, effect in enumerate(effects):
        if isinstance(effect, fx.StopNode):
            return effects[: i + 1] + [rest for rest in effects[i + 1 :] if isinstance(rest, fx.Report)]
    return effects


class Manager:
    """`handle(event, now) -> effects`. One for each node and manager's run."""

    def __init__(self, configuration: ManagerConfiguration) -> None:
        node, token_ms = configuration.node, configuration.token_ms
        self._cluster = cluster = Cluster(configuration, ReplicatedState(cib=first_cib(configuration)))
        self._out = out = Outputs()
        self._wire = Wire()
        self.patience = Patience(token_ms)
        self.attributes = Attributes()
        self.executor = Executor(node, self._stop_ms, self._outdated, self._only_tells)
        self.hosts = Hosts(node, self._epoch, self.executor.new_call)
        self.absent = Absent(node, self.hosts)
        self.fencer = Fencer(node, token_ms=token_ms)
        self.controller = Controller(node, grace_ms=configuration.grace_ms, token_ms=token_ms, fencer=self.fencer)
        self.alerts = Alerts(node, _names(configuration))
        self.judge = Judge(cluster, self.executor, self.fencer.serving, self.patience)
        arbitration, returning = self.judge.arbitration, self.judge.returning
        signs = Signs(cluster, arbitration)
        self.settings = AgreedSettings(cluster, arbitration, returning, self.executor, signs)
        self.standstill = Standstill(cluster, arbitration, returning, self.fencer, signs)
        self._safety = Safety(cluster)
        self._members = Members(cluster)
        self.updating = Updating(cluster, self.controller)
        self._losses = Losses(cluster, arbitration)
        self._memory = Memory(
            cluster, out, executor=self.executor, judge=self.judge, losses=self._losses, patience=self.patience,
            self_fence=self.fencer.self_fence,
        )  # fmt: skip
        self._departure = Departure(
            cluster, out, attributes=self.attributes, executor=self.executor, judge=self.judge, memory=self._memory
        )
        page = StatusPage(
            cluster, arbitration=arbitration, controller=self.controller, executor=self.executor, losses=self._losses,
            safety=self._safety, settings=self.settings, signs=signs, standstill=self.standstill, updating=self.updating, wire=self._wire,
        )  # fmt: skip
        self._requests = Requests(
            cluster, page, alerts=self.alerts, arbitration=arbitration, attributes=self.attributes, controller=self.controller,
            fencer=self.fencer, settings=self.settings, signs=signs, standstill=self.standstill, updating=self.updating, wire=self._wire,
        )  # fmt: skip
        self._told_quorate = False
        self._situation_seen: tuple[object, ...] = ()
        self._viewless_since: int | None = None
        self._no_view_at: int | None = None  # for which its timer is set
        self._turn_at: int | None = None  # wall second of the next date that matters for the cluster's options

    # ---- what others ask --------------------------------------------------------------------------------------------

    @property
    def configuration(self) -> ManagerConfiguration:
        return self._cluster.configuration

    @property
    def state(self) -> ReplicatedState:
        return self._cluster.state

    @property
    def situation(self) -> ev.Situation:
        return self._cluster.situation

    @property
    def electorate(self) -> Electorate:
        return self._cluster.electorate

    @property
    def replication(self) -> Replication | None:
        """This node's part in the log, or None until the manager has started."""
        return self._cluster.replica

    @property
    def leaving(self) -> bool:
        """Whether this manager was asked to stop."""
        return self._departure.is_wanted

    # ---- the one entry ----------------------------------------------------------------------------------------------

    def handle(self, event: ev.Outer, now: int) -> list[fx.Effect]:
        self.judge.pass_time(now)
        if self.patience.pass_time(now, is_somebody_lost=bool(self.judge.arbitration.facts.lost)):
            self._count_by_the_token()
        self._route(event, now)
        self._drain(now)
        self._memory.note_activities(now)
        self._note_serving()
        self._await_turn(now)
        self._await_view()
        effects = self._out.take()
        return until_the_end([*self._told_to_people(effects, now), *effects])

    def _told_to_people(self, effects: list[fx.Effect], now: int) -> list[fx.Effect]:
        """Alerts that follow from reports: kept before anything that the reports stand beside."""
        cluster = self._cluster
        reports = [effect for effect in effects if isinstance(effect, fx.Report)]
        told = [self.alerts.report(report, cluster.situation, now, cluster.wall, cluster.state) for report in reports]
        return [effect for each in told for effect in each]

    def _route(self, event: ev.Outer, now: int) -> None:
        cluster, pass_on = self._cluster, self._out.pass_on
        match event:
            case ev.WallClock():
                cluster.wall, cluster.local = event.wall, LocalTime(event.wall, event.zone)
                for machine in (self.executor, self.hosts, self.fencer, self.controller):
                    self._give(machine, event, now)
            case ev.Started():
                self._start(event, now)
            case ev.FromEngine():
                self._from_engine(event.event, now)
            case ev.TimerFired():
                self._timer(event.name, now)
            case ev.Saved():
                pass_on(cluster.log.handle_saved(event))
            case ev.AgentExited():
                self._give(self.fencer if event.key.startswith("fence:") else self.executor, event, now)
            case ev.ServiceNews() | ev.AgentSlow():
                self._give(self.executor, event, now)
            case ev.AlertExited():
                pass_on(self.alerts.handle(event, now, cluster.wall, cluster.state))
            case ev.MetadataLoaded():
                pass_on(self._requests.metadata_loaded(event))
                self._give(self.executor, event, now)
                self._give(self.fencer, event, now)
            case ev.Scheduled():
                self._give(self.controller, event, now)
            case ev.Asked():
                pass_on(self._requests.asked(event, now))
            case ev.ClientGone():
                self._requests.client_gone(event.client)
            case ev.ArbiterAnswered():
                pass_on(self.judge.answered(event, now))
            case ev.FileRead():
                pass_on(self.settings.read(event.file))
            case ev.StopAsked():
                self._departure.asked(event, now)
            case ev.RemoteHeard(message=remote.Outcome(entry=result)) if not counts(
                cluster.state.cib, cluster.state.pending, event.node, result
            ):
                pass
            case ev.RemoteHeard() | ev.RemoteLost():
                self._give(self.hosts, event, now)
                self._give(self.absent, event, now)

    # ---- start ------------------------------------------------------------------------------------------------------

    def _start(self, event: ev.Started, now: int) -> None:
        cluster, stored = self._cluster, event.stored
        cluster.wall, cluster.local = event.wall, LocalTime(event.wall, event.zone)
        cluster.boot_id = event.boot_id
        restore(cluster.state, stored, self._out)
        cluster.replica = self._replica(event)
        self.settings.start()
        cluster.replica.recall(dirty=stored.dirty, forked=stored.forked)
        self._memory.recall(event, now)
        self._reconfigure(now)
        cluster.situation = before_any_view(cluster.node, incarnation=event.incarnation)
        for machine in (self.executor, self.hosts, self.controller, self.fencer):
            self._give(machine, event, now)
        self._out.pass_on(self.hosts.recall(self.executor.activities(), now))
        self._out.pass_on(self.alerts.start(event, now, cluster.state))
        self._out.do(fx.ToEngine(request=group.Join(incarnation=event.incarnation)))
        self._viewless_since = now

    def _replica(self, event: ev.Started) -> Replication:
        configuration = self._cluster.configuration
        identity = Identity(
            node=configuration.node,
            node_id=configuration.node_id,
            boot_id=event.boot_id,
            incarnation=event.incarnation,
            feature_set=configuration.feature_set,
            settings_digest=configuration.settings_digest,
            nodes=_names(configuration),
        )
        replica = Replication(identity, configuration.electorate, self._cluster.state, event.stored.promised, self._running)
        replica.file = configuration.file
        replica.serves = self._serves
        replica.active = self._active
        replica.agrees = configuration.file is not None
        replica.proposal = self._proposal
        return replica

    # Methods, not closures: a checkpoint (`core/recording`) names them.

    def _stop_ms(self, resource: str) -> int:
        return stop_ms(self._cluster.state.cib, resource)

    def _only_tells(self, resource: str) -> bool:
        return only_tells(self._cluster.state.cib, resource)

    def _outdated(self) -> tuple[str, ...]:
        return self._cluster.log.older_than(entries.REMOTE_NODES)

    def _epoch(self) -> int:
        return self._cluster.log.epoch

    def _serves(self) -> bool:
        return bool(self.executor.services())

    def _active(self) -> tuple[str, ...]:
        return tuple(each.resource for each in self.executor.activities() if each.node == self._cluster.node)

    def _proposal(self) -> Agreed | None:
        return self.settings.proposal

    def _running(self) -> tuple[str, ...]:
        """Transition keys and fencing requests that this node has taken on and not answered in the log."""
        return tuple(sorted((*self.executor.running(), *self.hosts.running(), *(f"fence:{key}" for key in self.fencer.running()))))

    # ---- engine -----------------------------------------------------------------------------------------------------

    def _from_engine(self, event: group.EngineEvent, now: int) -> None:
        name_of, pass_on, report = self._cluster.configuration.name_of, self._out.pass_on, self._out.report
        match event:
            case group.LinkChanged(peer=peer, link=link, up=is_up, cause=cause):
                self._wire.note(event)
                if cause in group.ENGINE_ENDED:
                    pass_on(self.judge.machine_lives(name_of(peer), now))
                pass_on(self.fencer.link_changed(name_of(peer), event, now, self._cluster.state))
                report("info" if is_up else "warning", "link-up" if is_up else "link-down", peer=name_of(peer), link=link, cause=cause)
            case group.Diagnosis(code=code, peer=refusing) if code == REFUSED and refusing is not None:
                pass_on(self.judge.machine_lives(name_of(refusing), now))
            case group.Diagnosis():
                pass_on(self.fencer.diagnosed(event, now, self._cluster.state))
                suspect = "" if event.peer is None else name_of(event.peer)
                report("warning", "wire-" + event.code, peer=suspect, link=event.link or "", **event.fields)
            case group.EngineStatus() | group.KeyState():
                self._wire.note(event)
            case group.SettingsHeard():
                pass_on(self.settings.heard(event.agreed))
            case group.Reconfigured():
                pass_on(self.settings.reconfigured(event))
            case group.ViewChanged():
                self._view_changed(event.view, now)
                self._to_the_log(event, now)
            case group.EngineGone():
                self._engine_gone(now)
                self._to_the_log(event, now)
            case _:
                self._to_the_log(event, now)

    def _view_changed(self, view: group.View, now: int) -> None:
        cluster, serving = self._cluster, self.fencer.serving
        self._viewless_since = None
        serving.leave_view(cluster.log.all_have)
        serving.enter_view(view.members)
        self._out.pass_on(self.judge.view_changed(view, now))
        self.settings.view_changed(view, now)
        self._tell_view(view)
        self._out.pass_on(self.alerts.view(view, now, cluster.wall, cluster.state))

    def _tell_view(self, view: group.View) -> None:
        before, name = self._cluster.log.view, self._cluster.configuration.name_of
        gone = sorted(set(before.members) - set(view.members)) if before is not None else []
        self._out.report(
            "warning" if gone else "notice",
            "view-changed",
            view=str(view.id),
            nodes=" ".join(name(i) for i in view.nodes),
            members=" ".join(name(i) for i in view.members),
            lost=" ".join(name(i) for i in gone),
        )

    def _engine_gone(self, now: int) -> None:
        self._wire.keys = None
        self.fencer.serving.leave_view(self._cluster.log.all_have)
        self.settings.engine_left()
        self._out.pass_on(self.judge.view_changed(None, now))
        if self._viewless_since is None:  # an engine that ends again and again gives no new time: the others do not wait longer either
            self._viewless_since = now

    def _to_the_log(self, event: group.EngineEvent, now: int) -> None:
        """What it makes of it; a node whose state turns out to be another cluster's stops what it runs, and comes back empty."""
        replica = self._cluster.log
        was_outcast = replica.is_outcast
        self._out.pass_on(replica.handle_engine(event, now))
        if not replica.is_outcast or was_outcast:
            return
        self._memory.keep()
        incarnation = self._cluster.situation.incarnation
        again = (fx.ToEngine(request=group.Leave()), fx.ToEngine(request=group.Join(incarnation=incarnation)))
        then = again if self.executor.services() else ()
        self._out.pass_on(self.executor.stop_all(now, then=then, spared=self._departure.spared()))

    # ---- timers -----------------------------------------------------------------------------------------------------

    def _timer(self, name: str, now: int) -> None:
        cluster, pass_on = self._cluster, self._out.pass_on
        if name.startswith("replication-"):
            pass_on(cluster.log.handle_timer(name, now))
        elif name.startswith(ATTRIBUTE_TIMER):
            pass_on(self.attributes.timer(name))
        elif name.startswith("request-"):
            pass_on(self._requests.timer(now))
        elif name.startswith(ALERT_TIMERS):
            pass_on(self.alerts.handle(ev.TimerFired(name=name), now, cluster.wall, cluster.state))
        elif name.startswith(JUDGE_TIMERS):
            pass_on(self.judge.timer(name, now))
        elif name.startswith(SETTINGS_TIMER):
            pass_on(self.settings.timer(now))
        elif name == TURN_TIMER:
            self._turn_at = None  # the wall's clock may not be there yet: then it is set anew
        elif name == NO_VIEW_TIMER:
            self._stop_without_a_view(now)
        elif name == DEPARTURE_TIMER:
            self._departure.timer()
        elif name == STANDSTILL_TIMER:
            pass_on(self.standstill.timer(now))
        elif name == UPDATE_TIMER:
            self.updating.timer()
        elif name == FACTS_TIMER:
            self._memory.timer()
        elif name.startswith("executor-"):
            self._give(self.executor, ev.TimerFired(name=name), now)
        elif name == ABSENT_TIMER:
            self._give(self.absent, ev.TimerFired(name=name), now)
        elif name.startswith(REMOTE_TIMERS):
            self._give(self.hosts, ev.TimerFired(name=name), now)
        else:
            self._give(self.fencer if name.startswith("fencing-") else self.controller, ev.TimerFired(name=name), now)

    def _await_view(self) -> None:
        """While all change their engine a node may be without a view for longer, and the others know."""
        since = self._viewless_since
        at = None if since is None else max(since + NO_VIEW_STOP_NS, self.settings.away_until)
        if at != self._no_view_at:
            self._no_view_at = at
            self._out.do(fx.CancelTimer(name=NO_VIEW_TIMER) if at is None else fx.SetTimer(name=NO_VIEW_TIMER, at=at))

    def _stop_without_a_view(self, now: int) -> None:
        replica, policy = self._cluster.log, self._cluster.options.policy
        if not replica.is_synced and replica.view is None and policy not in ("ignore", "freeze"):
            after_ns = NO_VIEW_STOP_NS if self._viewless_since is None else now - self._viewless_since
            self._out.report("critical", "no-view", after_s=str(after_ns // SECOND))
            self._out.pass_on(self.executor.stop_all(now, spared=self._departure.spared()))

    def _await_turn(self, now: int) -> None:
        """A date under which options stand comes also when nothing else happens: then all is looked at again."""
        turn = reading_at(self._cluster.state.cib, self._cluster.local).next_change
        if turn != self._turn_at:
            self._turn_at = turn
            if turn is not None:
                self._out.do(fx.SetTimer(name=TURN_TIMER, at=now + max(1, turn - self._cluster.wall) * SECOND))

    # ---- the inner queue --------------------------------------------------------------------------------------------

    def _give(self, machine: Absent | Controller | Executor | Fencer | Hosts, event: ev.Outer | ev.Inner, now: int) -> None:
        if isinstance(machine, Hosts):
            self._out.pass_on(machine.handle(event, now))
        elif isinstance(machine, Absent):
            self._out.pass_on(machine.handle(event, now, self._cluster.state.cib))
        elif isinstance(event, ev.FileRead | ev.RemoteHeard | ev.RemoteLost):
            return  # for others
        elif isinstance(machine, Executor):
            self._out.pass_on(machine.handle(event, now))
        else:
            self._out.pass_on(machine.handle(event, now, self._cluster.state))

    def _drain(self, now: int) -> None:
        cluster, out = self._cluster, self._out
        for _ in range(INNER_MAX):
            if not out.inner:
                if not self._situation_changed(now):
                    return
                continue
            output = out.inner.popleft()
            match output:
                case fx.Log(entry=entry):
                    if self._departure.takes_over(entry, now):
                        continue
                    if isinstance(entry, entries.ActionResult):
                        out.do(*self.alerts.result(entry, now, cluster.wall, cluster.state))
                    out.pass_on(cluster.log.submit(entry))
                case ev.Applied() | ev.EntryLost():
                    self._of_the_log(output, now)
                case ev.Committed():
                    out.pass_on(self._requests.inner(output, now))
                    self.updating.committed(output.entry)
                    if self._departure.committed(output.entry, now):
                        return
                    self._tell_all(output, now)
                case ev.Situation():
                    had = self.fencer.self_fence.quorum
                    self._tell_all(output, now)
                    if self.fencer.self_fence.quorum != had:
                        self._memory.keep()
                case fx.RunAgent() if is_connection(output):
                    out.pass_on(self.hosts.run(output, now))
                case fx.RunScheduler() if bundles.has_nodes(output.cib) and (old := self._cluster.log.older_than(entries.BUNDLES)):
                    out.do(fx.RunScheduler(key=output.key, cib=bundles.resting(output.cib, old)))
                case fx.KillAgent() if (killed := self.hosts.kill(output.key)) is not None:
                    out.pass_on(killed)
                case ev.AgentExited():  # of a connection
                    self._give(self.executor, output, now)
                case _:
                    out.do(output)
        raise InvariantError("the machines of this node keep each other busy without end")

    def _of_the_log(self, event: ev.Applied | ev.EntryLost, now: int) -> None:
        self._out.pass_on(self._requests.inner(event, now))
        self._out.pass_on(self.judge.inner(event, now))
        if isinstance(event, ev.EntryLost):
            self.settings.lost(event.entry)
        else:
            self.fencer.serving.applied(event.entry)
            self.updating.applied(event.entry)
            if isinstance(event.entry, entries.Noted):
                self.settings.noted(event.entry)
        self._departure.inner(event, now)
        self._tell_all(event, now)
        if isinstance(event, ev.Applied):
            self._losses.applied(event, now)
        if isinstance(event.entry, entries.TakeoverWord):
            self._memory.keep()  # no situation changes by a "no"

    def _tell_all(self, event: ev.Inner, now: int) -> None:
        for machine in (self.executor, self.hosts, self.absent, self.fencer, self.controller):
            self._give(machine, event, now)
        self._out.pass_on(self.alerts.handle(event, now, self._cluster.wall, self._cluster.state))

    def _note_serving(self) -> None:
        """Where two sides may both fence."""
        cluster, replica = self._cluster, self._cluster.replica
        if replica is not None and replica.is_synced and (cluster.electorate.shares_quorum or cluster.options.policy == "ignore"):
            self.fencer.serving.note(replica.index, cluster.state, with_won=not replica.older_than(entries.WON_KEYS))

    # ---- the situation ----------------------------------------------------------------------------------------------

    def _situation_changed(self, now: int) -> bool:
        """Queue the new situation if it is one; also what hangs on it."""
        cluster, pass_on = self._cluster, self._out.pass_on
        if cluster.replica is None:
            return False
        before = situation = cluster.situation
        if self.settings.follow():
            self._reconfigure(now)
        seeks_engine, awaits_engine = self.settings.seeks_engine, self.settings.awaits_engine
        if (cluster.replica.changes, cluster.options, self.judge.version, awaits_engine) != self._situation_seen:
            pass_on(self.judge.consider(now))
            self._situation_seen = (cluster.replica.changes, cluster.options, self.judge.version, awaits_engine)
            situation = situation_now(cluster, self.judge, now, seeks_engine=seeks_engine, awaits_engine=awaits_engine)
        if situation == before:
            away_until = self.settings.away_until
            pass_on([*self._safety.settle(), *self._members.settle(), *self.settings.settle(now), *self.updating.settle(now)])
            if self.settings.away_until != away_until:
                self._memory.keep()  # a manager that is started again in between must not take the others for lost
            pass_on(self._requests.settle(now))
            return bool(self._out.inner) or self.settings.awaits_engine != awaits_engine
        cluster.situation = situation
        self._losses.follow(now)
        if situation.synced and not before.synced:
            self._memory.resume()
        self._note_in_cib(situation)
        self._tell_situation(before, situation)
        keepless_since = self.judge.keepless_since
        pass_on([situation, *self.judge.situation_changed(before, situation, now), *self.standstill.settle(now)])
        if situation.synced or self.judge.keepless_since != keepless_since:
            self._memory.keep()
        return True

    def _note_in_cib(self, situation: ev.Situation) -> None:
        """Write the quorum and the DC into the CIB, where Pacemaker's tools look for them."""
        root = self._cluster.state.cib.root
        is_kept = situation.rights.deliberating and not situation.rights.is_disputed
        root.set("have-quorum", "1" if situation.rights.quorate or is_kept else "0")
        if situation.dc is not None:
            root.set("dc-uuid", str(self._cluster.state.record(situation.dc).id))
        elif "dc-uuid" in root.attrib:
            del root.attrib["dc-uuid"]

    def _tell_situation(self, before: ev.Situation, situation: ev.Situation) -> None:
        if situation.dc != before.dc and situation.dc is not None:
            self._out.report("notice", "dc", node=situation.dc)
        is_decided = situation.synced and not situation.rights.deliberating
        if is_decided and situation.rights.quorate != self._told_quorate:
            self._told_quorate = situation.rights.quorate
            self._out.report(
                "notice" if situation.rights.quorate else "warning",
                "quorum-gained" if situation.rights.quorate else "quorum-lost",
                why=" ".join(f"{right}:{reason}" for right, reason in situation.rights.why),
            )

    def _reconfigure(self, now: int) -> None:
        """The cluster's settings are others than before: what was made from them is made anew."""
        configuration = self._cluster.configuration
        self.judge.reconfigure(now)
        self.patience.agreed(configuration.token_ms, now)
        self._count_by_the_token()
        self.alerts.know(_names(configuration))

    def _count_by_the_token(self) -> None:
        token_ms = self.fencer.token_ms = self.controller.token_ms = self.patience.token_ms
        self.judge.arbitration.count_by(token_ms)
        self._situation_seen = ()


def _names(configuration: ManagerConfiguration) -> tuple[tuple[str, int], ...]:
    """The names of the configured nodes, with the id of each."""
    return tuple((name, node_id) for name, node_id, _ in configuration.nodes)
