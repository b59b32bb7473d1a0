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
from .resolved import resolved
from .uncommitted_overlaps import read_suspended_ids

START_REQUIRES_META = "start_requires"  # A meta attribute of a start, promote or migrate_from action.
REQUIRES_QUORUM, REQUIRES_NOTHING = "quorum", "nothing"  # The values of that attribute.
RELAXED_REQUIREMENTS = frozenset({REQUIRES_QUORUM, REQUIRES_NOTHING})


def has_relaxed_start_requirement(cib: Cib) -> bool:
    """Return whether the configuration lets any resource start before lost nodes are known to be stopped."""
    pairs = cib.configuration.iterfind(".//meta_attributes/nvpair[@name='requires']")
    is_relaxed = any(pair.get("value", "").lower() in RELAXED_REQUIREMENTS for pair in pairs)
    return is_relaxed or has_harmless_services(cib)


def has_harmless_services(cib: Cib) -> bool:
    return bool(cached_overlap_declarations(cib).harmless_ids)


def requires_nothing(cib: Cib, resource: str) -> bool:
    """Return whether `requires=nothing` applies to the resource, or does so at some time."""
    return REQUIRES_NOTHING in find_relaxed_requirements(cib, resource)


def find_relaxed_requirements(cib: Cib, resource: str) -> frozenset[str]:
    """Return the relaxed values of `requires` that apply to the resource at some time. Suspended ones do not apply."""
    if (definition := resolved(cib).find(resource)) is None:
        return frozenset()
    values = RELAXED_REQUIREMENTS.intersection(map(str.lower, definition.possible_meta("requires")))
    return frozenset() if values and definition.id in read_suspended_ids(cib.root) else values
