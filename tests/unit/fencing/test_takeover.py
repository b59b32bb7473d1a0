"""The story of a takeover: its steps in order with their times, told once by the DC."""

from __future__ import annotations

from quorate.core import effects as fx
from quorate.model.engine import group
from quorate.model.ids import MILLISECOND, NodeId
from quorate.model.words.reports import sentence
from tests.unit.controller.bench import WALL, Bench, cib_with, device, operation, result_of

from .test_fencer import want
from .test_race import started


def stories(bench: Bench) -> list[dict[str, str]]:
    return [e.fields for e in bench.effects if isinstance(e, fx.Report) and e.code == "takeover"]


def bench_of(node: str = "n1") -> Bench:
    bench = Bench(cib_with(resources=device("f", pcmk_host_list="n1 n2 n3")), node=node)
    bench.dc = "n1"
    bench.presence(n1="online", n2="online", n3="online")
    for name in ("address", "web", "everywhere"):
        started(bench, "n3", name)
    started(bench, "n1", "everywhere")
    bench.situation()
    return bench


def loses(bench: Bench, node: str = "n3") -> None:
    for link in ("net1", "net0"):
        bench.now += 10 * MILLISECOND
        bench.fencer.handle(group.LinkChanged(peer=NodeId(int(node[1:])), link=link, up=False, cause="silent"), bench.moment)
    bench.synced = False
    bench.situation()
    bench.now += 40 * MILLISECOND
    bench.synced = True
    bench.presence(**{node: "lost"})
    bench.situation()


def starts(bench: Bench, resource: str, agent: str, node: str = "n2") -> None:
    from quorate.core.controller import requests

    request = requests.action_request(operation(9, "start", resource, node), f"9:{resource}:0:u")
    from msgspec.structs import replace

    bench.foreign(replace(result_of(replace(request, agent=agent), 0, 0), started_at=WALL))


def test_the_steps_are_one_sequence_with_their_times() -> None:
    bench = bench_of()
    loses(bench)
    bench.now += 60 * MILLISECOND
    want(bench)
    bench.now += 900 * MILLISECOND
    bench.agent_exits(rc=0)
    assert stories(bench) == [], "it is not over"
    bench.now += 100 * MILLISECOND
    starts(bench, "address", "IPaddr2")
    bench.now += 500 * MILLISECOND
    starts(bench, "web", "nginx")
    (story,) = stories(bench)
    assert sentence("takeover", story) == (
        "Takeover from n3: [1] heartbeats lost on every path (net1, net0); [2] reset sent +0.100 s reboot by n1: lost; "
        "[3] +1.000 s the power is off (device f); [4] no access by n3 from here on; "
        "[5] started: +1.100 s address (start) on n2, +1.600 s web (start) on n2; [6] neighbours told (ARP): +1.100 s address"
    )


def test_other_nodes_keep_the_times_and_say_nothing() -> None:
    bench = bench_of(node="n2")
    loses(bench)
    assert "n3" in bench.fencer.takeovers.stories
    from .test_fencer import request_for

    bench.foreign(request_for("n1"))
    result = bench.state.fences["r1"].request
    from quorate.model import entries

    bench.foreign(
        entries.FenceResult(
            id="r1", target="n3", boot_id=result.boot_id, action="reboot", executor="n1", device="f", confirmed=True
        )
    )
    starts(bench, "address", "IPaddr2")
    starts(bench, "web", "nginx")
    assert stories(bench) == [] and bench.fencer.takeovers.stories == {}


def test_what_never_starts_is_missing_in_the_end() -> None:
    bench = bench_of()
    loses(bench)
    want(bench)
    bench.agent_exits(rc=0)
    starts(bench, "address", "IPaddr2")
    bench.wait(121_000)
    (story,) = stories(bench)
    assert story["missing"] == "web" and "missing=web" in sentence("takeover", story)


def test_a_node_that_comes_back_untouched_is_no_takeover() -> None:
    bench = bench_of()
    loses(bench)
    bench.presence(n3="online")
    bench.situation()
    bench.wait(200_000)
    assert stories(bench) == [] and bench.fencer.takeovers.stories == {}


def test_a_member_that_must_be_fenced_has_its_story_too() -> None:
    bench = bench_of()
    want(bench)
    bench.now += 300 * MILLISECOND
    bench.agent_exits(rc=0)
    loses(bench)
    starts(bench, "address", "IPaddr2")
    starts(bench, "web", "nginx")
    (story,) = stories(bench)
    assert story["lost"] == "a member that must be fenced"
    assert story["off"].startswith("+0.360 s")  # it has left the view


def test_a_fencing_of_a_member_that_fails_is_no_takeover() -> None:
    bench = bench_of()
    want(bench)
    bench.agent_exits(rc=1)
    bench.agent_exits(rc=1)
    assert bench.fencer.takeovers.stories == {} and stories(bench) == []
