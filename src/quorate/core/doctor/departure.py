"""The impact of nodes leaving or going into standby: lost quorum, and services that would then run nowhere.

The objections to a reload and to an update are derived from this. Nothing is guessed: the quorum rules and the
scheduler are both run on the cluster as it would be afterwards. A service that continues elsewhere, or keeps running
because it is unmanaged, is not lost. Fence devices do not count as services. An arbiter is a tie-breaker outside the
cluster, and may have votes.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from copy import deepcopy
from functools import reduce

import msgspec
from lxml import etree

from quorate.core.quorum import last_man
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import ArbiterAnswers, QuorumFacts, rights
from quorate.core.scheduler import WorkingSet, schedule, unpack
from quorate.core.scheduler.facts.resource_options import target_role
from quorate.core.scheduler.outcome import primitives, will_run
from quorate.core.scheduler.working_set import Resource, Role
from quorate.model.arbiters import NATURES, Nature, Verdict
from quorate.model.cib import Cib, options_at
from quorate.model.cib.remotes import remote_names
from quorate.model.messages import protocol
from quorate.model.messages.protocol import StatusReply
from quorate.model.sentences import Said, Sentence, say
from quorate.model.settings import Settings
from quorate.model.settings.agreed import agreed_settings

NAMED_SERVICES_MAX = 8  # services named in one message


class DepartureImpact(msgspec.Struct, frozen=True, kw_only=True):
    """The impact of some nodes leaving the cluster."""

    members: int
    nodes: int
    loses_quorum: bool = False  # whether quorum is lost
    # quorum is kept only with these arbiters' votes, which the remaining nodes will request
    arbiters: tuple[str, ...] = ()
    services: tuple[str, ...] = ()  # services that run now and would run nowhere
    # Nodes whose programs would lose the keys that they hold in quorate's two-node key-value store, such as a database
    # primary's leader key.
    primaries: tuple[str, ...] = ()

    @property
    def is_harmless(self) -> bool:
        return not self.loses_quorum and not self.services and not self.primaries

    @property
    def message(self) -> Sentence:
        """The impact as a localized message, such as "after this 2 of 4 nodes are left: no quorum; web and db stop"."""
        members_message = (
            say("doctor.members-left", members=self.members, nodes=self.nodes)
            if self.members
            else say("doctor.nobody-left")
        )
        if self.arbiters:
            members_message = say("effects.kept-by-arbiters", left=members_message, arbiters=self.arbiters)
        return members_message if self.is_harmless else say("doctor.cost", left=members_message, losses=self.losses)

    @property
    def losses(self) -> Said:
        """A localized message that lists what is lost; "" if nothing is."""
        quorum_message = say("doctor.quorum-lost") if self.loses_quorum else ""
        stop_message = say("doctor.services-stop", services=_abbreviate_names(self.services)) if self.services else ""
        losses = [
            loss
            for loss in (
                quorum_message,
                stop_message,
                *(say("store.primary-is-demoted", node=name) for name in self.primaries),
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
    remaining = [node.name for node in status.nodes if node.manager and node.name not in leaving]
    quorate, arbiters = quorum_without(cib, status, settings, leaving, now, silent_arbiters)
    future_cib = deepcopy(cib.root)
    future_cib.set("have-quorum", "1" if quorate else "0")
    for name in leaving:
        set_transient_attribute(future_cib, name, "shutdown", str(int(now)))
    return DepartureImpact(
        members=len(remaining),
        nodes=len(status.nodes),
        loses_quorum=status.quorate and not quorate and bool(remaining) and not options_at(cib, now).maintenance_mode,
        arbiters=arbiters,
        services=_lost_services(cib.root, future_cib, now, all_stop=not remaining),
        primaries=tuple(name for name, won in status.won if name in leaving and won.keys),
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
    remaining = [node.name for node in status.nodes if node.manager and node.name not in leaving]
    if not status.quorate or not remaining:
        return False, ()
    if _keeps_quorum(cib, status, settings, remaining, now):
        return True, ()
    arbiter_votes = _available_arbiter_votes(status, settings, silent_arbiters)
    with_arbiters = msgspec.structs.replace(status, votes=status.votes + sum(arbiter_votes.values()))
    return (
        (True, tuple(arbiter_votes))
        if arbiter_votes and _keeps_quorum(cib, with_arbiters, settings, remaining, now)
        else (False, ())
    )


def _available_arbiter_votes(
    status: protocol.StatusReply, settings: Settings | None, silent_arbiters: Collection[str]
) -> dict[str, int]:
    """Return the votes, by name, of the voting arbiters that have granted nothing yet and did not refuse the last
    request.
    """
    weights = {arbiter.name: arbiter.weight for arbiter in settings.arbiters} if settings is not None else {}
    return {
        arbiter.name: weights.get(arbiter.name, 1)
        for arbiter in status.arbiters
        if NATURES.get(arbiter.kind) is Nature.VOTE
        and not arbiter.granted
        and arbiter.last not in _REFUSAL_VERDICTS
        and arbiter.name not in silent_arbiters
    }


def _keeps_quorum(
    cib: Cib, status: protocol.StatusReply, settings: Settings | None, remaining: Collection[str], now: int
) -> bool:
    """Return whether the `remaining` nodes have quorum after the others have left."""
    votes = {node.name: node.votes for node in status.nodes}
    arbiter_votes = max(0, status.votes - sum(votes[node.name] for node in status.nodes if node.manager))
    cluster_settings = agreed_settings(cib)
    if settings is None:
        is_pair = cluster_settings is not None and cluster_settings.quorum.two_node
        return is_pair or 2 * (sum(votes[name] for name in remaining) + arbiter_votes) > status.expected_votes
    # imports the whole manager, which is needed only here
    from quorate.core.manager.configuration import ManagerConfiguration

    effective_settings = settings if cluster_settings is None else cluster_settings.apply_to(settings)
    electorate = last_man.current_electorate(ManagerConfiguration.from_settings(effective_settings, "").electorate, cib)
    presences = {name: Presence.ONLINE if name in remaining else Presence.LEFT for name in votes}
    quorum_facts = QuorumFacts(
        presences=presences,
        seen_all=True,
        synced=True,
        writable=True,
        policy=options_at(cib, now).policy,
        arbiter_answers=ArbiterAnswers(granted=arbiter_votes),
    )
    return rights(electorate, quorum_facts).quorate


def _lost_services(before: etree._Element, after: etree._Element, now: int, all_stop: bool = False) -> tuple[str, ...]:
    """Return the services that stop between `before` and `after`, by their configured names. A group that stops
    entirely is named once.
    """
    current_ws = unpack(before, now)
    running = {
        plain_name(part)
        for part in _all_primitives(current_ws)
        if part.running_on and part.managed and not part.is_fencing_device
    }
    # Leave out the services that the operator has just stopped.
    running -= {plain_name(part) for part in _all_primitives(current_ws) if target_role(part) is Role.STOPPED}
    continuing: set[str] = set()
    if not all_stop:
        future_ws = schedule(after, now).working_set
        assert future_ws is not None
        continuing = {plain_name(part) for part in _all_primitives(future_ws) if will_run(part)}
    stopped = running - continuing
    names: list[str] = []
    for resource in current_ws.resources:
        running_members = {plain_name(part) for part in primitives(resource)} & running
        names += [resource.id] if running_members and running_members <= stopped else sorted(running_members & stopped)
    return tuple(names)


def _all_primitives(ws: WorkingSet) -> Iterator[Resource]:
    for top in ws.resources:
        yield from primitives(top)


def plain_name(primitive: Resource) -> str:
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


def _abbreviate_names(names: tuple[str, ...]) -> tuple[Said, ...]:
    return (
        names
        if len(names) <= NAMED_SERVICES_MAX
        else (*names[:NAMED_SERVICES_MAX], say("doctor.more", count=len(names) - NAMED_SERVICES_MAX))
    )


# During a reload, a node is without its engine (its membership process) for a moment. That is allowed if nothing else
# is in progress and the other nodes can do without it. Two things are not checked here: the DC reports whether a
# transition is running, and the nodes agree through the replicated log on which of them reloads first.


def objection_to_reload(cib: Cib, status: protocol.StatusReply, settings: Settings | None, now: int) -> Said:
    """Return a localized message that says why this node may not be reloaded now, or "" if it may."""
    excluded = (
        {node.name for node in status.nodes if not node.supports_remotes and not node.synced}
        if remote_names(cib)
        else ()
    )
    nodes = [node for node in status.nodes if node.name not in excluded]
    joining = [node.name for node in nodes if node.in_view and not (node.manager and node.synced)]
    if joining:
        return say("doctor.just-coming", nodes=tuple(joining))
    if status.waiting:
        return status.waiting[0].said or status.waiting[0].text
    members = [node for node in nodes if node.manager]
    remaining = [node.name for node in members if node.name != status.node]
    arbiter_votes = 0 if settings is None else sum(arbiter.weight for arbiter in settings.arbiters)
    # The remaining nodes request the arbiters' votes immediately.
    with_arbiters = msgspec.structs.replace(status, votes=sum(node.votes for node in members) + arbiter_votes)
    if status.quorate and remaining and not _keeps_quorum(cib, with_arbiters, settings, remaining, now):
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
    may_stop: Collection[str],
    silent_arbiters: Collection[str] = (),
) -> Said:
    """Return a localized message that says why the cluster cannot do without the node, or "" if it can.

    `may_stop` has the primitives that need not run elsewhere. `silent_arbiters` has the arbiters that do not answer.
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
    if unmanaged := tuple(dict.fromkeys(part.history_id for part in local_primitives if not part.managed)):
        return say("update.unmanaged", services=unmanaged, node=node)
    has_quorum = True
    if any(member.name == node for member in status.nodes):
        impact = impact_of_leaving(cib, status, settings, (node,), now, silent_arbiters)
        lost_services, has_quorum = impact.services, not impact.loses_quorum
    else:
        lost_services = services_lost_by_standby(cib, (node,), now)
    exempt = {
        *may_stop,
        *(
            top
            for top, members in primitives_by_resource.items()
            if all(part.history_id in may_stop for part in members)
        ),
    }
    if lost_services := tuple(name for name in lost_services if name not in exempt):
        return say(
            # the services can run only on this node, or quorum would be lost
            "update.only-place" if has_quorum else "update.no-quorum",
            services=lost_services,
            node=node,
            first=lost_services[0],
        )
    promoted = {part.top_with_bundle.id for part in local_primitives if part.role is Role.PROMOTED} - exempt
    if unpromoted := _unpromotable_clones(cib, node, now, promoted):
        return say("update.no-successor", services=unpromoted, node=node, first=unpromoted[0])
    return ""


def _unpromotable_clones(cib: Cib, node: str, now: int, clones: Collection[str]) -> tuple[str, ...]:
    """Return those of `clones` that no other node could promote, for example while a replica is catching up."""
    if not clones:
        return ()
    future_cib = deepcopy(cib.root)
    set_transient_attribute(future_cib, node, "standby", "on")
    ws = schedule(future_cib, now).working_set
    clone_resources = [top for top in ws.resources if top.id in clones] if ws is not None else []
    return tuple(
        top.id for top in clone_resources if not any(part.next_role is Role.PROMOTED for part in primitives(top))
    )
