# Derived from Pacemaker (pcmk_sched_promotable.c): _rank.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Works through the agenda. It is the only code that records what the rules return."""

from __future__ import annotations

from collections.abc import Iterable

from ..cluster import Cause, Node, Resource, Role
from ..cluster.queries import instances_of, primitives_below
from .agenda import AwaitClones, Choose, Distribute, Entry, Follow, Heed, Nest, Promote, Rank, list_entries
from .capacity import Demands
from .choice import choose
from .decisions import NOWHERE, Choice, Decisions
from .following import follow, lacks_counterpart
from .influence import consider, obey
from .instances import Outcome, Vacancies, confine, is_scattered, list_needless_swaps, spread
from .precedence import rank_instance
from .promotion import elect, read_promotion_scores
from .readiness import ban_unstarted_nodes
from .scores import Scores
from .wishes import Wishes, link_to_dependent


class Placer:
    """Applies entries to a record of decisions, or to a branch of it."""

    def __init__(self, decisions: Decisions) -> None:
        self.promotion_scores: dict[Resource, int] = {}
        self._decisions = decisions
        self._problem = problem = decisions.problem
        self._dependents = Wishes(problem.heeded, link_to_dependent)
        self._demands = Demands(problem.cluster, problem.constraints)

    def apply(self, decisions: Decisions, entries: Iterable[Entry], home: Node | None = None) -> None:
        """Record the result of each entry. The home is the node that wins a tie."""
        for entry in entries:
            rsc = entry.rsc
            scores = decisions.scores[rsc]
            match entry:
                case Choose():
                    target = rsc.half_migration.target if rsc.half_migration else None
                    self._choose(decisions, rsc, target if rsc.is_remote_connection else home)
                case Follow():
                    table = follow(decisions, rsc, entry.colocation)
                    self._rescore(decisions, rsc, scores.replace(table, Cause.COLOCATION, entry.colocation))
                case Heed():
                    tree = self._dependents.build(decisions, link_to_dependent(entry.colocation))
                    if rsc.clone is None:
                        table = obey(scores.by_node, tree, decisions.available)
                    else:
                        table = consider(scores.by_node, tree, decisions.available, hosts={})
                    self._rescore(decisions, rsc, scores.replace(table, Cause.COLOCATION, entry.colocation))
                case AwaitClones():
                    self._rescore(decisions, rsc, ban_unstarted_nodes(decisions, rsc, scores))
                case Nest():
                    self._nest(rsc)
                case Rank():
                    self._rank(rsc)
                case Distribute():
                    self._distribute(rsc)
                case Promote():
                    self._promote(rsc)

    def _rescore(self, decisions: Decisions, rsc: Resource, scores: Scores) -> None:
        if scores is not decisions.scores[rsc]:
            decisions.scores[rsc] = scores
            self._dependents.forget(rsc)

    def _choose(self, decisions: Decisions, rsc: Resource, favourite: Node | None) -> None:
        choice, scores = choose(decisions, self._demands, rsc, favourite)
        self._rescore(decisions, rsc, scores)
        decisions.record(rsc, choice)
        if rsc.is_remote_connection:
            self._dependents.forget_all()

    def _rank(self, collective: Resource) -> None:
        """Attract the instances to the nodes that could promote them, and put them in order."""
        decisions = self._decisions
        priorities = {instance: instance.priority for instance in instances_of(collective)}
        for instance, table in read_promotion_scores(decisions, collective).items() if collective.promotable else ():
            terms = {node: table[node] for node in decisions.open_nodes(table) if table[node]}
            self._rescore(decisions, instance, decisions.scores[instance].add(terms, Cause.PROMOTION))
            priorities[instance] = max([instance.priority, *terms.values()])
        decisions.rankings[collective] = sorted(
            priorities, key=lambda instance: rank_instance(decisions, self._dependents, instance, priorities[instance])
        )

    def _evaluate(self, instance: Resource, vacancies: Vacancies, home: Node | None) -> Outcome:
        branch, node = self._decisions.branch(), None
        for part, scores in confine(self._decisions, instance, vacancies):
            branch.scores[part] = scores
            self._dependents.forget(part)
        for part in primitives_below(instance):
            self.apply(branch, list_entries(self._problem, part), home)
            node = node or branch.node_of(part)
        return Outcome(None if is_scattered(instance) else node, branch)

    def _distribute(self, collective: Resource) -> None:
        decisions = self._decisions
        for branch in spread(decisions, collective, self._evaluate):
            decisions.adopt(branch)
        if collective.bundle is not None:
            for instance in collective.bundle.child.children if collective.bundle.child else ():
                if instance.replica is None:  # Its replica has been removed.
                    decisions.record(instance, NOWHERE)
            return
        choices, scores = decisions.choices, decisions.scores
        for old, new in list_needless_swaps(decisions, collective):
            choices[old], choices[new], scores[old], scores[new] = choices[new], choices[old], scores[new], scores[old]

    def _nest(self, connection: Resource) -> None:
        decisions = self._decisions
        host = decisions.host_of(connection)
        if host is None or (uplink := host.remote_resource) is None:
            return
        primaries = (tie.primary for tie in self._problem.followed[uplink])
        if host.is_remote and not decisions.is_decided(uplink) and all(map(decisions.is_decided, primaries)):
            self.apply(decisions, list_entries(self._problem, uplink))
        if routers := [decisions.node_of(uplink)] if decisions.is_decided(uplink) else uplink.running_on:
            scores = decisions.scores[connection]
            others = [node for node in scores.by_node if node not in routers]
            self._rescore(decisions, connection, scores.ban(others, Cause.COLOCATION, uplink))

    def _promote(self, clone: Resource) -> None:
        decisions = self._decisions
        for instance in clone.children:
            if lacks_counterpart(decisions, instance) and (part := next(primitives_below(instance), None)):
                decisions.record(part, (decisions.choices[part] or NOWHERE)._replace(node=None, role=Role.STOPPED))
        election = elect(decisions, self._dependents, clone)
        self._rescore(decisions, clone, election.clone_scores)
        self.promotion_scores |= election.promotion_scores
        decisions.rankings[clone] = list(election.promotion_scores)
        for instance in clone.children:
            for part in primitives_below(instance):
                if (choice := decisions.choices[part]) is not None and choice.node is not None:
                    role = (choice.role or Role.PROMOTED) if instance in election.promoted else Role.UNPROMOTED
                    decisions.record(part, Choice(choice.node, role, choice.reported_scores))
