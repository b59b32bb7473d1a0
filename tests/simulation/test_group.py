"""Test the group layer in virtual time: seeds with all faults, mutants, and its timing guarantees."""

from __future__ import annotations

import os
from collections.abc import Sized

import pytest

from quorate.core.messaging.interface import PacketReceived, SendPacket
from quorate.model.engine import group, wire
from quorate.model.ids import SECOND, NodeId
from quorate.model.words.reports import format_report
from tests.campaigns.group.cluster import GroupCluster
from tests.campaigns.group.crossed import run_crossed_links
from tests.campaigns.group.mutants import MUTANTS, GroupMutant
from tests.campaigns.group.run import run_group_seed
from tests.campaigns.group.token import run_adaptive_token_seed

from . import hash_seeds, regressions
from .group_helpers import diagnoses, listened, settle_ms, together
from .regressions import assert_catches

# Seeds 3 and 4, a flood among eight nodes, would take half of the total time.
FIRST = int(os.environ.get("QUORATE_GROUP_FIRST", "7"))
SEEDS = int(os.environ.get("QUORATE_GROUP_SEEDS", "1"))


@pytest.mark.parametrize("nodes", [2, 3, 5, 8])
@pytest.mark.parametrize("seed", range(FIRST, FIRST + SEEDS))
def test_invariants_hold(seed: int, nodes: int) -> None:
    run = run_group_seed(seed, nodes)
    assert run.violation is None, run.violation + "\n" + "\n".join(run.trace[-60:])
    assert run.view_count and run.delivery_count


def test_a_node_that_gets_no_proposal_from_two_candidates_forms_its_own_view(monkeypatch: pytest.MonkeyPatch) -> None:
    """Node 4 hears the heartbeats of nodes 2 and 3, and must not wait for each of them in turn for ever."""

    def scenario() -> None:
        cluster = together(4)
        cluster.run(2)
        node, events = cluster.nodes[4], listened(cluster, 4)
        handle = node.handle

        def drop_proposals(event: object) -> None:
            if not (isinstance(event, PacketReceived) and isinstance(event.packet, wire.ViewProposal)):
                handle(event)

        monkeypatch.setattr(node, "handle", drop_proposals)
        cluster.crash(1)
        cluster.network.record_fault()
        cluster.run(15)
        assert (4,) in [event.view.nodes for event in events if isinstance(event, group.ViewChanged)], "no view"

    assert_catches(regressions.shun_one_candidate_at_a_time(), scenario, "no view")


@regressions.without_forwarding
def test_a_cluster_has_not_converged_if_its_paths_recover_just_after_a_loss_was_detected() -> None:
    def scenario() -> None:
        cluster = together(3)
        cluster.run(1)
        cluster.network.cut(1, 3)
        assert cluster.run_while(lambda: cluster.nodes[3].engine.detector.hears(NodeId(1)), 3)
        cluster.network.heal()
        assert not cluster.is_converged(), "converged too early"
        settle_ms(cluster)

    assert_catches(regressions.converge_despite_a_lost_peer(), scenario, "converged too early")


# The (seed, nodes) that exposes each mutant, or else one of the next seeds does. `make simulate ONLY=mutants` finds new ones.
SHOWN_BY = {
    "no-freeze": (1, 5), "no-fill": (0, 5), "own-ack-frees": (4, 6), "lower-round": (5, 6), "no-mark-merge": (2, 3),
    "stale-install": (6, 4), "lowest-cut": (1, 5), "over-gaps": (0, 2), "fastest-stable": (2, 8), "stream-order": (0, 3),
    "resend-marked": (7, 4), "forget-sent": (1, 6), "pause-accuses": (3, 6), "one-way": (2, 5), "admit-replayed": (0, 3),
    "restart-is-a-loss": (6, 6), "newest-of-any": (0, 5), "written-for-oneself": (2, 2), "counter-lost": (0, 3),
    "restarted-together": (12, 6), "late-are-left": (7, 6), "own-pace": (1, 6), "left-for-the-new": (2, 6),
    "large-for-all": (0, 3), "late-is-forgiven": (0, 6), "own-patience": (2, 6), "sleeper-accuses": (13, 6),
    "where-it-hears": (0, 6), "deaf-stay": (5, 6), "mtu-ignored": (0, 6), "mtu-found-late": (0, 6), "mtu-stays-small": (0, 6),
    "no-requests": (9, 6), "calm-for-older": (3, 6), "not-forwarded": (0, 3),
}  # fmt: skip


