"""Orders and colocations with a group, clone or bundle that cannot stop, or is not to run."""

import pytest

from tests.build import LOST, ONLINE, clone, meta, primitive

from .colocated_clones_helpers import ordered
from .policy_helpers import FENCING, POWER, STARTED, Calls, add_remote, build, connected, ran


@pytest.mark.parametrize("notify", ["false", "true"])
def test_a_clone_that_cannot_stop_passes_an_order_of_stops_on(notify):
    resources = clone("disks", primitive("disk")) + clone("dbs", meta("dbs", notify=notify) + primitive("db"))
    root = build(
        resources + primitive("app") + POWER,
        ordered("disks", "dbs") + ordered("dbs", "app"),
        n1=ran("disk", STARTED) + ran("app", STARTED),
        n2=ran("db", STARTED),
        states={1: ONLINE, 2: LOST},
        quorum=False,
        **FENCING,
    )
    assert Calls(root).in_order("app stop n1", "disk stop n1")


def test_a_refreshed_bundle_is_probed_before_it_stops():
    bundle = f"""<bundle id="box"><podman image="image"/><network control-port="3121"/>
      {meta("box", target_role="Stopped")}{primitive("app")}
    </bundle>"""
    running = ran("box-podman-0", STARTED, agent="ocf:heartbeat:podman") + connected("box-0", STARTED)
    root = add_remote(build(bundle, n1=running, n2=connected("box-0", sought="true")), "box-0", ran("app", STARTED))
    assert Calls(root).in_order("box-0 probe n2", "app stop box-0")
