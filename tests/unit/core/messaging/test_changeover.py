"""Step-by-step tests of the settings that an engine uses while it changes over to new ones."""

from __future__ import annotations

import msgspec
import pytest

from quorate.core.membership.configuration import (
    EngineConfiguration,
    SettingsNotApplicableError,
    engine_configuration_for,
    next_configuration,
)
from quorate.core.messaging.changeover import Changeover, merge_configurations
from quorate.core.messaging.engine import HeartbeatEngine
from quorate.core.messaging.interface import ManagerRequest, PacketRefused, Started
from quorate.model.engine import group
from quorate.model.ids import SECOND, NodeId
from quorate.model.settings import SerialLink
from tests.campaigns.group.changes import ReconfigurableCluster, make_settings

ME = NodeId(1)


def configuration(
    nodes: tuple[int, ...] = (1, 2, 3), token_ms: int = 1000, epoch: int = 1, **networks: str
) -> EngineConfiguration:
    links = {int(name[1:]): network for name, network in networks.items()} or {0: "blue"}
    return engine_configuration_for(make_settings(nodes, links, token_ms, epoch), ME)


def test_during_a_changeover_the_nodes_and_links_of_both_settings_are_used() -> None:
    union = merge_configurations(
        configuration((1, 2), _0="blue", _1="green"), configuration((1, 3), _1="red", _2="blue", epoch=2)
    )
    assert [node.id for node in union.nodes] == [1, 3, 2] and union.leaving_nodes == (2,)
    assert [(link.number, link.is_leaving) for link in union.links] == [(1, False), (2, False), (0, True)]
    assert [peer for peer, _ in union.links[0].peers] == [3, 2]


@pytest.mark.parametrize(("former", "following"), [(1000, 4000), (4000, 1000)])
def test_the_faster_heartbeat_and_the_longer_timeout_apply_until_all_have_changed(former: int, following: int) -> None:
    changeover = Changeover(configuration(token_ms=former))
    changeover.begin(configuration(token_ms=following, epoch=2), 0)
    assert changeover.current.token_ms == 4000 and changeover.current.heartbeat_interval_ns == SECOND // 10
    assert not changeover.advance((NodeId(2),), (), 9 * SECOND)
    assert not changeover.advance((), (), 10 * SECOND)
    assert changeover.advance((), (), 11 * SECOND) and changeover.is_finished
    assert changeover.current == changeover.target


@pytest.mark.parametrize(
    ("former", "following", "meanwhile"), [(250, 400, 400), (400, 250, 400), (0, 250, 0), (250, 0, 0)]
)
def test_the_token_adapts_meanwhile_only_as_far_as_both_allow(former: int, following: int, meanwhile: int) -> None:
    first, second = (
        engine_configuration_for(msgspec.structs.replace(configuration().agreed, token_min_ms=ms), ME)
        for ms in (former, following)
    )
    changeover = Changeover(first)
    changeover.begin(second, 0)
    assert not changeover.is_finished and changeover.current.token_min_ms == meanwhile


def test_a_setting_that_does_not_concern_the_engine_is_no_change() -> None:
    present = configuration()
    assert (
        next_configuration(present, msgspec.structs.replace(present.agreed, cluster_id="other", watchdog_ms=15_000))
        == present
    )


def test_a_change_during_another_continues_from_both() -> None:
    changeover = Changeover(configuration(_0="blue"))
    changeover.begin(configuration(_1="green", epoch=2), 0)
    changeover.begin(configuration(_2="red", epoch=3), 1)
    assert {link.number for link in changeover.current.links} == {0, 1, 2}


def test_a_removed_node_is_known_until_no_view_has_it() -> None:
    changeover = Changeover(configuration())
    changeover.begin(configuration((1, 2), epoch=2), 0)
    changeover.advance((), (1, 2, 3), 0)
    assert changeover.advance((), (1, 2, 3), SECOND)
    assert changeover.current.leaving_nodes == (3,) and [peer for peer, _ in changeover.current.links[0].peers] == [2]
    assert not changeover.advance((), (1, 2, 3), 2 * SECOND)
    assert changeover.advance((), (1, 2), 3 * SECOND) and changeover.current == changeover.target