@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_a_mutant_is_caught(mutant: GroupMutant) -> None:
    first, nodes = SHOWN_BY[mutant.name]
    with mutant.patch():
        is_caught = any(mutant.run_seed(seed, nodes).violation for seed in range(first, first + 4))
    found_by = (
        f"`python -m tests.campaigns --mutant {mutant.name} --seeds 60` names a seed and a number of nodes for SHOWN_BY"
    )
    assert is_caught, (
        f"{mutant.name}: {mutant.description}: no checker bites. The group layer may have changed: {found_by}"
    )


def test_the_mutant_of_the_stream_order_still_delivers_messages() -> None:
    """It replaces `Sequencer.submit`. If it only stalled the view, catching it would say nothing about the order."""
    with next(mutant for mutant in MUTANTS if mutant.name == "stream-order").patch():
        cluster = together()
        events = listened(cluster, 3)
        cluster.managers[2].submit(10)
        cluster.run(0.1)
    assert any(isinstance(event, group.MessageDelivered) for event in events)


@pytest.mark.parametrize("seed", range(FIRST, FIRST + SEEDS))
def test_an_adaptive_token_loses_nobody_who_runs(seed: int) -> None:
    run = run_adaptive_token_seed(seed)
    assert run.violation is None, run.violation + "\n" + "\n".join(run.trace[-60:])
    assert run.detection_ms


def test_the_same_seed_gives_the_same_trace_under_any_hash_seed() -> None:
    program = (
        "from tests.campaigns.group.run import run_group_seed; "
        "r = run_group_seed(5, 5); print(r.digest, r.steps, r.view_count)"
    )
    assert len(hash_seeds.outputs(program)) == 1


def test_cold_start_takes_a_fraction_of_the_token() -> None:
    cluster = GroupCluster("cold", 3)
    cluster.start()
    assert settle_ms(cluster) < 200


def test_cold_start_with_one_node_missing_waits_one_token() -> None:
    cluster = GroupCluster("cold", 3)
    cluster.start(1, 2)
    assert 1000 <= settle_ms(cluster) < 1200


def test_a_crash_is_a_new_view_shortly_after_the_token() -> None:
    for victim in (1, 2, 3):
        cluster = together()
        cluster.run(0.55)
        cluster.crash(victim)
        assert 850 < settle_ms(cluster) < 1150


def test_a_clean_stop_gives_a_new_view_at_once() -> None:
    cluster = together()
    cluster.stop(1)
    assert settle_ms(cluster) < 20


def test_a_restarted_node_is_back_at_once() -> None:
    cluster = together()
    cluster.crash(2)
    settle_ms(cluster)
    cluster.start(2)
    assert settle_ms(cluster) < 300


def test_a_healed_partition_merges_after_the_proving_time() -> None:
    cluster = together(5)
    cluster.network.partition((1, 2), (3, 4, 5))
    cluster.run(3)
    assert not cluster.is_converged()
    cluster.network.heal()
    assert settle_ms(cluster) < 1500


def test_one_message_takes_one_or_two_hops() -> None:
    cluster = together()
    for node in (1, 2, 3):
        cluster.managers[node].submit(200)
        assert settle_ms(cluster) < 1.1
        cluster.run(0.3)


def test_losing_one_of_two_links_changes_no_view_and_delays_little() -> None:
    cluster = together(links=("lan", "ring"))
    views = cluster.checker.view_count
    for a in (1, 2, 3):
        for b in (1, 2, 3):
            if a != b:
                cluster.network.cut(a, b, "lan")
    cluster.managers[2].submit(200)
    assert settle_ms(cluster) < 600
    cluster.run(3)
    assert cluster.checker.view_count == views


def test_the_serial_line_alone_keeps_the_view_and_carries_small_messages() -> None:
    cluster = together(2, links=("lan", "serial0"))
    cluster.run(2)
    views = cluster.checker.view_count
    cluster.network.cut(1, 2, "lan")
    cluster.network.cut(2, 1, "lan")
    cluster.run(2)
    for node in (1, 2):
        for _ in range(10):
            cluster.managers[node].submit(200)
    assert settle_ms(cluster) < 3000
    cluster.managers[1].submit(20_000)
    assert settle_ms(cluster) < 15_000
    assert cluster.checker.view_count == views


