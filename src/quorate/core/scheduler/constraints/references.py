# Derived from Pacemaker (pcmk_sched_constraints.c): find_resource.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Resolves what all kinds of constraints share: resources by ID, tag or template, resource sets, and roles."""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.sentences import say
from quorate.model.values import parse_score

from ..cluster import Cluster, Resource, Role, parse_role
from ..cluster.queries import primitives_below
from ..configuration.reader import Reader

if TYPE_CHECKING:
    from lxml import etree


def expand_reference(cluster: Cluster, name: str) -> list[str]:
    """Return the resource IDs in a tag or of a template. Any other name stands for itself."""
    if name in cluster.resource_by_id:
        return [name]
    if name in cluster.tags:
        return [resource_id for member in cluster.tags[name] for resource_id in expand_reference(cluster, member)]
    return list(cluster.templates.get(name, [name]))


def find_resource(cluster: Cluster, name: str | None) -> Resource | None:
    """Return the resource that a constraint means. A part of a clone or bundle stands for the whole."""
    if (rsc := cluster.resource_by_id.get(name or "")) is not None:
        return rsc.top_with_bundle if rsc.instance_number >= 0 or rsc.is_bundled else rsc
    # An anonymous instance is known by its configured name only once it has a history.
    instance = cluster.resource_by_id.get(f"{name}:0")
    if instance and any(part.history_id == name and part.operations for part in primitives_below(instance.top)):
        return instance.top_with_bundle
    return None


class ConstraintReader(Reader):
    """Reads the references in constraints, and warns of the broken ones."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster.cib, cluster.now)
        self.cluster = cluster

    def find_resources(self, constraint: etree._Element, name: str) -> list[Resource]:
        """Return those of the resources behind a name that exist."""
        resources = []
        for member in expand_reference(self.cluster, name):
            if (rsc := find_resource(self.cluster, member)) is not None:
                resources.append(rsc)
            else:
                text = say(
                    "warnings.constraint-resource",
                    kind=_kind(constraint),
                    name=constraint.get("id", ""),
                    resource=member,
                )
                self.warn("constraint-resource", text, constraint.get("id"))
        return resources

    def read_side(self, constraint: etree._Element, side: str) -> list[Resource]:
        """Return the resources that an attribute of the constraint names."""
        if (name := constraint.get(side)) is not None:
            return self.find_resources(constraint, name)
        text = say("warnings.constraint-side", kind=_kind(constraint), name=constraint.get("id", ""), side=side)
        self.warn(f"{_kind(constraint)}-incomplete", text, constraint.get("id"), "error")
        return []

    def read_sets(self, constraint: etree._Element) -> list[etree._Element]:
        return list(self.children(constraint, "resource_set"))

    def read_members(self, constraint: etree._Element, resource_set: etree._Element) -> list[Resource] | None:
        """Return the resources of a set, or None if one is unknown."""
        resources = []
        for reference in resource_set.iterchildren("resource_ref"):
            for member in expand_reference(self.cluster, reference.get("id", "")):
                if (rsc := find_resource(self.cluster, member)) is None:
                    text = say("warnings.reference", name=str(constraint.get("id")), resource=member)
                    self.warn("constraint-resource", text, constraint.get("id"))
                    return None
                resources.append(rsc)
        return resources

    def read_role(self, constraint: etree._Element, text: str | None) -> Role:
        """Return the role to which a constraint is limited, or UNKNOWN if it applies to all."""
        role = parse_role(text)
        if text is not None and role is Role.UNKNOWN:
            name = constraint.get("id", "")
            self.warn("role", say("warnings.constraint-role", name=name, role=text), name, "error")
        return Role.UNKNOWN if role is Role.STARTED else role

    def read_score(self, constraint: etree._Element, text: str | None) -> int | None:
        """Return the score, which is 0 by default, or None if it is invalid."""
        if (score := parse_score(text, 0)) is None:
            message = say(
                "warnings.constraint-score", kind=_kind(constraint), name=constraint.get("id", ""), score=str(text)
            )
            self.warn("score", message, constraint.get("id"), "error")
        return score


def _kind(constraint: etree._Element) -> str:
    return str(constraint.tag).removeprefix("rsc_")
