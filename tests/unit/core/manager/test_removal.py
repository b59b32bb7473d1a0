"""Test which notices prove that a machine was removed."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from quorate.core.manager.removal import proves_removal
from quorate.core.quorum.agreement import begin_change
from quorate.model.engine import group
from quorate.model.ids import NodeId
from quorate.model.settings import Settings
from quorate.model.settings.agreed import AgreedSettings
from quorate.model.settings.changes import add_node, remove_node, rename_node, set_node_addresses
from tests.unit.tools.served_cluster import format_settings

FILE = AgreedSettings.from_settings(
    Settings.parse(format_settings(Path("/unused"), ("n1", "n2", "n3")), "quorate.toml")
)
OWN = replace(FILE, epoch=5, cluster_id="ours")
OWN_ID = OWN.nodes[-1].id
WITHOUT = remove_node(OWN, "n3")
MOVED = set_node_addresses(OWN, "n3", ["127.0.0.9"])


def notice_from(settings: AgreedSettings, epoch: int = 6, cluster_id: str = "ours") -> group.RemovalNoticeReceived:
    return group.RemovalNoticeReceived(
        peer=NodeId(1), cluster_id=cluster_id, epoch=epoch, endpoints=settings.endpoints_of(OWN_ID)
    )


@pytest.mark.parametrize(
    ("notice", "is_removed"),
    [
        pytest.param(notice_from(WITHOUT), True, id="removed"),
        pytest.param(notice_from(add_node(WITHOUT, "n4", ["127.0.0.9"])), True, id="id-reused"),
        pytest.param(notice_from(MOVED), True, id="id-and-name-reused"),
        pytest.param(
            notice_from(set_node_addresses(WITHOUT, "n2", OWN.endpoints_of(OWN_ID))), True, id="address-reused"
        ),
        pytest.param(notice_from(rename_node(OWN, "n3", "n9")), False, id="renamed"),
        pytest.param(notice_from(add_node(WITHOUT, "n3", OWN.endpoints_of(OWN_ID))), False, id="added-again"),
        pytest.param(notice_from(WITHOUT, epoch=4), False, id="older"),
        pytest.param(notice_from(WITHOUT, epoch=5), False, id="diverged"),
        pytest.param(notice_from(WITHOUT, cluster_id="theirs"), False, id="another-cluster"),
    ],
)
def test_only_newer_settings_without_the_machine_remove_it(
    notice: group.RemovalNoticeReceived, is_removed: bool
) -> None:
    assert proves_removal(notice, OWN_ID, OWN, FILE) == is_removed


def test_a_new_node_and_one_whose_file_has_the_new_address_stay() -> None:
    assert not proves_removal(notice_from(WITHOUT), OWN_ID, None, FILE)
    assert not proves_removal(notice_from(MOVED), OWN_ID, OWN, MOVED)


def test_a_node_that_saw_the_first_step_of_its_removal_obeys() -> None:
    assert proves_removal(notice_from(WITHOUT), OWN_ID, begin_change(OWN, WITHOUT), FILE)
