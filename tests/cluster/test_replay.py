"""Record a real failover on the nodes, and replay it with the same effects."""

from __future__ import annotations

import base64
import io
import tarfile
from datetime import datetime
from pathlib import Path

import pytest

from quorate.analysis.replay.player import SegmentPlayer
from quorate.analysis.replay.sources import find_recordings
from quorate.cli import replay
from quorate.lab.kernel import boottime_ns

from .settling import wait_for_peer_rpc, wait_until_recorded, wait_until_recovered
from .web_cluster import NODES, Cluster

pytestmark = pytest.mark.namespaces

STATE = "/var/lib/quorate"
SECRET = "tiger-2-and-lion-3"


@pytest.fixture(scope="module")
def cluster() -> Cluster:
    return Cluster("heartbeat")


def fetch(cluster: Cluster, nodes: list[str], directory: Path) -> None:
    """Copy the nodes' recordings into NODE/recording, the layout of a report."""
    for node in nodes:
        encoded = cluster.lab.run(node, ["sh", "-c", f"tar c -C {STATE} recording | base64 -w0"]).stdout
        (directory / node / "recording").mkdir(parents=True)
        with tarfile.open(fileobj=io.BytesIO(base64.b64decode(encoded))) as archive:
            for entry in archive:
                file = archive.extractfile(entry)
                if file is not None:
                    (directory / node / entry.name).write_bytes(file.read())


def test_a_takeover_is_played_again(cluster: Cluster, tmp_path: Path) -> None:
    serving = cluster.settle()
    others = [node for node in NODES if node != serving]
    fault_at = boottime_ns()
    cluster.lab.power_off(serving)
    cluster.lab.await_answer(fault_at, 60, others)
    wait_until_recovered(cluster.stack, cluster.lab, others, ["power"])
    for node in others:
        modes = cluster.lab.run(node, ["sh", "-c", f"stat -c %a {STATE}/recording {STATE}/recording/*"]).stdout.split()
        assert set(modes) == {"700", "600"}
        wait_until_recorded(cluster.lab, node)
    fetch(cluster, others, tmp_path)
    recordings = find_recordings(tmp_path)
    assert not recordings.problems and sorted(recordings.segments_by_node) == others
    for segments in recordings.segments_by_node.values():
        for segment in segments:
            player = SegmentPlayer(segment)
            events = sum(1 for _ in player.replay_events())
            assert events > 50 and not player.problem
            assert player.differing_event_count == 0
    text = "\n".join(replay.format_replay(tmp_path, None, others[0], None))
    assert f"{serving}  absent" in text
    # The replay shows only the log of the last seconds before its moment.
    line = next(
        line for line in cluster.stack.logs(cluster.lab, others[0]).splitlines() if f"{serving} is fenced" in line
    )
    fenced_at = f"{datetime.fromisoformat(line.split()[0]).astimezone():%F %T}"
    assert f"{serving} is fenced" in "\n".join(replay.format_replay(tmp_path, fenced_at, others[0], None))


def test_a_report_has_the_recordings_of_all_nodes_without_secrets(cluster: Cluster, tmp_path: Path) -> None:
    cluster.settle()
    cluster.lab.run("n1", ["crm_attribute", "-N", "n2", "-n", "db_password", "-v", SECRET])
    for node in NODES:
        wait_until_recorded(cluster.lab, node)
    wait_for_peer_rpc(cluster.stack, cluster.lab, NODES)
    cluster.lab.run("n1", ["sh", "-c", "cd /run && crm_report -f 1h played"])
    path = tmp_path / "played.tar.bz2"
    path.write_bytes(base64.b64decode(cluster.lab.run("n1", ["base64", "-w0", "/run/played.tar.bz2"]).stdout))
    recordings = find_recordings(path)
    assert not recordings.problems and sorted(recordings.segments_by_node) == sorted(NODES)
    for segments in recordings.segments_by_node.values():
        player = SegmentPlayer(segments[-1])
        assert sum(1 for _ in player.replay_events()) and not player.problem and player.differing_event_count == 0
        document = player.manager.state.cib.serialize()
        assert b"db_password" in document and SECRET.encode() not in document
