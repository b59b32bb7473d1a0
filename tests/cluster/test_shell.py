"""Test the crm shell on a live cluster: its changes are atomic and take effect, and it shows the cluster's state."""

from __future__ import annotations

import subprocess

import msgspec
import pytest

from quorate.lab.kernel import boottime_ns
from quorate.lab.stacks import QuorateStack
from tests.waiting import PATIENCE_SECONDS, until

from .live import LiveLab, plan_cluster, start_cluster

pytestmark = pytest.mark.namespaces

NODES = ("n1", "n2", "n3")
CONFIGURATION = """\
property stonith-enabled=false
rsc_defaults resource-stickiness=10
primitive d1 ocf:heartbeat:Dummy op monitor interval=10s
primitive d2 ocf:heartbeat:Dummy op monitor interval=10s
primitive s ocf:heartbeat:Dummy
group g d1 d2
clone c s meta interleave=true
location home g 100: n1
order after Mandatory: c g
"""


class Done(msgspec.Struct):
    code: int
    out: str
    err: str


class Cluster:
    def __init__(self, lab: LiveLab) -> None:
        self.lab = lab

    def crm(self, *words: str, stdin: str = "", node: str = "n1") -> Done:
        process = self.lab.popen(
            node, ["crm", *words], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        )
        out, err = process.communicate(stdin, timeout=PATIENCE_SECONDS)
        return Done(process.returncode, out, err)

    def good(self, *words: str, stdin: str = "") -> str:
        result = self.crm(*words, stdin=stdin)
        assert result.code == 0, (words, result)
        return result.out

    def place(self, resource: str) -> str:
        return self.crm("resource", "locate", resource).out


@pytest.fixture(scope="module")
def cluster() -> Cluster:
    stack = QuorateStack()
    lab = start_cluster(plan_cluster(stack, NODES))
    cluster = Cluster(lab)
    cluster.good("configure", stdin=CONFIGURATION)
    until(lambda: "n1" in cluster.place("d1"), "d1 on n1")
    return cluster


def test_what_was_configured_is_shown_on_every_node(cluster: Cluster) -> None:
    shown = cluster.good("configure", "show", "g", "c", "home")
    assert shown == "group g d1 d2\nclone c s \\\n\tmeta interleave=true\nlocation home g 100: n1\n"
    until(lambda: cluster.crm("configure", "show", "g", "c", "home", node="n3").out == shown, "n3 shows the same")


def test_a_stop_is_waited_for(cluster: Cluster) -> None:
    cluster.good("-w", "resource", "stop", "g")
    assert "NOT running" in cluster.crm("resource", "locate", "d1").err
    cluster.good("-w", "resource", "start", "g")
    assert "n1" in cluster.place("d1")


def test_a_running_resource_is_neither_deleted_nor_renamed(cluster: Cluster) -> None:
    for words in (("delete", "d1"), ("rename", "d1", "x")):
        result = cluster.crm("configure", *words)
        assert result.code == 1 and "is running on n1" in result.err


def test_move_and_clear(cluster: Cluster) -> None:
    assert "leaves a constraint" in cluster.good("-w", "resource", "move", "g", "n2")
    assert "n2" in cluster.place("d2")
    cluster.good("-w", "resource", "clear", "g")
    assert cluster.crm("configure", "show", "cli-prefer-g").code == 1


def test_standby_and_online(cluster: Cluster) -> None:
    node = cluster.place("d1").split()[-1]
    cluster.good("-w", "node", "standby", node)
    until(lambda: node not in cluster.place("d1"), "d1 left the node in standby")
    cluster.good("-w", "node", "online", node)
    assert "standby=off" in cluster.good("node", "show", node)


def test_a_refused_commit_changes_nothing(cluster: Cluster) -> None:
    before = cluster.good("configure", "save", "-")
    result = cluster.crm(
        "configure", stdin="primitive ok ocf:heartbeat:Dummy\nprimitive bad ocf:heartbeat:Dummy nosuch=1\n"
    )
    assert result.code == 1 and "'nosuch' is not known" in result.err
    assert cluster.good("configure", "save", "-") == before


def test_status_and_maintenance(cluster: Cluster) -> None:
    cluster.good("maintenance", "on")
    assert "maintenance" in cluster.good("status").lower()
    cluster.good("maintenance", "off")
    assert "Online: [ n1 n2 n3 ]" in cluster.good("status")


def test_a_shadow_configuration_is_tried_before_it_is_committed(cluster: Cluster) -> None:
    cluster.good(stdin="cib new trial\nconfigure location far g -inf: n3\nconfigure ptest\ncib commit\ncib use\n")
    assert "location far" in cluster.good("configure", "show", "far")


def test_one_shot_commands_are_quick(cluster: Cluster, capsys: pytest.CaptureFixture[str]) -> None:
    cluster.good("configure", "show")
    times = []
    for _ in range(9):
        begin = boottime_ns()
        cluster.good("configure", "show")
        times.append((boottime_ns() - begin) / 1e6)
    with capsys.disabled():
        print(f"\ncrm configure show: best {min(times):.0f} ms, middle {sorted(times)[4]:.0f} ms")
    assert min(times) < 5_000, "the bar is held by `make bench ONLY=commands`"
