"""The situation as it is at this moment: who is here, who is DC, which rights this side has."""

from __future__ import annotations

from collections.abc import Sequence

import msgspec

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.core.effects import Output
from quorate.core.parts import ClusterMoment, ManagerPart
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.quorum.rights import QuorumFacts, rights
from quorate.model.cib import reading_at
from quorate.model.ids import SECOND

from .arbitration_inputs import ArbitrationInputs
from .cluster import KnownCluster, Outputs, before_any_view
from .waiting_for import is_accounted_for
from .watchdog_waits import WatchdogWaits

TURN_TIMER = "node-options"


def situation_now(
    cluster: KnownCluster,
    arbitration_inputs: ArbitrationInputs,
    watchdog_waits: WatchdogWaits,
    now: int,
    *,
    seeks_engine: bool = False,
    awaits_engine: bool = False,
) -> ev.Situation:
    replica, electorate, presences = cluster.log, cluster.electorate, cluster.state.presences
    policy = cluster.options.policy
    # a DC stands once a majority (or everybody) is synced: before that, rights would flap with each member's disk
    synced = replica.is_synced and replica.dc is not None
    if not synced or replica.view is None:
        nobody = rights(
            electorate, QuorumFacts(presences={}, seen_all=False, synced=False, writable=False, policy=policy)
        )
        return msgspec.structs.replace(
            before_any_view(cluster.node, incarnation=cluster.situation.incarnation),
            view=replica.view,
            rights=nobody,
        )
    accounted_for = is_accounted_for(electorate, presences)
    granted = rights(
        electorate,
        QuorumFacts(
            presences=presences,
            seen_all=replica.view_seen_all or replica.seen_all or accounted_for,
            synced=True,
            writable=replica.writable,
            policy=policy,
            vetoed=replica.view.vetoed,
            standing=arbitration_inputs.standing(now),
            disputed=bool(replica.differing),
            seeks_engine=seeks_engine and not accounted_for,
            awaits_engine=awaits_engine
            and not cluster.configuration.self_fences,  # else the others count on its promise
        ),
    )
    expiries = watchdog_waits.expiries(granted, now)
    unproven = watchdog_waits.unproven(expiries)
    return ev.Situation(
        view=replica.view,
        synced=True,
        node=cluster.node,
        dc=replica.dc,
        online=tuple(name for name, presence in presences.items() if presence is Presence.ONLINE),
        graced=tuple(name for name, presence in presences.items() if presence is Presence.GRACED),
        absent=tuple(
            name for name, presence in presences.items() if not is_present(presence) and name in electorate.names
        ),
        rights=granted,
        boot_ids=tuple(cluster.state.boot_ids.items()),
        incarnation=cluster.situation.incarnation,
        exclusive=granted.quorate and not electorate.shares_quorum and granted.policy != "ignore",
        postponed=arbitration_inputs.postponed(now),
        lapses=tuple((expiry.node, expiry.wait_ms) for expiry in expiries),
        lapsed_at=tuple((expiry.node, expiry.at) for expiry in expiries),
        unproven=unproven,
        presumed_off=watchdog_waits.presumed_off(expiries, unproven),
        watchdogs=watchdog_waits.reset_by_watchdog(),
    )


class OptionDates(ManagerPart):
    """Wakes the manager at the next date on which a rule changes the cluster's options. Then the situation is looked at again, also if
    nothing else happens."""

    EVENTS = (ev.Handled,)
    TIMERS = (TURN_TIMER,)

    def __init__(self, cluster: KnownCluster, out: Outputs) -> None:
        self._cluster = cluster
        self._out = out
        self._turn_at: int | None = None  # the date for which the timer is set, in wall seconds

    def handle(self, event: ev.Routed, moment: ClusterMoment) -> Sequence[Output]:
        if isinstance(event, ev.TimerFired):
            self._turn_at = None  # the wall's clock may not be there yet: then it is set anew
            return ()
        turn = reading_at(moment.state.cib, self._cluster.local).next_change
        if turn != self._turn_at:
            self._turn_at = turn
            if turn is not None:
                self._out.do(fx.SetTimer(name=TURN_TIMER, at=moment.now + max(1, turn - moment.wall) * SECOND))
        return ()
