"""Shuts this node down: how it leaves the cluster when it is asked to stop.

Normally the node logs a shutdown request, and the DC allows it to leave ("lets it go") once its services have stopped.
If there can be no DC, the node stops its services and leaves on its own. Services that are unmanaged or in maintenance
keep running. If the node is not let go within `shutdown-escalation`, it leaves anyway.

A node may have *promised* to self-fence within a known time once it is cut off. The other nodes then assume that a
silent node runs no services. That would be wrong for a node that leaves with services still running. So such a node
must first be *released* from its promise: a majority of the voters must record that it no longer applies (rule 6 of
docs/decisions/0500-self-fencing-promises.md). Until then, the promise *binds* the node.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.attributes import AttributeDampener
from quorate.core.effects import ManagerOutput
from quorate.core.executor import Executor
from quorate.core.parts import ClusterEventContext, ManagerPart
from quorate.core.replication.outbox import QUEUE_FULL_CAUSE
from quorate.core.scheduler.outcome import filter_unmanaged
from quorate.model import entries
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND

from .arbitration_inputs import ArbitrationInputs
from .cluster import ClusterKnowledge, OutputCollector
from .own_promise import OwnPromise
from .restart_facts import RestartFacts

DEPARTURE_TIMER = "node-departure"
PROMISE_RECORDING_TIMER = "node-departure-recording"
# The remaining nodes may lose quorum when this node leaves. They then promise a longer self-fencing time, so that they
# can stop their services cleanly. Recording that needs this node's vote, so this node stays for up to this long.
PROMISE_RECORDING_WAIT_NS = 3_000 * MILLISECOND


class NodeDeparture(ManagerPart):
    """The component of the manager (the node's main cluster process) that takes this node out of the cluster when it is
    asked to stop.
    """

    EVENTS = (ev.StopRequested, ev.EntryApplied, ev.EntryLost, ev.LeaveGranted, ev.QueueDrained)
    TIMERS = (DEPARTURE_TIMER, PROMISE_RECORDING_TIMER)

    def __init__(
        self,
        cluster: ClusterKnowledge,
        outputs: OutputCollector,
        *,
        attributes: AttributeDampener,
        executor: Executor,
        arbitration_inputs: ArbitrationInputs,
        restart_facts: RestartFacts,
        own_promise: OwnPromise,
    ) -> None:
        self._cluster = cluster
        self._outputs = outputs
        self._attributes = attributes
        self._executor = executor
        self._arbitration_inputs = arbitration_inputs
        self._restart_facts = restart_facts
        self._own_promise = own_promise
        self._has_requested_leave = False  # the cluster has been asked to let this node go
        self._awaits_release = False  # the shutdown request waits for the release from the promise
        self._leave_deadline: int | None = None  # set once the node is let go: the latest time to leave, in ns
        self._signal: entries.StopSignal | None = None  # the signal that asked for the stop
        # `is_stop_requested`: this manager was asked to stop. `has_left`: it was let go and has left.
        self.is_stop_requested = self.has_left = False

    def handle(self, event: ev.RoutedEvent, moment: ClusterEventContext) -> Sequence[ManagerOutput]:
        match event:
            case ev.StopRequested():
                self._on_stop_requested(event, moment.now)
            case ev.EntryApplied() | ev.EntryLost():
                self._on_log_event(event, moment.now)
            case ev.LeaveGranted():
                self._leave_deadline = moment.now + PROMISE_RECORDING_WAIT_NS
                self._leave_when_recorded(moment.now)
                return () if self.has_left else [fx.SetTimer(name=PROMISE_RECORDING_TIMER, at=self._leave_deadline)]
            case ev.QueueDrained() | ev.TimerFired() if self._leave_deadline is not None:
                self._leave_when_recorded(moment.now)
            # `QueueDrained` means that the manager has no other work left
            case ev.QueueDrained() if self._awaits_release:
                self._request_shutdown(moment.now)
            case ev.TimerFired() if event.name == DEPARTURE_TIMER:
                self._on_escalation_timeout()
        return ()

    def _on_stop_requested(self, event: ev.StopRequested, now: int) -> None:
        """Begin the shutdown, or exit immediately if the request says so."""
        if event.is_immediate:
            is_drained = not self._executor.active_services()
            # `restart_facts` is what the next manager in this boot must know
            self._outputs.emit(self._restart_facts.save_at_exit(is_expected=False))
            self._outputs.emit(fx.StopNode(mode="exit", cause="asked to stop at once", is_drained=is_drained))
            return
        self.is_stop_requested, self._signal = True, event.signal
        self._outputs.enqueue(self._attributes.flush())
        if self._cluster.log.view is None or self._is_without_a_dc():
            self._leave_alone(now)
            return
        self._start_escalation_timer(now)
        self._request_shutdown(now)

    def _request_shutdown(self, now: int) -> None:
        """Log the shutdown request, unless the node must first be released from its promise."""
        self._awaits_release = self._request_release(now)
        if not self._awaits_release:
            request = entries.ShutdownAsked(
                node=self._cluster.node, at=self._cluster.wall_time, signal=self._signal or msgspec.UNSET
            )
            self._outputs.enqueue([fx.SubmitEntry(entry=request)])

    def _request_release(self, now: int) -> bool:
        """Ask for release from the promise if services will keep running. Return whether the node has to wait for that
        release.
        """
        is_needed = self._own_promise.is_bound(now) and bool(self.unmanaged_services())
        self._own_promise.is_leaving_with_services |= is_needed
        return is_needed

    def unmanaged_services(self) -> tuple[str, ...]:
        """Return the services on this node that are unmanaged or in maintenance. The shutdown does not stop them."""
        running_services = self._executor.active_services()
        return (
            filter_unmanaged(
                self._cluster.state.cib.root, self._cluster.local_time, self._cluster.node, running_services
            )
            if running_services
            else ()
        )

    def _is_without_a_dc(self) -> bool:
        """Return whether there can be no DC to let this node go.

        That is so if the nodes' settings files differ, or if this node's stored state belongs to another cluster.
        """
        # an outcast's state belongs to another cluster; `are_voters_disputed` means that the files differ
        return self._cluster.log.is_outcast or self._cluster.situation.rights.are_voters_disputed

    def intercept_shutdown(self, entry: entries.Entry, now: int) -> bool:
        """Execute this node's shutdown request locally if no DC could execute it.

        Return True if the entry was handled here and must not be logged.
        """
        if isinstance(entry, entries.ShutdownAsked) and entry.node == self._cluster.node and self._is_without_a_dc():
            self._leave_alone(now)
            return True
        return False

    def _leave_alone(self, now: int) -> None:
        """Stop the managed services and leave without the DC's permission."""
        # The unmanaged services keep running. The other nodes do not know of them, so an armed watchdog stays armed and
        # will fire.
        unmanaged_services = self.unmanaged_services()
        save_facts = self._restart_facts.save_at_exit(is_expected=True, spared_services=unmanaged_services)
        stop_after_success = fx.StopNode(
            mode="left", cause="asked to stop; nobody can let this node go", is_drained=not unmanaged_services
        )
        stop_after_failure = fx.StopNode(mode="exit", cause="asked to stop; not all could be stopped")
        self._outputs.enqueue(
            self._executor.stop_all(
                now,
                on_success=(save_facts, stop_after_success),
                on_failure=(stop_after_failure,),
                spared=unmanaged_services,
            )
        )

    def _start_escalation_timer(self, now: int) -> None:
        """Start the `shutdown-escalation` timer, in case the cluster does not let this node go. It counts from the
        first request.
        """
        if self._has_requested_leave:
            return
        self._has_requested_leave = True
        escalation_ms = self._cluster.options.shutdown_escalation_ms
        self._outputs.emit(fx.SetTimer(name=DEPARTURE_TIMER, at=now + escalation_ms * MILLISECOND))

    def _on_escalation_timeout(self) -> None:
        """Leave although the cluster has not let this node go in time."""
        self._outputs.report("critical", "departure-late")
        self._outputs.emit(self._restart_facts.save_at_exit(is_expected=False))
        self._outputs.emit(fx.StopNode(mode="left", cause="the cluster did not let this node go in time"))

    def _on_log_event(self, event: ev.EntryApplied | ev.EntryLost, now: int) -> None:
        """Handle a request to shut this node down, which may come from the node itself or from a command on any node.

        An applied request starts the escalation timer. If the log has lost this node's own request, for example in a
        view change, it is submitted again, unless the send queue was full.
        """
        entry = event.entry
        if not isinstance(entry, entries.ShutdownAsked) or entry.node != self._cluster.node:
            return
        if isinstance(event, ev.EntryApplied):
            self._start_escalation_timer(now)
            self._request_release(now)
            if self._is_without_a_dc():
                self._leave_alone(now)
        elif self.is_stop_requested and event.cause != QUEUE_FULL_CAUSE:
            self._outputs.enqueue([fx.SubmitEntry(entry=entry)])

    def _leave_when_recorded(self, now: int) -> None:
        """Leave once the promises that this node waits for are recorded, or when `PROMISE_RECORDING_WAIT_NS` have
        passed since it was let go.
        """
        if self._leave_deadline is not None and (
            now >= self._leave_deadline
            or not (self._own_promise.must_stay_for_other_member(now) or self._awaits_departure_record(now))
        ):
            self._leave_deadline, self.has_left = None, True
            self._leave(now)

    def _awaits_departure_record(self, now: int) -> bool:
        """Return whether this node must wait until a majority of the voters has recorded that it leaves.

        This applies only if the node never announced a promise, so that the others assume one from the cluster options.
        The majority may include an arbiter (an external tie-breaker).
        """
        return not self._cluster.promises.is_stated and self._is_still_bound(now)

    def _is_still_bound(self, now: int) -> bool:
        """Return whether the promise still binds a node that has been let go.

        A promise that the node never announced ends with the shutdown request, unless the node leaves services running.
        """
        return (
            self._cluster.promises.is_stated or self._own_promise.is_leaving_with_services
        ) and self._own_promise.is_bound(now)

    def _leave(self, now: int) -> None:
        """Leave the cluster.

        Reboot instead if services still run and the other nodes may rely on this node's promise.
        """
        is_bound = self._is_still_bound(now)
        self._outputs.emit(
            *self._arbitration_inputs.release_grants(now, is_serving=bool(self._executor.active_services()))
        )
        self._outputs.emit(
            self._restart_facts.save_at_exit(is_expected=True), fx.ToEngine(request=group.LeaveRequest())
        )
        # These services are left running, and the other nodes remember them. The watchdog must not reset the node for
        # them.
        running_services = " ".join(self._executor.active_services())
        # `hellos` has the members of the current membership
        majority_knows = self._cluster.electorate.has_majority(tuple(self._cluster.log.hellos))
        if running_services and is_bound and not majority_knows:
            self._outputs.emit(
                fx.StopNode(
                    mode="reboot",
                    cause=f"this node leaves while {running_services} runs, and the others count on its promise",
                )
            )
            return
        if running_services:
            self._outputs.emit(*self._own_promise.withdraw())
        cause = f"let go by the DC; {running_services} runs on" if running_services else "emptied and let go by the DC"
        self._outputs.emit(fx.StopNode(mode="left", cause=cause, is_drained=True))
