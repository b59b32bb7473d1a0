"""What a placed primary means for its dependent. See "Following" in docs/dev/scheduler/placement.md."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple

from quorate.model.values import INFINITY, add_scores

from ..cluster import BUNDLE, CLONE, GROUP, Node, Resource, Role
from ..cluster.queries import is_colocated, is_interleaved, primitives_below, role_bearing_resource
from ..constraints import Colocation
from ..constraints.values import NODE_NAME_ATTRIBUTE
from .decisions import Decisions
from .ranking import find_best_node
from .scores import ScoreTable


class _Effect(NamedTuple):
    """What a colocation adds to the scores of its dependent."""

    by_site: Mapping[object, int]
    elsewhere: int
    is_strict: bool  # It applies even if it leaves no node open.


def follow(decisions: Decisions, rsc: Resource, colocation: Colocation) -> ScoreTable:
    """Return the primitive's new scores."""
    table = decisions.scores[rsc].by_node
    effects = _list_effects(decisions, rsc, colocation) if decisions.is_decided(colocation.primary) else ()
    if effects is None:
        return dict.fromkeys(decisions.problem.cluster.nodes, -INFINITY)
    for terms, elsewhere, is_strict in effects:
        result = {node: add_scores(own, terms.get(site_of(node, colocation), elsewhere)) for node, own in table.items()}
        if is_strict or decisions.open_nodes(result):
            table = result
    return table


def lacks_counterpart(decisions: Decisions, instance: Resource) -> bool:
    """Return whether the placed instance needs one of another collective, which has none on its host."""
    return any(
        decisions.host_of(instance) not in find_hosts(decisions, tie)
        for tie in decisions.problem.followed[instance.top_with_bundle]
        if tie.score >= INFINITY and is_pairwise(tie) and not is_by_role(tie) and decisions.is_decided(tie.primary)
    )


def find_hosts(decisions: Decisions, colocation: Colocation) -> dict[Node, list[Resource]]:
    """Return by node the instances of a clone or bundle on which the dependent can rely."""
    primary = colocation.primary
    needs_promotion = (
        primary.kind is BUNDLE and colocation.primary_role is Role.PROMOTED and not is_pairwise(colocation)
    )
    role = colocation.primary_role if primary.promotable or needs_promotion else Role.UNKNOWN
    hosts: dict[Node, list[Resource]] = {}
    for instance in decisions.instances_of(primary):
        node = decisions.node_of(instance)
        if node is not None and (is_by_role(colocation) or instance not in decisions.problem.unreliable):
            if has_role(decisions, instance, role):
                hosts.setdefault(node, []).append(instance)
    return hosts


def list_partners(decisions: Decisions, colocation: Colocation, units: Sequence[Resource]) -> list[Resource]:
    """Return the primitives that stand for these primitives or groups, as far as they have the required role."""
    partners: list[Resource] = []
    for unit in units:
        if unit.kind is not GROUP:
            partners.append(unit)
        elif is_colocated(unit):
            partners += unit.children[-1:] if colocation.score >= INFINITY else unit.children[:1]
        elif colocation.score < INFINITY:
            partners += unit.children
    return [partner for partner in partners if has_role(decisions, partner, colocation.primary_role)]


def has_role(decisions: Decisions, rsc: Resource, role: Role) -> bool:
    return role is Role.UNKNOWN or decisions.role_of(role_bearing_resource(rsc)) is role


def is_by_role(colocation: Colocation) -> bool:
    return colocation.primary.promotable and colocation.primary_role is not Role.UNKNOWN


def is_pairwise(colocation: Colocation) -> bool:
    """Return whether each instance of the dependent has one counterpart. A ban concerns all (decision 0112)."""
    dependent, primary = colocation.dependent, colocation.primary
    if dependent.kind < CLONE or primary.kind < CLONE:
        return False
    if primary.kind is BUNDLE:
        return True
    is_alike = instances_per_node(dependent) == instances_per_node(primary)
    return is_alike and is_interleaved(dependent) and colocation.score > -INFINITY


def instances_per_node(rsc: Resource) -> int:
    return rsc.bundle.replicas_per_host if rsc.bundle else rsc.clone.clone_node_max if rsc.clone else 1


def site_of(node: Node, colocation: Colocation) -> Node | str | None:
    """Return a value that is equal for the nodes that the colocation counts as one."""
    if colocation.node_attribute == NODE_NAME_ATTRIBUTE:
        return node
    value = node.attributes.get(colocation.node_attribute)
    return value and value.lower()


def _list_effects(decisions: Decisions, rsc: Resource, tie: Colocation) -> Sequence[_Effect] | None:
    """Return the effects of a placed primary, or None if a mandatory counterpart is missing."""
    table, primary, is_confined = decisions.scores[rsc].by_node, tie.primary, tie.score >= INFINITY
    if is_by_role(tie) or (primary.kind >= CLONE and is_confined and not is_pairwise(tie)):
        is_between_promoted = is_by_role(tie) and tie.dependent_role is tie.primary_role is Role.PROMOTED
        return () if is_confined and is_between_promoted else [_rate_all_hosts(decisions, tie)]
    units = decisions.instances_of(primary) if primary.kind >= CLONE else [primary]
    if is_pairwise(tie):
        hosts = find_hosts(decisions, tie)
        if (node := find_best_node(decisions, table, [node for node in hosts if node in table])) is None:
            return None if is_confined else ()
        units = hosts[node][:1]
    partners = list_partners(decisions, tie, units) if has_role(decisions, rsc, tie.dependent_role) else ()
    return [_rate_host(tie, decisions.node_of(partner)) for partner in partners]


def _rate_host(tie: Colocation, host: Node | None) -> _Effect:
    """Return the effect of one primitive, which runs on the host or nowhere."""
    if host is None:
        return _Effect({}, -max(tie.score, 0), tie.mandatory)
    there, elsewhere = (0, -INFINITY) if tie.score >= INFINITY else (tie.score, 0)
    return _Effect({site_of(host, tie): there}, elsewhere, tie.mandatory)


def _rate_all_hosts(decisions: Decisions, colocation: Colocation) -> _Effect:
    """Return the joint effect of a collective's instances. A mandatory colocation by role passes their scores on."""
    is_confined = colocation.score >= INFINITY
    terms: dict[object, int] = {}
    for node, instances in find_hosts(decisions, colocation).items():
        site = site_of(node, colocation)
        if not is_confined:
            terms[site] = terms.get(site, 0) + colocation.score * len(instances)
        elif site not in terms:
            lead = next(primitives_below(instances[0]))
            passes_score = is_by_role(colocation) and lead not in decisions.problem.unmanaged
            terms[site] = decisions.scores[lead].by_node[node] if passes_score else 0
    # An instance that cannot be promoted may still run.
    is_strict = (colocation.mandatory or colocation.score > 0) and colocation.dependent_role is not Role.PROMOTED
    return _Effect(terms, -INFINITY if is_confined else 0, is_strict)
