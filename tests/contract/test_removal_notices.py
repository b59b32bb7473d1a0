"""Test that real engines notify a removed node, with nothing but the settings on their disk."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from quorate.host.places import load_settings
from quorate.host.state.kept_settings import store_agreed_settings, update_config_file
from quorate.model.engine import group
from quorate.model.files.authkey import SECRET_BYTES, AuthKey
from quorate.model.ids import NodeId
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.changes import add_node, remove_node

from .real_engines import RealCluster


def start_after_removal(cluster: RealCluster, successor_addresses: tuple[str, ...]) -> None:
    survivor = cluster.nodes[0]
    settings = remove_node(AgreedSettings.from_settings(load_settings(survivor.config)), "n2")
    if successor_addresses:
        settings = add_node(settings, "n2", successor_addresses)
    (survivor.directory / "state").mkdir(mode=0o700)
    store_agreed_settings(survivor.directory / "state", replace(settings, epoch=3, cluster_id="ours"))
    update_config_file(survivor.config, settings)
    for node in cluster.nodes:
        node.start()
        node.connect()
        node.send(group.JoinRequest(incarnation=1))
        cluster.until(lambda node=node: node.view is not None)


@pytest.mark.parametrize(("kind", "successor_addresses"), [("udp", ("127.0.0.9",)), ("multicast", ())])
def test_each_manager_of_a_removed_node_is_notified(
    tmp_path: Path, kind: str, successor_addresses: tuple[str, ...]
) -> None:
    notice = group.RemovalNoticeReceived(peer=NodeId(1), cluster_id="ours", epoch=3, endpoints=successor_addresses)
    with RealCluster(tmp_path, 2, kind=kind) as cluster:
        survivor, removed = cluster.nodes
        start_after_removal(cluster, successor_addresses)
        cluster.until(lambda: notice in removed.events and group.OUTSIDER_NOTIFIED in survivor.diagnoses)
        survivor.kill()
        removed.leave_socket()
        removed.events.clear()
        removed.connect()
        removed.send(group.JoinRequest(incarnation=2))
        cluster.until(lambda: removed.view is not None)
        kinds = [type(event) for event in removed.events]
        assert kinds.index(group.RemovalNoticeReceived) < kinds.index(group.ViewChanged)


@pytest.mark.soak
def test_a_machine_without_the_key_gets_no_answer(tmp_path: Path) -> None:
    with RealCluster(tmp_path, 2) as cluster:
        survivor, removed = cluster.nodes
        cluster.configure(removed, key=AuthKey(epoch=1, secret=bytes(range(SECRET_BYTES))))
        start_after_removal(cluster, ())
        cluster.until(lambda: "unknown-node" in survivor.diagnoses)
        assert group.OUTSIDER_NOTIFIED not in survivor.diagnoses and "wrong-key" not in removed.diagnoses
