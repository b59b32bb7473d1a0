"""`quorate what-if` and `quorate replay` do not answer from a recording that has missed the incident."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import msgspec
import pytest

from quorate.analysis.replay.terminal import format_date_time
from quorate.analysis.whatif import coverage
from quorate.analysis.whatif.outcomes import IncidentOutcome, do_times_agree
from quorate.cli import what_if
from quorate.cli.replay import format_replay
from quorate.model.ids import SECOND
from quorate.model.messages import peer_requests, protocol
from quorate.simulation.cluster import SimulatedCluster
from quorate.simulation.engines import EnginesFactory
from quorate.simulation.engines.heartbeat import HeartbeatEngines
from quorate.simulation.engines.views_node import ViewsEngines
from quorate.simulation.faults.nodes import PowerCut
from quorate.simulation.node import SimulatedNode
from quorate.simulation.world import World
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.invocation import Invocation, capturing_invocation
from tests import build
from tests.campaigns.shell import SimulatedConnection

from .taped import Tapes

DELAY_S = 15
CIB = build.cib_xml(
    build.device("power", pcmk_host_list="n1 n2 n3", pcmk_delay_base=f"{DELAY_S}s")
    + build.monitored("shop", build.meta("shop", resource_stickiness=100), "ocf:simulated:Service"),
    '<rsc_location id="home" rsc="shop" node="n1" score="50"/>',
    nodes=3,
)


class Failover(NamedTuple):
    """A failover away from n1, which has returned since."""

    report: Path
    status: protocol.StatusReply
    lost_at_s: int


def record_failover(
    directory: Path, fault: Callable[[SimulatedNode], None], token_ms: int = 1000, engine: EnginesFactory = ViewsEngines
) -> Failover:
    tapes, world = Tapes(every=100_000), World(5)
    settings = build.settings(f"token_ms = {token_ms}\n", nodes=3)
    cluster = SimulatedCluster.from_settings(world, settings, CIB.encode(), engine)
    for node in cluster.nodes.values():
        node.make_manager = tapes.make
        node.machine.disk.incidents = b""  # The node keeps an incident record.
        node.boot()
    world.run_until(50 * SECOND)
    assert cluster.owners("shop") == ["n1"]
    lost_at_s = cluster.nodes["n1"].wall_time
    fault(cluster.nodes["n1"])
    world.run_until(120 * SECOND)
    tapes.write(directory)
    query = protocol.StatusQuery(serial=1, all_incidents=True)
    return Failover(directory, SimulatedConnection(cluster, "n1").ask(query, protocol.StatusReply), lost_at_s)


@pytest.fixture(scope="module")
def hang(tmp_path_factory: pytest.TempPathFactory) -> Failover:
    return record_failover(tmp_path_factory.mktemp("hang"), lambda node: node.pause(600 * SECOND, with_watchdog=True))


def on_n1(
    hang: Failover, monkeypatch: pytest.MonkeyPatch, status: protocol.StatusReply, *, is_allowed: bool = True
) -> Invocation:
    """Let n1 answer with this status, and the other nodes with their recordings."""

    def ask_peers(environ, request, nodes, *, timeout_seconds):
        if not is_allowed:
            raise CommandFailed(Exit.INSUFFICIENT_PRIV, "run as root")
        assert request.name_prefixes == ("recording/",) and request.since < hang.lost_at_s < request.until
        files = {f"recording/{path.name}": path.read_bytes() for path in (hang.report / nodes[0]).rglob("*.rec")}
        answer = peer_requests.NodeAnswer(data=msgspec.msgpack.encode(files))
        return peer_requests.PeerAnswers(node="n1", answers={nodes[0]: answer})

    monkeypatch.setattr(coverage, "ask_peers", ask_peers)
    monkeypatch.setattr(coverage, "_query_status", lambda call: status)
    return capturing_invocation("quorate", environ={})[0]


def test_a_hang_is_re_enacted_with_its_fencing_delay(hang: Failover) -> None:
    account = coverage.find_in_report(hang.report, "last")
    comparison = what_if.compare_outcomes(account, "token_ms=4000")
    real, was, new = (
        outcome.outages_ns["shop"][1] for outcome in (comparison.real, *(row.outcome for row in comparison.rows))
    )
    assert account.node != "n1" and comparison.times_agree
    assert min(real, was) > DELAY_S * SECOND and new > was + 2 * SECOND
    text = "\n".join(what_if.format_comparison(comparison))
    assert "with the outcome that it had" in text and "in reality" in text and "n1 hung" in text
    assert "lost its power" not in text
    assert what_if.comparison_document(comparison)["real"]["fenced"] == ("n1",)
    text = "\n".join(what_if.format_comparison(msgspec.structs.replace(comparison, times_agree=False)))
    assert "the outcome that it had" not in text and "OTHER TIMES" in text


def test_a_power_loss_that_the_device_reports_does_not_wait_for_the_token(tmp_path: Path) -> None:
    def cut_power(node: SimulatedNode) -> None:
        PowerCut(node=node.name).inject(node.environment)

    failover = record_failover(tmp_path, cut_power, 6500, HeartbeatEngines)
    comparison = what_if.compare_outcomes(coverage.find_in_report(failover.report, "last"), "token_ms=20000")
    assert comparison.times_agree
    assert all(row.outcome.outages_ns["shop"][1] < 5 * SECOND for row in comparison.rows)


@pytest.mark.parametrize(("seconds", "agree"), [(36, True), (34, True), (20, False), (45, False), (None, False)])
def test_times_agree_within_a_tolerance(seconds: int | None, agree: bool) -> None:
    real = IncidentOutcome(("n1",), frozenset(), {"shop": "n2"}, {"shop": (SECOND, 36 * SECOND)})
    simulated = msgspec.structs.replace(real, outages_ns={"shop": seconds and (0, seconds * SECOND)})
    assert do_times_agree(real, simulated) == agree


@pytest.mark.parametrize("has_record", [True, False])
@pytest.mark.parametrize("has_recording", [True, False])
def test_the_lost_node_fetches_a_survivors_recording(hang, monkeypatch, has_record, has_recording) -> None:
    assert hang.status.incidents
    call = on_n1(hang, monkeypatch, hang.status if has_record else msgspec.structs.replace(hang.status, incidents=()))
    directory = hang.report / ("n1" if has_recording else "absent")
    if not (has_record or has_recording):
        with pytest.raises(CommandFailed, match="no incident"):
            coverage.find_in_cluster(call, directory, "last")
        return
    account = coverage.find_in_cluster(call, directory, "last")
    assert account.node == "n2" and [gap.resource for gap in account.incident.interruptions] == ["shop"]


def test_a_survivor_fetches_nothing(hang: Failover, monkeypatch: pytest.MonkeyPatch) -> None:
    call = on_n1(hang, monkeypatch, msgspec.structs.replace(hang.status, node="n3"), is_allowed=False)
    incident_id = next(incident.id for incident in hang.status.incidents if not incident.is_harmless)
    for selector in ("last", incident_id, format_date_time(hang.lost_at_s * SECOND)):
        assert coverage.find_in_cluster(call, hang.report / "n3", selector).node == "n3"


def test_without_a_survivors_recording_there_is_no_answer(hang, monkeypatch, tmp_path: Path) -> None:
    call = on_n1(hang, monkeypatch, hang.status, is_allowed=False)
    with pytest.raises(CommandFailed, match=r"no recording covers .* n2 sent no recording \(run as root\)"):
        coverage.find_in_cluster(call, hang.report / "n1", "last")
    shutil.copytree(hang.report / "n1", tmp_path / "n1")
    with pytest.raises(CommandFailed, match=r"no recording covers .*: n1 has not recorded all of it"):
        coverage.find_in_report(tmp_path, "last")


def test_a_replay_of_the_time_in_which_a_node_was_down_says_so(hang: Failover) -> None:
    def replay(node: str, offset_s: int) -> str:
        return "\n".join(format_replay(hang.report, format_date_time((hang.lost_at_s + offset_s) * SECOND), node, None))

    assert "until it started again" in replay("n1", 10)
    assert "nothing of it is recorded" not in replay("n1", -25) + replay("n1", 65) + replay("n2", 10)


def test_a_node_that_resumes_before_its_fencing_is_not_rebooted(tmp_path: Path) -> None:
    failover = record_failover(tmp_path, lambda node: node.pause(6 * SECOND, with_watchdog=True))
    comparison = what_if.compare_outcomes(coverage.find_in_report(failover.report, "last"), "token_ms=2000")
    assert comparison.rows[0].outcome.fenced_nodes == comparison.real.fenced_nodes
    assert any("n1 hung" in line for line in comparison.assumptions)


def test_a_node_that_was_found_off_is_re_enacted_without_the_delay(tmp_path: Path) -> None:
    failover = record_failover(tmp_path, lambda node: node.power_off())
    comparison = what_if.compare_outcomes(coverage.find_in_report(failover.report, "last"), "token_ms=2000")
    assert comparison.times_agree and comparison.real.outages_ns["shop"][1] < DELAY_S * SECOND
    assert any("n1 had lost its power" in line for line in comparison.assumptions)