def test_a_large_message_on_a_busy_serial_line_costs_no_member() -> None:
    """Small messages are queued faster than the line can carry them."""
    cluster = together(2, links=("lan", "serial0"))
    cluster.run(2)
    cluster.network.cut(1, 2, "lan")
    cluster.network.cut(2, 1, "lan")
    cluster.run(2)
    views = cluster.checker.view_count
    cluster.managers[2].submit(2_000, bulk=True)
    for _ in range(400):
        for _ in range(6):
            cluster.managers[1].submit(200)
        cluster.run(0.1)
    assert cluster.checker.view_count == views


def test_nobody_is_dropped_when_the_network_returns_beside_a_busy_serial_line() -> None:
    """Data that is queued for the serial line has waited longer than the network's timeout allows."""
    cluster = together(2, links=("lan", "serial0"))
    engine = cluster.nodes[1].engine
    assert engine is not None
    delivery, now, token = engine._delivery, cluster.world.now, cluster.token_ns
    assert delivery.sequencer is not None
    delivery.sequencer.acked[2] -= 1  # it lacks one block
    delivery.uses_slow_link = True
    assert delivery.check_unresponsive(now) == delivery.check_unresponsive(now + 5 * token) == ()
    delivery.uses_slow_link = False
    assert delivery.check_unresponsive(now + 5 * token) == delivery.check_unresponsive(now + 6 * token) == ()
    assert delivery.check_unresponsive(now + 7 * token) == (2,)


def test_the_largest_message_goes_through() -> None:
    cluster = together()
    cluster.managers[2].submit(group.MESSAGE_BYTES_MAX)
    cluster.managers[3].submit(100)
    assert settle_ms(cluster, 60) <= 60_000


def test_nothing_is_sent_again_while_nothing_is_lost() -> None:
    cluster = GroupCluster(0, 3)
    conditions = cluster.network.conditions["lan"]
    conditions.delay_ns_min = conditions.delay_ns_max  # no packet overtakes another
    cluster.start()
    cluster.run(1)
    for node in (1, 3):  # node 1 is the sequencer
        cluster.managers[node].submit(200_000)
        cluster.run(1)
        assert cluster.is_converged()
    counters = [node.engine._delivery.status_counters() for node in cluster.nodes.values() if node.engine is not None]
    assert [(counter["delivered"], counter["repaired"], counter["resent"]) for counter in counters] == [(2, 0, 0)] * 3


@pytest.mark.parametrize("sender", [1, 3], ids=["who numbers the blocks", "another"])
def test_large_blocks_are_suspended_after_a_loss(sender: int) -> None:
    cluster = GroupCluster(0, 3)
    cluster.start()
    cluster.run(1)
    original_send, frames = cluster.network.send, set()

    def send(link: str, source: int, target: int, data: Sized, count: int = 1, frame_bytes: int = 0) -> None:
        frames.add(count)
        original_send(link, source, target, data, count, frame_bytes)

    cluster.network.send = send  # type: ignore[method-assign]

    def sent() -> int:
        """Send a large message, and return the number of frames in its largest packet."""
        frames.clear()
        cluster.managers[sender].submit(100_000)
        cluster.run(3)
        assert cluster.is_converged()
        return max(frames)

    assert sent() == 6
    cluster.network.conditions["lan"].loss = 0.2
    sent()
    cluster.network.conditions["lan"].loss = 0.0
    assert sent() == 1
    cluster.run(8)
    assert sent() == 6


def test_a_dead_manager_never_costs_the_node_view() -> None:
    cluster = together()
    views: list[group.View] = []
    node = cluster.nodes[1]
    inner = node.listener

    def listen(event: group.EngineEvent) -> None:
        if isinstance(event, group.ViewChanged):
            views.append(event.view)
        inner(event)

    node.listener = listen
    cluster.managers[3].kill()
    cluster.run(2)
    cluster.managers[3].join()
    settle_ms(cluster)
    assert [(view.nodes, view.members, view.transitional, view.id.minor) for view in views] == [
        ((1, 2, 3), (1, 2), (1, 2), 1),
        ((1, 2, 3), (1, 2, 3), (1, 2), 2),
    ]


