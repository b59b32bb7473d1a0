"""Test that failures expire or are cleaned up, that bans expire, and that a group stops completely.

The cluster has one node and stock agents, and never rechecks by itself (`cluster-recheck-interval=0`).
"""

from __future__ import annotations

import pytest
from lxml import etree

from quorate.lab.stacks import QuorateStack
from tests.waiting import until

from .live import LiveLab, plan_cluster, retrying, start_cluster

pytestmark = pytest.mark.namespaces

NODE = "n1"
STATE = "/run/resource-agents/Dummy-{}.state"
CONFIGURATION = """\
property stonith-enabled=false no-quorum-policy=ignore cluster-recheck-interval=0
primitive expires ocf:heartbeat:Dummy op monitor interval=2s timeout=20s meta failure-timeout=12s migration-threshold=1
primitive blocked ocf:heartbeat:Dummy op monitor interval=2s timeout=20s on-fail=block
primitive member1 ocf:heartbeat:Dummy op monitor interval=2s timeout=20s on-fail=block
primitive member2 ocf:heartbeat:Dummy op monitor interval=2s timeout=20s
group web member1 member2
primitive copy ocf:heartbeat:Dummy op monitor interval=2s timeout=20s on-fail=block
clone copies copy
"""


@pytest.fixture(scope="module")
def lab() -> LiveLab:
    stack = QuorateStack()
    lab = start_cluster(plan_cluster(stack, [NODE]))
    lab.run(NODE, ["crm", "-w", "configure", "load", "replace", "-"], input=CONFIGURATION)
    stack.wait_until_running(lab, NODE, ["expires", "blocked", "member1", "member2", "copy"])
    return lab


def break_down(lab: LiveLab, name: str) -> None:
    """Make the service fail, and wait until the cluster has noticed."""
    lab.run(NODE, ["rm", STATE.format(name)])
    until(retrying(lambda: f"fail-count-{name}" in lab.run(NODE, ["cibadmin", "-Q"]).stdout), f"a failure of {name}")


def runs(lab: LiveLab, name: str) -> bool:
    return lab.run(NODE, ["test", "-e", STATE.format(name)], check=False).returncode == 0


def settled(lab: LiveLab) -> None:
    lab.run(NODE, ["crm_resource", "--wait", "--timeout", "60"], timeout=90)


def started_at(lab: LiveLab, name: str) -> int:
    status = etree.fromstring(lab.run(NODE, ["cibadmin", "-Q", "-o", "status"]).stdout.encode())
    (start,) = status.iterfind(f".//lrm_resource[@id='{name}']/*[@operation='start']")
    return int(start.get("last-rc-change", ""))


@pytest.mark.parametrize(
    ("name", "asked", "how"),
    [
        ("blocked", "blocked", "cleanup"),
        ("blocked", "blocked", "refresh"),
        ("member1", "web", "cleanup"),
        ("copy", "copies", "cleanup"),
    ],
)
def test_what_on_fail_block_holds_back_is_freed_by_hand(lab: LiveLab, name: str, asked: str, how: str) -> None:
    break_down(lab, name)
    settled(lab)
    assert not runs(lab, name)
    lab.run(NODE, ["crm", "resource", how, asked])
    until(retrying(lambda: runs(lab, name)), f"{name} running again")
    settled(lab)
    assert runs(lab, name) and "(blocked)" not in lab.run(NODE, ["crm_mon", "-1"]).stdout


def test_a_service_is_back_when_its_failure_expires(lab: LiveLab) -> None:
    break_down(lab, "expires")
    status = etree.fromstring(lab.run(NODE, ["cibadmin", "-Q", "-o", "status"]).stdout.encode())
    (failed,) = status.xpath(".//nvpair[starts-with(@name, 'last-failure-expires')]/@value")
    until(retrying(lambda: runs(lab, "expires")), "the service running again")
    settled(lab)
    assert started_at(lab, "expires") > int(failed) + 12


def test_a_service_restarts_when_its_ban_expires(lab: LiveLab) -> None:
    lab.run(NODE, ["crm_resource", "--ban", "-r", "expires", "-N", NODE, "--lifetime", "PT12S"])
    until(retrying(lambda: not runs(lab, "expires")), "the service stopped")
    until(retrying(lambda: runs(lab, "expires")), "the service running again")


def test_a_group_is_stopped_whole_whatever_its_members_were_told(lab: LiveLab) -> None:
    for words in (["stop", "member1"], ["start", "member1"], ["stop", "web"]):
        lab.run(NODE, ["crm", "-w", "resource", *words])
    settled(lab)
    assert not runs(lab, "member1") and not runs(lab, "member2")
    lab.run(NODE, ["crm", "-w", "resource", "start", "web"])
    settled(lab)
    assert runs(lab, "member1") and runs(lab, "member2")
