"""The executor of one node: a state machine that runs the actions committed to the cluster log and writes their results
back to it.

The executor decides when each action begins (one at a time for each resource, different resources in parallel), whether
this node is still permitted to run it, when a monitor runs next, and whether its result has changed and must be logged.
It also ensures that each result enters the log exactly once. `activity` tracks what may be running here, and `results`
holds the results that wait for agent metadata.

It does not decide which actions exist (the scheduler and the controller do), how an agent is run (`host`), or what runs
on remote nodes (`core/remotes`).

A gap is the period after a service event in which the outage may be intentional; see `gaps`.

Source: Pacemaker's executor, as its users see it: a state change cancels the resource's monitors, and monitors report
changes.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Callable, Collection, Mapping, Sequence

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.parts import ManagerPart, Moment
from quorate.core.replication.outbox import NO_ROOM
from quorate.model.cib.recovery import Recovery
from quorate.model.cib.remotes import is_connection
from quorate.model.cib.status import CANCELLED, COMPLETE, TIMEOUT, effective_rc, has_failed
from quorate.model.entries import (
    LEAVES_MONITORS,
    ActionCancel,
    ActionRequest,
    ActionResult,
    Entry,
    HistoryCleared,
)
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.sentences import Sentence, say
from quorate.model.words import in_words

from . import devices, gaps, news, queue, results
from .activity import ENDING, GRANTING, STARTING, Activity, probe_request, stop_request
from .onset import Onsets
from .queue import AgentJob, Name, Recurring, ResourceQueue
from .results import METADATA_TIMER, AwaitingMetadata

PARALLEL_MAX = 64  # concurrent agents; actions that stop or demote are not counted
SEEN_MAX = 8192  # transition keys remembered, so that a request runs once
_TIMER = "executor-"
AGAIN_TIMER = f"{_TIMER}again"
AGAIN_NS = 200 * MILLISECOND
STOPS_ALL = "this node stops all its resources"


class Executor(ManagerPart):
    """Runs the resource actions of one node.

    The keys of its agent runs begin with "run-". It ignores the exits of other agents.

    - `stop_ms` returns a resource's configured stop timeout, for stops that no transition graph has requested.
    - `outdated` returns the members whose older version would regard resources on remote nodes as stopped. While there
      are any, no remote node is connected.
    - `tolerates_timeout` returns whether a monitor timeout of a resource is only reported, not treated as a failure, as
      long as the service answers its clients.
    - `predict_recovery` returns how the cluster would recover from a failure of a monitor.
    - `is_remote` is true on a remote node, which writes only results to the log.
    """

    EVENTS = (
        ev.Started,
        ev.WallClock,
        ev.Situation,
        ev.Applied,
        ev.Committed,
        ev.EntryLost,
        ev.AgentExited,
        ev.AgentSlow,
        ev.ServiceNews,
        ev.MetadataLoaded,
    )
    TIMERS = (_TIMER,)

    def __init__(
        self,
        node: str,
        stop_ms: Callable[[str], int],
        outdated: Callable[[], Sequence[str]] = tuple,
        only_tells: Callable[[str], bool] = lambda resource: False,
        predict_recovery: Callable[[ActionRequest], Recovery] = lambda monitor: "restart",
        *,
        is_remote: bool = False,
    ) -> None:
        self.node = node
        self._only_tells = only_tells
        self._predict_recovery = predict_recovery
        self._stop_ms = stop_ms
        self._outdated = outdated
        self._effects = fx.Effects()
        self._activity = Activity()
        self._awaiting_metadata = AwaitingMetadata(self._log, self._effects)
        self._instances: dict[Name, ResourceQueue] = {}
        self._runs: dict[str, ResourceQueue] = {}
        self._counted: dict[str, None] = {}  # runs that PARALLEL_MAX limits
        self._ready: OrderedDict[Name, None] = OrderedDict()  # queues that wait because of PARALLEL_MAX
        # None: the timer is for a delayed job at the head of the queue
        self._timers: dict[str, tuple[Name, Recurring | None]] = {}
        self._devices = devices.RegisteredDevices()
        self._news = news.News()
        self._onsets = Onsets()
        self._gaps = gaps.Gaps(node, self._effects, can_clear=not is_remote)
        self._seen: OrderedDict[str, None] = OrderedDict()
        # results that were submitted to the log and are not applied yet
        self._unapplied: dict[ActionResult, None] = {}
        self._refused: list[ActionResult] = []  # the unapplied results that the log had no room for
        # the resources that `stop_all` has dealt with so far; None if it is not in progress
        self._stopping: list[Name] | None = None
        self._spared: frozenset[str] = frozenset()  # the resources that `stop_all` leaves running
        # effects on success, effects on failure
        self._afterwards: tuple[tuple[fx.Effect, ...], tuple[fx.Effect, ...]] = ((), ())
        self._calls = 0
        self._run_number = 0
        self._wall = (0, 0)  # wall-clock seconds, and the BOOTTIME at which they were read

    def handle(self, event: ev.Routed, moment: Moment) -> list[fx.Effect]:
        now = moment.now
        match event:
            case ev.Committed():
                self._committed(event.entry, now)
            case ev.Applied():
                self._applied(event.entry, mine=event.mine)
            case ev.EntryLost():
                self._lost(event, now)
            case ev.AgentExited():
                self._exited(event, now)
            case ev.ServiceNews():
                self._heard(event, now)
            case ev.AgentSlow():
                self._looked_at(event, now)
            case ev.MetadataLoaded():
                self._awaiting_metadata.loaded(event)
            case ev.TimerFired():
                self._timer(event.name, now)
            case ev.Situation():
                self._activity.situation_changed(event)
            case ev.Started() | ev.WallClock():
                self._wall = (event.wall, now)
            case _:
                pass  # the event is for other parts of the manager
        return self._effects.take()

    def running(self) -> tuple[str, ...]:
        """Return the sorted transition keys of requests that were accepted here and whose result is not in the log yet."""
        keys = {result.key for result in self._unapplied}
        keys |= {*self._awaiting_metadata.keys()}
        for instance in self._instances.values():
            jobs = [*instance.jobs, *([instance.current] if instance.current else [])]
            keys |= {job.request.key for job in jobs if not job.given_up and not job.local}
            keys |= {monitor.request.key for monitor in instance.recurring.values() if monitor.reported is None}
        return tuple(sorted(keys))

    def active(self) -> tuple[str, ...]:
        """Return the resources that may be active here, in order of activation."""
        return tuple(resource for _, resource in self._possible())

    def services(self) -> tuple[str, ...]:
        """Return the resources from `active` that are not fence devices."""
        return tuple(name[1] for name, request in self._possible().items() if request.agent_class != "stonith")

    def polled(self) -> tuple[str, ...]:
        """Return the active services whose failure this node would detect only at their next monitor."""
        return tuple(name[1] for name in self._news.polled if name in self._activity.active)

    def slow(self) -> tuple[tuple[str, Sentence], ...]:
        """Return (resource, localized message) pairs for the current delays.

        These are the services that are being given time to come back, and the slow operations in flight whose cause is
        known.
        """
        jobs = [
            (each.current.request, each.current.slow) for each in self._instances.values() if each.current is not None
        ]
        slow = [
            (request.resource, queue.takes_long(request, seen))
            for request, seen in jobs
            if seen is not None and seen.cause
        ]
        return (*self._gaps.describe_held(), *slow)

    @property
    def activity_changes(self) -> int:
        """A counter that increases whenever the result of `activities` may have changed."""
        return self._activity.changes

    def activities(self) -> tuple[ActionRequest, ...]:
        """Return the activating request of each resource that may be running here, in order of activation."""
        return tuple(self._possible().values())

    def _possible(self) -> dict[Name, ActionRequest]:
        starting = {
            name: instance.current.request
            for name, instance in self._instances.items()
            if instance.current is not None and instance.current.request.operation in GRANTING
        }
        return self._activity.possible(starting)

    def new_call(self) -> int:
        """Return a new call ID, for the result of an operation that this executor did not run."""
        self._calls += 1
        return self._calls

    def recall(self, activities: Sequence[ActionRequest]) -> None:
        """Record the resources that the previous manager process in this boot was running."""
        self._activity.recall(activities)

    def resume(self, active: Mapping[str, bool], last_call: int) -> None:
        """Adopt the cluster's knowledge about this node.

        `active` maps the resources that are certain to run here to whether each is promoted. Call IDs continue from
        `last_call`.
        """
        self._calls = max(self._calls, last_call)
        for request in self._activity.resume(active, self.node):
            if request.agent_class == "stonith":
                self._devices.register((request.node, request.resource), request)

    @property
    def is_stopping(self) -> bool:
        """Whether `stop_all` is in progress."""
        return self._stopping is not None

    def stop_all(
        self,
        now: int,
        then: Sequence[fx.Effect] = (),
        otherwise: Sequence[fx.Effect] = (),
        spared: Collection[str] = (),
    ) -> list[fx.Effect]:
        """Stop all active resources except the `spared` ones, one at a time, the most recently started first.

        No other action begins meanwhile. On success, the executor emits the report "all-stopped" and the effects
        `then`. Otherwise it emits "stop-all-failed", which names the resources that did not stop, and the effects
        `otherwise`. A further call while this is in progress only replaces these effects.
        """
        if then or otherwise or self._stopping is None:
            self._afterwards = (tuple(then), tuple(otherwise))
        if self._stopping is None:
            self._stopping = []
            self._spared = frozenset(spared)
            # a resource that is starting is stopped once its start has finished
            self._activity.active = self._possible()
            for instance in [each for name, each in self._instances.items() if name[1] not in self._spared]:
                self._cancel_all_recurring(instance)
                self._drop_own_probe(instance, now)
                dropped = [job for job in instance.jobs if job.request.operation not in ENDING]
                instance.jobs = deque(job for job in instance.jobs if job.request.operation in ENDING)
                for job in dropped:
                    self._finish(job, results.refused(STOPS_ALL), now)
            self._effects.report(
                "warning",
                "stopping-all",
                resources=" ".join(name for name in self.active() if name not in self._spared),
            )
            self._stop_next(now)
        return self._effects.take()

    def _committed(self, entry: Entry, now: int) -> None:
        match entry:
            case ActionRequest() if entry.executor == entry.node == self.node:
                self._accept(entry, now)
            case ActionCancel() if entry.executor == entry.node == self.node:
                self._cancel(entry, now)
            case HistoryCleared() if entry.node in (None, self.node) or self._knows_node(entry.node):
                self._history_cleared(entry)
            case _:
                pass

    def _knows_node(self, node: str | None) -> bool:
        return any(name[0] == node for name in self._instances)

    def _applied(self, entry: Entry, *, mine: bool) -> None:
        if isinstance(entry, ActionResult) and mine:
            self._unapplied.pop(entry, None)

    def _lost(self, event: ev.EntryLost, now: int) -> None:
        """Submit a lost result to the log again, after a pause if the log had no room for it."""
        entry = event.entry
        if not isinstance(entry, ActionResult) or entry not in self._unapplied:
            return
        if event.cause in NO_ROOM:
            self._refused.append(entry)
            self._effects.set_timer(AGAIN_TIMER, now + AGAIN_NS)
        else:
            self._effects.append(fx.Log(entry=entry))

    def _accept(self, request: ActionRequest, now: int) -> None:
        if request.key in self._seen:
            return
        self._seen[request.key] = None
        if len(self._seen) > SEEN_MAX:
            self._seen.popitem(last=False)
        self._calls += 1
        self._awaiting_metadata.want(request, now)
        instance = self._instance((request.node, request.resource))
        self._drop_own_probe(instance, now)
        if self._stopping is not None and request.operation not in ENDING:
            job = AgentJob(request=request, call_id=self._calls, queued_at=now)
            self._finish(job, results.refused(STOPS_ALL), now)
        elif request.interval_ms:
            self._begin_recurring(instance, request, now)
        else:
            if request.operation not in LEAVES_MONITORS:
                self._cancel_all_recurring(instance)
            self._gaps.note_request(request, now)
            for job in [
                job for job in instance.jobs if request.operation == "stop" and job.not_before > now and not job.tries
            ]:
                instance.jobs.remove(job)
                self._ended(instance, job, results.refused(say("reasons.delayed-stop")), now)
            call_id, not_before = self._calls, now + request.start_delay_ms * MILLISECOND
            if (monitor := self._gaps.take_last_probe(request)) is not None:
                self._queue_probe(instance, monitor, now)
            instance.jobs.append(AgentJob(request=request, call_id=call_id, queued_at=now, not_before=not_before))
            self._advance(instance, now)

    def _history_cleared(self, cleared: HistoryCleared) -> None:
        """Cancel the monitors whose history was cleared, and let a cleared failure be logged again if it recurs.

        Clearing the fencing history has no effect here.
        """
        if cleared.fences or not cleared.history:
            return
        self._gaps.note_cleared(cleared)
        if not cleared.failures_only and cleared.operation is None:
            self._activity.history_cleared(cleared)
        for name, instance in list(self._instances.items()):
            node, resource = name
            if cleared.node not in (None, node) or not cleared.concerns(resource):
                continue
            for monitor in list(instance.recurring.values()):
                if cleared.operation not in (None, monitor.request.operation):
                    continue
                if cleared.interval_ms not in (None, monitor.request.interval_ms):
                    continue
                if cleared.failures_only:
                    monitor.reported = None
                else:
                    self._drop_recurring(instance, monitor)

    def _begin_recurring(self, instance: ResourceQueue, request: ActionRequest, now: int) -> None:
        monitor = Recurring(request=request, call_id=self._calls)
        former = instance.recurring.get(monitor.slot)
        if former is not None:
            self._drop_recurring(instance, former)
        instance.recurring[monitor.slot] = monitor
        if request.start_delay_ms:
            self._rearm(instance, monitor, now + request.start_delay_ms * MILLISECOND)
        else:
            self._enqueue(instance, monitor, now)

    def _rearm(self, instance: ResourceQueue, monitor: Recurring, at: int) -> None:
        name = _monitor_timer(instance.name, monitor)
        self._timers[name] = (instance.name, monitor)
        self._effects.set_timer(name, at)

    def _enqueue(self, instance: ResourceQueue, monitor: Recurring, now: int) -> None:
        monitor.waiting = True
        job = AgentJob(request=monitor.request, call_id=monitor.call_id, queued_at=now, recurring=monitor)
        instance.jobs.append(job)
        self._advance(instance, now)

    def _drop_recurring(self, instance: ResourceQueue, monitor: Recurring) -> None:
        instance.recurring.pop(monitor.slot, None)
        self._gaps.end_hold(instance.name[1])
        self._drop_timer(_monitor_timer(instance.name, monitor))
        instance.jobs = deque(job for job in instance.jobs if job.recurring is not monitor)
        current = instance.current
        if current is not None and current.recurring is monitor and not current.given_up:
            current.given_up = True
            self._effects.append(fx.KillAgent(key=current.run))

    def _cancel_all_recurring(self, instance: ResourceQueue) -> None:
        for monitor in list(instance.recurring.values()):
            self._drop_recurring(instance, monitor)

    def _cancel(self, cancel: ActionCancel, now: int) -> None:
        if cancel.key in self._seen:
            return
        self._seen[cancel.key] = None
        instance = self._instances.get((cancel.node, cancel.resource))
        monitor = instance.recurring.get((cancel.operation, cancel.interval_ms)) if instance else None
        if instance is not None and monitor is not None:
            self._drop_recurring(instance, monitor)
        self._log(_cancelled(cancel, monitor))
        if instance is not None:
            self._forget_if_idle(instance)

    def _heard(self, event: ev.ServiceNews, now: int) -> None:
        """Run the monitors early for the services that the event says may have stopped."""
        for instance in [] if self.is_stopping else list(news.concerned(event, self._instances.values())):
            self._onsets.on_event(instance.name, event, now)
            monitor = news.find_monitor(instance)
            if monitor is None or (recovery := self._predict_recovery(monitor.request)) == "polled":
                continue
            self._gaps.open(event, monitor, now)
            if self._gaps.may_ask(monitor.request, recovery) and self._news.heard(event, instance, monitor, now):
                self._rearm(instance, monitor, news.next_at(monitor, now))

    def _looked_at(self, event: ev.AgentSlow, now: int) -> None:
        """Diagnose a slow action and report a new cause. Ignore a run that has finished or been cancelled meanwhile."""
        instance = self._runs.get(event.key)
        job = instance.current if instance is not None else None
        if job is None or job.run != event.key or job.given_up:
            return
        found = queue.judged(event.look, job.slow, now - job.begun_at)
        is_news = job.slow is None or found.subject != job.slow.subject
        job.slow = found
        if is_news:
            self._effects += queue.reports(job.request, found, event.look)

    def _instance(self, name: Name) -> ResourceQueue:
        found = self._instances.get(name)
        if found is None:
            found = self._instances[name] = ResourceQueue(name=name)
        return found

    def _forget_if_idle(self, instance: ResourceQueue) -> None:
        if instance.is_idle:
            self._instances.pop(instance.name, None)

    def _advance(self, instance: ResourceQueue, now: int) -> None:
        """Begin the resource's next action, if none is running and PARALLEL_MAX allows it."""
        if instance.current is not None and instance.current.survives:
            self._pass_over(instance, now)
        while instance.current is None and instance.jobs:
            job = instance.jobs[0]
            if job.not_before > now:
                name = f"{_TIMER}delay:{job.request.key}"
                self._timers[name] = (instance.name, None)
                self._effects.set_timer(name, job.not_before)
                return
            counted = job.request.operation not in ENDING
            if counted and len(self._counted) >= PARALLEL_MAX:
                self._ready[instance.name] = None
                return
            instance.jobs.popleft()
            refusal = self._refusal(job, instance.name)
            if refusal:
                self._effects.report(
                    "warning",
                    "action-refused",
                    key=job.request.key,
                    resource=instance.name[1],
                    operation=job.request.operation,
                    why=refusal,
                )
                self._ended(instance, job, results.refused(refusal), now)
                continue
            self._begin(instance, job, counted, now)
        self._forget_if_idle(instance)

    def _pass_over(self, instance: ResourceQueue, now: int) -> None:
        """Resolve the jobs that must not wait behind an agent that could not be killed.

        `stop_all` continues with the other resources; this one is stopped once the agent has exited. Notifications are
        skipped, so that the DC goes on to request the stop and that stop can fail.
        """
        for job in [job for job in instance.jobs if job.request.operation == "notify"]:
            instance.jobs.remove(job)
            self._ended(instance, job, (results.OCF_OK, 0, ""), now)
        for job in [job for job in instance.jobs if job.local and not job.is_own_probe]:
            job.local = False
            self._stopped_locally(
                instance.name, (results.OCF_ERROR, TIMEOUT, "what ran before could not be ended"), now
            )

    def _refusal(self, job: AgentJob, name: Name) -> str:
        if job.request.operation in GRANTING and self._stopping is not None:
            return STOPS_ALL
        if job.request.operation in STARTING and is_connection(job.request) and (old := self._outdated()):
            return f"{' '.join(old)} runs an older version, which does not know remote nodes; upgrade it first"
        return self._activity.refusal(job.request, name)

    def _begin(self, instance: ResourceQueue, job: AgentJob, counted: bool, now: int) -> None:
        name = instance.name
        job.request = request = self._activity.begins(job.request, name)
        self._run_number += 1
        job.run = f"run-{self._run_number}:{request.resource}_{request.operation}_{request.interval_ms}"
        job.begun_at = now
        if request.agent_class == "stonith":
            self._begin_device(instance, job, now)
            if instance.current is None:
                return
        else:
            instance.current = job
            self._effects.append(
                fx.RunAgent(
                    key=job.run,
                    resource=request.resource,
                    agent_class=request.agent_class,
                    provider=request.provider,
                    agent=request.agent,
                    operation=request.operation,
                    interval_ms=request.interval_ms,
                    timeout_ms=request.timeout_ms,
                    parameters=request.parameters,
                    meta=request.meta,
                )
            )
        self._runs[job.run] = instance
        if counted:
            self._counted[job.run] = None

    def _begin_device(self, instance: ResourceQueue, job: AgentJob, now: int) -> None:
        """Begin an action on a fence device. Most complete at once; the agent runs only to check the device."""
        request = job.request
        registered = self._devices.is_registered(instance.name)
        match request.operation:
            case "start":
                checks = True
            case "monitor":
                checks = registered and request.interval_ms > 0
            case "stop":
                self._devices.unregister(instance.name)
                checks = False
            case _:
                self._ended(instance, job, results.unsupported(request), now)
                return
        if checks:
            instance.current = job
            self._effects.append(devices.monitor_effect(request, job.run))
            return
        inactive = request.operation == "monitor" and not registered
        self._ended(instance, job, (results.OCF_NOT_RUNNING if inactive else results.OCF_OK, 0, ""), now)

    def _exited(self, event: ev.AgentExited, now: int) -> None:
        instance = self._runs.pop(event.key, None)
        self._counted.pop(event.key, None)
        if instance is None or instance.current is None or instance.current.run != event.key:
            return
        job, instance.current = instance.current, None
        self._wall = (event.started_at + event.execution_ms // 1000, now) if event.started_at else self._wall
        if event.alive:
            self._effects.report(
                "error", "agent-survives", resource=job.request.resource, operation=job.request.operation
            )
        for code, processes in (("stop-ended-more", event.ended), ("stop-left-others", event.left)):
            if processes:
                self._effects.report("notice", code, resource=job.request.resource, processes=", ".join(processes))
        if not job.given_up:
            ended = results.outcome(event, job.request)
            self._tell_errors(job, event, ended)
            if job.request.agent_class == "stonith":
                ended = self._device_checked(instance.name, job.request, ended)
            self._ended(instance, job, ended, now, event)
        is_service = job.request.agent_class != "stonith" and job.request.operation not in LEAVES_MONITORS
        if event.alive and is_service:  # no other action may begin until this agent has exited
            job.given_up = job.survives = True
            instance.current, self._runs[event.key] = job, instance
        self._advance(instance, now)
        self._room_for_more(now)

    def _tell_errors(self, job: AgentJob, event: ev.AgentExited, ended: results.Outcome) -> None:
        """Write the agent's standard error to this node's log, unless a monitor repeats its previous output."""
        monitor, said = job.recurring, hash(event.errors) if event.errors else 0
        if monitor is not None:
            if monitor.said == said:
                return
            monitor.said = said
        if job.is_own_probe or job.tries:
            return  # these would repeat the same output; the last failure records it in the history
        failed = has_failed(ended[0], ended[1], job.request.key)
        about = {"resource": job.request.resource, "operation": job.request.operation}
        self._effects += fx.agent_reports(event.errors, failed=failed, **about)

    def _device_checked(self, name: Name, request: ActionRequest, ended: results.Outcome) -> results.Outcome:
        """Register a fence device whose start succeeded, and return the outcome with the agent's exit code mapped to an
        OCF code.
        """
        rc, status, reason = ended
        if request.operation == "start" and rc == 0 and status == 0:
            self._devices.register(name, request)
        return (results.OCF_ERROR if rc and status == 0 else rc), status, reason

    def _room_for_more(self, now: int) -> None:
        while self._ready and len(self._counted) < PARALLEL_MAX:
            name, _ = self._ready.popitem(last=False)
            instance = self._instances.get(name)
            if instance is not None:
                self._advance(instance, now)

    def _ended(
        self,
        instance: ResourceQueue,
        job: AgentJob,
        ended: results.Outcome,
        now: int,
        event: ev.AgentExited | None = None,
    ) -> None:
        """Handle the outcome of a job: hold it back, retry the job, or log the result. `event` is None if no agent ran."""
        if job.is_own_probe:
            self._probed(instance, job, ended, now)
            return
        monitor = job.recurring
        if monitor is not None and event is not None:
            ended = self._only_slow(instance, job, monitor, event, now) or ended
        has_answered_badly = has_failed(effective_rc(ended[0]), ended[1], job.request.key)
        self._onsets.on_action_ended(instance.name, job, has_failed=has_answered_badly, timed_out=ended[1] == TIMEOUT)
        if monitor is not None and event is not None and not self._counts(job, monitor, ended, event, now):
            monitor.waiting = False
            self._await_next(instance, monitor, now)
            return
        if monitor is not None and event is not None:
            self._news.monitored(instance.name, event)
        if monitor is None and event is not None and not job.local and not event.is_refused:
            may_retry = has_answered_badly and not (
                self.is_stopping or instance.jobs or event.alive or event.system_stops
            )
            if may_retry and self._gaps.retries(job.request, ended, now):
                self._retry(instance, job, ended, now)
                return
            ended = self._gaps.note_result(job.request, ended, has_answered_badly, now)
        if job.request.operation == "start":
            self._news.started(instance.name, now)
        self._activity.note(instance.name, job.request, ended)
        if job.recurring is None:
            self._finish(job, ended, now, event)
        else:
            self._monitored(instance, job, job.recurring, ended, now, event)
        if job.local:
            self._stopped_locally(instance.name, results.with_last_words(ended, event, job.request), now)

    def _only_slow(
        self, instance: ResourceQueue, job: AgentJob, monitor: Recurring, event: ev.AgentExited, now: int
    ) -> results.Outcome | None:
        """Return the outcome to record instead of a timeout if the service is slow but still answers its clients, else
        None.
        """
        since, monitor.told_since = monitor.told_since, 0
        is_late = (
            event.timed_out and not event.alive and monitor.last is not None and monitor.last[0] in results.ACTIVE_CODES
        )
        if not is_late or job.slow is None or not job.slow.is_alive or not self._only_tells(instance.name[1]):
            return None
        if since and now - since > queue.TOLD_NS:
            return None
        monitor.told_since = since or now
        assert monitor.last is not None
        return results.only_slow(job.request, is_promoted=monitor.last[0] in results.PROMOTED_CODES)

    def _monitored(
        self,
        instance: ResourceQueue,
        job: AgentJob,
        monitor: Recurring,
        ended: results.Outcome,
        now: int,
        event: ev.AgentExited | None,
    ) -> None:
        """Log the result of a recurring monitor if it has changed, and schedule the next run."""
        monitor.waiting = False
        started_at = event.started_at if event else 0
        if monitor.last != ended[:2]:
            monitor.last, monitor.changed_at = ended[:2], started_at or self._wall_seconds(now)
        if monitor.reported != ended:
            monitor.reported = ended
            self._finish(job, ended, now, event, changed_at=monitor.changed_at)
        self._await_next(instance, monitor, now)

    def _await_next(self, instance: ResourceQueue, monitor: Recurring, now: int) -> None:
        if instance.recurring.get(monitor.slot) is monitor:
            self._rearm(instance, monitor, news.next_at(monitor, now))

    def _finish(
        self,
        job: AgentJob,
        outcome: results.Outcome,
        now: int,
        event: ev.AgentExited | None = None,
        changed_at: int = 0,
    ) -> None:
        """Submit a job's result to the log, as soon as the agent's metadata is available."""
        started_at = (event.started_at if event else 0) or self._wall_seconds(now)
        ended = results.EndedAction(
            request=job.request,
            call_id=job.call_id,
            queue_ms=results.queue_ms(job),
            outcome=results.with_last_words(outcome, event, job.request, job.slow.said if job.slow is not None else ""),
            started_at=started_at,
            changed_at=changed_at or started_at,
            execution_ms=event.execution_ms if event else 0,
            output=event.output if event else "",
            event=self._onsets.take(job.request, now),
        )
        self._awaiting_metadata.add(ended, now)

    def _log(self, result: ActionResult) -> None:
        self._unapplied[result] = None
        self._effects.append(fx.Log(entry=result))

    def _wall_seconds(self, now: int) -> int:
        wall, at = self._wall
        return wall + (now - at) // SECOND if wall else 0

    def _counts(
        self, job: AgentJob, monitor: Recurring, ended: results.Outcome, event: ev.AgentExited, now: int
    ) -> bool:
        """Pass a recurring monitor's result to the gap tracking, and return whether it counts for the log."""
        request = monitor.request
        is_bad = has_failed(effective_rc(ended[0]), ended[1], request.key)
        is_early = is_bad and monitor.heard is not None and not event.alive and not event.system_stops
        is_held = is_early and self._gaps.holds(
            request, ended, self._predict_recovery(request), event.is_recovering, now
        )
        if not news.counts(monitor, is_bad, event.system_stops, is_held):
            return False
        if not is_bad and self._gaps.refutes_failure(request.resource, now):
            return False
        self._gaps.note_answer(request, is_bad, job.begun_at, now)
        return True

    def _retry(self, instance: ResourceQueue, job: AgentJob, ended: results.Outcome, now: int) -> None:
        request = job.request
        if not job.tries:
            self._effects.report(
                "notice", "action-retried", resource=request.resource, operation=request.operation, rc=str(ended[0])
            )
        self._activity.note(instance.name, request, ended)
        job.tries, job.not_before, job.slow = job.tries + 1, now + gaps.RETRY_NS, None
        instance.jobs.appendleft(job)

    def _probe(self, resource: str, now: int) -> None:
        """Check whether the service was started here from outside the cluster after the cluster stopped it."""
        monitor = self._gaps.find_probed(resource)
        if monitor is None:
            return
        instance = self._instance((monitor.node, resource))
        if instance.current is not None or instance.jobs or self.is_stopping:
            self._gaps.note_probe(resource, False, now)
            self._forget_if_idle(instance)
            return
        self._queue_probe(instance, monitor, now)
        self._advance(instance, now)

    def _queue_probe(self, instance: ResourceQueue, monitor: ActionRequest, now: int) -> None:
        self._calls += 1
        instance.jobs.append(
            AgentJob(request=probe_request(monitor, self._calls), call_id=self._calls, queued_at=now, local=True)
        )

    def _probed(self, instance: ResourceQueue, job: AgentJob, ended: results.Outcome, now: int) -> None:
        is_active = ended[1] == COMPLETE and ended[0] in results.ACTIVE_CODES
        if is_active:
            self._activity.note(instance.name, job.request, ended)
        self._gaps.note_probe(instance.name[1], is_active, now)

    def _drop_own_probe(self, instance: ResourceQueue, now: int) -> None:
        """Cancel the executor's own probes of a resource, so that no action has to wait for a probe that the cluster
        did not request.
        """
        jobs = [
            job
            for job in (*instance.jobs, instance.current)
            if job is not None and job.is_own_probe and not job.given_up
        ]
        for job in jobs:
            job.given_up = True
            if job is instance.current:
                self._effects.append(fx.KillAgent(key=job.run))
            else:
                instance.jobs.remove(job)
            self._gaps.note_probe(instance.name[1], False, now)

    def _timer(self, name: str, now: int) -> None:
        if name.startswith(METADATA_TIMER):
            self._awaiting_metadata.release(name.removeprefix(METADATA_TIMER))
            return
        if name.startswith(gaps.PROBE_TIMER):
            self._probe(name.removeprefix(gaps.PROBE_TIMER), now)
            return
        if name.startswith(gaps.BAN_TIMER):
            self._gaps.lift_ban(name.removeprefix(gaps.BAN_TIMER), now)
            return
        if name == AGAIN_TIMER:
            self._effects += [fx.Log(entry=result) for result in self._refused]
            self._refused.clear()
            return
        found = self._timers.pop(name, None)
        if found is None:
            return
        instance = self._instance(found[0])
        work = found[1]
        if work is None:
            self._advance(instance, now)
        elif instance.recurring.get(work.slot) is work and not work.waiting:
            self._enqueue(instance, work, now)

    def _drop_timer(self, name: str) -> None:
        if self._timers.pop(name, None) is not None:
            self._effects.cancel_timer(name)

    def _stop_next(self, now: int) -> None:
        """Queue the next stop for `stop_all`, or report its end if no resource is left."""
        assert self._stopping is not None
        waiting = [
            name
            for name in reversed(self._activity.active)
            if name not in self._stopping and name[1] not in self._spared
        ]
        if not waiting:
            failed = [resource for node, resource in self._stopping if (node, resource) in self._activity.active]
            if failed:
                self._effects.report("critical", "stop-all-failed", resources=" ".join(failed))
            else:
                self._effects.report("notice", "all-stopped")
            self._effects.extend(self._afterwards[1 if failed else 0])
            self._stopping = None
            return
        name = waiting[0]
        self._stopping.append(name)
        self._calls += 1
        request = stop_request(self._activity.active[name], self._calls, self._stop_ms(name[1]))
        instance = self._instance(name)
        instance.jobs.append(AgentJob(request=request, call_id=self._calls, queued_at=now, local=True))
        self._advance(instance, now)

    def _stopped_locally(self, name: Name, ended: results.Outcome, now: int) -> None:
        if ended[:2] != (0, 0):
            self._effects.report(
                "error", "stop-failed", resource=name[1], reason=in_words(ended[2]) or f"code {ended[0]}"
            )
        if self._stopping is not None:
            self._stop_next(now)


def _monitor_timer(name: Name, monitor: Recurring) -> str:
    operation, interval_ms = monitor.slot
    return f"{_TIMER}{name[0]}:{name[1]}:{operation}:{interval_ms}"


def _cancelled(cancel: ActionCancel, monitor: Recurring | None) -> ActionResult:
    request = monitor.request if monitor else None
    return ActionResult(
        key=cancel.key,
        node=cancel.node,
        executor=cancel.executor,
        resource=cancel.resource,
        agent_class=request.agent_class if request else "",
        provider=request.provider if request else None,
        agent=request.agent if request else "",
        operation=cancel.operation,
        interval_ms=cancel.interval_ms,
        rc=0,
        status=CANCELLED,
        call_id=monitor.call_id if monitor else -1,
        reason="",
    )
