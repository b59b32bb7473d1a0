"""Which of a node's resources its promise to self-fence covers."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from quorate.model.cib import Cib, start_rights
from quorate.model.entries import ActionRequest


def needs_quorum(meta: Mapping[str, str]) -> bool:
    """Return False for the start of a resource with `requires=nothing`: it may run anywhere at any time, so no node is reset for it."""
    return meta.get(start_rights.START_REQUIRES) != start_rights.NOTHING


def covered_services(cib: Cib, starts: Iterable[ActionRequest]) -> Iterator[str]:
    """Yield the covered ones of the resources that these requests have started. `requires` may have been raised since."""
    for request in starts:
        if request.agent_class != "stonith" and (
            needs_quorum(request.meta) or not start_rights.requires_nothing(cib, request.resource)
        ):
            yield request.resource
