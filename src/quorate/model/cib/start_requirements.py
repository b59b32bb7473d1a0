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
from .meta import find_possible_meta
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
    """Return whether `requires=nothing` applies to the resource, or does so at some time."""
    return REQUIRES_NOTHING in map(str.lower, find_possible_meta(cib, resource, "requires"))
