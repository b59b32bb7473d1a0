"""The manager, a node's main cluster process. This module connects the state machines ("parts") that it consists of.

The manager does no I/O. A driver (the daemon or the simulator) calls `Manager.handle` with each event and executes the
effects that it returns. `handle` routes the event to the parts. The outputs of the parts and of the replicated log go
into an inner queue, which `handle` then drains in order until it is empty. The effects for the driver keep their order.

This module decides where each output goes, and when the node's situation has changed. `router` decides which parts
receive an event. The parts decide everything else.

Terms:
- situation: the members, the DC, and the partition's permissions (`rights`).
- engine: the membership and messaging process, either quorate's own or Corosync.
- replica: this node's copy of the replicated log.
- arbiter: a third party that helps to decide quorum.
- promise: a node's guarantee to self-fence within a known time after it is cut off. The *feeder*, the process that
  feeds the watchdog, enforces it.
- report: a message for the node's system log.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import cast

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.alerts import Alerts
from quorate.core.attributes import AttributeDampener
from quorate.core.controller import Controller
from quorate.core.executor import Executor
from quorate.core.executor.results import ActionOutcome, outcome_for_older_dc
from quorate.core.fencing.machine import Fencer
from quorate.core.lost_nodes.engine_restarts import HEARTBEAT_REFUSED_CODE
from quorate.core.manager.initial_cib import initial_cib
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.promises.table import PromiseTable
from quorate.core.quorum.denials import format_denial_reason
from quorate.core.quorum.rights import Electorate
from quorate.core.quorum.stop_timeouts import stop_timeout_ms
from quorate.core.remotes import OfflineRemotePoller, RemoteConnections
from quorate.core.remotes.rights import is_result_acceptable
from quorate.core.replication.machine import ReplicationMachine
from quorate.core.replication.replica import ReplicaIdentity
from quorate.core.replication.state import ReplicatedState
from quorate.core.slowness import is_report_only
from quorate.model import entries
from quorate.model.arbiters import ArbiterAnswer
from quorate.model.cib.recovery import RecoveryKind, predict_recovery
from quorate.model.cib.remotes import is_connection
from quorate.model.cib.stop_timeouts import stop_timeout_on
from quorate.model.dates.zones import LocalTime
from quorate.model.engine import group
from quorate.model.fencing.advice import ways_to_fence
from quorate.model.fencing.configuration import read_devices
from quorate.model.messages import remote
from quorate.model.rule_versions import SAFE_DEFAULTS_RULES
from quorate.model.settings.agreed import AgreedSettings

from .arbitration_inputs import ArbitrationInputs
from .clients import ClientRequestHandler
from .clients.status_page import StatusReplyBuilder
from .clients.ticket_commands import TicketCommands
from .cluster import ClusterKnowledge, InvariantError, initial_situation
from .configuration import ManagerConfiguration
from .cut_off import find_dead_ports, withdraw_confirmation
from .degraded_nodes import DegradedNodeReporter
from .departure import NodeDeparture
from .effective_token import EffectiveTokenTimeout
from .feeder_terms import FeederLink, is_promise_covered_start
from .first_cib_merge import FirstCibMerge
from .fork_adoption import ForkAdoption
from .healing import Healer
from .health_checks import HealthChecks
from .identity import IdentityUpkeep
from .incidents import IncidentKeeper
from .leave_consent import has_quorum_without
from .link_facts import EngineLinkReports
from .log_input import LogInput
from .losses import NodeLossHistory
from .no_view import NoViewTimeout
from .node_elements import NodeElementUpkeep
from .node_loads import NodeLoadRecorder
from .option_dates import OptionChangeTimer
from .outputs import OutputCollector
from .own_promise import OwnPromise
from .promise_records import PromiseRecords
from .removal import REMOVAL_CAUSE, NodeRemoval
from .restart_facts import RestartFacts
from .router import receivers
from .routine import is_routine_step
from .safety import SplitBrainGuard
from .server_pins import screen_answer
from .settings import SettingsTracker
from .signs_of_life import SignsOfLife
from .silences import SilenceTracker
from .situation import current_situation
from .startup import adopt_unsaved_state, restore_configuration, restore_parts
from .updating import RollingUpdateCoordinator
from .votequorum_wait import VotequorumWait
from .waiting_for import WaitReporter
from .watchdog_waits import WatchdogWaits

INNER_STEPS_MAX = 100_000  # the most steps for one event of the driver; more means an internal loop
_DRAINED, _ANSWERS_DUE, _HANDLED = ev.QueueDrained(), ev.AnswersDue(), ev.DriverEventHandled()


def truncate_at_stop_node(effects: list[fx.Effect]) -> list[fx.Effect]:
    """Drop the effects that follow a `StopNode`, except reports. A manager that exits must not begin anything."""
    for i, effect in enumerate(effects):
        if isinstance(effect, fx.StopNode):
            return effects[: i + 1] + [
                later_effect for later_effect in effects[i + 1 :] if isinstance(later_effect, fx.Report)
            ]
    return effects


class Manager:
    """The state machine of one node: `handle(event, now)` returns effects. Each run of the manager process has one
    instance.
    """

    def __init__(self, configuration: ManagerConfiguration) -> None:
        node, token_ms = configuration.node, configuration.token_ms
        self._cluster = cluster = ClusterKnowledge(configuration, ReplicatedState(cib=initial_cib(configuration)))
        self._outputs = outputs = OutputCollector()
        self.link_facts = EngineLinkReports(cluster, outputs)
        # the longest token timeout that a node may still be using
        self.effective_token = EffectiveTokenTimeout(token_ms)
        self.attributes = AttributeDampener()  # delays updates of transient attributes
        self.executor = Executor(
            node,
            self._stop_ms,
            self._only_reports_slowness,
            self._predict_recovery,
            translate_unproven=self._translate_unproven,
        )
        self.hosts = RemoteConnections(  # this node's connections to remote nodes
            node,
            self._epoch,
            self.executor.allocate_call_id,
            self.executor.activating_requests,
            self._predict_recovery,
            self._translate_unproven,
        )
        self.absent = OfflineRemotePoller(node, self.hosts)  # polls remote nodes that are offline
        self.fencer = Fencer(node, token_ms=token_ms, network_links=configuration.network_links)
        self.controller = Controller(node, grace_ms=configuration.grace_ms, token_ms=token_ms, fencer=self.fencer)
        self.healer = Healer(cluster, self.executor)
        self.health_checks = HealthChecks(cluster, self.hosts)
        self.alerts = Alerts(node, _node_ids(configuration))
        self.arbitration_inputs = ArbitrationInputs(
            cluster, self.executor, self.fencer.load_tracker, self.fencer.carrier
        )
        arbitration, engine_restarts = self.arbitration_inputs.arbitration, self.arbitration_inputs.engine_restarts
        signs = SignsOfLife(cluster, arbitration)  # evidence that an absent node is still running
        # every node's self-fencing promise, and which members have stored it on disk
        self.promise_records = PromiseRecords(cluster, arbitration, self.executor)
        self.settings = SettingsTracker(
            cluster, arbitration, engine_restarts, self.executor, signs, self.promise_records
        )
        self.own_promise = OwnPromise(cluster, self.promise_records, arbitration, self.settings)
        self.feeder_link = FeederLink(cluster, self.own_promise, arbitration, self.executor, self.settings)
        self.silences = SilenceTracker(cluster)  # when the members last heard each absent node
        # computes the time by which a lost node must have self-fenced
        self.watchdog_waits = WatchdogWaits(cluster, self.promise_records, arbitration, self.silences)
        self.votequorum_wait = VotequorumWait(cluster)
        # what the cluster is waiting for, for the status
        self.waiting_for = WaitReporter(cluster, self.arbitration_inputs, self.controller, signs, self.votequorum_wait)
        self.degraded_nodes = DegradedNodeReporter(cluster)
        self.first_cib_merge = FirstCibMerge()
        self.fork_adoption = ForkAdoption(cluster)
        self.safety = SplitBrainGuard(cluster)  # maintains the option `two-nodes-without-defence`
        self.identity_upkeep = IdentityUpkeep(cluster, arbitration)
        self.members = NodeElementUpkeep(cluster)  # adds missing members to the CIB's `nodes` section
        self.updating = RollingUpdateCoordinator(cluster, self.controller)  # rolling updates
        self.losses = NodeLossHistory(cluster, arbitration)  # the history of node losses
        self.incidents = IncidentKeeper(cluster, self.fencer.carrier)
        tickets = TicketCommands(cluster)
        self.restart_facts = RestartFacts(  # what the next manager in this boot must know
            cluster,
            outputs,
            executor=self.executor,
            arbitration_inputs=self.arbitration_inputs,
            losses=self.losses,
            effective_token=self.effective_token,
            records=self.promise_records,
            feeder_link=self.feeder_link,
            watchdog_waits=self.watchdog_waits,
            load_tracker=self.fencer.load_tracker,
            tickets=tickets,
        )
        self.departure = NodeDeparture(
            cluster,
            outputs,
            attributes=self.attributes,
            executor=self.executor,
            arbitration_inputs=self.arbitration_inputs,
            restart_facts=self.restart_facts,
            own_promise=self.own_promise,
            feeder_link=self.feeder_link,
        )
        self.removal = NodeRemoval(cluster, self.departure, self.executor, self.restart_facts)
        page = StatusReplyBuilder(
            cluster,
            arbitration=arbitration,
            carrier=self.fencer.carrier,
            controller=self.controller,
            executor=self.executor,
            hosts=self.hosts,
            incidents=self.incidents,
            losses=self.losses,
            safety=self.safety,
            settings=self.settings,
            signs=signs,
            waiting_for=self.waiting_for,
            updating=self.updating,
            link_facts=self.link_facts,
        )
        self.alerts.watch(page)
        self.requests = ClientRequestHandler(
            cluster,
            page,
            alerts=self.alerts,
            arbitration=arbitration,
            attributes=self.attributes,
            controller=self.controller,
            fencer=self.fencer,
            settings=self.settings,
            signs=signs,
            waiting_for=self.waiting_for,
            updating=self.updating,
            link_facts=self.link_facts,
            tickets=tickets,
        )
        # records what each node runs, for a fence race
        self.owner_notes = NodeLoadRecorder(cluster, self.fencer.load_tracker)
        self.option_dates = OptionChangeTimer(cluster, outputs)
        self.no_view = NoViewTimeout(  # stops the services if the node has no membership for too long
            cluster, outputs, departure=self.departure, executor=self.executor, settings=self.settings
        )
        self.log_input = LogInput(
            cluster, departure=self.departure, executor=self.executor, restart_facts=self.restart_facts
        )
        self._reported_dc = ""
        self._reported_quorate = False  # the quorum state that was last reported
        self._last_situation_inputs: tuple[object, ...] = ()  # the inputs from which the situation was last computed

    @property
    def configuration(self) -> ManagerConfiguration:
        return self._cluster.configuration

    @property
    def state(self) -> ReplicatedState:
        return self._cluster.state

    @property
    def situation(self) -> ev.ClusterSituation:
        return self._cluster.situation

    @property
    def local_time(self) -> LocalTime:
        """The time and zone that the driver has last reported."""
        return self._cluster.local_time

    @property
    def electorate(self) -> Electorate:
        return self._cluster.electorate

    @property
    def replication(self) -> ReplicationMachine | None:
        """This node's replica of the log, or None until the manager has started."""
        return self._cluster.replica

    @property
    def promises(self) -> PromiseTable:
        return self._cluster.promises

    @property
    def is_leaving(self) -> bool:
        """Whether this manager was asked to stop."""
        return self.departure.is_stop_requested

    def can_fail_over(self) -> bool:
        """Return whether the other members could fence this node, and keep quorum if the arbiters vote for them."""
        cluster, cib = self._cluster, self.state.cib
        has_watchdog = cluster.promises.binding_promise.has_watchdog
        return (
            cluster.options.stonith_enabled
            and has_quorum_without(cluster, (cluster.node,), cluster.electorate.arbiter_votes)
            and (has_watchdog or bool(ways_to_fence(cib, cluster.node, read_devices(cib))))
        )

    def handle(self, event: ev.Outer, now: int) -> list[fx.Effect]:
        """Handle one event of the driver, and return the effects that the driver must execute, in order. `now` is
        BOOTTIME in ns.
        """
        self.arbitration_inputs.advance_time(now)
        if self.effective_token.advance_time(
            now, has_lost_node=bool(self.arbitration_inputs.arbitration.partition.facts.lost_nodes)
        ):
            self._apply_effective_token()
        self._cluster.dead_ports = find_dead_ports(self._cluster, self.fencer.carrier, now)
        discovery_count = self.executor.discovery_count
        self._on_driver_event(event, now)
        if self._is_routine(event, discovery_count):
            self._outputs.emit(cast(fx.Effect, self._outputs.inner_queue.pop()))
        else:
            self._drain_inner_queue(now)
            self._route(_HANDLED, now)
        parts = self._cluster.optional_parts
        effects = [*self._outputs.take(), *parts.take_reports()]
        if self.promise_records.is_in_use and self._cluster.replica is not None:
            effects = self._with_feeder_terms(effects, now)
        if not effects:
            return effects
        if dead_ports := self._cluster.dead_ports:
            effects = [withdraw_confirmation(effect, dead_ports) for effect in effects]
        alerts = parts.call("alerts", (), self._alerts_for_reports, effects, now)
        effects = [*alerts, *effects]
        if self.incidents.is_kept:
            effects = parts.call("incidents", effects, self.incidents.annotate, effects, now)
        return truncate_at_stop_node([*effects, *parts.take_reports()])

    def _is_routine(self, event: ev.Outer, discovery_count: int) -> bool:
        """Return whether the event has only kept a monitor going, so that no other part has new work."""
        outputs = self._outputs
        return (
            len(outputs.inner_queue) == 1
            and is_routine_step(event, outputs.inner_queue[0])
            and not outputs.effects
            and self.executor.discovery_count == discovery_count
            and self._situation_inputs(self.settings.is_engine_switch_pending) == self._last_situation_inputs
        )

    def _with_feeder_terms(self, effects: list[fx.Effect], now: int) -> list[fx.Effect]:
        """Prepend the effects that update the feeder's instructions ("terms") and save the restart facts.

        If `effects` start a service, the feeder must learn of it before the agent runs. The restart facts are saved
        first too, because the next manager needs them if this one crashes.
        """
        # `services_found_at` is when this node found services that were not started under its current promise
        previous_found_at = self.feeder_link.services_found_at
        terms = self.feeder_link.terms_effects(effects, now)
        if any(isinstance(effect, fx.StopNode) for effect in effects):
            return [*terms, *effects]
        is_saved = self.feeder_link.services_found_at == previous_found_at and self.restart_facts.has_saved_arrivals
        if is_saved and not (self.own_promise.requested_promise.off_ms and any(map(is_promise_covered_start, effects))):
            return [*terms, *effects]
        save_facts_effects = self.restart_facts.save_before_start()
        return [
            *save_facts_effects,
            *terms,
            *(effect for effect in effects if not (save_facts_effects and isinstance(effect, fx.SaveRestartFacts))),
        ]

    def _alerts_for_reports(self, effects: list[fx.Effect], now: int) -> Sequence[fx.Effect]:
        """Return the alert effects for the reports among `effects`. The caller puts them first, so that the alerts are
        stored before the rest is executed.
        """
        cluster = self._cluster
        reports = [effect for effect in effects if isinstance(effect, fx.Report)]
        effect_lists = [
            self.alerts.on_report(report, cluster.situation, now, cluster.wall_time, cluster.state)
            for report in reports
        ]
        return [effect for alert_effects in effect_lists for effect in alert_effects]

    def _on_driver_event(self, event: ev.Outer, now: int) -> None:
        """Route an event of the driver, converted to the form in which the parts expect it."""
        cluster = self._cluster
        match event:
            case ev.FromEngine() if self.removal.is_removed:
                pass
            case ev.FromEngine(event=group.Diagnosis(code=code, peer=peer)) if (
                code == HEARTBEAT_REFUSED_CODE and peer is not None
            ):
                self._route(ev.HeartbeatRefused(peer=peer), now)
            case ev.FromEngine():
                self._route(event.event, now)
                if self.removal.is_removed:  # Without a view, no part starts, fences or writes anything.
                    self._route(group.EngineDied(cause=REMOVAL_CAUSE), now)
            case ev.WallClock():
                cluster.wall_time, cluster.local_time = event.wall_time, LocalTime(event.wall_time, event.zone)
                self._route(event, now)
            case ev.ManagerStarted():
                self._start(event, now)
            case ev.ServiceStopHint():
                cluster.optional_parts.call("events", None, self._route, event, now)
            case ev.RemoteHeard(message=remote.ActionOutcome(entry=result)):
                if is_result_acceptable(cluster.state.cib, cluster.state.pending_actions, event.node, result):
                    self._route(event, now)
            case _:
                self._route(event, now)

    def _route(self, event: ev.RoutedEvent, now: int) -> None:
        """Pass an event to each part that receives it, and queue their outputs. An exception in an optional part only
        disables that part.
        """
        cluster = self._cluster
        moment = ClusterEventContext(now, cluster.wall_time, cluster.state, cluster.configuration.name_of)
        for name in receivers(event):
            part: ManagerPart = getattr(self, name)
            if part.OPTIONAL is None:
                outputs = part.handle(event, moment)
            else:
                outputs = cluster.optional_parts.call(part.OPTIONAL, (), part.handle, event, moment)
            if outputs:
                self._outputs.enqueue(outputs)

    def screen_answer(self, answer: ArbiterAnswer) -> ArbiterAnswer:
        """Return an arbiter's answer as this node would count it."""
        return screen_answer(self._cluster, answer)

    def _start(self, event: ev.ManagerStarted, now: int) -> None:
        """Restore the stored state, create the replica, and join the group."""
        cluster, stored = self._cluster, event.stored
        cluster.wall_time, cluster.local_time = event.wall_time, LocalTime(event.wall_time, event.zone)
        cluster.boot_id = event.boot_id
        restore_configuration(cluster.state, stored, self._outputs)
        if (unsaved := adopt_unsaved_state(cluster, event, self._outputs)) is not None:
            stored = unsaved.apply_to(stored)
            event = msgspec.structs.replace(event, stored=stored)
        cluster.replica = self._create_replica(event)
        self.settings.start()
        cluster.replica.restore(dirty=stored.is_dirty, forked=stored.fork_name)
        if unsaved is not None:
            self._outputs.enqueue(cluster.replica.restore_unsaved(unsaved, now))
        if (facts := self.restart_facts.load(event)) is not None:
            restore_parts(
                facts,
                now,
                cluster,
                executor=self.executor,
                arbitration_inputs=self.arbitration_inputs,
                losses=self.losses,
                effective_token=self.effective_token,
                records=self.promise_records,
                feeder_link=self.feeder_link,
                watchdog_waits=self.watchdog_waits,
                load_tracker=self.fencer.load_tracker,
            )
        self._reconfigure(now)
        cluster.situation = initial_situation(cluster.node, incarnation=event.incarnation)
        self._route(event, now)
        self._outputs.emit(fx.ToEngine(request=group.JoinRequest(incarnation=event.incarnation)))

    def _create_replica(self, event: ev.ManagerStarted) -> ReplicationMachine:
        configuration = self._cluster.configuration
        identity = ReplicaIdentity(
            node=configuration.node,
            node_id=configuration.node_id,
            boot_id=event.boot_id,
            incarnation=event.incarnation,
            feature_set=configuration.feature_set,
            settings_digest=configuration.settings_digest,
            nodes=_node_ids(configuration),
            cores=configuration.cores,
            machine_kind=configuration.machine_kind,
            machine=event.stored.machine,
        )
        replica = ReplicationMachine(
            # `promised_epoch` is the highest epoch (membership number) that this node has agreed to take part in
            identity,
            configuration.electorate,
            self._cluster.state,
            event.stored.promised_epoch,
            self._running_keys,
        )
        replica.file_settings = configuration.file_settings
        replica.is_running_services = self._has_services
        replica.active_resources = self._active_resources
        replica.uses_agreed_settings = configuration.file_settings is not None
        replica.proposed_settings = self._proposal
        replica.has_assumed_promises = self.promise_records.has_assumed_promises
        return replica

    # The callbacks below are methods and not closures, because a checkpoint (`core/recording`) stores them by name.

    def _stop_ms(self, resource: str) -> int:
        cluster = self._cluster
        if not cluster.options.stonith_enabled and cluster.log.members_older_than(SAFE_DEFAULTS_RULES):
            return stop_timeout_ms(cluster.state.cib, resource)  # They would take over after the configured time.
        return stop_timeout_on(cluster.state.cib, cluster.node, resource)

    def _translate_unproven(self, node: str, resource: str, outcome: ActionOutcome) -> ActionOutcome:
        if self._cluster.log.members_older_than(SAFE_DEFAULTS_RULES):
            return outcome_for_older_dc(self._cluster.state.cib, node, resource, outcome)
        return outcome

    def _only_reports_slowness(self, resource: str) -> bool:
        """Return whether a slow response of the resource is only reported (`on-slow=tell`)."""
        return is_report_only(self._cluster.state.cib, resource)

    def _predict_recovery(self, monitor: entries.ActionRequest) -> RecoveryKind:
        return predict_recovery(self._cluster.state.cib, monitor)

    def _epoch(self) -> int:
        return self._cluster.log.epoch

    def _has_services(self) -> bool:
        return bool(self.executor.active_services())

    def _active_resources(self) -> tuple[str, ...]:
        """Return the resources that may be active on this node."""
        return tuple(
            activity.resource for activity in self.executor.activating_requests() if activity.node == self._cluster.node
        )

    def _proposal(self) -> AgreedSettings | None:
        """Return the settings in this node's file if they differ from the agreed ones."""
        return self.settings.proposal

    def _running_keys(self) -> tuple[str, ...]:
        """Return the keys of the actions and fencing requests that this node has accepted, and whose result is not in
        the log yet.
        """
        return tuple(
            sorted(
                (
                    *self.executor.in_flight_transition_keys(),
                    *self.hosts.running_action_keys(),
                    *(f"fence:{key}" for key in self.fencer.unfinished_requests()),
                )
            )
        )

    def _drain_inner_queue(self, now: int) -> None:
        """Route the outputs in the inner queue until it is empty and the situation is stable."""
        cluster, outputs = self._cluster, self._outputs
        for _ in range(INNER_STEPS_MAX):
            if not outputs.inner_queue:
                if not self._update_situation(now):
                    return
                continue
            output = outputs.inner_queue.popleft()
            match output:
                case fx.SubmitEntry(entry=entry):
                    if self.departure.intercept_shutdown(entry, now):
                        continue
                    if isinstance(entry, entries.ActionResult):
                        health = self.health_checks
                        if health.is_in_use and (replacement := health.intercept_result(entry, now)) is not None:
                            outputs.inner_queue.extendleft(reversed(replacement))
                            continue
                        cluster.optional_parts.call("incidents", None, self.incidents.on_result, entry, now)
                        outputs.emit(
                            *cluster.optional_parts.call(
                                "alerts", [], self.alerts.on_result, entry, now, cluster.wall_time, cluster.state
                            )
                        )
                    outputs.enqueue(cluster.log.submit(entry))
                case ev.EntryCommitted(entry=entries.ShutdownDone(node=cluster.node)):
                    self._route(ev.LeaveGranted(), now)
                    if self.departure.has_left:
                        outputs.inner_queue.clear()
                        return
                # an `AgentExited` here is the result of a connection to a remote node
                case ev.EntryApplied() | ev.EntryCommitted() | ev.EntryLost() | ev.AgentExited():
                    self._route(output, now)
                case ev.ClusterSituation():
                    self._route(output, now)
                case fx.RunAgent() if is_connection(output):
                    outputs.enqueue(self.hosts.run_operation(output, now))
                case fx.KillAgent() if (kill_outputs := self.hosts.kill_operation(output.key)) is not None:
                    outputs.enqueue(kill_outputs)
                case fx.ToRemote(message=remote.Committed(entry=entries.ActionRequest() as request)):
                    message = remote.Committed(entry=self.executor.mark_remote_request(request, now))
                    outputs.emit(fx.ToRemote(node=output.node, message=message))
                case _:
                    outputs.emit(output)
        raise InvariantError("the machines of this node keep each other busy without end")

    def _update_situation(self, now: int) -> bool:
        """Recompute the situation, and pass it to the parts if it has changed. Otherwise let the parts do their
        deferred work.

        Return whether `_drain_inner_queue` has to continue.
        """
        cluster, enqueue = self._cluster, self._outputs.enqueue
        if cluster.replica is None:
            return False
        previous_situation = situation = cluster.situation
        if self.settings.refresh():
            self._reconfigure(now)
        # all nodes are changing their engine, and this node's old one has not exited yet
        awaits_engine = self.settings.is_engine_switch_pending
        if self._situation_inputs(awaits_engine) != self._last_situation_inputs:
            # true while this node checks whether its peers use the other engine (Corosync or quorate's own)
            seeks_engine = self.settings.is_searching_engines
            enqueue(self.arbitration_inputs.update_facts(now))
            self._last_situation_inputs = self._situation_inputs(awaits_engine)
            situation = current_situation(
                cluster,
                self.arbitration_inputs,
                self.watchdog_waits,
                now,
                is_searching_engines=seeks_engine,
                is_engine_switch_pending=awaits_engine,
            )
        if situation == previous_situation:
            # values that a restarted manager must know
            saved_values = (self.settings.engine_change_until, self.promise_records.serving_since_term)
            self._route(_DRAINED, now)
            if self.departure.has_left:
                self._outputs.inner_queue.clear()
                return False
            if (self.settings.engine_change_until, self.promise_records.serving_since_term) != saved_values:
                # If the manager restarts during an engine change, it must not consider the other nodes lost.
                self.restart_facts.save()
            self._route(_ANSWERS_DUE, now)
            return bool(self._outputs.inner_queue) or self.settings.is_engine_switch_pending != awaits_engine
        cluster.situation = situation
        if situation.synced and not previous_situation.synced:
            self.restart_facts.resume_running_services()
        self._write_situation_to_cib(situation)
        self._report_situation(previous_situation, situation)
        enqueue([situation])
        self._route(ev.SituationChanged(before=previous_situation, after=situation), now)
        if situation.synced or previous_situation.synced:
            self.restart_facts.save()
        return True

    def _situation_inputs(self, awaits_engine: bool) -> tuple[object, ...]:
        """Return the values on which the situation depends. It is recomputed only when they change."""
        cluster = self._cluster
        return (
            cluster.log.change_counter,
            cluster.options,
            self.arbitration_inputs.version,
            self.promise_records.version,
            self.silences.version,
            awaits_engine,
        )

    def _write_situation_to_cib(self, situation: ev.ClusterSituation) -> None:
        """Write the quorum state and the DC into the CIB, where Pacemaker's tools expect them."""
        root = self._cluster.state.cib.root
        # Quorum may be undecided, for example while an arbiter has not answered. `have-quorum` is then 1.
        is_undecided = situation.rights.is_decision_pending and not situation.rights.are_voters_disputed
        has_quorum = (situation.rights.quorate or is_undecided) and not situation.is_quorum_ending
        root.set("have-quorum", "1" if has_quorum else "0")
        if situation.dc is not None:
            root.set("dc-uuid", str(self._cluster.state.record(situation.dc).id))
        elif "dc-uuid" in root.attrib:
            del root.attrib["dc-uuid"]

    def _report_situation(self, previous: ev.ClusterSituation, situation: ev.ClusterSituation) -> None:
        """Report a new DC, and the gain or loss of quorum."""
        if situation.dc is not None and situation.dc not in (previous.dc, self._reported_dc):
            self._reported_dc = situation.dc
            self._outputs.report("notice", "dc", node=situation.dc)
        is_decided = situation.synced and not situation.rights.is_decision_pending
        if is_decided and situation.rights.quorate != self._reported_quorate:
            self._reported_quorate = situation.rights.quorate
            reason = dict(situation.rights.denial_reasons).get("fence")
            self._outputs.report(
                "notice" if situation.rights.quorate else "warning",
                "quorum-gained" if situation.rights.quorate else "quorum-lost",
                why=format_denial_reason(reason) if reason else "",
            )

    def _reconfigure(self, now: int) -> None:
        """Update everything that is derived from the cluster settings after they have changed."""
        configuration = self._cluster.configuration
        self.arbitration_inputs.reconfigure(now)
        self.effective_token.on_token_agreed(configuration.token_ms, now)
        self._apply_effective_token()
        self._cluster.optional_parts.call("alerts", None, self.alerts.set_nodes, _node_ids(configuration))

    def _apply_effective_token(self) -> None:
        """Pass the effective token timeout to the parts that compute waits from it."""
        token_ms = self.controller.token_ms = self.effective_token.token_ms
        self.fencer.set_token_timeout(token_ms)
        self.owner_notes.token_ms = token_ms
        self.arbitration_inputs.arbitration.set_token_timeout(token_ms)
        self._last_situation_inputs = ()


def _node_ids(configuration: ManagerConfiguration) -> tuple[tuple[str, int], ...]:
    """Return the name and id of each configured node."""
    return tuple((name, node_id) for name, node_id, _ in configuration.nodes)
