"""A node is not fenced without end, however quickly or slowly it boots."""

from unittest import mock

from quorate.core.fencing import due_requests, reboots
from quorate.core.fencing.power_evidence import PowerEvidence
from quorate.model.ids import SECOND
from quorate.simulation.faults.nodes import ActionsFail
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


def fence_owner(engine="heartbeat", transition_delay_s=0):
    cluster = form_cluster("remote", "device", "three", "token-default", engine)
    assert cluster.crm("configure location home site 5000: n2")
    cluster.wait(2 * SECOND)
    assert cluster.crm(f"configure property transition-delay={transition_delay_s}s")
    cluster.boot_delay_range_ns = (4 * SECOND, 4 * SECOND)
    ActionsFail(node="n2", resource="site", operations=("monitor", "stop"), hangs=False).inject(cluster)
    assert cluster.wait_until(lambda: not cluster.owners("site"), 60 * SECOND)
    return cluster


def test_the_service_fails_over_before_the_node_is_back():
    def scenario():
        cluster = fence_owner()
        assert cluster.wait_until(lambda: cluster.owners("site"), 3 * SECOND), "waits"

    assert_catches(mock.patch.object(PowerEvidence, "_report_off", lambda *_: None), scenario, "waits")


def test_a_node_that_was_back_too_soon_stays_off_until_it_has_left_the_view():
    """Like Corosync, this engine keeps a fenced member for the token timeout."""

    def scenario():
        cluster = fence_owner("views", transition_delay_s=1)  # The start must not beat the join by luck.
        assert cluster.wait_until(lambda: cluster.owners("site"), 90 * SECOND), "loops"

    assert_catches(mock.patch.object(reboots, "_has_failed_since_boot", lambda *_: False), scenario, "loops")


def test_a_slow_machine_gets_time_to_boot_if_its_device_resets_it_but_reports_failures():
    def scenario():
        cluster = form_cluster("primitive", "device", "three", "token-default")
        service = cluster.workload.service
        node, resets = cluster.nodes[cluster.owners(service)[0]], []

        def run_agent(sender, effect, on_exit):
            if effect.action == "reboot":
                resets.append(effect)
                cluster.world.after(300 * SECOND, lambda: resets[-1] is effect and node.boot())
            cluster.world.after(SECOND, lambda: on_exit(int(effect.action == "reboot")))

        cluster.fence = run_agent
        node.power_off()
        assert cluster.world.wait_for(lambda: cluster.owners(service), 2_000 * SECOND, 10 * SECOND), "never boots"

    assert_catches(mock.patch.object(due_requests, "BOOT_PAUSE_NS", 60 * SECOND), scenario, "never boots")
