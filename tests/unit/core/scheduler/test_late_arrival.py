"""The target of a migration returns with `migrate_from` in flight, after the guest was stopped on the source."""

import pytest

from quorate.model.cib.holdings import ARRIVING_FROM_ATTRIBUTE
from tests.build import meta, primitive
from tests.unit.core.scheduler.stepping_helpers import SteppedCluster, location


@pytest.mark.parametrize("is_marked", [True, False])
def test_the_guest_counts_as_starting_there(is_marked):
    cluster = SteppedCluster(primitive("vm", meta("vm", allow_migrate="true")), location("vm", "n1", 10))
    cluster.run()
    cluster.add("constraints", location("vm", "n2", 500))
    cluster.run(until="begin vm migrate_from n2")
    cluster._finish(cluster._request(cluster.plan().get("vm_stop_0", "n1")))
    marks = cluster.find("node_state[@uname='n2']//lrm_resource").attrib
    marks.pop(ARRIVING_FROM_ATTRIBUTE, None)
    marks.update({ARRIVING_FROM_ATTRIBUTE: "n1"} if is_marked else {})
    assert not any(action.operation == "stop" for action in cluster.plan().actions)
    cluster.add("constraints", location("vm", "n3", 900))
    assert cluster.run() == ["vm migrate_from n2", "vm stop n2", "vm start n3"]
