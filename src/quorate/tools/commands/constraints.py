# Derived from Pacemaker (crm_resource_runtime.c): move_resource.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""List the constraints that affect a resource (crm_resource --constraints), and manage the constraints that move or ban
it.

The command-line tools and the crm shell share these functions. A `Backend` is the live cluster or a CIB file.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
from lxml import etree

from quorate.core.scheduler import Cluster
from quorate.core.scheduler.cluster import Resource, ResourceVariant, Role
from quorate.model.cib import Cib, parse_fragment
from quorate.model.dates.time import add_duration, calendar_moment, parse_duration
from quorate.model.node_names import is_same_name
from quorate.model.rules import RuleInput, evaluate_rule
from quorate.model.values import format_score, is_true, parse_score
from quorate.tools.monitor.formatting import format_iso_time

from ..backends import Backend
from ..failure import CommandFailed, Exit, NotFound
from ..monitor.resources import active_nodes_of, display_id
from ..monitor.status import constrained_resources, location_scores
from .resources import RESOURCE_TAGS


class NodePreference(msgspec.Struct, frozen=True, kw_only=True):
    """The score that a location constraint gives a resource on one node."""

    id: str
    resource: str
    node: str
    score: str


class ColocationLink(msgspec.Struct, frozen=True, kw_only=True):
    """A colocation of two resources: `dependent` is placed relative to `primary`."""

    id: str
    dependent: str
    primary: str
    score: str
    dependent_role: str | None = None
    primary_role: str | None = None
    node_attribute: str | None = None


class ConstraintTree(msgspec.Struct, kw_only=True):
    """The constraints that affect a resource, including those of the resources colocated with it."""

    resource: str
    locations: list[NodePreference] = msgspec.field(default_factory=list)  # Its location constraints.
    # The resources that are colocated with this one.
    dependents: list[tuple[ColocationLink, ConstraintTree]] = msgspec.field(default_factory=list)
    # The resources that this one is colocated with.
    primaries: list[tuple[ColocationLink, ConstraintTree]] = msgspec.field(default_factory=list)
    # The resource already appears on the path from the root, so it is not expanded again.
    is_loop: bool = False


def outermost_resource(rsc: Resource) -> Resource:
    return rsc.top_with_bundle


def constraint_tree(cluster: Cluster, rsc: Resource, *, recursive: bool) -> ConstraintTree:
    links = list(all_colocations(cluster))
    root = ConstraintTree(resource=rsc.id, locations=node_preferences(cluster, rsc.id))
    root.dependents = _colocation_branches(cluster, links, rsc.id, True, recursive, {rsc.id})
    root.primaries = _colocation_branches(cluster, links, rsc.id, False, recursive, {rsc.id})
    return root


def _colocation_branches(
    cluster: Cluster,
    links: list[ColocationLink],
    resource_id: str,
    follows_dependents: bool,
    recursive: bool,
    path_ids: set[str],
) -> list[tuple[ColocationLink, ConstraintTree]]:
    branches = []
    for link in links:
        source, target = (link.primary, link.dependent) if follows_dependents else (link.dependent, link.primary)
        if source != resource_id or target == resource_id:
            continue
        if target in path_ids:
            branches.append((link, ConstraintTree(resource=target, is_loop=True)))
            continue
        subtree = ConstraintTree(resource=target, locations=node_preferences(cluster, target))
        if recursive:
            sub_branches = _colocation_branches(cluster, links, target, follows_dependents, True, path_ids | {target})
            if follows_dependents:
                subtree.dependents = sub_branches
            else:
                subtree.primaries = sub_branches
        branches.append((link, subtree))
    return branches


def node_preferences(cluster: Cluster, resource_id: str) -> list[NodePreference]:
    """Return a resource's location scores by constraint and node, evaluated at the current time."""
    preferences = []
    # in the order that Pacemaker lists them
    for location in reversed(cluster.cib.findall("configuration/constraints/rsc_location")):
        if not any(rsc.id == resource_id for rsc in constrained_resources(cluster, location)):
            continue
        for id, node, weight, _ in reversed(list(location_scores(cluster, location))):
            preferences.append(NodePreference(id=id, resource=resource_id, node=node.name, score=format_score(weight)))
    return preferences


