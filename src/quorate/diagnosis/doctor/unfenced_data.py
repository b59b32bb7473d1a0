"""The finding about services with data whose `requires` lets them start before a lost node is fenced."""

from __future__ import annotations

from collections.abc import Iterator

from quorate.core.scheduler import unpack
from quorate.core.scheduler.cluster import Resource, ResourceVariant
from quorate.model.agents.kinds import holds_data
from quorate.model.cib import Cib
from quorate.model.cib.start_requirements import REQUIRES_NOTHING, REQUIRES_QUORUM, has_relaxed_start_requirement
from quorate.model.sentences import say

from .findings import Finding, Severity, location_in_configuration

CODE = "data-without-fencing"


def findings(cib: Cib, now: int) -> Iterator[Finding]:
    """Yield a finding for each such primitive, wherever it inherits the value from."""
    if not has_relaxed_start_requirement(cib):
        return
    requirements = {
        rsc.id.partition(":")[0]: requirement
        for rsc in unpack(cib.copy().root, now).all_resources
        if (requirement := rsc.meta.get("requires", "").lower()) in (REQUIRES_QUORUM, REQUIRES_NOTHING)
        and _has_data(rsc)
    }
    for name, requirement in requirements.items():
        yield Finding(
            code=CODE,
            severity=Severity.UNSAFE,
            problem=say("doctor.data-without-fencing", service=name, value=requirement),
            location=location_in_configuration(name),
            remedy=say("doctor.remove-requires", service=name),
            remedy_lines=("crm configure edit",),
        )


def _has_data(rsc: Resource) -> bool:
    """Return whether a primitive is known to hold data. The connection to a remote node always waits for fencing."""
    if rsc.kind is not ResourceVariant.PRIMITIVE or rsc.removed or rsc.is_remote_connection:
        return False
    clone = rsc.enclosing_clone
    return holds_data(rsc.agent_type or "") or (clone is not None and clone.promotable)
