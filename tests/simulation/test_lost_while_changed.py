"""One of two nodes loses power while a quorum disk is added or moved. The survivor also asks the new disk, and
continues.
"""

from __future__ import annotations

import msgspec
import pytest

from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings import changes
from quorate.simulation import idle
from quorate.simulation.world import World
from tests.campaigns.life.cluster import AdministeredCluster

NODES = ("n1", "n2")


@pytest.fixture
def cluster() -> AdministeredCluster:
    cluster = AdministeredCluster(World(1), NODES)
    assert cluster.wait(
        lambda: all(cluster.agreed_settings(name) for name in NODES) and not idle.busy_reason(cluster), 60 * SECOND
    )
    return cluster


def device(name: str) -> dict[str, str]:
    return {"device": f"/dev/disk/by-id/{name}"}


@pytest.mark.parametrize("change", ["added", "moved", "weighed"])
@pytest.mark.parametrize("lost", NODES)
def test_the_other_node_has_its_quorum(cluster: AdministeredCluster, change: str, lost: str) -> None:
    (other,) = set(NODES) - {lost}
    present = cluster.agreed_settings("n1")
    assert present is not None
    following = changes.add_arbiter(present, "disk", "disk", device("a"))
    if change == "weighed":  # nodes need more votes than their arbiter
        following = msgspec.structs.replace(
            following, nodes=tuple(msgspec.structs.replace(node, votes=2) for node in following.nodes)
        )
    cluster.arbiters.add_missing(following.arbiters)
    if change != "added":
        assert cluster.request_settings("n1", following) is not None and cluster.wait_until_idle()
        moved_from = cluster.agreed_settings("n1")
        assert moved_from is not None and moved_from.arbiters
        more = {"votes": "2"} if change == "weighed" else device("b")
        following = changes.change_arbiter(moved_from, "disk", more)
    cluster.send_settings_request("n1", following)

    def is_open() -> bool:
        agreed = cluster.agreed_settings(other)
        return agreed is not None and agreed.previous_settings is not None

    end = cluster.world.now + 5 * SECOND
    while not is_open():
        assert cluster.world.now < end, "the change has not begun"
        cluster.world.run_until(cluster.world.now + MILLISECOND)
    cluster.nodes[lost].power_off()

    def serves() -> bool:
        manager = cluster.nodes[other].manager
        return manager is not None and lost not in manager.situation.online and manager.situation.rights.may_take_over

    assert cluster.wait(serves, 30 * SECOND)
