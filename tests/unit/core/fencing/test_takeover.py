"""Tests for the failover report: its steps in order with their times, logged once by the DC."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, NodeId
from quorate.model.words.reports import format_report
from tests.build import device
from tests.unit.core.controller.rig import WALL, ControllerRig, cib_with, operation, result_of

from .fencer_helpers import want
from .race_helpers import started


def stories(rig: ControllerRig) -> list[dict[str, str]]:
    return [e.fields for e in rig.effects if isinstance(e, fx.Report) and e.code == "takeover"]


def rig_of(node: str = "n1") -> ControllerRig:
    rig = ControllerRig(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")), node=node)
    rig.dc = "n1"
    rig.presence(n1="online", n2="online", n3="online")
    for name in ("address", "web", "everywhere"):
        started(rig, "n3", name)
    started(rig, "n1", "everywhere")
    rig.situation()
    return rig


def loses(rig: ControllerRig, node: str = "n3") -> None:
    for link in ("net1", "net0"):
        rig.now += 10 * MILLISECOND
        rig.fencer.handle(
            group.LinkChanged(peer=NodeId(int(node[1:])), link=link, up=False, cause="silent"), rig.moment
        )
    rig.synced = False
    rig.situation()
    rig.now += 40 * MILLISECOND
    rig.synced = True
    rig.presence(**{node: "lost"})
    rig.situation()


def starts(rig: ControllerRig, resource: str, agent: str, node: str = "n2") -> None:
    from quorate.core.controller import requests

    request = requests.action_request(operation(9, "start", resource, node), f"9:{resource}:0:u")
    from msgspec.structs import replace

    rig.foreign(replace(result_of(replace(request, agent=agent), 0, 0), started_at=WALL))


def test_the_steps_are_one_sequence_with_their_times() -> None:
    rig = rig_of()
    loses(rig)
    rig.now += 60 * MILLISECOND
    want(rig)
    rig.now += 900 * MILLISECOND
    rig.agent_exits(rc=0)
    assert stories(rig) == [], "it is not over"
    rig.now += 100 * MILLISECOND
    starts(rig, "address", "IPaddr2")
    rig.now += 500 * MILLISECOND
    starts(rig, "web", "nginx")
    (timeline,) = stories(rig)
    assert format_report("takeover", timeline) == (
        "Failover from n3: [1] heartbeats lost on every path (net1, net0); [2] fencing requested: +0.100 s reboot by n1: lost; "
        "[3] +1.000 s fenced by device f; [4] no access by n3 from here on; "
        "[5] started: +1.100 s address (start) on n2, +1.600 s web (start) on n2; [6] virtual IPs announced (ARP): +1.100 s address"
    )


def test_other_nodes_record_the_times_and_report_nothing() -> None:
    rig = rig_of(node="n2")
    loses(rig)
    assert "n3" in rig.fencer.failover_reporter.timelines
    from .fencer_helpers import request_for

    rig.foreign(request_for("n1"))
    result = rig.state.fences["r1"].request
    from quorate.model import entries

    rig.foreign(
        entries.FenceResult(
            id="r1", target="n3", boot_id=result.boot_id, action="reboot", executor="n1", device="f", confirmed=True
        )
    )
    starts(rig, "address", "IPaddr2")
    starts(rig, "web", "nginx")
    assert stories(rig) == [] and rig.fencer.failover_reporter.timelines == {}


def test_a_service_that_never_starts_is_reported_as_missing() -> None:
    rig = rig_of()
    loses(rig)
    want(rig)
    rig.agent_exits(rc=0)
    starts(rig, "address", "IPaddr2")
    rig.wait(121_000)
    (timeline,) = stories(rig)
    assert timeline["missing"] == "web" and "missing=web" in format_report("takeover", timeline)


def test_a_node_that_returns_untouched_is_no_failover() -> None:
    rig = rig_of()
    loses(rig)
    rig.presence(n3="online")
    rig.situation()
    rig.wait(200_000)
    assert stories(rig) == [] and rig.fencer.failover_reporter.timelines == {}


def test_a_member_that_must_be_fenced_gets_a_report_too() -> None:
    rig = rig_of()
    want(rig)
    rig.now += 300 * MILLISECOND
    rig.agent_exits(rc=0)
    loses(rig)
    starts(rig, "address", "IPaddr2")
    starts(rig, "web", "nginx")
    (timeline,) = stories(rig)
    assert timeline["lost"] == "a member that must be fenced"
    assert timeline["off"].startswith("+0.360 s")  # it has left the view


def test_a_failed_fencing_of_a_member_is_no_failover() -> None:
    rig = rig_of()
    want(rig)
    rig.agent_exits(rc=1)
    rig.wait(1_000)
    rig.agent_exits(rc=1)
    assert rig.fencer.failover_reporter.timelines == {} and stories(rig) == []
