"""Tests for how long the controller waits for a lost node, and for one that left with services running which are now
managed again.
"""

from __future__ import annotations

import msgspec

from quorate.core import effects as fx
from quorate.core.replication.state import FenceState
from quorate.model import entries
from quorate.model.cib.holdings import RETURN_AWAITED_ATTRIBUTE
from quorate.model.cib.status import find_node_state
from quorate.model.messages import protocol
from tests.build import device

from .rig import RIGHTS, ControllerRig, active, change, cib_with, fencing, operation, synapse

RESOURCES = device("f", pcmk_host_list="n1 n2 n3")


def left(deadtime: str = "20s") -> ControllerRig:
    """Return a rig in which n3 has left with its services running, and the scheduler wants to fence it."""
    rig = active(cib_with({"dc-deadtime": deadtime}, resources=RESOURCES))
    rig.presence(n3="holding")
    rig.situation()
    rig.schedule(synapse(fencing(1, "n3")))
    return rig


def is_awaited(rig: ControllerRig) -> bool:
    """Return whether the latest scheduler input marks n3 as expected back."""
    cib = next(effect.cib for effect in reversed(rig.effects) if isinstance(effect, fx.RunScheduler))
    state = find_node_state(cib, "n3")
    return state is not None and state.get(RETURN_AWAITED_ATTRIBUTE) is not None


def is_fenced(rig: ControllerRig) -> bool:
    return any(isinstance(entry, entries.FenceRequest) for entry in rig.logged)


def test_the_node_is_fenced_when_its_wait_is_over() -> None:
    rig = left()
    assert is_awaited(rig)
    rig.schedule()
    rig.wait(19_000)
    assert not is_fenced(rig) and not rig.controller.is_idle
    rig.wait(2_000)
    assert not is_awaited(rig)
    rig.schedule(synapse(fencing(1, "n3")))
    assert is_fenced(rig)


def test_the_wait_restarts_when_the_node_returns_and_leaves_again() -> None:
    rig = left()
    rig.schedule()
    rig.wait(5_000)
    rig.presence(n3="online")
    rig.situation()
    assert not rig.controller.is_idle
    rig.schedule()
    assert rig.controller.is_idle
    rig.wait(30_000)
    rig.presence(n3="holding")
    rig.situation()
    rig.schedule(synapse(fencing(1, "n3")))
    assert is_awaited(rig) and not is_fenced(rig)


def test_another_reason_to_fence_the_node_is_not_delayed() -> None:
    """The scheduler knows that the node's services are unmanaged, and still wants it fenced."""
    rig = left()
    rig.schedule(synapse(fencing(1, "n3")))
    assert is_fenced(rig)


def test_the_node_is_not_fenced_if_its_services_are_unmanaged_again() -> None:
    rig = left()
    rig.schedule()
    rig.foreign(change())
    rig.schedule()
    rig.wait(21_000)
    rig.schedule()
    assert not is_fenced(rig) and rig.controller.is_idle


def test_without_a_wait_the_node_is_fenced_at_once() -> None:
    rig = left("0")
    assert not is_awaited(rig)
    rig.schedule(synapse(fencing(1, "n3")))
    assert is_fenced(rig)


def lost() -> ControllerRig:
    rig = active(cib_with(resources=RESOURCES))
    rig.presence(n3="lost")
    return rig


def test_the_scheduler_is_told_of_whom_it_may_not_fence_yet_and_plans_anew_when_it_may() -> None:
    rig = lost()
    rig.situation(postponed_nodes=("n3",))
    assert is_awaited(rig)
    rig.schedule(synapse(fencing(1, "n3")), synapse(operation(2, "stop", "unrelated", "n1")))
    assert [request.resource for request in rig.requests()] == ["unrelated"] and not is_fenced(rig)
    rig.situation()
    assert not is_awaited(rig)
    rig.schedule(synapse(fencing(1, "n3")))
    assert is_fenced(rig)


def test_a_node_that_is_lost_for_good_is_not_awaited() -> None:
    rig = lost()
    rig.situation()
    assert not is_awaited(rig)


def test_when_the_wait_is_over_the_fencing_does_not_wait_for_the_new_plan() -> None:
    """This partition regained quorum a moment ago, and no event announces the end of that wait."""
    rig = lost()
    rig.rights = msgspec.structs.replace(RIGHTS, may_fence=False, quorate=False, may_take_over=False)
    rig.situation()
    assert is_awaited(rig), "without quorum nobody is fenced"
    rig.schedule()
    rig.rights = msgspec.structs.replace(RIGHTS, may_take_over=False)
    rig.situation()
    assert is_awaited(rig)
    rig.schedule(synapse(fencing(1, "n3")))
    runs = rig.runs()
    rig.wait(1_900)
    assert rig.runs() == runs and not is_fenced(rig)
    rig.wait(200)
    assert is_fenced(rig) and not is_awaited(rig)
    assert len(rig.runs()) == len(runs) + 1


def test_a_fencing_by_somebody_else_ends_the_wait() -> None:
    rig = lost()
    rig.situation(postponed_nodes=("n3",))
    rig.schedule(synapse(fencing(1, "n3")))
    asked = protocol.FenceNodeRequest(serial=1, request="q1", target="n3", action="off")
    rig.carry(rig.fencer.on_operator_request(asked, "root", rig.now, rig.state, 1_700_000_000))
    assert is_fenced(rig) and not is_awaited(rig)


def test_a_fencing_request_for_a_previous_boot_changes_nothing() -> None:
    """The request is still being executed, and the services of the current boot may keep running."""
    rig = lost()
    former = entries.FenceRequest(
        id="late",
        target="n3",
        boot_id="former",
        action="reboot",
        origin="n1",
        client="c",
        executor="n2",
        devices=(),
        timeout_ms=1_000,
        delay_ms=0,
        cause="lost",
        at=1,
    )
    rig.state.fences["late"] = FenceState(request=former)
    rig.situation(postponed_nodes=("n3",))
    assert is_awaited(rig)
