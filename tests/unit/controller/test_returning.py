"""The controller's patience with a node that left while services ran there, when they are managed again; and with one that was lost."""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core.replication.state import FenceState
from quorate.model import entries
from quorate.model.cib.holdings import AWAITED
from quorate.model.cib.status import find_node_state
from quorate.model.messages import protocol

from .bench import RIGHTS, Bench, active, change, cib_with, device, fencing, operation, synapse

RESOURCES = device("f", pcmk_host_list="n1 n2 n3")


def left(deadtime: str = "20s") -> Bench:
    """n3 is away with its services, and the scheduler wants to fence it."""
    bench = active(cib_with({"dc-deadtime": deadtime}, resources=RESOURCES))
    bench.presence(n3="holding")
    bench.situation()
    bench.schedule(synapse(fencing(1, "n3")))
    return bench


def is_awaited(bench: Bench) -> bool:
    """As the scheduler was told last."""
    cib = next(effect.cib for effect in reversed(bench.effects) if isinstance(effect, fx.RunScheduler))
    state = find_node_state(cib, "n3")
    return state is not None and state.get(AWAITED) is not None


def is_fenced(bench: Bench) -> bool:
    return any(isinstance(entry, entries.FenceRequest) for entry in bench.logged)


def test_it_has_its_time_and_is_fenced_then() -> None:
    bench = left()
    assert is_awaited(bench)
    bench.schedule()
    bench.wait(19_000)
    assert not is_fenced(bench) and not bench.controller.is_idle
    bench.wait(2_000)
    assert not is_awaited(bench)
    bench.schedule(synapse(fencing(1, "n3")))
    assert is_fenced(bench)


def test_it_comes_back_and_its_next_leave_counts_anew() -> None:
    bench = left()
    bench.schedule()
    bench.wait(5_000)
    bench.presence(n3="online")
    bench.situation()
    assert not bench.controller.is_idle
    bench.schedule()
    assert bench.controller.is_idle
    bench.wait(30_000)
    bench.presence(n3="holding")
    bench.situation()
    bench.schedule(synapse(fencing(1, "n3")))
    assert is_awaited(bench) and not is_fenced(bench)


def test_another_reason_to_fence_it_waits_for_nothing() -> None:
    """The scheduler knows that its services are left alone, and wants the fencing all the same."""
    bench = left()
    bench.schedule(synapse(fencing(1, "n3")))
    assert is_fenced(bench)


def test_left_alone_again_it_is_not_fenced() -> None:
    bench = left()
    bench.schedule()
    bench.foreign(change())
    bench.schedule()
    bench.wait(21_000)
    bench.schedule()
    assert not is_fenced(bench) and bench.controller.is_idle


def test_without_patience_it_is_fenced_at_once() -> None:
    bench = left("0")
    assert not is_awaited(bench)
    bench.schedule(synapse(fencing(1, "n3")))
    assert is_fenced(bench)


# ---- a lost node whose fencing is held back ---------------------------------------------------------------------------


def lost() -> Bench:
    bench = active(cib_with(resources=RESOURCES))
    bench.presence(n3="lost")
    return bench


def test_the_scheduler_is_told_of_whom_it_may_not_fence_yet_and_plans_anew_when_it_may() -> None:
    bench = lost()
    bench.situation(postponed=("n3",))
    assert is_awaited(bench)
    bench.schedule(synapse(fencing(1, "n3")), synapse(operation(2, "stop", "unrelated", "n1")))
    assert [request.resource for request in bench.requests()] == ["unrelated"] and not is_fenced(bench)
    bench.situation()
    assert not is_awaited(bench)
    bench.schedule(synapse(fencing(1, "n3")))
    assert is_fenced(bench)


def test_who_is_lost_for_good_is_not_awaited() -> None:
    bench = lost()
    bench.situation()
    assert not is_awaited(bench)


def test_when_its_time_is_over_the_fencing_does_not_wait_for_the_new_plan() -> None:
    """This side got its quorum back a moment ago, and nobody tells that the moment is over."""
    bench = lost()
    bench.rights = msgspec.structs.replace(RIGHTS, fence=False, quorate=False, take_over=False)
    bench.situation()
    assert is_awaited(bench), "without quorum nobody is fenced"
    bench.schedule()
    bench.rights = msgspec.structs.replace(RIGHTS, take_over=False)
    bench.situation()
    assert is_awaited(bench)
    bench.schedule(synapse(fencing(1, "n3")))
    runs = bench.runs()
    bench.wait(1_900)
    assert bench.runs() == runs and not is_fenced(bench)
    bench.wait(200)
    assert is_fenced(bench) and not is_awaited(bench)
    assert len(bench.runs()) == len(runs) + 1


def test_when_somebody_has_it_fenced_all_goes_on() -> None:
    bench = lost()
    bench.situation(postponed=("n3",))
    bench.schedule(synapse(fencing(1, "n3")))
    asked = protocol.FenceAsked(serial=1, request="q1", target="n3", action="off")
    bench.carry(bench.fencer.asked(asked, "root", bench.now, bench.state, 1_700_000_000))
    assert is_fenced(bench) and not is_awaited(bench)


def test_an_order_for_a_former_boot_changes_nothing() -> None:
    """It is still being carried out, and what now runs there may go on."""
    bench = lost()
    former = entries.FenceRequest(
        id="late", target="n3", boot_id="former", action="reboot", origin="n1", client="c", executor="n2", devices=(), timeout_ms=1_000,
        delay_ms=0, cause="lost", at=1,
    )  # fmt: skip
    bench.state.fences["late"] = FenceState(request=former)
    bench.situation(postponed=("n3",))
    assert is_awaited(bench)
