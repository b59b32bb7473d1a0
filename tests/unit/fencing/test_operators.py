"""Fencings that an operator asks for, and those that one confirms by hand."""

from __future__ import annotations

import pytest

from quorate.core.quorum.conditions import Presence
from quorate.model import entries
from quorate.model.messages import protocol
from tests.unit.controller.bench import Bench, device

from .test_fencer import bench_with, lost, request_for, requests, results


def ask(bench: Bench, request: protocol.FenceAsked | protocol.FenceConfirmed) -> None:
    bench.carry(bench.fencer.asked(request, "root", bench.now, bench.state, 1_700_000_000))


def test_an_operators_request_takes_the_same_path_on_any_node() -> None:
    bench = bench_with()
    bench.dc = "n2"
    bench.situation()
    ask(bench, protocol.FenceAsked(serial=1, request="q1", target="n3", action="off", client="stonith_admin"))
    (request,) = requests(bench)
    assert (request.id, request.origin, request.client) == ("q1", "n1", "stonith_admin")
    bench.agent_exits(rc=0)
    lost(bench)
    assert results(bench)[0].confirmed
    assert bench.fencer.is_final(results(bench)[0])


def test_an_unknown_target_is_refused_with_a_reason() -> None:
    bench = bench_with()
    ask(bench, protocol.FenceAsked(serial=1, request="q1", target="n9", action="off"))
    assert results(bench)[0].reason == "no fencing device can fence n9"


def test_the_last_member_is_not_fenced_later_either() -> None:
    """Nobody else is here. When somebody comes, the operator has long given up."""
    bench = bench_with()
    lost(bench, "n2")
    lost(bench, "n3")
    bench.situation()
    ask(bench, protocol.FenceAsked(serial=1, request="q1", target="n1", action="reboot"))
    (result,) = results(bench)
    assert not result.confirmed and bench.agents() == []
    assert not bench.fencer.pursues("n1", "reboot", bench.state)


def test_what_was_not_begun_in_time_is_never_begun() -> None:
    bench = bench_with()
    bench.situation(synced=False)
    ask(bench, protocol.FenceAsked(serial=1, request="q1", target="n3", action="reboot"))
    assert bench.fencer.withdraw("n3", "reboot") and not bench.fencer.withdraw("n3", "reboot")
    bench.all_online()
    assert requests(bench) == []


def test_who_gives_up_does_not_withdraw_what_the_cluster_wants() -> None:
    """Its own fencing waits after a failure, and has the same need."""
    bench = bench_with()
    bench.situation(synced=False)
    bench.carry(bench.fencer.want("n3", "reboot", cause="lost", delay_ms=0, timeout_ms=60_000, now=bench.now, state=bench.state))
    assert not bench.fencer.withdraw("n3", "reboot")
    bench.all_online()
    assert [request.target for request in requests(bench)] == ["n3"]


def test_an_operators_confirmation_settles_the_debt() -> None:
    bench = bench_with()
    lost(bench)
    bench.foreign(request_for("n2"))
    ask(bench, protocol.FenceConfirmed(serial=1, request="c1", target="n3", client="stonith_admin"))
    (result,) = results(bench)
    assert result.by_hand and result.confirmed and result.id == "r1"
    assert bench.state.presence("n3") is Presence.DOWN


def test_a_living_member_is_not_confirmed_off() -> None:
    bench = bench_with()
    ask(bench, protocol.FenceConfirmed(serial=1, request="c1", target="n3"))
    assert not results(bench)[0].confirmed
    assert bench.state.presence("n3") is Presence.ONLINE


def test_an_operators_request_voided_by_a_view_change_is_asked_again() -> None:
    bench = bench_with()
    ask(bench, protocol.FenceAsked(serial=1, request="q1", target="n3", action="off"))
    fence = bench.state.fences["q1"]
    fence.result = entries.FenceResult(
        id="q1", target="n3", boot_id="boot-n3", action="off", executor="n1", device="", confirmed=False, void=True
    )
    bench.situation()
    assert len(requests(bench)) == 2


@pytest.mark.parametrize("void_in_log", [True, False])
def test_an_operators_request_that_another_one_served_is_asked_for_when_that_is_void(void_in_log: bool) -> None:
    """The DC's request was open and served as well; it comes to nothing, and the target is what it was."""
    bench = bench_with()
    bench.dc = "n2"
    bench.situation()
    bench.foreign(request_for("n2", client="quorate-controller"))
    ask(bench, protocol.FenceAsked(serial=1, request="q1", target="n3", action="reboot"))
    assert requests(bench) == [] and bench.fencer.pursues("n3", "reboot", bench.state)
    void = entries.FenceResult(
        id="r1", target="n3", boot_id="boot-n3", action="reboot", executor="n2", device="", confirmed=False, void=True
    )
    if void_in_log:
        assert not bench.fencer.is_final(void)
        bench.foreign(void)
    else:
        bench.state.fences["r1"].result = void
    bench.situation()
    assert [request.origin for request in requests(bench)] == ["n1"]


def test_devices_are_listed() -> None:
    bench = bench_with(device("a", pcmk_host_list="n1") + device("b", pcmk_host_list="n3"))
    assert bench.fencer.devices(bench.state) == ("a", "b")
    assert bench.fencer.devices(bench.state, "n3") == ("b",)
