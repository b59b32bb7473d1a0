"""Which services need neither fencing nor quorum. No watchdog resets a node for them, and the status and the doctor leave
out the warnings that do not concern them.

These are the harmless services (`overlap`), unless a `requires` makes one of them wait nevertheless.
"""

from __future__ import annotations

import msgspec

from .document import Cib
from .overlap import has_only_harmless_services, overlap_declarations

_CACHE_KEY = "fencing-needs"


class FencingNeeds(msgspec.Struct, frozen=True, kw_only=True):
    """The services of a configuration that never wait for a lost node."""

    exempt_ids: frozenset[str] = frozenset()  # the IDs of primitives, without instance numbers
    are_all_exempt: bool = False  # there are services, and none of them waits

    def is_exempt(self, resource: str) -> bool:
        """Return whether a primitive, or a clone instance of one, never waits for a lost node."""
        return resource in self.exempt_ids or resource.rpartition(":")[0] in self.exempt_ids


def fencing_needs(cib: Cib) -> FencingNeeds:
    """Return the services that never wait. The result is cached until the configuration changes."""
    cached = cib.derived_cache.get(_CACHE_KEY)
    if cached is None or cached[0] != cib.configuration_changes:
        declarations = overlap_declarations(cib.root)
        needs = FencingNeeds(
            exempt_ids=declarations.harmless_ids - declarations.restricted_ids,
            are_all_exempt=not declarations.restricted_ids and has_only_harmless_services(cib.root),
        )
        cached = cib.derived_cache[_CACHE_KEY] = (cib.configuration_changes, needs)
    assert isinstance(cached[1], FencingNeeds)
    return cached[1]