def test_settings_that_change_nothing_here_are_applied_at_once() -> None:
    changeover = Changeover(configuration())
    changeover.begin(configuration(epoch=7), 0)
    assert changeover.is_finished and changeover.current.epoch == 7


def test_a_late_node_is_reported_once() -> None:
    changeover = Changeover(configuration())
    changeover.begin(configuration(_0="green", epoch=2), 0)
    assert [changeover.should_report_delay(second * SECOND) for second in (1, 11, 12)] == [False, True, False]


def test_settings_that_a_running_engine_cannot_apply() -> None:
    present = configuration()
    with pytest.raises(SettingsNotApplicableError, match="not in these settings"):
        next_configuration(present, make_settings((2, 3), {0: "blue"}, 1000, 2))
    other = msgspec.structs.replace(make_settings((1, 2), {0: "blue"}, 1000, 2), cluster="another")
    with pytest.raises(SettingsNotApplicableError, match="gets another name only while all its nodes are stopped"):
        next_configuration(present, other)


def test_another_port_or_another_end_here_is_another_link() -> None:
    first = make_settings((1, 2), {0: "blue"}, 1000)
    link = first.links[0]
    moved = msgspec.structs.replace(first, links=(msgspec.structs.replace(link, port=7000),))
    assert engine_configuration_for(first, ME).links != engine_configuration_for(moved, ME).links


def test_a_serial_line_between_other_nodes_is_ignored() -> None:
    three = make_settings((1, 2, 3), {0: "blue"}, 1000)
    line = SerialLink(name="cable", number=1, baud=115200, devices={"node2": "/dev/ttyS0", "node3": "/dev/ttyS0"})
    three = msgspec.structs.replace(three, links=(*three.links, line))
    assert len(engine_configuration_for(three, ME).links) == 1
    assert engine_configuration_for(three, NodeId(2)).links[1].bytes_per_second == 9792


def test_packets_from_a_node_with_other_settings_are_reported_when_they_persist() -> None:
    engine = HeartbeatEngine(configuration())
    engine.handle(Started(incarnation=1, counter_floor=0), 0)
    engine.handle(ManagerRequest(request=group.JoinRequest(incarnation=5)), 0)
    trouble = PacketRefused(code="unknown-node", peer=None, link="link0")
    reported_at = []
    for tenth in range(1, 250):
        for effect in engine.handle(trouble, tenth * SECOND // 10):
            if isinstance(getattr(effect, "event", None), group.Diagnosis) and effect.event.code == "unknown-node":  # type: ignore[union-attr]
                reported_at.append(tenth // 10)
    assert reported_at == [10, 20]


def test_a_node_that_returns_with_older_settings_learns_of_the_nodes_it_does_not_know() -> None:
    """Three of four nodes are in a view without it, and it could not join any view that has the fourth."""
    first = make_settings((1, 2, 3), {0: "blue"}, 1000)
    cluster = ReconfigurableCluster(1, first)
    cluster.run_until_common_view(20)
    cluster.stop(3)
    cluster.run(3)
    following = make_settings((1, 2, 3, 4), {0: "blue"}, 1000, 2)
    cluster.change_settings(following, {})
    cluster.run(1)
    cluster.start(4)
    cluster.run_until_common_view(20)
    seen = {node: len(cluster.events[node]) for node in (1, 2, 3, 4)}
    cluster.newest_settings = first  # what node 3 finds on its disk
    cluster.start(3)
    cluster.run(5)
    news = {node: cluster.events[node][count:] for node, count in seen.items()}
    assert not [
        event for node_events in news.values() for event in node_events if isinstance(event, group.ViewChanged)
    ], "nobody is left for it"
    heard = [event.settings for event in news[3] if isinstance(event, group.NewerSettingsSeen)]
    assert heard and heard[0] == following
    cluster.nodes[3].send_request(group.ReconfigureRequest(settings=heard[0]))  # as its manager does
    cluster.run_until_common_view(20)