def all_colocations(cluster: Cluster) -> Iterator[ColocationLink]:
    """Yield all colocations in configuration order. In a resource set, each member is colocated with the previous one."""
    for constraint in cluster.cib.iterfind("configuration/constraints/rsc_colocation"):
        id, score = constraint.get("id", ""), format_score(parse_score(constraint.get("score"), 1_000_000) or 0)
        if constraint.get("rsc") and constraint.get("with-rsc"):
            for dependent in _expand_name(cluster, constraint.get("rsc", "")):
                for primary in _expand_name(cluster, constraint.get("with-rsc", "")):
                    yield ColocationLink(
                        id=id,
                        dependent=dependent,
                        primary=primary,
                        score=score,
                        dependent_role=_normalize_role(constraint.get("rsc-role")),
                        primary_role=_normalize_role(constraint.get("with-rsc-role")),
                        node_attribute=constraint.get("node-attribute"),
                    )
            continue
        sets = constraint.findall("resource_set")
        for resource_set in sets:
            yield from _colocations_within_set(cluster, id, score, resource_set)
        for left, right in zip(sets, sets[1:], strict=False):
            for dependent in _set_members(cluster, left):
                for primary in _set_members(cluster, right):
                    yield ColocationLink(
                        id=id,
                        dependent=dependent,
                        primary=primary,
                        score=score,
                        dependent_role=_normalize_role(left.get("role")),
                        primary_role=_normalize_role(right.get("role")),
                    )


def _colocations_within_set(
    cluster: Cluster, id: str, score: str, resource_set: etree._Element
) -> Iterator[ColocationLink]:
    if not is_true(resource_set.get("sequential"), True):
        return
    members = _set_members(cluster, resource_set)
    for earlier, later in zip(members, members[1:], strict=False):
        yield ColocationLink(
            id=id,
            dependent=later,
            primary=earlier,
            score=resource_set.get("score") or score,
            dependent_role=_normalize_role(resource_set.get("role")),
            primary_role=_normalize_role(resource_set.get("role")),
        )


def _set_members(cluster: Cluster, resource_set: etree._Element) -> list[str]:
    return [name for ref in resource_set.iterfind("resource_ref") for name in _expand_name(cluster, ref.get("id", ""))]


def _expand_name(cluster: Cluster, name: str) -> list[str]:
    """Return the resources that a tag or template stands for, or else `name` itself."""
    return list(cluster.tags.get(name) or cluster.templates.get(name) or [name])


def _normalize_role(text: str | None) -> str | None:
    if text is None:
        return None
    role = {"master": "Promoted", "slave": "Unpromoted"}.get(text.lower(), text.capitalize())
    return None if role == "Started" else role


# Moving resources with constraints: prefer a node, ban a node, and clear both (crm_resource --move, --ban, --clear).
# The constraints use Pacemaker's ids, cli-prefer-RSC and cli-ban-RSC-on-NODE. A lifetime becomes a rule with a date
# expression.


class CreatedBan(msgspec.Struct, frozen=True, kw_only=True):
    """A ban constraint that was just created. The caller warns the user about it."""

    id: str
    resource: str
    node: str
    promoted: bool


class _Whereabouts(msgspec.Struct, frozen=True, kw_only=True):
    """The names of the nodes from which a move or a ban can take a resource."""

    active: list[str]
    promoted: list[str]  # Those on which a direct member is promoted.

    @classmethod
    def of(cls, rsc: Resource) -> _Whereabouts:
        promoted_members = [member for member in rsc.children if member.role is Role.PROMOTED]
        return cls(
            active=[node.name for node in active_nodes_of(rsc)],
            promoted=[node.name for member in promoted_members for node in active_nodes_of(member)],
        )


def lifetime_end(text: str | None, now: float) -> int | None:
    """Return the wall-clock time, in seconds, at which an ISO 8601 duration starting now ends, or None if `text` is
    None.
    """
    if text is None:
        return None
    try:
        end = add_duration(int(now), parse_duration(text))
        calendar_moment(end)  # raises if the date is out of range
    except (ValueError, OverflowError) as error:
        raise CommandFailed(
            Exit.USAGE, f"--lifetime {text!r} is not an ISO 8601 duration such as PT2H: {error}"
        ) from None
    if end < int(now):
        raise CommandFailed(Exit.USAGE, f"--lifetime {text!r} would end in the past")
    return end


def require_node(cluster: Cluster, name: str) -> str:
    """Return a node's name as the cluster spells it. Raises NotFound."""
    if name not in cluster.node_by_name:
        raise NotFound(f"Node '{name}' not found")
    return cluster.node_by_name[name].name


