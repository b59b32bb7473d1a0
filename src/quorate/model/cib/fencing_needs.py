"""Which services need neither fencing nor quorum. The status and the doctor leave out the warnings that do not concern
them.

These are the harmless services (`overlap`), unless a `requires` makes one of them wait nevertheless.
"""

from __future__ import annotations

import msgspec

from .document import Cib
from .overlap import has_only_harmless_services, overlap_declarations
from .start_requirements import requires_nothing


class FencingNeeds(msgspec.Struct, frozen=True, kw_only=True):
    """The services of a configuration that never wait for a lost node."""

    exempt_ids: frozenset[str] = frozenset()  # the IDs of primitives, without instance numbers
    are_all_exempt: bool = False  # there are services, and none of them waits

    def is_exempt(self, resource: str) -> bool:
        """Return whether a primitive, or a clone instance of one, never waits for a lost node."""
        return resource in self.exempt_ids or resource.rpartition(":")[0] in self.exempt_ids


def fencing_needs(cib: Cib) -> FencingNeeds:
    harmless_ids = overlap_declarations(cib.root).harmless_ids
    if not harmless_ids:
        return FencingNeeds()
    exempt_ids = frozenset(name for name in harmless_ids if requires_nothing(cib, name))
    return FencingNeeds(
        exempt_ids=exempt_ids, are_all_exempt=exempt_ids == harmless_ids and has_only_harmless_services(cib.root)
    )
