"""Determines which running resources oblige a node to self-fence when it loses contact with the majority.

A node promises that such resources are off within a set time. The promise *covers* every resource except fence devices
and resources with `requires=nothing`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from quorate.model.cib import Cib, start_requirements
from quorate.model.entries import ActionRequest


def needs_quorum(meta: Mapping[str, str]) -> bool:
    """Return whether a resource with these meta attributes needs quorum. One with `requires=nothing` does not: it may
    run anywhere at any time, so no node is reset because of it.
    """
    return meta.get(start_requirements.START_REQUIRES_META) != start_requirements.REQUIRES_NOTHING


def covered_services(cib: Cib, start_requests: Iterable[ActionRequest]) -> Iterator[str]:
    """Yield the resources that `start_requests` have started and that the promise covers.

    The CIB is checked as well, because `requires` may have been made stricter since the start.
    """
    for request in start_requests:
        if request.agent_class != "stonith" and (
            needs_quorum(request.meta) or not start_requirements.requires_nothing(cib, request.resource)
        ):
            yield request.resource
