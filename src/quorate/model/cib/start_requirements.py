"""Relaxed start conditions for resources whose `requires` meta attribute is `quorum` or `nothing`.

Usually a node may start or promote a resource only when failover is safe: it has quorum, and every lost node has been
fenced or has had the time to stop its services. Only an explicit `requires` or `overlap=harmless` relaxes that.

Any other default does not count. With fencing disabled, `requires` defaults to `quorum`, but such a cluster must still
wait for lost nodes to stop their services.

The scheduler writes the relaxed requirement into the meta attributes of the action, where the controller and the
executor read it. Earlier quorate versions ignore it, and always wait.

Source: Pacemaker Explained, the resource meta attribute `requires`.
"""

from __future__ import annotations

from .document import Cib
from .overlap import cached_overlap_declarations

START_REQUIRES_META = "start_requires"  # A meta attribute of a start, promote or migrate_from action.
REQUIRES_QUORUM, REQUIRES_NOTHING = "quorum", "nothing"  # The values of that attribute.


def has_relaxed_start_requirement(cib: Cib) -> bool:
    """Return whether the configuration lets any resource start before lost nodes are known to be stopped."""
    pairs = cib.configuration.iterfind(".//meta_attributes/nvpair[@name='requires']")
    is_relaxed = any(pair.get("value", "").lower() in (REQUIRES_QUORUM, REQUIRES_NOTHING) for pair in pairs)
    return is_relaxed or has_harmless_services(cib)


def has_harmless_services(cib: Cib) -> bool:
    return bool(cached_overlap_declarations(cib).harmless_ids)


def requires_nothing(cib: Cib, resource: str) -> bool:
    """Return whether `requires=nothing` is set on the resource, or else on a parent, or else in the defaults."""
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
            return REQUIRES_NOTHING in values
    return False