def move_resource(
    backend: Backend,
    cluster: Cluster,
    rsc: Resource,
    node: str,
    *,
    promoted: bool = False,
    until: int | None = None,
    force: bool = False,
) -> CreatedBan | None:
    """Make a resource prefer a node. With `force`, also ban the one node that it leaves, and return that ban.

    Roles belong to a promotable clone as a whole, so `promoted` selects that clone, and means nothing without one.
    Source: crm_resource --help, "--move".
    """
    node = require_node(cluster, node)
    promoted = promoted and rsc.top.promotable
    rsc = rsc.top if promoted else rsc
    name, whereabouts = display_id(rsc), _Whereabouts.of(rsc)
    origins = whereabouts.promoted if rsc.promotable else whereabouts.active
    if origins[1:] and rsc.kind is not ResourceVariant.CLONE:
        raise CommandFailed(
            Exit.MULTIPLE,
            f"{name} is active on {len(origins)} nodes, so it cannot be moved to one: ban it from the others",
        )
    if origins == [node] and not force:
        raise CommandFailed(Exit.EXISTS, f"{name} is already active on {node}: Requested item already exists")
    parts = (name, *member_ids(cluster.cib, name))  # A member's earlier move would hold the whole resource back.
    _delete_existing(backend, *(id for part in parts for id in (f"cli-ban-{part}-on-{node}", f"cli-prefer-{part}")))
    preference = _serialize_in_section(_new_preference(name, node, promoted, until))
    backend.change("modify", section="constraints", xml=preference, allow_create=True)
    match origins:
        case [origin] if force and origin != node:
            return ban_resource(backend, cluster, rsc, origin, promoted=promoted, until=until)
        case _:
            return None


def ban_from_current_node(
    backend: Backend, cluster: Cluster, rsc: Resource, *, promoted: bool = False, until: int | None = None
) -> CreatedBan:
    """Ban a resource from its only node. For a promotable clone on several nodes, that is where it is promoted.

    Source: crm_resource --help, "--ban".
    """
    whereabouts = _Whereabouts.of(rsc)
    match whereabouts:
        case _Whereabouts(promoted=[node]) if promoted or rsc.promotable:
            return ban_resource(backend, cluster, rsc, node, promoted=promoted, until=until)
        case _Whereabouts(active=[node]) if not promoted:
            return ban_resource(backend, cluster, rsc, node, until=until)
        case _:
            name = display_id(rsc)
            remark = f" (promoted in {len(whereabouts.promoted)})" if promoted or rsc.promotable else ""
            raise CommandFailed(
                Exit.USAGE,
                f"Resource '{name}' not moved: active in {len(whereabouts.active)} locations{remark}.\n"
                f"Name the node that it should avoid: crm resource ban {name} NODE",
            )


def _new_preference(resource: str, node: str, promoted: bool, until: int | None) -> etree._Element:
    location = _new_location(f"cli-prefer-{resource}", resource, promoted)
    if until is None:
        location.set("node", node)
        location.set("score", "INFINITY")
    else:
        rule = _add_rule(location, f"cli-prefer-rule-{resource}", "INFINITY", promoted)
        _add_node_expression(rule, f"cli-prefer-expr-{resource}", node)
        _add_end_date(rule, f"cli-prefer-lifetime-end-{resource}", until)
    return location


def ban_resource(
    backend: Backend, cluster: Cluster, rsc: Resource, node: str, *, promoted: bool = False, until: int | None = None
) -> CreatedBan:
    node = require_node(cluster, node)
    name = display_id(rsc)
    id = f"cli-ban-{name}-on-{node}"
    location = _new_location(id, name, promoted)
    if until is None:
        location.set("node", node)
        location.set("score", "-INFINITY")
    else:
        rule = _add_rule(location, f"{id}-rule", "-INFINITY", promoted)
        _add_node_expression(rule, f"{id}-expr", node)
        _add_end_date(rule, f"{id}-lifetime", until)
    backend.change("modify", section="constraints", xml=_serialize_in_section(location), allow_create=True)
    return CreatedBan(id=id, resource=name, node=node, promoted=promoted)


def clear_move_constraints(
    backend: Backend,
    cluster: Cluster,
    resource: str | None,
    *,
    node: str | None = None,
    force: bool = False,
    only_expired: bool = False,
) -> list[str]:
    """Remove the move and ban constraints of a resource (of all resources if it is None), and return their ids."""
    constraints = _constraints_section(backend)
    ids: list[str] = []
    for location in constraints.iterfind("rsc_location"):
        id = str(location.get("id", ""))
        if not _is_move_or_ban(location, resource) or (only_expired and not _has_expired(location, cluster.now)):
            continue
        if node is None or _refers_to_node(location, node) or (force and id.startswith("cli-prefer-")):
            ids.append(id)
    for id in ids:
        backend.change("delete", section="constraints", xml=etree.tostring(etree.Element("rsc_location", id=id)))
    return ids


