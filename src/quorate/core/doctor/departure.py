"""What it costs that nodes leave, or rest: quorum, and services that then run nowhere. From that follow the objections to a reload and to
an update.

Nothing is guessed: the rights are asked for quorum, and the scheduler for the services, each with the cluster as it will be. A service
that goes on elsewhere, or that is left running because it is not managed, costs nothing. Fencing devices are no services.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from copy import deepcopy
from functools import reduce

import msgspec
from lxml import etree

from quorate.core.quorum import last_man
from quorate.core.quorum.conditions import Presence
from quorate.core.quorum.rights import QuorumFacts, Standing, rights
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
from quorate.model.settings.agreed import agreed_in

NAMED_MAX = 8  # services in a sentence


class Cost(msgspec.Struct, frozen=True, kw_only=True):
    """`members` of `nodes` are left. `quorum`: it is lost by this. `arbiters`: it is kept only with their votes, which those who are left
    will ask for. `services`: they run, and would run nowhere. `primaries`: nodes whose programs lose the keys that they have won in the
    store."""

    members: int
    nodes: int
    quorum: bool = False
    arbiters: tuple[str, ...] = ()
    services: tuple[str, ...] = ()
    primaries: tuple[str, ...] = ()

    @property
    def is_harmless(self) -> bool:
        return not self.quorum and not self.services and not self.primaries

    @property
    def said(self) -> Sentence:
        """The cost as a sentence, as in "after this 2 of 4 nodes are left: no quorum; web and db stop"."""
        left = (
            say("doctor.members-left", members=self.members, nodes=self.nodes)
            if self.members
            else say("doctor.nobody-left")
        )
        if self.arbiters:
            left = say("effects.kept-by-arbiters", left=left, arbiters=self.arbiters)
        return left if self.is_harmless else say("doctor.cost", left=left, losses=self.losses)

    @property
    def losses(self) -> Said:
        """What is lost, in words; "" when it is harmless."""
        quorum = say("doctor.quorum-lost") if self.quorum else ""
        stopped = say("doctor.services-stop", services=_shown(self.services)) if self.services else ""
        losses = [
            each
            for each in (quorum, stopped, *(say("store.primary-is-demoted", node=name) for name in self.primaries))
            if each
        ]
        return reduce(lambda one, other: say("doctor.both-lost", quorum=one, services=other), losses) if losses else ""


def cost_of_leaving(
    cib: Cib,
    status: protocol.StatusReply,
    settings: Settings | None,
    leaving: Collection[str],
    now: int,
    silent: Collection[str] = (),
) -> Cost:
    """`settings` None: they cannot be read, and a plain majority counts. `silent`: arbiters that do not help, as the caller has found out.
    In maintenance mode nothing rests on quorum."""
    left = [node.name for node in status.nodes if node.manager and node.name not in leaving]
    quorate, arbiters = quorum_without(cib, status, settings, leaving, now, silent)
    after = deepcopy(cib.root)
    after.set("have-quorum", "1" if quorate else "0")
    for name in leaving:
        give(after, name, "shutdown", str(int(now)))
    return Cost(
        members=len(left),
        nodes=len(status.nodes),
        quorum=status.quorate and not quorate and bool(left) and not options_at(cib, now).maintenance_mode,
        arbiters=arbiters,
        services=_lost(cib.root, after, now, everything=not left),
        primaries=tuple(name for name, won in status.won if name in leaving and won.keys),
    )


def services_lost_by_rest(cib: Cib, resting: Collection[str], now: int) -> tuple[str, ...]:
    """What would run nowhere with these nodes in standby."""
    after = deepcopy(cib.root)
    for name in resting:
        give(after, name, "standby", "on")
    return _lost(cib.root, after, now)


_REFUSES = (Verdict.SILENT.value, Verdict.STALE.value, Verdict.HELD.value)


def quorum_without(
    cib: Cib,
    status: protocol.StatusReply,
    settings: Settings | None,
    leaving: Collection[str],
    now: int,
    silent: Collection[str] = (),
) -> tuple[bool, tuple[str, ...]]:
    """Whether those who are left have quorum, and the arbiters that they will ask for it."""
    left = [node.name for node in status.nodes if node.manager and node.name not in leaving]
    if not status.quorate or not left:
        return False, ()
    if _keeps_quorum(cib, status, settings, left, now):
        return True, ()
    asked = _to_be_asked(status, settings, silent)
    with_them = msgspec.structs.replace(status, votes=status.votes + sum(asked.values()))
    return (True, tuple(asked)) if asked and _keeps_quorum(cib, with_them, settings, left, now) else (False, ())


def _to_be_asked(status: protocol.StatusReply, settings: Settings | None, silent: Collection[str]) -> dict[str, int]:
    """Arbiters that vote, have granted nothing yet, and have not refused when they were asked last -> their votes."""
    weights = {each.name: each.weight for each in settings.arbiters} if settings is not None else {}
    return {
        each.name: weights.get(each.name, 1)
        for each in status.arbiters
        if NATURES.get(each.kind) is Nature.VOTE
        and not each.granted
        and each.last not in _REFUSES
        and each.name not in silent
    }


def _keeps_quorum(
    cib: Cib, status: protocol.StatusReply, settings: Settings | None, left: Collection[str], now: int
) -> bool:
    """Whether these nodes have it when the others have left."""
    votes = {node.name: node.votes for node in status.nodes}
    granted = max(0, status.votes - sum(votes[node.name] for node in status.nodes if node.manager))
    agreed = agreed_in(cib)
    if settings is None:
        is_pair = agreed is not None and agreed.quorum.two_node
        return is_pair or 2 * (sum(votes[name] for name in left) + granted) > status.expected_votes
    from quorate.core.manager.configuration import ManagerConfiguration  # the whole manager: only here is it needed

    counted = settings if agreed is None else agreed.over(settings)
    electorate = last_man.current(ManagerConfiguration.of(counted, "").electorate, cib)
    presences = {name: Presence.ONLINE if name in left else Presence.LEFT for name in votes}
    known = QuorumFacts(
        presences=presences,
        seen_all=True,
        synced=True,
        writable=True,
        policy=options_at(cib, now).policy,
        standing=Standing(granted=granted),
    )
    return rights(electorate, known).quorate


def _lost(before: etree._Element, after: etree._Element, now: int, everything: bool = False) -> tuple[str, ...]:
    """The services that stop between `before` and `after`, by the names that people gave: a group that stops as a whole is one."""
    present = unpack(before, now)
    running = {
        plain_name(part) for part in _parts(present) if part.running_on and part.managed and not part.is_fencing_device
    }
    running -= {
        plain_name(part) for part in _parts(present) if target_role(part) is Role.STOPPED
    }  # somebody has just stopped it
    going_on: set[str] = set()
    if not everything:
        then = schedule(after, now).working_set
        assert then is not None
        going_on = {plain_name(part) for part in _parts(then) if will_run(part)}
    stopped = running - going_on
    found: list[str] = []
    for top in present.resources:
        own = {plain_name(part) for part in primitives(top)} & running
        found += [top.id] if own and own <= stopped else sorted(own & stopped)
    return tuple(found)


def _parts(ws: WorkingSet) -> Iterator[Resource]:
    for top in ws.resources:
        yield from primitives(top)


def plain_name(part: Resource) -> str:
    """All instances of a clone are one service."""
    return part.id.partition(":")[0]


def give(root: etree._Element, node: str, name: str, value: str) -> None:
    """A transient attribute in place of whatever the node has of that name."""
    for path in ("configuration/nodes/node", "status/node_state"):
        for element in root.iterfind(path):
            if element.get("uname") != node:
                continue
            for pair in [each for each in element.iter("nvpair") if each.get("name") == name]:
                holder = pair.getparent()
                assert holder is not None
                holder.remove(pair)
            if path.startswith("status"):
                held = element.find("transient_attributes")
                if held is None:
                    held = etree.SubElement(element, "transient_attributes", {"id": element.get("id") or node})
                block = etree.SubElement(held, "instance_attributes", {"id": f"departure-{node}"})
                etree.SubElement(block, "nvpair", {"id": f"departure-{node}-{name}", "name": name, "value": value})


def _shown(names: tuple[str, ...]) -> tuple[Said, ...]:
    return names if len(names) <= NAMED_MAX else (*names[:NAMED_MAX], say("doctor.more", count=len(names) - NAMED_MAX))


# Whether a node may be without its engine for a moment, as while it is reloaded: nothing else is under way, and the others do without it.
# Not decided here: whether a transition runs (the DC says that), and which node goes first (they ask for it in the log).


def objection_to_reload(cib: Cib, status: protocol.StatusReply, settings: Settings | None, now: int) -> Said:
    """Why not now, in a sentence; "" when it may."""
    shut_out = (
        {node.name for node in status.nodes if not node.knows_remotes and not node.synced} if remote_names(cib) else ()
    )
    here = [node for node in status.nodes if node.name not in shut_out]
    coming = [node.name for node in here if node.in_view and not (node.manager and node.synced)]
    if coming:
        return say("doctor.just-coming", nodes=tuple(coming))
    if status.waiting:
        return status.waiting[0].said or status.waiting[0].text
    members = [node for node in here if node.manager]
    left = [node.name for node in members if node.name != status.node]
    arbiters = 0 if settings is None else sum(arbiter.weight for arbiter in settings.arbiters)
    hoped = msgspec.structs.replace(
        status, votes=sum(node.votes for node in members) + arbiters
    )  # those who are left ask them at once
    if status.quorate and left and not _keeps_quorum(cib, hoped, settings, left, now):
        return say("doctor.reload-costs-quorum", node=status.node)
    return ""


# Why the cluster cannot do without a node. The scheduler is asked, so this is for commands, never for the manager.


def against_leaving(
    cib: Cib,
    status: StatusReply,
    settings: Settings | None,
    node: str,
    now: int,
    may_stop: Collection[str],
    silent: Collection[str] = (),
) -> Said:
    """What speaks against a node's leaving; "" when nothing does. `may_stop` are primitives that need no second place. `silent` are
    arbiters that do not answer."""
    ws = unpack(cib.root, now)
    parts = {top.id: [part for part in primitives(top) if not part.is_fencing_device] for top in ws.resources}
    here = [part for each in parts.values() for part in each if any(place.name == node for place in part.running_on)]
    if fixed := tuple(dict.fromkeys(part.history_id for part in here if not part.managed)):
        return say("update.unmanaged", services=fixed, node=node)
    has_quorum = True
    if any(each.name == node for each in status.nodes):
        cost = cost_of_leaving(cib, status, settings, (node,), now, silent)
        lost, has_quorum = cost.services, not cost.quorum
    else:
        lost = services_lost_by_rest(cib, (node,), now)
    spared = {*may_stop, *(top for top, each in parts.items() if all(part.history_id in may_stop for part in each))}
    if lost := tuple(name for name in lost if name not in spared):
        return say("update.only-place" if has_quorum else "update.no-quorum", services=lost, node=node, first=lost[0])
    promoted = {part.top_with_bundle.id for part in here if part.role is Role.PROMOTED} - spared
    if unpromoted := _unpromoted(cib, node, now, promoted):
        return say("update.no-successor", services=unpromoted, node=node, first=unpromoted[0])
    return ""


def _unpromoted(cib: Cib, node: str, now: int, clones: Collection[str]) -> tuple[str, ...]:
    """Those of `clones` that no other node could promote, as while a replica catches up."""
    if not clones:
        return ()
    after = deepcopy(cib.root)
    give(after, node, "standby", "on")
    ws = schedule(after, now).working_set
    tops = [top for top in ws.resources if top.id in clones] if ws is not None else []
    return tuple(top.id for top in tops if not any(part.next_role is Role.PROMOTED for part in primitives(top)))
