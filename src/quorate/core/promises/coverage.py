"""Determines which running resources oblige a node to self-fence when it loses contact with the majority.

A node promises that such resources are off within a set time. The promise *covers* every resource except fence devices,
harmless services and resources with `requires=nothing`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from quorate.model.cib import Cib, start_requirements
from quorate.model.cib.fencing_needs import fencing_needs
from quorate.model.entries import ActionRequest


def needs_quorum(meta: Mapping[str, str]) -> bool:
    """Return whether a resource with these meta attributes needs quorum. One with `requires=nothing` does not: it may
    run anywhere at any time, so no node is reset because of it.
    """
    return meta.get(start_requirements.START_REQUIRES_META) != start_requirements.REQUIRES_NOTHING


def covered_services(cib: Cib, start_requests: Iterable[ActionRequest]) -> Iterator[str]:
    """Yield the resources that `start_requests` have started and that the promise covers.

    The CIB is checked as well, because `requires` may have been made stricter since the start. For a harmless service
    only the CIB counts. It keeps running without quorum even if a probe has found it, or it was declared harmless later.
    """
    needs = fencing_needs(cib)
    for request in start_requests:
        if request.agent_class == "stonith" or needs.is_exempt(request.resource):
            continue
        if needs_quorum(request.meta) or not start_requirements.requires_nothing(cib, request.resource):
            yield request.resource
