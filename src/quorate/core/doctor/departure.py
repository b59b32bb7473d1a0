"""The impact of nodes leaving or going into standby: lost quorum, and services that would then run nowhere.

The `objection_to_...` functions use this to refuse a reload or an update of a node that the cluster cannot spare.
Nothing is guessed: the quorum rules and the scheduler are both run on the cluster as it would be afterwards. A service
that continues elsewhere, or keeps running because it is unmanaged, is not lost. Fence devices do not count as services.
An arbiter is a tie-breaker outside the cluster, and may have votes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from copy import deepcopy
from functools import reduce

import msgspec
from lxml import etree

from quorate.core.quorum import last_man
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import ArbiterAnswers, QuorumFacts, compute_rights
from quorate.core.scheduler import WorkingSet, schedule, unpack
from quorate.core.scheduler.facts.resource_options import target_role
from quorate.core.scheduler.outcome import primitives, will_run
from quorate.core.scheduler.working_set import Resource, Role
from quorate.model.arbiters import POWER_BY_KIND, Nature, Verdict
from quorate.model.cib import Cib, options_at
from quorate.model.cib.remotes import remote_names
from quorate.model.messages import protocol
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import LocalizedText, Sentence, say
from quorate.model.settings import Settings
from quorate.model.settings.agreed import agreed_settings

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

    @property
    def is_harmless(self) -> bool:
        return not self.loses_quorum and not self.lost_services and not self.demoted_primaries

    @property
    def message(self) -> Sentence:
        """The impact as a localized message, such as "after this 2 of 4 nodes are left: no quorum; web and db stop"."""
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
                *(say("store.primary-is-demoted", node=name) for name in self.demoted_primaries),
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
    quorate, arbiters = quorum_without(cib, status, settings, leaving, now, silent_arbiters)
    future_cib = deepcopy(cib.root)
    future_cib.set("have-quorum", "1" if quorate else "0")
    for name in leaving:
        set_transient_attribute(future_cib, name, "shutdown", str(int(now)))
    return DepartureImpact(
        remaining_members=len(remaining_nodes),
        total_nodes=len(status.nodes),
        loses_quorum=status.quorate
        and not quorate
        and bool(remaining_nodes)
        and not options_at(cib, now).maintenance_mode,
        needed_arbiters=arbiters,
        lost_services=_lost_services(cib.root, future_cib, now, all_stop=not remaining_nodes),
        demoted_primaries=tuple(
            name for name, store_holdings in status.leader_keys_by_node if name in leaving and store_holdings.won_keys
        ),
    )


def services_lost_by_standby(cib: Cib, standby_nodes: Collection[str], now: int) -> tuple[str, ...]:
    """Return the services that would run nowhere if these nodes were in standby."""
    future_cib = deepcopy(cib.root)
    for name in standby_nodes:
        set_transient_attribute(future_cib, name, "standby", "on")
    return _lost_services(cib.root, future_cib, now)


# the arbiter did not answer, has recorded a newer configuration, or has granted its votes to another node
_REFUSAL_VERDICTS = (Verdict.SILENT.value, Verdict.STALE.value, Verdict.HELD.value)


def quorum_without(
    cib: Cib,
    status: protocol.StatusReply,
    settings: Settings | None,
    leaving: Collection[str],
    now: int,
    silent_arbiters: Collection[str] = (),
) -> tuple[bool, tuple[str, ...]]:
    """Return whether the remaining nodes have quorum, and the arbiters whose votes they need for it."""
    remaining_nodes = [node.name for node in status.nodes if node.has_manager and node.name not in leaving]
    if not status.quorate or not remaining_nodes:
        return False, ()
    if _keeps_quorum(cib, status, settings, remaining_nodes, now):
        return True, ()
    arbiter_votes = _available_arbiter_votes(status, settings, silent_arbiters)
    status_with_arbiters = msgspec.structs.replace(status, votes=status.votes + sum(arbiter_votes.values()))
    return (
        (True, tuple(arbiter_votes))
        if arbiter_votes and _keeps_quorum(cib, status_with_arbiters, settings, remaining_nodes, now)
        else (False, ())
    )


def _available_arbiter_votes(
    status: protocol.StatusReply, settings: Settings | None, silent_arbiters: Collection[str]
) -> dict[str, int]:
    """Return the votes that the remaining nodes could still get from arbiters, by arbiter name.

    An arbiter is left out if its votes are already counted, or if it refused the last request.
    """
    weights = {arbiter.name: arbiter.quorum_votes for arbiter in settings.arbiters} if settings is not None else {}
    return {
        arbiter.name: weights.get(arbiter.name, 1)
        for arbiter in status.arbiters
        if POWER_BY_KIND.get(arbiter.kind) is Nature.VOTE
        and not arbiter.granted
        and arbiter.last_verdict not in _REFUSAL_VERDICTS
        and arbiter.name not in silent_arbiters
    }


def _keeps_quorum(
    cib: Cib, status: protocol.StatusReply, settings: Settings | None, remaining_nodes: Collection[str], now: int
) -> bool:
    """Return whether the `remaining_nodes` have quorum after the others have left."""
    votes = {node.name: node.votes for node in status.nodes}
    arbiter_votes = max(0, status.votes - sum(votes[node.name] for node in status.nodes if node.has_manager))
    cluster_settings = agreed_settings(cib)
    if settings is None:
        is_pair = cluster_settings is not None and cluster_settings.quorum.two_node
        return is_pair or 2 * (sum(votes[name] for name in remaining_nodes) + arbiter_votes) > status.expected_votes
    # imported here because it is a large import that nothing else in this module needs
    from quorate.core.manager.configuration import ManagerConfiguration

    effective_settings = settings if cluster_settings is None else cluster_settings.apply_to(settings)
    electorate = last_man.current_electorate(ManagerConfiguration.from_settings(effective_settings, "").electorate, cib)
    presences = {name: Presence.ONLINE if name in remaining_nodes else Presence.LEFT for name in votes}
    quorum_facts = QuorumFacts(
        presences=presences,
        has_seen_all_nodes=True,
        synced=True,
        writable=True,
        policy=options_at(cib, now).effective_no_quorum_policy,
        arbiter_answers=ArbiterAnswers(granted_votes=arbiter_votes),
    )
    return compute_rights(electorate, quorum_facts).quorate


def _lost_services(before: etree._Element, after: etree._Element, now: int, all_stop: bool = False) -> tuple[str, ...]:
    """Return the services that stop between `before` and `after`, by their configured names. A group that stops
    entirely is named once.
    """
    current_ws = unpack(before, now)
    running_services = {
        id_without_instance(part)
        for part in _all_primitives(current_ws)
        if part.running_on and part.managed and not part.is_fencing_device
    }
    # Leave out the services that the operator has just stopped.
    running_services -= {
        id_without_instance(part) for part in _all_primitives(current_ws) if target_role(part) is Role.STOPPED
    }
    continuing_services: set[str] = set()
    if not all_stop:
        future_ws = schedule(after, now).working_set
        assert future_ws is not None
        continuing_services = {id_without_instance(part) for part in _all_primitives(future_ws) if will_run(part)}
    stopped_services = running_services - continuing_services
    names: list[str] = []
    for resource in current_ws.resources:
        running_members = {id_without_instance(part) for part in primitives(resource)} & running_services
        names += (
            [resource.id]
            if running_members and running_members <= stopped_services
            else sorted(running_members & stopped_services)
        )
    return tuple(names)


def _all_primitives(ws: WorkingSet) -> Iterator[Resource]:
    for top_resource in ws.resources:
        yield from primitives(top_resource)


def id_without_instance(primitive: Resource) -> str:
    """Return the resource's id without an instance number, because all instances of a clone are one service."""
    return primitive.id.partition(":")[0]


