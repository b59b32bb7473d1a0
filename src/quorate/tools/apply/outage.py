"""Describes the outage that `quorate apply` would cause, from the prediction of `diagnosis.prediction`.

In a running cluster, the caller's timer supplies the durations. A CIB in a file has no cluster to simulate, so its
durations are estimated from the scheduler's transitions and the execution times in the status section.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec

from quorate.core.scheduler import Cluster
from quorate.core.scheduler.cluster import Role
from quorate.core.scheduler.outcome import find_unclean_nodes, primitives
from quorate.core.scheduler.pipeline import Schedule
from quorate.diagnosis.prediction import (
    CibChanges,
    Fate,
    LiveState,
    OutageTimer,
    Prediction,
    estimate_outages,
    predict,
    predict_with_transitions,
)
from quorate.model.cib import Cib
from quorate.model.cib.ended_maintenance import cib_without_maintenance
from quorate.model.masking.masks import SecretMasker
from quorate.model.words import in_words

from ..simulate.summary import fencing_messages, resource_changes

_SHORTEST_OUTAGE_MS = 100  # so that no interruption is rounded to 0 s


class Outage(msgspec.Struct, frozen=True, kw_only=True):
    """The effect of a change on the services, by primitive."""

    actions: tuple[str, ...] = ()  # the planned actions, as text
    downtime_s: dict[str, float] = msgspec.field(default={}, name="away_s")  # how long each interrupted service is down
    untimed: tuple[str, ...] = ()  # interrupted for a time that could not be predicted
    stops: tuple[str, ...] = ()  # stopped or removed, as the configuration says
    unplaceable: tuple[str, ...] = msgspec.field(default=(), name="lost")  # should run, but can no longer run anywhere
    starts: tuple[str, ...] = ()  # not running now, and will be started
    interrupted_after_maintenance: tuple[str, ...] = msgspec.field(default=(), name="deferred")
    unknowns: tuple[str, ...] = ()  # why it is not certain which services are interrupted
    timing_notes: tuple[str, ...] = ()  # what the durations assume, or why there are none

    @property
    def longest_downtime_s(self) -> float:
        return max(self.downtime_s.values(), default=0.0)

    @property
    def interrupted_services(self) -> tuple[str, ...]:
        """The services that the change interrupts, stops, or leaves without a node to run on."""
        return (*self.downtime_s, *self.untimed, *self.stops, *self.unplaceable)


def predict_outage(state: LiveState, new_cib: Cib, timer: OutageTimer | None) -> Outage:
    """Predict the outage of replacing the CIB. Without a `timer`, the durations are estimated from the CIB."""
    event = CibChanges(cib=new_cib)
    prediction, transitions = predict_with_transitions(state, event)
    timed = estimate_outages(state, prediction, transitions) if timer is None else timer(state, event, prediction)
    stopped_names = _names_stopped_on_purpose(transitions[0].cluster)
    returning = [impact for impact in timed.services if impact.fate in (Fate.MOVES, Fate.RESTARTS)]
    ending = [impact for impact in timed.services if impact.fate in (Fate.STOPS, Fate.BLOCKED)]
    stops = tuple(
        impact.primitive for impact in ending if impact.fate is Fate.STOPS and impact.primitive in stopped_names
    )
    durations_ms = {impact.primitive: impact.outage_ms for impact in returning} | {
        f"the primary on {primary.node}": primary.outage_ms
        for primary in timed.primaries
        if primary.successor != primary.node
    }
    return Outage(
        actions=tuple(action for transition in transitions for action in _format_actions(transition)),
        downtime_s={
            name: round(max(milliseconds, _SHORTEST_OUTAGE_MS) / 1000, 1)
            for name, milliseconds in durations_ms.items()
            if milliseconds is not None
        },
        untimed=tuple(name for name, milliseconds in durations_ms.items() if milliseconds is None),
        stops=stops,
        unplaceable=tuple(impact.primitive for impact in ending if impact.primitive not in stops),
        starts=tuple(impact.primitive for impact in (*timed.services, *timed.pending) if impact.fate is Fate.STARTS),
        interrupted_after_maintenance=_deferred_services(state, new_cib, prediction),
        unknowns=(*map(in_words, prediction.unknowns), *_unfenced_node_reasons(transitions[-1])),
        timing_notes=tuple(in_words(note) for note in timed.unknowns if note not in prediction.unknowns),
    )


def _unfenced_node_reasons(last_transition: Schedule) -> Iterator[str]:
    """Yield a reason for each node that stays unclean, because the scheduler holds back actions until it is fenced."""
    for node in find_unclean_nodes(last_transition):
        yield f"actions may wait until {node.name} is fenced"


def _format_actions(transition: Schedule) -> Iterator[str]:
    yield from map(in_words, fencing_messages(transition))
    masker = SecretMasker()
    for action in resource_changes(transition):
        yield masker.mask_text(f"{action.verb} {action.resource} ({action.details}) {action.reason.strip()}".strip())


def _names_stopped_on_purpose(cluster: Cluster) -> set[str]:
    """Return the primitives and bundles that the configuration removes, stops or demotes."""
    names = set()
    for top_resource in cluster.resources:
        parts = (top_resource, *primitives(top_resource))
        # Surplus instances of a clone count as removed too, although the clone is still wanted.
        wanted_names = {
            part.id.partition(":")[0]
            for part in parts
            if not part.removed and part.target_role not in (Role.STOPPED, Role.UNPROMOTED)
        }
        names |= {part.id.partition(":")[0] for part in parts} - wanted_names
    return names


def _deferred_services(state: LiveState, new_cib: Cib, prediction: Prediction) -> tuple[str, ...]:
    """Return the services that the change interrupts only once all maintenance has ended."""
    new_root = cib_without_maintenance(new_cib)
    if new_root is None:
        return ()
    current_root = cib_without_maintenance(state.cib)
    later_state = state if current_root is None else msgspec.structs.replace(state, cib=Cib(current_root))
    interrupted_now = {impact.primitive for impact in prediction.interrupted}
    return tuple(
        impact.primitive
        for impact in predict(later_state, CibChanges(cib=Cib(new_root))).interrupted
        if impact.primitive not in interrupted_now
    )
