"""The life of the DC's transition: its number, how long it waits after an abort, and its end.

An aborted transition is never held up by slow operations. Unfinished operations are pending in the status section, so
the new graph contains them and waits for their results instead of requesting them again (`firing`). A new DC does the
same with the operations that its predecessor started. Before the scheduler runs again, the controller waits only
briefly for operations in flight, and not at all if the membership has changed.
"""

from __future__ import annotations

import hashlib

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.replication.state import ReplicatedState
from quorate.model.graph import Graph
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.options import ClusterOptions

from . import plan_reports
from .interruptions import defer_interruptions
from .slots import ActionSlots
from .transition import Transition
from .urgency import find_urgent_actions
from .waves import Wave, assign_waves

ABORT_WAIT_NS = 250 * MILLISECOND  # an abort waits this long for operations in flight; most finish by then
ABORT_WAIT_PROBES_NS = 5 * SECOND  # the same wait if probes are in flight
ABORT_WAIT_TIMER = "controller-moment"


class CurrentTransition:
    """Holds the transition that this node executes, if there is one."""

    def __init__(self, node: str, effects: fx.Effects) -> None:
        self.node = node
        self._effects = effects
        self.transition: Transition | None = None
        self.incarnation = 0  # the random number that identifies this run of the manager
        self.count = 0
        # since when an aborted transition has waited for operations in flight, in ns; 0 if not aborted
        self._aborted_at = 0
        self._abort_deadline = 0  # the end of that wait, in ns
        self._waves: dict[str, Wave] = {}  # by resource; between two transitions, only the unfinished ones
        self._quiet_epoch: int | None = None  # the configuration's epoch at the last plan; None after a failure

    def begin(
        self, graph: Graph, options: ClusterOptions, situation: ev.ClusterSituation, state: ReplicatedState
    ) -> Transition:
        cib = state.cib
        self.count += 1
        is_planned, self._quiet_epoch = self._quiet_epoch not in (None, cib.version.epoch), cib.version.epoch
        waves = assign_waves(graph, self.count, self._waves, cib, is_planned=is_planned)
        self._waves = dict(waves)
        slots = ActionSlots(configured_limit=options.node_action_limit, cores=dict(situation.cores), waves=waves)
        urgent_ids = find_urgent_actions(graph, situation.rights, cib, waves)
        graph = defer_interruptions(graph, urgent_ids, situation.online, state)
        self.transition = Transition(graph, self.count, self.uuid(), slots, urgent_ids)
        return self.transition

    def on_resource_failed(self, resource: str) -> None:
        """Let the next plan treat the resource as a new recovery, even if it is queued for something else."""
        self._waves.pop(resource, None)
        self._quiet_epoch = None

    def confirm_action_by_key(self, key: str) -> bool:
        """Confirm the action whose log entry has been applied. Return whether the transition had an action with this
        key.
        """
        in_flight_action = self.transition.in_flight_action_for(key) if self.transition is not None else None
        if in_flight_action is None or self.transition is None:
            return False
        self.transition.confirm(in_flight_action.action)
        return True

    def wait_for_in_flight(self, transition: Transition, now: int) -> bool:
        """Return whether an aborted transition still waits for operations in flight, and set the timer for that wait.

        The wait is longer for probes. Without their results, the new graph would stop the services that depend on the
        probed resources.
        """
        if not transition.has_abort_blocker:
            return False
        self._aborted_at = self._aborted_at or now
        until = self._aborted_at + (ABORT_WAIT_PROBES_NS if transition.has_probes else ABORT_WAIT_NS)
        if until != self._abort_deadline:
            self._abort_deadline = until
            self._effects.set_timer(ABORT_WAIT_TIMER, until)
        return now < until

    def end(self) -> None:
        transition = self._drop()
        if transition is None or not transition.graph.synapses:
            return
        self._effects.report(
            "info" if plan_reports.has_work(transition.graph) else "debug",
            "transition-ended",
            number=str(transition.number),
            confirmed=str(transition.confirmed_count),
            failed=str(transition.failed_count),
            left=str(transition.unfired_count),
            reason=transition.abort_reason,
        )

    def forget(self) -> None:
        """Drop the transition without a report, because this node is no longer DC."""
        self._drop()
        self._quiet_epoch = None

    def _drop(self) -> Transition | None:
        transition, self.transition = self.transition, None
        self._aborted_at = self._abort_deadline = 0
        if transition is not None:
            unfinished = transition.unfinished_resources()
            self._waves = {resource: wave for resource, wave in self._waves.items() if resource in unfinished}
        return transition

    def uuid(self) -> str:
        """Return the transition UUID of this manager process, so that the transition keys of two processes never
        collide.
        """
        digest = hashlib.sha256(f"{self.node}:{self.incarnation}".encode()).hexdigest()
        return f"{digest[:8]}-{digest[8:12]}-{digest[12:16]}-{digest[16:20]}-{digest[20:32]}"