def set_transient_attribute(root: etree._Element, node: str, name: str, value: str) -> None:
    """Set a transient node attribute in a CIB tree, and remove all other attributes of that name from the node."""
    for path in ("configuration/nodes/node", "status/node_state"):
        for element in root.iterfind(path):
            if element.get("uname") != node:
                continue
            for pair in [nvpair for nvpair in element.iter("nvpair") if nvpair.get("name") == name]:
                parent = pair.getparent()
                assert parent is not None
                parent.remove(pair)
            if path.startswith("status"):
                transient = element.find("transient_attributes")
                if transient is None:
                    transient = etree.SubElement(element, "transient_attributes", {"id": element.get("id") or node})
                block = etree.SubElement(transient, "instance_attributes", {"id": f"departure-{node}"})
                etree.SubElement(block, "nvpair", {"id": f"departure-{node}-{name}", "name": name, "value": value})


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
    if status.wait_reasons:
        return status.wait_reasons[0].localized_text or status.wait_reasons[0].text
    members = [node for node in nodes if node.has_manager]
    remaining_nodes = [node.name for node in members if node.name != status.node]
    arbiter_votes = 0 if settings is None else sum(arbiter.quorum_votes for arbiter in settings.arbiters)
    # The remaining nodes request the arbiters' votes immediately.
    status_with_arbiters = msgspec.structs.replace(status, votes=sum(node.votes for node in members) + arbiter_votes)
    if (
        status.quorate
        and remaining_nodes
        and not _keeps_quorum(cib, status_with_arbiters, settings, remaining_nodes, now)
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
    not answer.
    """
    ws = unpack(cib.root, now)
    primitives_by_resource = {
        top.id: [part for part in primitives(top) if not part.is_fencing_device] for top in ws.resources
    }
    local_primitives = [
        part
        for members in primitives_by_resource.values()
        for part in members
        if any(host.name == node for host in part.running_on)
    ]
    if unmanaged_services := tuple(dict.fromkeys(part.history_id for part in local_primitives if not part.managed)):
        return say("update.unmanaged", services=unmanaged_services, node=node)
    has_quorum = True
    if any(member.name == node for member in status.nodes):
        impact = impact_of_leaving(cib, status, settings, (node,), now, silent_arbiters)
        lost_services, has_quorum = impact.lost_services, not impact.loses_quorum
    else:
        lost_services = services_lost_by_standby(cib, (node,), now)
    exempt_services = {
        *stoppable_primitives,
        *(
            top
            for top, members in primitives_by_resource.items()
            if all(part.history_id in stoppable_primitives for part in members)
        ),
    }
    if lost_services := tuple(name for name in lost_services if name not in exempt_services):
        return say(
            # the services can run only on this node, or quorum would be lost
            "update.only-place" if has_quorum else "update.no-quorum",
            services=lost_services,
            node=node,
            first=lost_services[0],
        )
    promoted_clones = {
        part.top_with_bundle.id for part in local_primitives if part.role is Role.PROMOTED
    } - exempt_services
    if unpromotable_clones := _unpromotable_clones(cib, node, now, promoted_clones):
        return say("update.no-successor", services=unpromotable_clones, node=node, first=unpromotable_clones[0])
    return ""


def _unpromotable_clones(cib: Cib, node: str, now: int, clones: Collection[str]) -> tuple[str, ...]:
    """Return those of `clones` that no other node could promote, for example while a replica is catching up."""
    if not clones:
        return ()
    future_cib = deepcopy(cib.root)
    set_transient_attribute(future_cib, node, "standby", "on")
    ws = schedule(future_cib, now).working_set
    clone_resources = (
        [top_resource for top_resource in ws.resources if top_resource.id in clones] if ws is not None else []
    )
    return tuple(
        top_resource.id
        for top_resource in clone_resources
        if not any(part.next_role is Role.PROMOTED for part in primitives(top_resource))
    )