@pytest.mark.parametrize("nodes", [2, 3, 5])
def test_a_paused_node_accuses_nobody(nodes: int) -> None:
    for node in range(1, nodes + 1):
        cluster = together(nodes)
        cluster.run(1)
        cluster.pause(node)
        cluster.run(5)
        cluster.resume(node)
        settle_ms(cluster, 10)
        assert cluster.checker.checked_pause_count == 1
        assert cluster.nodes[node].report_counts["paused"] == 1


def test_a_pause_shorter_than_the_token_costs_nothing() -> None:
    cluster = together()
    views = cluster.checker.view_count
    for node in (1, 2, 3):
        cluster.pause(node)
        cluster.run(0.8)
        cluster.resume(node)
        cluster.run(2)
    assert cluster.checker.view_count == views


def test_one_way_loss_is_diagnosed_and_ends_in_two_views() -> None:
    cluster = together(2)
    events = listened(cluster, 2)
    cluster.network.cut(2, 1)
    cluster.run(6)
    assert diagnoses(events) == [("one-way", 1, "lan")]
    assert "nodes=(1,)" in cluster.checker.format_divergence() and "nodes=(2,)" in cluster.checker.format_divergence()


@pytest.mark.parametrize("nodes, crossed", [(2, 1), (2, 2), (3, 1), (3, 3)])
def test_messages_go_where_the_other_node_hears(nodes: int, crossed: int) -> None:
    """One node hears the others on only one link, and they hear it only on the other link."""
    cluster = together(nodes, links=("lan", "ring"))
    views = cluster.checker.view_count
    for other in set(cluster.nodes) - {crossed}:
        cluster.network.cut(crossed, other, "lan")
        cluster.network.cut(other, crossed, "ring")
    cluster.run(5)
    for manager in cluster.managers.values():
        manager.submit(60_000)
    assert settle_ms(cluster) < 100 and cluster.checker.view_count == views


@pytest.mark.parametrize("seed", range(4))
def test_the_seeds_of_crossed_links_pass_without_a_mutant(seed: int) -> None:
    assert run_crossed_links(seed).violation is None


@pytest.mark.parametrize("deaf", [1, 2, 3])
def test_who_is_heard_but_takes_no_messages_is_no_member_for_long(deaf: int) -> None:
    cluster = together(3, links=("lan", "ring"))
    for other in set(cluster.nodes) - {deaf}:
        cluster.network.drop_large_datagrams(other, deaf, 240)  # less than the smallest fragment
        cluster.network.drop_large_datagrams(deaf, other, 240)
    others = [node for node in cluster.nodes if node != deaf]
    events_by_node = {node: listened(cluster, node) for node in others}
    for node in others:
        cluster.managers[node].submit(1_000)
    cluster.run(4)
    for node in others:
        assert len([event for event in events_by_node[node] if isinstance(event, group.MessageDelivered)]) == 2
        assert [event.view.nodes for event in events_by_node[node] if isinstance(event, group.ViewChanged)][0] == tuple(
            others
        )


@pytest.mark.parametrize("hole", ["lan", "ring"])
def test_a_path_that_loses_large_packets_is_reported_on_either_link_until_it_is_fixed(hole: str) -> None:
    cluster = together(2, links=("lan", "ring"))
    events = listened(cluster, 2)
    original_send = cluster.network.send
    lost: set[int] = set()

    def send(link: str, source: int, target: int, data: Sized, frames: int = 1, frame_bytes: int = 0) -> None:
        if link == hole and source == 1 and len(data) > 1_000:
            lost.add(len(data))
        else:
            original_send(link, source, target, data, frames, frame_bytes)

    cluster.network.send = send  # type: ignore[method-assign]
    cluster.run(20)
    assert diagnoses(events) == [("large-lost", 1, hole)] and lost == {1_400, 1_200}  # large heartbeats and probes
    cluster.network.send = original_send  # type: ignore[method-assign]
    cluster.run(6)
    events.clear()
    cluster.run(20)
    assert diagnoses(events) == []


def test_general_loss_and_reordering_is_not_reported_as_loss_of_large_packets() -> None:
    cluster = together(3, links=("lan", "ring"))
    events_by_node = [listened(cluster, node) for node in (1, 2, 3)]
    for conditions in cluster.network.conditions.values():
        conditions.loss, conditions.reorder = 0.2, 0.5
    cluster.run(200)
    assert all(code != "large-lost" for events in events_by_node for code, _, _ in diagnoses(events))


