"""The mark of an uncommitted `requires` reaches every resource that inherits the value."""

import pytest

from quorate.core.replication.overlap_permits import find_newly_permitted_ids
from quorate.core.scheduler import schedule_bytes
from quorate.model.cib import Cib
from quorate.model.cib.start_requirements import START_REQUIRES_META
from quorate.model.cib.uncommitted_overlaps import write_suspended_ids
from tests.build import meta, primitive
from tests.unit.core.replication.never_seen_helpers import NOW, Cluster

PARENTS = {
    "clone": '<clone id="top">{}<group id="all">{}</group></clone>',
    "bundle": '<bundle id="top">{}<podman image="web"/><network ip-range-start="192.0.2.1"/>{}</bundle>',
}


def has_relaxed_start(cib: Cib) -> bool:
    return START_REQUIRES_META in repr(schedule_bytes(cib.serialize(), NOW).graph)


@pytest.mark.parametrize("requirement", ["nothing", "quorum"])
@pytest.mark.parametrize("parent", PARENTS)
def test_no_part_starts_early(parent: str, requirement: str) -> None:
    cib = Cluster(PARENTS[parent].format(meta("top", requires=requirement), primitive("svc")), fencing=False).state.cib
    assert has_relaxed_start(cib)
    write_suspended_ids(cib, frozenset(find_newly_permitted_ids(cib, frozenset())))
    assert not has_relaxed_start(cib)
