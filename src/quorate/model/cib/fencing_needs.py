"""Which services need neither fencing nor quorum. No watchdog resets a node for them, and the status and the doctor leave
out the warnings that do not concern them.

These are the harmless services (`overlap`), unless a `requires` makes one of them wait nevertheless.
"""

from __future__ import annotations

import msgspec

from .document import Cib
from .overlap import cached_overlap_declarations, has_only_harmless_services, has_services_with_data, overlap_sections
from .remotes import remote_names

# The code of a wait that holds up no service, because all are harmless. The cluster only misses a node.
PEER_WAIT_CODE = "peer"


class FencingNeeds(msgspec.Struct, frozen=True, kw_only=True):
    """The services of a configuration that never wait for a lost node."""

    exempt_ids: frozenset[str] = frozenset()  # the IDs of primitives, without instance numbers
    are_all_exempt: bool = False  # there are services, and none of them waits

    def is_exempt(self, resource: str) -> bool:
        """Return whether a primitive, or a clone instance of one, never waits for a lost node."""
        return resource in self.exempt_ids or resource.rpartition(":")[0] in self.exempt_ids


def fencing_needs(cib: Cib) -> FencingNeeds:
    """Return the services that never wait. The result is cached until a section changes on which it depends."""
    return cib.derived(_read_fencing_needs, *overlap_sections(cib))


def is_free_of_data(cib: Cib) -> bool:
    """Return whether nothing in a configuration needs a single owner: no service, remote node or ticket."""
    needs = fencing_needs(cib)
    has_no_service = not cached_overlap_declarations(cib).harmless_ids and not has_services_with_data(cib.root)
    return (
        (needs.are_all_exempt or has_no_service)
        and not remote_names(cib)
        and cib.configuration.find("constraints/rsc_ticket") is None
    )


def _read_fencing_needs(cib: Cib) -> FencingNeeds:
    declarations = cached_overlap_declarations(cib)
    return FencingNeeds(
        exempt_ids=declarations.harmless_ids - declarations.restricted_ids,
        are_all_exempt=bool(declarations.harmless_ids)
        and not declarations.restricted_ids
        and has_only_harmless_services(cib.root),
    )
