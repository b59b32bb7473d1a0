"""Works through the agenda. It is the only code that records what the rules return."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from quorate.model.values import INFINITY

from ..cluster import GROUP, BundleReplica, Cause, Node, Resource, Role
from ..cluster.queries import current_node, current_role, instances_of, primitives_below
from ..constraints import Colocation
from .agenda import AwaitClones, Choose, Distribute, Entry, Follow, Heed, Rank, list_entries
from .capacity import Demands
from .choice import choose
from .decisions import NOWHERE, Decisions
from .following import follow, lacks_counterpart
from .influence import Influence, find_dependent_speaker, find_primary_speaker
from .instances import instance_rank, spread
from .promotion import compute_claim, final_promotion_score, rate_nodes, read_promotion_scores, select_promoted
from .readiness import ban_unstarted_nodes
from .scores import Scores, ScoreTable


class Placer:
    """Applies entries to a record of decisions, or to a branch of it."""

    def __init__(self, decisions: Decisions) -> None:
        self.promotion_scores: dict[Resource, int] = {}
        self._decisions = decisions
        self._problem = problem = decisions.problem
        self._primaries = Influence(problem.followed, find_primary_speaker)
        self._dependents = Influence(problem.heeded, find_dependent_speaker)
        self._demands = Demands(problem.cluster, problem.constraints)

    def resource_rank(self, rsc: Resource) -> tuple[int, ...]:
        """Return a key by which the top-level resource with the best claim to scarce capacity sorts first."""
        decisions = self._decisions
        speaker = rsc.children[-1] if rsc.kind is GROUP and rsc.children else rsc
        table = decisions.scores[speaker].by_node
        for colocation in self._problem.followed[speaker]:
            table = self._primaries.add(decisions, table, colocation)
        nodes = sorted(self._problem.name_ranks, key=lambda node: (node not in decisions.available, -node.base_score))
        return -rsc.priority, *(-table[node] if node in table else INFINITY for node in (current_node(rsc), *nodes))

    def apply(self, decisions: Decisions, entries: Iterable[Entry], home: Node | None = None) -> None:
        """Record the result of each entry. The home is the node that wins a tie."""
        for entry in entries:
            rsc = entry.rsc
            scores = decisions.scores[rsc]
            match entry:
                case Choose():
                    favourite = rsc.partial_migration_target if rsc.is_remote_connection else home
                    choice, scores = choose(decisions, self._demands, rsc, favourite)
                    available = decisions.available
                    decisions.record(rsc, choice)
                    if rsc.is_remote_connection and decisions.available != available:
                        self._primaries.forget_all()
                        self._dependents.forget_all()
                case Follow(_, colocation):
                    scores = scores.replace(follow(decisions, rsc, colocation), Cause.COLOCATION, colocation)
                case Heed(_, colocation):
                    table = self._dependents.add(decisions, scores.by_node, colocation, may_ban=rsc.clone is None)
                    scores = scores.replace(table, Cause.COLOCATION, colocation)
                case AwaitClones():
                    scores = ban_unstarted_nodes(decisions, rsc, scores)
                case Rank():
                    ranks = self._rank_instances(self._add_promotion_scores(rsc))
                    decisions.rankings[rsc] = sorted(ranks, key=ranks.__getitem__)
                case Distribute():
                    self._distribute(rsc)
                    continue
            self._rescore(decisions, rsc, scores)

    def _rescore(self, decisions: Decisions, rsc: Resource, scores: Scores) -> None:
        if scores is not decisions.scores[rsc]:
            decisions.scores[rsc] = scores
            self._primaries.forget(rsc)
            self._dependents.forget(rsc)

    def _place_unit(self, decisions: Decisions, unit: Resource, home: Node | None = None) -> None:
        for part in primitives_below(unit):
            self.apply(decisions, list_entries(self._problem, part), home)

    def _distribute(self, collective: Resource) -> None:
        decisions = self._decisions
        for branch in spread(decisions, collective, decisions.rankings[collective], self._place_unit):
            decisions.adopt(branch)
        if collective.promotable:
            self._promote(collective)
        if (bundle := collective.bundle) is not None:
            for replica in bundle.replicas:
                self._fill_replica(replica)
            for part in primitives_below(collective):
                if not decisions.is_decided(part):  # It belongs to a replica that has been removed.
                    decisions.record(part, NOWHERE)
            if (clone := bundle.child) is not None and clone.promotable:
                self._rescore(
                    decisions, clone, Scores({replica.node: 0 for replica in bundle.replicas if replica.node})
                )
                self._promote(clone)

    def _fill_replica(self, replica: BundleReplica) -> None:
        """Place the address, the connection and the primitive of a replica whose container has its node."""
        decisions = self._decisions
        host = decisions.node_of(replica.container)
        if replica.remote is not None and host is not None and host.remote_resource is not None:
            # A container on a remote node is reached from the cluster node that reaches its host.
            tie = Colocation("#connection-with-host", replica.remote, host.remote_resource, INFINITY, explicit=False)
            self.apply(decisions, [Follow(replica.remote, tie)])
        if replica.child is not None:
            scores = decisions.scores[replica.child]
            has_failed_out = any(
                reason.cause is Cause.FAIL_COUNT and replica.node and reason.node == replica.node.index
                for reason in scores.list_reasons()
            )
            table = {
                node: INFINITY if node is replica.node and not has_failed_out else -INFINITY for node in scores.by_node
            }
            self._rescore(decisions, replica.child, scores.replace(table, Cause.OPTION, "container"))
        for part in filter(None, (replica.ip, replica.remote, replica.child)):
            self._place_unit(decisions, part)

    def _add_promotion_scores(self, collective: Resource) -> dict[Resource, int]:
        """Attract the instances to the nodes that could promote them, and return the priority of each."""
        decisions = self._decisions
        priorities = {instance: instance.priority for instance in instances_of(collective)}
        for instance, table in read_promotion_scores(decisions, collective).items() if collective.promotable else ():
            terms = {node: table[node] for node in decisions.open_nodes(table) if table[node]}
            self._rescore(decisions, instance, decisions.scores[instance].add(terms, Cause.PROMOTION))
            priorities[instance] = max([instance.priority, *terms.values()])
        return priorities

    def _rank_instances(self, priorities: Mapping[Resource, int]) -> dict[Resource, tuple[int, ...]]:
        return {instance: self._instance_rank(instance, priority) for instance, priority in priorities.items()}

    def _instance_rank(self, instance: Resource, priority: int) -> tuple[int, ...]:
        decisions, node, pull = self._decisions, current_node(instance), 0
        if node is not None and (parent := instance.parent) is not None:
            table: ScoreTable = {node: 0}
            for colocation in self._problem.followed[parent]:
                primary = colocation.primary
                speaker = primary.children[0] if primary.kind is GROUP and primary.children else primary
                table = self._dependents.add(decisions, table, colocation, is_binding=True, speaker=speaker)
            for colocation in self._problem.heeded[parent]:
                table = self._dependents.add(decisions, table, colocation, may_ban=False, is_binding=True)
            pull = table[node]
        return instance_rank(decisions, instance, priority, pull)

    def _promote(self, clone: Resource) -> None:
        decisions = self._decisions
        for instance in clone.children:
            for part in primitives_below(instance) if lacks_counterpart(decisions, instance) else ():
                decisions.record(part, (decisions.choices[part] or NOWHERE)._replace(node=None, role=Role.STOPPED))
        claims = {
            instance: compute_claim(decisions, instance, table)
            for instance, table in read_promotion_scores(decisions, clone).items()
        }
        ranks = self._rank_instances(claims)
        self._rescore(decisions, clone, rate_nodes(decisions, clone, claims, self._dependents))
        finals = {instance: final_promotion_score(decisions, instance, claim) for instance, claim in claims.items()}
        ranked = sorted(
            finals, key=lambda rsc: (-finals[rsc], current_role(rsc) < Role.PROMOTED, not rsc.running_on, ranks[rsc])
        )
        decisions.rankings[clone] = ranked
        promoted = select_promoted(decisions, clone, [instance for instance in ranked if finals[instance] >= 0])
        for instance in ranked:
            self.promotion_scores[instance] = finals[instance]
            for part in primitives_below(instance):
                if (choice := decisions.choices[part]) is not None and choice.node is not None:
                    role = (choice.role or Role.PROMOTED) if instance in promoted else Role.UNPROMOTED
                    decisions.choices[part] = choice._replace(role=role)