@pytest.mark.parametrize("token_ms", [200, 5000])
def test_other_tokens_scale(token_ms: int) -> None:
    cluster = together(3, token_ms=token_ms)
    cluster.run(1)
    cluster.crash(1)
    assert 0.85 * token_ms < settle_ms(cluster, 20) < 1.15 * token_ms


def test_thirty_two_nodes() -> None:
    cluster = GroupCluster("many", 32)
    cluster.start()
    assert settle_ms(cluster) < 400
    cluster.crash(7)
    assert settle_ms(cluster) < 1200
    assert cluster.world.now < 3 * SECOND


def test_heartbeats_cost_a_node_in_proportion_to_the_number_of_nodes() -> None:
    """At the full rate, each peer gets one packet per tenth of the token timeout, and its size hardly grows."""
    sizes = {}
    for nodes in (8, 32):
        cluster = together(nodes)
        cluster.run(1)
        sent: list[int] = []
        wire_send = cluster.network.send

        def send(
            link: str, source: int, target: int, data: bytes, *_: int, sent: list[int] = sent, on: object = wire_send
        ) -> None:
            sent.append(len(data))
            on(link, source, target, data)  # type: ignore[operator]

        cluster.network.send = send  # type: ignore[method-assign,assignment]
        cluster.run(1)
        assert len(sent) == 10 * nodes * (nodes - 1)
        sizes[nodes] = max(sent)
    assert sizes[32] - sizes[8] < 2 * (32 - 8)


@pytest.mark.parametrize("healthy", [1, 2, 3])
def test_a_peer_whose_engine_is_killed_again_and_again_costs_the_healthy_nothing(healthy: int) -> None:
    """The other two are killed in turn, sometimes while one of two links is cut. Each time the view soon recovers."""
    cluster = together(links=("lan", "ring"))
    others = [node for node in (1, 2, 3) if node != healthy]
    for turn in range(12):
        victim = others[turn % 2]
        if turn % 3 == 0:
            for pair in ((1, 2), (2, 1), (1, 3), (3, 1), (2, 3), (3, 2)):
                cluster.network.cut(*pair, "ring")
            cluster.run(1.5)
        cluster.crash(victim)
        cluster.run(0.3)
        cluster.start(victim)
        assert settle_ms(cluster) < 300
        cluster.network.heal()
        cluster.run(0.5)


def test_newcomers_that_a_member_cannot_hear_displace_nobody() -> None:
    cluster = GroupCluster("newcomers", 5, forwards=False)
    cluster.start(1, 2, 3)
    assert settle_ms(cluster) < 1300
    for newcomer in (4, 5):
        cluster.network.cut(1, newcomer)
        cluster.network.cut(newcomer, 1)
    cluster.start(4, 5)
    cluster.run(5)
    divergence = cluster.checker.format_divergence()
    assert divergence.count("nodes=(1, 2, 3)") == 3 and divergence.count("nodes=(4, 5)") == 2
    cluster.network.heal()
    assert settle_ms(cluster) < 1500


def speaking(*versions: tuple[int, int]) -> GroupCluster:
    cluster = GroupCluster("versions", len(versions))
    for node, speaks in enumerate(versions, 1):
        cluster.nodes[node].install_release(speaks)
    cluster.start()
    return cluster


@pytest.mark.parametrize(("before", "after"), [((1, 1), (1, 2)), ((1, 2), (2, 3)), ((1, 2), (2, 2))])
def test_rolling_upgrade_loses_neither_members_nor_messages(before: tuple[int, int], after: tuple[int, int]) -> None:
    """Each node in turn stops, gets the next release and rejoins, while all nodes send messages."""
    cluster = speaking(before, before, before)
    assert cluster.run_while(lambda: not cluster.is_converged(), 5)
    assert set(cluster.protocol_versions_in_use().values()) == {before[1]}
    events_by_node = {node: listened(cluster, node) for node in (1, 2, 3)}
    for node in (1, 2, 3):
        for talker in (1, 2, 3):
            cluster.managers[talker].submit(100)
        cluster.run(0.1)
        cluster.stop(node)
        cluster.nodes[node].install_release(after)
        assert settle_ms(cluster) < 50
        for talker in (1, 2, 3):
            cluster.managers[talker].submit(100)
        cluster.start(node)
        assert settle_ms(cluster) < 300
        assert set(cluster.protocol_versions_in_use().values()) == {after[1] if node == 3 else min(before[1], after[1])}
    views = [event.view for event in events_by_node[1] if isinstance(event, group.ViewChanged)]
    assert all(len(view.nodes) >= 2 for view in views)
    assert not [
        event for events in events_by_node.values() for event in events if isinstance(event, group.SubmissionLost)
    ]
    assert not [event for events in events_by_node.values() for event in events if isinstance(event, group.Diagnosis)]


