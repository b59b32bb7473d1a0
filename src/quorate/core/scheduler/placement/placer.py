# Derived from Pacemaker (pcmk_sched_promotable.c, pcmk_sched_colocation.c, pcmk_sched_bundle.c): _rank, _add_influence,
# _nest, _promote.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Works through the agenda. It records what the rules return."""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence

from ..cluster import CLONE, Cause, Node, Reason, Resource, Role
from ..cluster.queries import instances_of, primitives_below
from ..constraints.values import End
from .agenda import (
    AwaitClones,
    Choose,
    Distribute,
    Entry,
    Follow,
    Influence,
    Nest,
    Promote,
    Rank,
    ScoreFirst,
    list_entries,
    split_entries,
)
from .capacity import Demands
from .choice import choose
from .decisions import NOWHERE, Decisions
from .following import follow, lacks_counterpart
from .influence import Receiver
from .instances import Distribution, ban_other_nodes, list_needless_swaps, may_stay
from .precedence import sort_instances
from .preferences import PreferenceGraph
from .promotion import rank_for_promotion, select_promoted, sum_agent_scores
from .readiness import ban_unstarted_nodes
from .scores import Scores


class Placer:
    """Applies entries to a record of decisions, or to a branch of it."""

    def __init__(self, decisions: Decisions) -> None:
        self.promotion_scores: dict[Resource, int] = {}
        self.promotion_claims: dict[Resource, Sequence[Reason]] = {}
        self._decisions = decisions
        self._problem = problem = decisions.problem
        self._dependents = PreferenceGraph(problem.influencing, End.DEPENDENT, problem.constraints.colocations)
        self._demands = Demands(problem.cluster, problem.constraints)
        # For a container's first trial: its scores so far, and its remaining entries.
        self._begun_trials: dict[Resource, tuple[Scores, list[Entry]]] = {}
        self._nested: set[Resource] = set()

    def apply(self, decisions: Decisions, entries: Iterable[Entry], preferred: Node | None = None) -> None:
        """Record the result of each entry. The preferred node wins a tie."""
        for entry in entries:
            rsc = entry.rsc
            scores = decisions.scores[rsc]
            match entry:
                case Choose():
                    target = rsc.half_migration.target if rsc.half_migration else None
                    self._choose(decisions, rsc, target if rsc.is_remote_connection else preferred)
                case Follow():
                    table = follow(decisions, rsc, entry.colocation)
                    self._rescore(decisions, rsc, scores.replace(table, Cause.COLOCATION, entry.colocation))
                case Influence():
                    self._add_influence(decisions, entry)
                case AwaitClones():
                    self._rescore(decisions, rsc, ban_unstarted_nodes(decisions, rsc, scores))
                case Nest():
                    self._nest(rsc)
                case Rank():
                    self._rank(rsc)
                case ScoreFirst():
                    self._score_first(rsc)
                case Distribute():
                    self._distribute(rsc)
                case Promote():
                    self._promote(rsc)

    def _rescore(self, decisions: Decisions, rsc: Resource, scores: Scores) -> None:
        if scores is not decisions.scores[rsc]:
            decisions.scores[rsc] = scores
            self._dependents.invalidate(rsc)

    def _add_influence(self, decisions: Decisions, entry: Influence) -> None:
        receiver = Receiver(decisions, self._dependents, keeps_nodes_open=entry.rsc.kind is CLONE)
        for colocation in entry.colocations:
            scores = decisions.scores[entry.rsc]
            table = receiver.add(scores.by_node, self._dependents.find(decisions, colocation))
            self._rescore(decisions, entry.rsc, scores.replace(table, Cause.COLOCATION, colocation))

    def _choose(self, decisions: Decisions, rsc: Resource, preferred: Node | None) -> None:
        choice, scores = choose(decisions, self._demands, rsc, preferred)
        self._rescore(decisions, rsc, scores)
        decisions.record(rsc, choice)
        if rsc.is_remote_connection:
            self._dependents.clear()

    def _rank(self, collective: Resource) -> None:
        decisions = self._decisions
        priorities = {instance: instance.priority for instance in instances_of(collective)}
        for instance in priorities if collective.promotable else ():
            nodes = (node for node in self._problem.cluster.nodes if node in decisions.available)
            gains = {node: score for node, score in sum_agent_scores(decisions, instance, nodes).items() if score > 0}
            self._rescore(decisions, instance, decisions.scores[instance].add(gains, Cause.PROMOTION))
            priorities[instance] = max([instance.priority, *gains.values()])
        decisions.rankings[collective] = sort_instances(decisions, self._dependents, priorities)

    def _score_first(self, bundle: Resource) -> None:
        decisions, branch = self._decisions, self._decisions.branch()
        for first in sorted(decisions.rankings[bundle], key=lambda container: not may_stay(decisions, container))[:1]:
            for rsc, scores in ban_other_nodes(
                decisions, first, decisions.open_nodes(decisions.scores[bundle].by_node)
            ):
                self._rescore(branch, rsc, scores)
            mandatory, others = split_entries(self._problem, first)
            self.apply(branch, mandatory)
            self._dependents.invalidate(first)
            self._begun_trials[first] = branch.scores[first], others

    def _try_placing(self, instance: Resource, nodes: Container[Node], preferred: Node | None) -> Decisions:
        branch = self._decisions.branch()
        if instance in self._begun_trials:
            scores, entries = self._begun_trials.pop(instance)
            self._rescore(branch, instance, scores)
        else:
            entries = [entry for part in primitives_below(instance) for entry in list_entries(self._problem, part)]
        for rsc, scores in ban_other_nodes(branch, instance, nodes):
            self._rescore(branch, rsc, scores)
        self.apply(branch, entries, preferred)
        for rsc in branch.scores:  # These are the changed ones, and the branch may be dropped.
            self._dependents.invalidate(rsc)
        return branch

    def _distribute(self, collective: Resource) -> None:
        decisions = self._decisions
        Distribution(decisions, collective, self._try_placing).place_all()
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
        self._nested.add(connection)
        if uplink in self._nested and not decisions.is_decided(uplink):
            return  # The histories of unmanaged containers may show them inside each other.
        primaries = (tie.primary for tie in self._problem.followed[uplink])
        if not decisions.is_decided(uplink) and all(map(decisions.is_decided, primaries)):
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
        ranking, scores, claims = rank_for_promotion(decisions, self._dependents, clone)
        self._rescore(decisions, clone, scores)
        self.promotion_scores.update(ranking)
        self.promotion_claims.update(claims)
        decisions.rankings[clone] = list(ranking)
        promoted = select_promoted(decisions, clone, ranking)
        for instance in clone.children:
            for part in primitives_below(instance):
                if (choice := decisions.choices[part]) and choice.node:
                    role = (choice.role or Role.PROMOTED) if instance in promoted else Role.UNPROMOTED
                    decisions.record(part, choice._replace(role=role))
