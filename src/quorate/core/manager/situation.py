"""Computes the node's current `ClusterSituation`: which nodes are present, which is the DC, and what this partition may
do.

What the partition may do is given by its `rights`: the permissions to keep services, to fence, to change the
configuration and to take over services. The situation is the summary on which the components of the manager base their
decisions.

Terms:
- engine: the membership and messaging layer. A view is one membership that it reports.
- arbiter: a tie-breaker that is not a node. Its verdict says whether this partition has its vote.
- promise: a node's guarantee to self-fence within a known time after it is cut off.
"""

from __future__ import annotations

import msgspec

from quorate.core import events as ev
from quorate.core.quorum.conditions import Presence, is_present
from quorate.core.quorum.rights import QuorumFacts, compute_rights

from .arbitration_inputs import ArbitrationInputsView
from .cluster import ClusterView, initial_situation
from .leave_consent import has_quorum_without, needed_leaving_nodes
from .safety import needs_proof_of_stop
from .waiting_for import are_all_voters_accounted_for
from .watchdog_waits import WatchdogWaitsView


def current_situation(
    cluster: ClusterView,
    arbitration_inputs: ArbitrationInputsView,
    watchdog_waits: WatchdogWaitsView,
    now: int,
    *,
    is_searching_engines: bool = False,
    is_engine_switch_pending: bool = False,
) -> ev.ClusterSituation:
    """Return the situation that follows from the replicated state, the arbiters' verdicts and the lost nodes' promises.

    `is_searching_engines` says that this node has yet to search for the others on another engine.
    `is_engine_switch_pending` says that all nodes are changing their engine and this node has not switched yet.
    """
    replica, electorate, presences = cluster.log, cluster.electorate, cluster.state.presences
    policy = cluster.options.effective_no_quorum_policy
    # A DC is chosen once a majority (or every member) is synced. Before that, the permissions would flap as each member
    # finishes its disk write.
    synced = replica.is_synced and replica.dc is not None
    if not synced or replica.view is None:
        no_rights = compute_rights(
            electorate, QuorumFacts(presences={}, has_seen_all_nodes=False, synced=False, writable=False, policy=policy)
        )
        return msgspec.structs.replace(
            initial_situation(cluster.node, incarnation=cluster.situation.incarnation),
            view=replica.view,
            rights=no_rights,
        )
    accounted_for = are_all_voters_accounted_for(electorate, presences)
    arbiter_answers = arbitration_inputs.arbiter_verdicts(now)
    granted_rights = compute_rights(
        electorate,
        QuorumFacts(
            presences=presences,
            has_seen_all_nodes=replica.any_member_has_seen_all_nodes or replica.has_seen_all_nodes or accounted_for,
            synced=True,
            writable=replica.writable,
            policy=policy,
            is_vetoed_by_engine=replica.view.is_quorum_vetoed,
            arbiter_answers=arbiter_answers,
            do_voting_settings_differ=bool(replica.differing_voting_settings),
            is_searching_engines=is_searching_engines and not accounted_for,
            # A node that has promised to self-fence must not postpone its quorum decision for an engine change.
            is_engine_switch_pending=is_engine_switch_pending and not cluster.configuration.can_self_fence,
            awaited_nodes=arbitration_inputs.rest_of_token.awaited_nodes if needs_proof_of_stop(cluster) else (),
        ),
    )
    expiries = watchdog_waits.expiries(granted_rights, now)
    unproven_nodes = watchdog_waits.unproven_nodes(expiries)
    leaving_nodes = (
        needed_leaving_nodes(cluster)
        if cluster.promises.records and (granted_rights.quorate or granted_rights.is_decision_pending)
        else ()
    )
    return ev.ClusterSituation(
        view=replica.view,
        synced=True,
        node=cluster.node,
        dc=replica.dc,
        online=tuple(name for name, presence in presences.items() if presence is Presence.ONLINE),
        # nodes that are up, but whose manager is gone and within its grace period
        nodes_in_grace_period=tuple(
            name for name, presence in presences.items() if presence is Presence.IN_GRACE_PERIOD
        ),
        absent=tuple(
            name for name, presence in presences.items() if not is_present(presence) and name in electorate.names
        ),
        rights=granted_rights,
        boot_ids=tuple(cluster.state.boot_ids.items()),
        incarnation=cluster.situation.incarnation,
        has_exclusive_fencing=granted_rights.quorate
        and not electorate.allows_dual_quorum
        and granted_rights.policy != "ignore",
        cores=tuple(
            (name, hello.cores)
            for name, hello in sorted(replica.hellos.items())
            if isinstance(hello.cores, int) and hello.cores > 0
        ),
        is_cut_off_from_arbiters=granted_rights.is_decision_pending and arbiter_answers.are_awaited_voters_silent,
        needed_leaving_nodes=leaving_nodes,
        is_quorum_ending=bool(leaving_nodes)
        and policy == "stop"
        and not has_quorum_without(cluster, leaving_nodes, electorate.arbiter_votes),
        postponed_nodes=arbitration_inputs.postponed_nodes(now),
        # how long this partition waits for each lost node's promise to expire
        self_fence_waits_ms=tuple((expiry.node, expiry.wait_ms) for expiry in expiries),
        self_fence_deadlines=tuple(
            (expiry.node, expiry.expires_at) for expiry in expiries
        ),  # when each of those waits ends
        # lost nodes that do not count as stopped although fencing is disabled, because no wait proves it
        unproven_off_nodes=unproven_nodes,
        presumed_off=watchdog_waits.presumed_off_nodes(expiries, unproven_nodes),
        watchdog_nodes=watchdog_waits.watchdog_fenceable_nodes(),
        reset_waits_ms=watchdog_waits.reset_waits_ms() if cluster.configuration.watchdog_ms else (),
    )
