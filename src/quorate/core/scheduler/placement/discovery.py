# Derived from Pacemaker (pcmk_sched_location.c): is_in_effect, discovery_modes.
# Copyright 2004-2025 the Pacemaker project contributors, GPL-2.0-or-later. Changed in 2026-2027. See NOTICE.
"""Decides which location constraints reach a resource, and what they say about `resource-discovery`."""

from __future__ import annotations

from collections.abc import Mapping

from ..cluster import BUNDLE, Discovery, Resource, Role
from ..constraints import Constraints, Location


def list_locations(constraints: Constraints, rsc: Resource) -> list[Location]:
    """Return the locations of the resource and of its collectives.

    Those of a bundle concern the hosts, so they reach only its containers and addresses.
    """
    locations = list(constraints.locations.get(rsc, ()))
    parent = rsc.parent
    if parent is not None and (parent.kind is not BUNDLE or (rsc.replica and rsc is not rsc.replica.remote)):
        locations += list_locations(constraints, parent)
    return locations


def is_in_effect(location: Location, rsc: Resource) -> bool:
    """Return whether the location bears on the choice of a node, and not only on the choice of a role."""
    return location.role in (Role.UNKNOWN, rsc.role_limit)


def discovery_modes(constraints: Constraints, rsc: Resource) -> Mapping[int, Discovery]:
    """Return the modes other than ALWAYS, by node index."""
    modes = dict(rsc.discovery)
    for location in list_locations(constraints, rsc):
        if location.discovery is not Discovery.ALWAYS and is_in_effect(location, rsc):
            for node in location.scores:
                modes[node.index] = max(location.discovery, modes.get(node.index, Discovery.ALWAYS))
    return modes
