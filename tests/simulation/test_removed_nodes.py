"""Nodes that were removed while absent return, and are told."""

from __future__ import annotations

import random
from unittest import mock

import pytest

from quorate.core.manager import removal
from quorate.core.manager.link_facts import OUTSIDERS_MAX
from quorate.model.engine import group
from quorate.model.ids import NodeId
from quorate.model.settings.changes import add_node, remove_node

from .outages import WATCHDOG, Outage
from .regressions import assert_catches

UNFENCED = "configure property stonith-enabled=false"
ROOM = ("n2", "n3")
IGNORES_NOTICES = mock.patch.object(removal, "proves_removal", lambda *_: False)


def lose_room(*commands: str, tables: str = "", size: int = 3, room: tuple[str, ...] = ROOM) -> Outage:
    outage = Outage(size, *commands, tables=tables)
    outage.power_off(*room)
    outage.wait(30)
    outage.nodes["n1"].boot()  # Its watchdog may have reset it.
    outage.confirm(*room)
    assert not any(outage.change(remove_node, name) for name in room)
    outage.wait(20)
    return outage


def boot(outage: Outage, *names: str, seconds: float = 80) -> None:
    for name in names:
        outage.nodes[name].boot()
    outage.wait(seconds)


def stopped_nodes(outage: Outage) -> tuple[str, ...]:
    return tuple(
        name for name, node in outage.nodes.items() if node.has_departed and node.machine.disk.has_removal_mark
    )


def assert_undisturbed(outage: Outage) -> None:
    assert not outage.fenced, "fenced"
    assert not outage.has_run_twice, "two owners"
    assert outage.owners == ["n1"]


@pytest.mark.parametrize(("commands", "tables", "failure"), [((), "", "fenced"), ((UNFENCED,), WATCHDOG, "two owners")])
def test_a_removed_majority_stops_for_good(commands: tuple[str, ...], tables: str, failure: str) -> None:
    def scenario() -> None:
        outage = lose_room(*commands, tables=tables)
        outage.reboot("n1")
        boot(outage, *ROOM)
        assert_undisturbed(outage)
        outage.cut("n1")
        outage.power_off(*ROOM)
        boot(outage, *ROOM)
        assert_undisturbed(outage)
        assert stopped_nodes(outage) == ROOM

    assert_catches(IGNORES_NOTICES, scenario, failure)


def test_the_second_owner_stops_when_the_cut_heals() -> None:
    outage = lose_room(UNFENCED, tables=WATCHDOG)
    outage.cut("n1")
    boot(outage, *ROOM)
    assert len(outage.owners) == 2
    outage.heal()
    outage.wait(5)
    assert (outage.owners, stopped_nodes(outage)) == (["n1"], ROOM)


def test_a_removed_node_fences_nobody_while_its_stop_lasts() -> None:
    outage = lose_room()
    outage.cut("n1")
    boot(outage, *ROOM, seconds=10)
    with mock.patch.object(removal.NodeRemoval, "_stop_node", lambda *_: ()):
        outage.heal()
        outage.wait(80)
    assert_undisturbed(outage)
    for name in ROOM:
        assert (manager := outage.nodes[name].manager) is not None and not manager.situation.rights.may_fence


def test_an_offline_node_is_told_and_an_old_notice_does_not_undo_its_return() -> None:
    def scenario() -> None:
        outage = Outage(3)
        node = outage.nodes["n3"]
        node.ask_to_stop()
        outage.wait(10)
        assert outage.change(remove_node, "n3", force=False) == ""
        outage.reboot("n3")
        assert stopped_nodes(outage) == ("n3",)
        settings = outage.nodes["n1"].machine.disk.settings
        assert settings is not None
        assert outage.change(lambda old, name: add_node(old, name, ["127.0.0.3"]), "n3") == ""
        node.machine.disk.has_removal_mark = False
        outage.reboot("n3")
        node.on_engine_event(
            group.RemovalNoticeReceived(
                peer=NodeId(1), cluster_id=settings.cluster_id, epoch=settings.epoch, endpoints=()
            )
        )
        outage.wait(10)
        assert [info.name for info in outage.status().nodes if info.synced] == ["n1", "n2", "n3"], "removed again"

    assert_catches(mock.patch.object(removal, "proves_removal", lambda *_: True), scenario, "removed again")


def test_the_status_shows_a_few_outsiders_for_a_while() -> None:
    outage = Outage(2)

    def hear(code: str, node_id: int) -> None:
        fields = {"claims": str(node_id), "source": "127.0.0.2"}
        outage.nodes["n1"].on_engine_event(group.Diagnosis(code=code, peer=None, link="lan", fields=fields))

    def banners_after(seconds: int) -> list[str]:
        outage.wait(seconds)
        return [message.code for message in outage.status().banner_messages if "outsider" in message.code]

    hear(group.OUTSIDER_NOTIFIED, outage.nodes["n2"].id)  # It is a member by now.
    hear(group.OUTSIDER_NOTIFIED, 3)
    hear("unknown-node", 4)
    assert banners_after(1) == ["manager.outsider-notified", "manager.outsider-runs"]
    assert banners_after(60) == ["manager.outsider-notified"]
    assert banners_after(600) == []
    for node_id in range(3, 50):
        hear("unknown-node", node_id)
    assert len(banners_after(1)) == OUTSIDERS_MAX


def test_a_member_that_returns_with_an_outdated_address_is_not_shown_as_removed() -> None:
    outage = Outage(2)
    node, fields = outage.nodes["n1"], {"claims": "2", "source": "127.0.0.9"}
    node.on_engine_event(group.Diagnosis(code=group.OUTSIDER_NOTIFIED, peer=None, link="lan", fields=fields))
    for link, is_up, is_shown in (("other", True, True), ("lan", False, True), ("lan", True, False)):
        node.on_engine_event(group.LinkChanged(peer=NodeId(2), link=link, up=is_up, cause=""))
        outage.wait(1)
        assert any("outsider" in message.code for message in outage.status().banner_messages) == is_shown


@pytest.mark.soak
@pytest.mark.parametrize("seed", range(40))
def test_removed_nodes_return_in_any_order(seed: int) -> None:
    rng = random.Random(seed)
    size = rng.choice((3, 4, 5))
    room = tuple(f"n{number}" for number in range(2, size + 1))
    commands, tables = rng.choice((((), ""), ((UNFENCED,), WATCHDOG)))
    outage = lose_room(*commands, tables=tables, size=size, room=room)
    for name in room:
        outage.nodes[name].machine.disk.is_full = rng.random() < 0.3
    for name in rng.choices(list(outage.nodes), k=12):
        outage.nodes[name].power_off()
        boot(outage, name, seconds=rng.choice((0, 0.1, 0.5, 3, 30)))
    boot(outage, *room)
    assert_undisturbed(outage)
    assert all(outage.nodes[name].has_departed for name in room)
