"""The right that a node needs to start or promote a resource, if the resource's `requires` asks for less than usual.

Usually a start needs the right to take over: quorum, and every lost node fenced or waited for. Only a `requires` that is written in the
configuration lowers that. Its default does not, because it is `quorum` also where a waiting time replaces the fence device.

The scheduler writes the lower right into the meta attributes of the action, the controller and the executor read it there. An earlier
release ignores it, and waits. Source: Pacemaker Explained, the resource meta attribute `requires`.
"""

from __future__ import annotations

from .document import Cib

START_REQUIRES = "start_requires"  # meta attribute of a start, a promotion or the arrival of a migration
QUORUM, NOTHING = "quorum", "nothing"  # its values


def has_lower_requirement(cib: Cib) -> bool:
    """Return whether the configuration lets any resource start before lost nodes are settled."""
    pairs = cib.configuration.iterfind(".//meta_attributes/nvpair[@name='requires']")
    return any(pair.get("value", "").lower() in (QUORUM, NOTHING) for pair in pairs)


def requires_nothing(cib: Cib, resource: str) -> bool:
    """Return whether the resource, what it is part of, or else the defaults say `requires=nothing`."""
    element = cib.find_id(resource.partition(":")[0])
    if element is None:
        return False
    for owner in (
        element,
        *element.iterancestors("group", "clone", "master", "bundle"),
        *cib.configuration.iterfind("rsc_defaults"),
    ):
        if values := {
            pair.get("value", "").lower() for pair in owner.iterfind("meta_attributes/nvpair[@name='requires']")
        }:
            return NOTHING in values
    return False
