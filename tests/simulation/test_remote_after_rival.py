"""A node that was cut off does not know what its peer has started on a remote node in the meantime."""

from unittest import mock

import pytest

from quorate.core.remotes import RemoteNode
from quorate.core.replication import apply, establish
from quorate.model.ids import SECOND
from quorate.model.messages import protocol
from quorate.simulation.faults.nodes import KillManager, PowerCut
from quorate.simulation.faults.surroundings import RemoteNodeCut
from tests.campaigns.crossed.faults import isolation
from tests.simulation.crossed_cluster import form_cluster
from tests.simulation.regressions import assert_catches


def form_pair(*commands):
    cluster = form_cluster("remote", "watchdog")
    cluster.pick_login_node = lambda: "n1"
    for command in ("location host edge 1000: n1", "location first site 2000: n1", *commands):
        assert cluster.crm(f"configure {command}")
    cluster.wait(2 * SECOND)
    return cluster


def hide_from_n2(cluster, change, reboot_ns=None):
    """Let a change move the service to the remote node while n2 is cut off. Then n1 dies, and n2 is connected again."""
    assert cluster.owners("site") == ["n1"]
    cuts = isolation(cluster, "n2")
    for cut in cuts:
        cut.inject(cluster)
    cluster.wait(15 * SECOND)
    change()
    assert cluster.wait_until(lambda: cluster.owners("site") == ["edge"], 30 * SECOND)
    PowerCut(node="n1", duration_ns=reboot_ns).inject(cluster)
    RemoteNodeCut(node="edge", duration_ns=4 * SECOND).inject(cluster)  # The new connection must not win by luck.
    for cut in cuts:
        cut.repair(cluster)
    cluster.wait(25 * SECOND)


def keep_stale_status(module):
    return mock.patch.object(module, "forget_stops_on_remotes", lambda state: False)


@pytest.mark.parametrize(("module", "reboot_ns"), [(apply, None), (establish, SECOND)], ids=["alone", "peer reboots"])
def test_a_service_that_was_stopped_there_is_probed(module, reboot_ns):
    def scenario():
        cluster = form_pair("location second site 1000: n2", "location idle site rule -inf: defined busy")
        hide_from_n2(cluster, lambda: cluster.nodes["n1"].set_attribute("test", "busy", "1"), reboot_ns)
        assert cluster.owners("site") == ["n1" if reboot_ns else "n2"]

    assert_catches(keep_stale_status(module), scenario, "two-owners")


def test_a_remote_node_that_was_fenced_is_probed():
    def scenario():
        cluster = form_pair("location home site 3000: edge")
        cut = RemoteNodeCut(node="edge")
        cut.inject(cluster)
        cluster.wait(20 * SECOND)
        PowerCut(node="edge", duration_ns=SECOND).inject(cluster)
        serial, request = cluster.new_request("confirm")
        cluster.ask("n1", protocol.ConfirmFencingRequest(serial=serial, request=request, target="edge", forced=True))
        cluster.wait(5 * SECOND)
        hide_from_n2(cluster, lambda: cut.repair(cluster))
        assert cluster.owners("site") == ["edge"]

    assert_catches(keep_stale_status(apply), scenario, "two-owners")


@pytest.mark.parametrize("isolated", ["n1", "n2"], ids=["the host loses", "the host wins and dies"])
def test_the_survivor_connects_although_its_peer_has_counted_more_views(isolated):
    def scenario():
        cluster = form_pair()
        cuts = isolation(cluster, isolated)
        for cut in cuts:
            cut.inject(cluster)
        cluster.wait(SECOND * 5 // 4 if isolated == "n1" else 15 * SECOND)
        KillManager(node="n1").inject(cluster)
        cluster.wait(3 * SECOND)
        PowerCut(node="n1").inject(cluster)
        for cut in cuts:
            cut.repair(cluster)
        assert cluster.wait_until(lambda: cluster.remotes["edge"].daemon.host == "n2", 90 * SECOND), "refused"
        assert cluster.wait_until(lambda: cluster.owners("site"), 5 * SECOND)

    assert_catches(mock.patch.object(RemoteNode, "_is_surviving_minority", lambda *_: False), scenario, "refused")
