"""A guest may still arrive from a source that is lost, so its target is checked before it starts anywhere else."""

import pytest

from quorate.model.ids import SECOND
from tests.simulation.crossed_cluster import form_cluster


@pytest.mark.parametrize("fencing", ["watchdog", "stonith-disabled"])
@pytest.mark.parametrize("is_leaving", [False, True])
@pytest.mark.parametrize(("source", "target"), [("n1", "n3"), ("n3", "n1")])
def test_the_guest_does_not_start_on_a_third_node_too(fencing, is_leaving, source, target):
    cluster = form_cluster("guest", fencing, "three")
    assert cluster.crm(f"configure location home vm 10000: {source}")
    assert cluster.crm(f"configure location next vm 5000: {target}")
    cluster.wait(2 * SECOND)
    cluster.agents.duration_override = lambda node, effect: (
        4 * SECOND if effect.operation == "migrate_to" else SECOND // 20
    )
    if is_leaving:
        cluster.nodes[source].ask_to_stop()
    else:
        assert cluster.crm("configure delete home")
    cluster.wait(SECOND // 2)
    cluster.network.partition([cluster.nodes[name].id for name in ("n2", target)])
    cluster.on_network_changed()
    cluster.wait(2 * SECOND)
    cluster.pick_login_node = lambda: "n2"
    assert cluster.crm(f"node standby {target}")
    cluster.wait(20 * SECOND)
    assert cluster.owners("vm") == ["n2"]
