"""A guest that has left its source counts as active there while nothing is known about its target."""

import pytest

from tests.build import meta, op, operations, primitive
from tests.unit.core.scheduler.stepping_helpers import SteppedCluster, location


@pytest.mark.parametrize(
    ("is_probed", "action"), [("true", ("vm_monitor_0", "n2")), ("false", ("vm_monitor_10000", "n1"))]
)
def test_a_probe_of_the_target_or_else_a_monitor_on_the_source_shows_that_the_guest_is_gone(is_probed, action):
    guest = primitive("vm", meta("vm", allow_migrate="true") + operations(op("vm", "monitor", "10s")))
    cluster = SteppedCluster(guest, location("vm", "n1", 10))
    cluster.run()
    cluster.add("constraints", location("vm", "n2", 500))
    cluster.run(until="end vm migrate_to n1")
    cluster.remove("rsc_location[@id='vm-n2-500']")
    cluster.remove("node_state[@uname='n2']//lrm_resource[@id='vm']")  # The target has rebooted.
    cluster.add("cluster_property_set", f'<nvpair id="probes" name="enable-startup-probes" value="{is_probed}"/>')
    assert [(step.key, step.node) for step in cluster.plan().actions] == [action]