def member_ids(root: etree._Element, resource: str) -> list[str]:
    """Return the ids of all resources inside a group, clone or bundle. `root` is the CIB's element."""
    return [
        member.get("id", "")
        for element in root.iterfind("configuration/resources//*")
        if element.tag in RESOURCE_TAGS and element.get("id") == resource
        for member in element.iterdescendants(*RESOURCE_TAGS)
    ]


def find_moves_of_relatives(cib: Cib, resource: str, now: int) -> dict[str, str]:
    """Return the moves and bans that also hold a resource, but belong to its containers or their other members.

    The result has the resource of each constraint, by the constraint's id.
    """
    element = cib.find_configured(resource)
    if element is None:
        return {}
    top, own_parts = [element, *element.iterancestors(*RESOURCE_TAGS)][-1], set(element.iter(*RESOURCE_TAGS))
    return {
        location.get("id", ""): name
        for name in (part.get("id", "") for part in top.iter(*RESOURCE_TAGS) if part not in own_parts)
        for location in cib.configuration.iterfind("constraints/rsc_location")
        if _is_move_or_ban(location, name) and not _has_expired(location, now)
    }


def _is_move_or_ban(location: etree._Element, resource: str | None) -> bool:
    """Return whether a move or ban of `resource` (of any resource if it is None) created this constraint.

    The id `cli-ban-web-on-x-on-n1` fits both `web` and `web-on-x`, so the `rsc` attribute decides between them. That
    attribute alone is not enough, because cluster shells change it when they put the resource into a group.
    Older tools gave a ban the id `cli-standby-RESOURCE`.
    """
    id, target = location.get("id", ""), location.get("rsc", "")
    if resource is None:
        return id.startswith(("cli-prefer-", "cli-ban-", "cli-standby-"))
    if target != resource and id.startswith(f"cli-ban-{target}-on-"):
        return False
    return id in (f"cli-prefer-{resource}", f"cli-standby-{resource}") or id.startswith(f"cli-ban-{resource}-on-")


def _delete_existing(backend: Backend, *ids: str) -> None:
    """Delete those of these location constraints that exist."""
    existing_ids = {str(e.get("id")) for e in _constraints_section(backend).iterfind("rsc_location")}
    for id in ids:
        if id in existing_ids:
            backend.change("delete", section="constraints", xml=etree.tostring(etree.Element("rsc_location", id=id)))


def _constraints_section(backend: Backend) -> etree._Element:
    return parse_fragment(backend.query(section="constraints", pretty=False) or b"<constraints/>")


def _refers_to_node(location: etree._Element, node: str) -> bool:
    if is_same_name(location.get("node", ""), node):
        return True
    return any(
        e.get("attribute") == "#uname" and is_same_name(e.get("value", ""), node) for e in location.iter("expression")
    )


def _has_expired(location: etree._Element, now: int) -> bool:
    """Return whether a constraint's rules have end dates, all of which have passed."""
    end_dates = [
        date.get("end")
        for date in location.iterfind("rule/date_expression")
        if date.get("operation") in ("lt", "in_range")
    ]
    return bool(end_dates) and all(end is not None and _is_past(end, now) for end in end_dates)


def _is_past(end: str, now: int) -> bool:
    rule = etree.Element("rule", id="r")
    etree.SubElement(rule, "date_expression", id="d", operation="lt").set("end", end)
    return not evaluate_rule(rule, RuleInput(now=now))


def _new_location(id: str, resource: str, promoted: bool) -> etree._Element:
    element = etree.Element("rsc_location", id=id)
    element.set("rsc", resource)
    element.set("role", "Promoted" if promoted else "Started")
    return element


def _add_rule(location: etree._Element, id: str, score: str, promoted: bool) -> etree._Element:
    """Add a rule to a location constraint, and return it.

    The role of a location constraint does not apply to its rules, so it is repeated here. Pacemaker's crm_resource
    omits it. As a result, its time-limited ban of the promoted role stops the resource instead of demoting it.
    """
    rule = etree.SubElement(location, "rule", id=id, score=score)
    rule.set("boolean-op", "and")
    if promoted:
        rule.set("role", "Promoted")
    return rule


def _add_node_expression(rule: etree._Element, id: str, node: str) -> None:
    expression = etree.SubElement(rule, "expression", id=id, attribute="#uname")
    expression.set("operation", "eq")
    expression.set("value", node)
    expression.set("type", "string")


def _add_end_date(rule: etree._Element, id: str, until: int) -> None:
    date = etree.SubElement(rule, "date_expression", id=id, operation="lt")
    date.set("end", format_iso_time(until))


def _serialize_in_section(location: etree._Element) -> bytes:
    root = etree.Element("constraints")
    root.append(location)
    data: bytes = etree.tostring(root)
    return data