def test_a_node_that_shares_no_version_is_refused_in_words_on_both_sides() -> None:
    cluster = speaking((1, 1), (1, 2), (3, 4))
    events_by_node = {node: listened(cluster, node) for node in (1, 2, 3)}
    cluster.run(5)
    divergence = cluster.checker.format_divergence()
    assert divergence.count("nodes=(1, 2)") == 2 and divergence.count("nodes=(3,)") == 1
    fields = {
        node: [(event.code, event.peer, event.fields) for event in events if isinstance(event, group.Diagnosis)]
        for node, events in events_by_node.items()
    }
    assert fields == {
        1: [("version", 3, {"theirs": "3 and later", "ours": "1", "behind": "this node"})],
        2: [("version", 3, {"theirs": "3 and later", "ours": "1 to 2", "behind": "this node"})],
        3: [
            ("version", 1, {"theirs": "1", "ours": "3 to 4", "behind": "that node"}),
            ("version", 2, {"theirs": "1", "ours": "3 to 4", "behind": "that node"}),
        ],
    }
    assert format_report("wire-version", {"peer": "node3", "link": "lan", **fields[2][0][2]}) == (
        "node3 speaks protocol version 3 and later, this node 1 to 2: they share none and cannot be in one group; "
        "upgrade this node, through a release that speaks both (link=lan)"
    )


def test_a_node_compatible_with_two_incompatible_peers_stays_in_its_view() -> None:
    cluster = speaking((1, 1), (1, 2), (2, 3))
    cluster.run(10)
    divergence = cluster.checker.format_divergence()
    assert divergence.count("nodes=(1, 2)") == 2 and divergence.count("nodes=(3,)") == 1
    cluster.stop(1)
    cluster.nodes[1].install_release((1, 2))
    cluster.start(1)
    assert settle_ms(cluster) < 1000
    assert set(cluster.protocol_versions_in_use().values()) == {2}


def invite_a_resumed_node_without_its_peer() -> None:
    cluster = together(3)
    cluster.run(1)
    cluster.pause(3)
    cluster.run(3)
    cluster.resume(3)
    engine = cluster.nodes[3].engine
    assert engine is not None
    peer = engine.detector.peers[NodeId(2)]
    own = cluster.nodes[3].incarnation
    propose = wire.ViewProposal((99_999, 2), ((2, peer.run), (3, own & wire.RUN_MASK)))
    effects = engine.handle(
        PacketReceived(link="lan", peer=NodeId(2), incarnation=peer.run, packet=propose, size=100), cluster.world.now
    )
    (answer,) = [effect.packet for effect in effects if isinstance(effect, SendPacket)]
    assert isinstance(answer, wire.ProposalRefusal) and answer.disputed_nodes == (1,), "not refused"


def test_a_node_back_from_a_pause_accepts_no_view_without_the_peers_that_it_hears() -> None:
    """A node that has just started may invite it before the others have readmitted it."""
    assert_catches(regressions.accept_any_view_after_a_pause(), invite_a_resumed_node_without_its_peer, "not refused")


def resume_in_turn(node_count: int, paused: tuple[int, ...], gap_s: float) -> None:
    cluster = together(node_count)
    cluster.run(1)
    for node in paused:
        cluster.pause(node)
    cluster.run(3)
    for node in paused:
        cluster.resume(node)
        cluster.run(gap_s)
    assert cluster.run_while(lambda: not cluster.is_converged(), 4), "no common view"


@pytest.mark.parametrize("paused", [(2, 3), (1, 5), (1, 2, 3, 4)])
def test_nodes_that_resume_together_rejoin(paused: tuple[int, ...]) -> None:
    resume_in_turn(5, paused, 0.3)


def test_two_resumed_nodes_do_not_wait_for_each_other_forever() -> None:
    """Each refuses a view without the other, and is shunned for that. Half a token apart, they would take turns."""
    assert_catches(regressions.readmit_nobody(), lambda: resume_in_turn(3, (2, 3), 0.5), "no common view")
