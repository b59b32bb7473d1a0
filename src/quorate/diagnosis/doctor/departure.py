"""The impact of nodes leaving or going into standby: lost quorum, and services that would then run nowhere.

The `objection_to_...` functions use this to refuse a reload or an update of a node that the cluster cannot spare.
They only summarize what `diagnosis.prediction` predicts. A service that continues elsewhere, or keeps running because
it is unmanaged, is not lost. Fence devices do not count as services. An arbiter is a tie-breaker outside the cluster,
and may have votes.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import reduce

import msgspec

from quorate.core.scheduler import unpack
from quorate.core.scheduler.outcome import primitives
from quorate.diagnosis.prediction import (
    Fate,
    LiveState,
    NodesStandBy,
    NodesStop,
    Prediction,
    leader_keys,
    predict,
    predict_with_estimates,
)
from quorate.diagnosis.prediction.quorum import keeps_quorum
from quorate.diagnosis.prediction.text import format_failure
from quorate.model.cib import Cib, options_at
from quorate.model.cib.fencing_needs import PEER_WAIT_CODE, fencing_needs, is_free_of_data
from quorate.model.cib.remotes import remote_names
from quorate.model.messages import protocol
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.settings import Settings

NAMED_SERVICES_MAX = 8  # services named in one message


class DepartureImpact(msgspec.Struct, frozen=True, kw_only=True):
    """The impact of some nodes leaving the cluster."""

    remaining_members: int
    total_nodes: int
    loses_quorum: bool = False  # whether quorum is lost
    # quorum is kept only with these arbiters' votes, which the remaining nodes will request
    needed_arbiters: tuple[str, ...] = ()
    lost_services: tuple[str, ...] = ()  # services that run now and would run nowhere
    # Leaving nodes that hold a leader key in quorate's key-value store. A database primary that loses its key is
    # demoted.
    demoted_primaries: tuple[str, ...] = ()
    kept_primaries: tuple[str, ...] = ()  # those of them whose primary keeps running instead, and is not replaced
    prediction: Prediction = Prediction()  # what these fields summarize
    failure: Sentence | None = None  # why nothing could be predicted

    @property
    def is_harmless(self) -> bool:
        return not (self.loses_quorum or self.lost_services or self.demoted_primaries or self.failure)

    @property
    def message(self) -> Sentence:
        """The impact as a localized message, such as "after this 2 of 4 nodes are left: no quorum; web and db stop"."""
        if self.failure is not None:
            return self.failure
        members_message = (
            say("doctor.members-left", members=self.remaining_members, nodes=self.total_nodes)
            if self.remaining_members
            else say("doctor.nobody-left")
        )
        if self.needed_arbiters:
            members_message = say("effects.kept-by-arbiters", left=members_message, arbiters=self.needed_arbiters)
        return (
            members_message
            if self.is_harmless
            else say("doctor.cost", left=members_message, losses=self.losses_message)
        )

    @property
    def losses_message(self) -> LocalizedText:
        """A localized message that lists what is lost; "" if nothing is."""
        quorum_message = say("doctor.quorum-lost") if self.loses_quorum else ""
        stop_message = (
            say("doctor.services-stop", services=_abbreviate_names(self.lost_services)) if self.lost_services else ""
        )
        losses = [
            loss
            for loss in (
                quorum_message,
                stop_message,
                *(
                    say(
                        "store.primary-is-kept" if name in self.kept_primaries else "store.primary-is-demoted",
                        node=name,
                    )
                    for name in self.demoted_primaries
                ),
            )
            if loss
        ]
        return (
            reduce(lambda first, second: say("doctor.both-lost", quorum=first, services=second), losses)
            if losses
            else ""
        )


def impact_of_leaving(
    cib: Cib,
    status: protocol.StatusReply,
    settings: Settings | None,
    leaving: Collection[str],
    now: int,
    silent_arbiters: Collection[str] = (),
) -> DepartureImpact:
    """Return the impact of the nodes in `leaving` shutting down.

    If `settings` is None, they could not be read and a simple majority is assumed. `silent_arbiters` has the arbiters
    that the caller has found to be unavailable. In maintenance mode nothing depends on quorum.
    """
    remaining_nodes = [node.name for node in status.nodes if node.has_manager and node.name not in leaving]
    state = LiveState(cib=cib, now=now, status=status, settings=settings, silent_arbiters=tuple(silent_arbiters))
    try:
        prediction = predict_with_estimates(state, NodesStop(nodes=tuple(leaving)))
    except Exception as error:  # A bug in the predictor is reported, and must not prevent a forced stop.
        return DepartureImpact(
            remaining_members=len(remaining_nodes), total_nodes=len(status.nodes), failure=format_failure(error)
        )
    keys = [key for key in leader_keys(state) if key.node in leaving]
    return DepartureImpact(
        remaining_members=len(remaining_nodes),
        total_nodes=len(status.nodes),
        loses_quorum=prediction.loses_quorum and not options_at(cib, now).maintenance_mode,
        needed_arbiters=prediction.needed_arbiters,
        lost_services=lost_services_of(prediction, cib, now),
        demoted_primaries=tuple(dict.fromkeys(key.node for key in keys)),
        kept_primaries=tuple(key.node for key in keys if key.outlasts_store),
        prediction=prediction,
    )


def lost_services_of(prediction: Prediction, cib: Cib, now: int) -> tuple[str, ...]:
    """Return the services that would run nowhere. A group or clone that stops entirely is named once."""
    lost_services = [
        service
        for service in prediction.services
        if service.fate in (Fate.STOPS, Fate.BLOCKED) and not service.running_nodes
    ]
    if not lost_services:
        return ()
    lost_names = {service.primitive for service in lost_services}
    partly_running = {
        top.id
        for top in unpack(cib.root, now).resources
        if top.bundle is None
        and any(part.running_on and part.id.partition(":")[0] not in lost_names for part in primitives(top))
    }
    return tuple(
        dict.fromkeys(
            service.primitive if service.resource in partly_running else service.resource for service in lost_services
        )
    )


def _abbreviate_names(names: tuple[str, ...]) -> tuple[LocalizedText, ...]:
    return (
        names
        if len(names) <= NAMED_SERVICES_MAX
        else (*names[:NAMED_SERVICES_MAX], say("doctor.more", count=len(names) - NAMED_SERVICES_MAX))
    )


# During a reload, a node is without its engine (its membership process) for a moment. That is allowed if nothing else
# is in progress and the other nodes can do without it. Two things are not checked here: the DC reports whether a
# transition is running, and the nodes agree through the replicated log on which of them reloads first.


def objection_to_reload(cib: Cib, status: protocol.StatusReply, settings: Settings | None, now: int) -> LocalizedText:
    """Return a localized message that says why this node may not be reloaded now, or "" if it may."""
    excluded = (
        {node.name for node in status.nodes if not node.supports_remotes and not node.synced}
        if remote_names(cib)
        else ()
    )
    nodes = [node for node in status.nodes if node.name not in excluded]
    joining_nodes = [node.name for node in nodes if node.in_view and not (node.has_manager and node.synced)]
    if joining_nodes:
        return say("doctor.just-coming", nodes=tuple(joining_nodes))
    has_store = settings is None or bool(settings.store.nodes)
    has_data = has_store or not (fencing_needs(cib).are_all_exempt and is_free_of_data(cib))
    if waits := [wait for wait in status.wait_reasons if has_data or wait.code != PEER_WAIT_CODE]:
        return waits[0].localized_text or waits[0].text
    if not has_data and options_at(cib, now).effective_no_quorum_policy not in ("suicide", "fence"):
        return ""  # Harmless services keep running without quorum.
    members = [node for node in nodes if node.has_manager]
    remaining_nodes = [node.name for node in members if node.name != status.node]
    arbiter_votes = 0 if settings is None else sum(arbiter.quorum_votes for arbiter in settings.arbiters)
    # The remaining nodes request the arbiters' votes immediately.
    status_with_arbiters = msgspec.structs.replace(status, votes=sum(node.votes for node in members) + arbiter_votes)
    if (
        status.quorate
        and remaining_nodes
        and not keeps_quorum(cib, status_with_arbiters, settings, remaining_nodes, now)
    ):
        return say("doctor.reload-costs-quorum", node=status.node)
    return ""


# The following check runs the scheduler, so only command-line tools may use it, never the manager (the node's main
# cluster process).


def objection_to_leaving(
    cib: Cib,
    status: StatusReply,
    settings: Settings | None,
    node: str,
    now: int,
    stoppable_primitives: Collection[str],
    silent_arbiters: Collection[str] = (),
) -> LocalizedText:
    """Return a localized message that says why the cluster cannot do without the node, or "" if it can.

    `stoppable_primitives` has the primitives that need not run elsewhere. `silent_arbiters` has the arbiters that do
    not answer. A primary on the node is no objection, because an update waits until it has moved.
    """
    cluster = unpack(cib.root, now)
    primitives_by_resource = {
        top.id: [part for part in primitives(top) if not part.is_fencing_device] for top in cluster.resources
    }
    local_primitives = [
        part
        for members in primitives_by_resource.values()
        for part in members
        if any(host.name == node for host in part.running_on)
    ]
    if unmanaged_services := tuple(dict.fromkeys(part.history_id for part in local_primitives if not part.managed)):
        return say("update.unmanaged", services=unmanaged_services, node=node)
    if any(member.name == node for member in status.nodes):
        impact = impact_of_leaving(cib, status, settings, (node,), now, silent_arbiters)
        if impact.failure is not None:
            return impact.failure
        prediction, has_quorum = impact.prediction, not impact.loses_quorum
    else:
        state = LiveState(cib=cib, now=now, status=status, settings=settings)
        prediction, has_quorum = predict(state, NodesStandBy(nodes=(node,))), True
    exempt_services = {
        *stoppable_primitives,
        *(
            top
            for top, members in primitives_by_resource.items()
            if all(part.history_id in stoppable_primitives for part in members)
        ),
    }
    if lost_services := tuple(name for name in lost_services_of(prediction, cib, now) if name not in exempt_services):
        return say(
            # the services can run only on this node, or quorum would be lost
            "update.only-place" if has_quorum else "update.no-quorum",
            services=lost_services,
            node=node,
            first=lost_services[0],
        )
    # No other node could promote these, for example while a replica is catching up.
    if unpromotable_clones := tuple(
        dict.fromkeys(
            service.resource
            for service in prediction.services
            if service.fate is Fate.STOPS and service.running_nodes and service.resource not in exempt_services
        )
    ):
        return say("update.no-successor", services=unpromotable_clones, node=node, first=unpromotable_clones[0])
    return ""


def objection_to_stopping_primary(status: StatusReply, node: str) -> LocalizedText:
    """Return a localized message if the node has a primary that is elected through the store, or ""."""
    has_primary = any(name == node and report.won_keys for name, report in status.leader_keys_by_node)
    return say("update.has-primary", node=node) if has_primary else ""
