"""A long token makes the engine patient with silence, and leaves everything else as quick as with one second."""

from __future__ import annotations

import os
from unittest import mock

import msgspec
import pytest

from quorate.core.membership import silence
from quorate.core.membership.configuration import EngineConfiguration
from quorate.core.membership.links import FailureDetector
from quorate.core.membership.pacing import HeartbeatPacing
from quorate.core.messaging.engine import HeartbeatEngine
from quorate.core.messaging.rounds import ViewChangeProtocol
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, SECOND
from quorate.model.settings import SerialLink
from tests.campaigns.group.calm import calm_nodes
from tests.campaigns.group.cluster import GroupCluster, engine_configuration
from tests.campaigns.group.patience import MARGIN_MS, run_patience
from tests.campaigns.group.run import LONG_TOKEN_MS
from tests.campaigns.group.token import ViewChecker

from .regressions import assert_catches

SEEDS = int(os.environ.get("QUORATE_GROUP_SEEDS", "2"))
SEED_WITH_COMPETING_ROUNDS = 49


class OlderConfiguration(EngineConfiguration, frozen=True):
    """The configuration of a release that derives every interval from the token."""

    pace_ns = EngineConfiguration.token_ns


def form_cluster(nodes=3, token_ms=LONG_TOKEN_MS, older_node=None):
    def make_engine(configuration):
        if configuration.node == older_node:
            configuration = OlderConfiguration(**msgspec.structs.asdict(configuration))
        return HeartbeatEngine(configuration)

    cluster = GroupCluster("patience", nodes, token_ms=token_ms, make_engine=make_engine)
    cluster.start()
    assert cluster.run_while(lambda: not cluster.is_converged(), 5)
    cluster.run(6)
    return cluster


def accept_any_report(engine, request, now):
    engine._on_link_changes(engine.detector.declare_peer_lost(request.peer, "off", now), now)


# For each mutant: what is replaced, a seed that exposes it, and the violation.
MUTANTS = {
    "short-answer": (EngineConfiguration, "answer_timeout_ns", 3 * SECOND, 5, "false loss"),
    "loss-not-followed": (silence, "is_lost_elsewhere", lambda *_: False, 9, "after a loss"),
    "stale-reports": (silence, "are_reports_in_doubt", lambda *_: False, 10, "false loss"),
    "stale-off": (HeartbeatEngine, "_on_peer_off", accept_any_report, 0, "false loss"),
    "quiet-link-used": (FailureDetector, "peers_heard_on", lambda self, _: self.heard_peers, 0, "dead link"),
}


@pytest.mark.parametrize("seed", sorted({*range(SEEDS), SEED_WITH_COMPETING_ROUNDS}))
def test_a_long_token_loses_nobody_who_runs(seed):
    assert run_patience(seed).violation is None


@pytest.mark.parametrize("name", MUTANTS)
def test_a_mutant_is_caught(name):
    *patch, seed, failure = MUTANTS[name]
    assert_catches(mock.patch.object(*patch), lambda: run_patience(seed).violation, failure)


@pytest.mark.parametrize("token_ms", [1000, LONG_TOKEN_MS])
def test_the_longest_safe_outage_may_begin_just_before_a_heartbeat(token_ms):
    def scenario():
        cluster = form_cluster(token_ms=token_ms)
        assert calm_nodes(cluster) == [1, 2, 3]
        ViewChecker(cluster)
        peer = cluster.nodes[1].engine.detector.peers[3]
        heard_at = peer.heard_at
        assert cluster.run_while(lambda: peer.heard_at == heard_at, 1)
        cluster.run(0.238)
        cluster.network.partition([1, 2], [3])
        cluster.run((token_ms - MARGIN_MS) / 1000)
        cluster.network.heal()
        cluster.run(3)

    assert_catches(
        mock.patch.object(HeartbeatPacing, "take_last_requests", lambda *_: ([], None)), scenario, "false loss"
    )


def test_a_node_that_sleeps_through_the_loss_of_another_keeps_its_place():
    def scenario():
        cluster = form_cluster()
        ViewChecker(cluster).crashed_node = 3
        cluster.pause(2)
        cluster.run(0.5)
        cluster.crash(3)
        cluster.run(1)
        heard_at = cluster.nodes[1].engine.detector.peers[3].heard_at
        cluster.nodes[1].send_request(group.PeerOffRequest(peer=3, heard_at=heard_at))
        cluster.run(3.5)
        cluster.resume(2)
        assert cluster.run_while(lambda: not cluster.is_converged(), 3)

    assert_catches(mock.patch.object(ViewChangeProtocol, "_may_be_lost", lambda *_: False), scenario, "false loss")


def test_a_node_that_is_heard_from_a_new_boot_is_not_waited_for():
    cluster = form_cluster()
    cluster.crash(1)
    cluster.run(1)
    cluster.start(1)
    assert cluster.run_while(lambda: not cluster.is_converged(), 1)


def test_a_start_without_one_node_and_a_healed_split_go_at_the_pace():
    cluster = GroupCluster("pace", 3, token_ms=LONG_TOKEN_MS)
    cluster.start(1, 2)
    assert cluster.run_while(lambda: not cluster.is_converged(), 1.2)
    cluster.network.partition([1], [2])
    cluster.run(8)
    cluster.network.heal()
    assert cluster.run_while(lambda: not cluster.is_converged(), 1.5)


def test_nobody_is_removed_early_while_a_member_has_an_older_release():
    cluster = form_cluster(older_node=2)
    checker = ViewChecker(cluster)
    checker.crashed_node = 3
    cluster.crash(3)
    cluster.run(1)
    heard_at = cluster.nodes[1].engine.detector.peers[3].heard_at
    cluster.nodes[1].send_request(group.PeerOffRequest(peer=3, heard_at=heard_at))
    cluster.run(6)
    assert checker.detected_at >= heard_at + cluster.token_ns


@pytest.mark.parametrize(("baud", "pace_ms"), [(460_800, 1000), (115_200, 1000), (38_400, 3000), (9600, LONG_TOKEN_MS)])
def test_a_slow_serial_line_slows_the_pace(baud, pace_ms):
    configuration = engine_configuration(1, 2, ("lan",), LONG_TOKEN_MS)
    assert configuration.pace_ns == SECOND
    agreed = msgspec.structs.replace(configuration.agreed, links=(SerialLink(name="line", baud=baud, devices={}),))
    assert msgspec.structs.replace(configuration, agreed=agreed).pace_ns == pace_ms * MILLISECOND
