"""Computes the node's current `Situation`: which nodes are present, which is the DC, and what this partition may do.

The partition's `rights` are its permissions to keep services, to fence, to change the configuration and to take over
services. This module also has the timer that wakes the manager when a date rule changes the cluster options.

Terms:
- engine: the membership and messaging layer. A view is one membership that it reports.
- arbiter: a tie-breaker that is not a node. Its verdict says whether this partition has its vote.
- promise: a node's guarantee to self-fence within a known time after it is cut off.
"""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import Output
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.quorum.rights import QuorumFacts, rights
from quorate.model.cib import parsed_options_at
from quorate.model.ids import SECOND

from .arbitration_inputs import ArbitrationInputs
from .cluster import KnownCluster, Outputs, initial_situation
from .waiting_for import is_accounted_for
from .watchdog_waits import WatchdogWaits

OPTION_CHANGE_TIMER = "node-options"


def current_situation(
    cluster: KnownCluster,
    arbitration_inputs: ArbitrationInputs,
    watchdog_waits: WatchdogWaits,
    now: int,
    *,
    seeks_engine: bool = False,
    awaits_engine: bool = False,
) -> ev.Situation:
    """Return the situation that follows from the replicated state, the arbiters' verdicts and the lost nodes' promises.

    `seeks_engine` says that this node has yet to search for the others on another engine. `awaits_engine` says that all
    nodes are changing their engine and this node has not switched yet.
    """
    replica, electorate, presences = cluster.log, cluster.electorate, cluster.state.presences
    policy = cluster.options.policy
    # A DC is chosen once a majority (or every member) is synced. Before that, the permissions would flap as each member
    # finishes its disk write.
    synced = replica.is_synced and replica.dc is not None
    if not synced or replica.view is None:
        no_rights = rights(
            electorate, QuorumFacts(presences={}, seen_all=False, synced=False, writable=False, policy=policy)
        )
        return msgspec.structs.replace(
            initial_situation(cluster.node, incarnation=cluster.situation.incarnation),
            view=replica.view,
            rights=no_rights,
        )
    accounted_for = is_accounted_for(electorate, presences)
    granted_rights = rights(
        electorate,
        QuorumFacts(
            presences=presences,
            seen_all=replica.view_seen_all or replica.seen_all or accounted_for,
            synced=True,
            writable=replica.writable,
            policy=policy,
            vetoed=replica.view.vetoed,
            arbiter_answers=arbitration_inputs.arbiter_verdicts(now),
            disputed=bool(replica.differing_voting_settings),
            seeks_engine=seeks_engine and not accounted_for,
            # With self-fencing the node cannot wait for the engine change, because the others rely on its promise.
            awaits_engine=awaits_engine and not cluster.configuration.self_fences,
        ),
    )
    expiries = watchdog_waits.expiries(granted_rights, now)
    unproven_nodes = watchdog_waits.unproven_nodes(expiries)
    return ev.Situation(
        view=replica.view,
        synced=True,
        node=cluster.node,
        dc=replica.dc,
        online=tuple(name for name, presence in presences.items() if presence is Presence.ONLINE),
        # nodes that are up, but whose manager is gone and within its grace period
        graced=tuple(name for name, presence in presences.items() if presence is Presence.GRACED),
        absent=tuple(
            name for name, presence in presences.items() if not is_present(presence) and name in electorate.names
        ),
        rights=granted_rights,
        boot_ids=tuple(cluster.state.boot_ids.items()),
        incarnation=cluster.situation.incarnation,
        exclusive=granted_rights.quorate and not electorate.shares_quorum and granted_rights.policy != "ignore",
        postponed=arbitration_inputs.postponed_nodes(now),
        # how long this partition waits for each lost node's promise to expire
        lapses=tuple((expiry.node, expiry.wait_ms) for expiry in expiries),
        lapsed_at=tuple((expiry.node, expiry.at) for expiry in expiries),  # when each of those waits ends
        # lost nodes that do not count as stopped although fencing is disabled, because no wait proves it
        unproven=unproven_nodes,
        presumed_off=watchdog_waits.presumed_off(expiries, unproven_nodes),
        watchdogs=watchdog_waits.watchdog_fenceable_nodes(),
    )


class OptionDates(ManagerPart):
    """Wakes the manager at the next date on which a rule changes the cluster options.

    The situation is then recomputed even if nothing else happens.
    """

    EVENTS = (ev.Handled,)
    TIMERS = (OPTION_CHANGE_TIMER,)

    def __init__(self, cluster: KnownCluster, outputs: Outputs) -> None:
        self._cluster = cluster
        self._outputs = outputs
        self._next_change_at: int | None = None  # the date for which the timer is set, in wall-clock seconds

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        if isinstance(event, ev.TimerFired):
            self._next_change_at = None  # the wall clock may not have reached the date; then the timer is set again
            return ()
        next_change = parsed_options_at(moment.state.cib, self._cluster.local_time).next_change
        if next_change != self._next_change_at:
            self._next_change_at = next_change
            if next_change is not None:
                self._outputs.emit(
                    fx.SetTimer(name=OPTION_CHANGE_TIMER, at=moment.now + max(1, next_change - moment.wall) * SECOND)
                )
        return ()
