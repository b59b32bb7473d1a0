"""Scenarios of the storage simulation, in which two controllers share a RAID set ("the set") and one client writes to
it. The client has a path to each controller.

Terms:
- move: a switchover of the set to the other controller. Its steps are listed in `run.MOVE_STEPS`.
- hold: a controller queues the client's requests, for example during a move.
- holder process: the process that drives the export of the volume on a controller. Scenario names and trace messages
  call it the keeper.
- journal: the set's write journal, which normally has two copies.
- D2, D3, D4: scenarios in docs/dev/scenarios.md. In D2 a controller dies. In D3 a port fails, and sets move while clients
  write. In D4 a controller comes back, and then gets its sets back.

The name of a scenario's function is its name on the command line. Most scenarios add a second fault during the
recovery. Each returns a summary that the trace prints after the scenario's name, as in "power: of c1 is cut".
"""

from __future__ import annotations

from collections.abc import Callable

from quorate.model.ids import SECOND
from quorate.storage.core.interface import CloneNotification

from .controller import Controller
from .run import ControllerPair

SCENARIOS: dict[str, Callable[[ControllerPair], str]] = {}


def register_scenario(run: Callable[[ControllerPair], str]) -> Callable[[ControllerPair], str]:
    """Register a function as a scenario."""
    SCENARIOS[run.__name__.replace("_", "-")] = run
    return run


def _schedule_second_fault(pair: ControllerPair) -> str:
    """In 70% of the calls, schedule a fault for a random step of the next transition. Return a description."""
    if pair.rng.random() < 0.3:
        return "and nothing else"
    controller = pair.rng.choice(tuple(pair.controllers.values()))
    faults: dict[str, Callable[[], None]] = {
        "power": controller.power_off,
        "freeze": lambda: _freeze(pair, controller, pair.rng.randint(1, 15)),
        "keeper": controller.kill_holder,
        "no-scheduler": lambda: pair.scheduler.lose_dc(pair.rng.randint(1, 40) * SECOND),
        "errors": lambda: setattr(controller, "steps_to_fail", pair.rng.randint(1, 3)),
        "slow": lambda: setattr(controller, "slow_until", pair.world.now + 10 * SECOND),
        "cable": lambda: _unplug_client(pair, controller),
        "between": lambda: _cut_interconnect(pair),
    }
    kind = pair.rng.choice(tuple(faults))

    def inject() -> None:
        pair.world.note("fault", f"{kind} {controller.name}")
        faults[kind]()

    return f"{kind} of {controller.name} {pair.schedule_at_random_step(inject)}"


def _freeze(pair: ControllerPair, controller: Controller, seconds: int) -> None:
    if controller.is_responsive:
        controller.freeze()
        pair.world.after(seconds * SECOND, controller.thaw)


def _unplug_client(pair: ControllerPair, controller: Controller) -> None:
    pair.client.unplugged_controllers.add(controller.name)
    pair.client.on_controller_silent(controller.name)


def _plug_in_client(pair: ControllerPair, controller: Controller) -> None:
    pair.client.unplugged_controllers.discard(controller.name)
    pair.client.on_controller_back(controller.name)


def _cut_interconnect(pair: ControllerPair) -> None:
    # "between" is the cable between the two controllers.
    pair.controllers["c1"].kernel.wires["between"] = False


@register_scenario
def move(pair: ControllerPair) -> str:
    """Move the set to the other controller while the client writes (as in D3, and when a set is given back in D4)."""
    pair.scheduler.preferred_node = pair.standby_controller.name
    return f"to {pair.scheduler.preferred_node}, {_schedule_second_fault(pair)}"


@register_scenario
def power(pair: ControllerPair) -> str:
    """Cut the power of the serving controller (D2) or of its peer. That controller later comes back without the set
    (D4).
    """
    controller = pair.rng.choice((pair.serving_controller, pair.serving_controller, pair.standby_controller))
    pair.scheduler.preferred_node = next(name for name in pair.controllers if name != controller.name)
    fault = _schedule_second_fault(pair)
    controller.power_off()
    return f"of {controller.name} is cut, {fault}"


@register_scenario
def port(pair: ControllerPair) -> str:
    """Unplug the client's cable to the serving controller, and move the set because of that (D3)."""
    controller = pair.serving_controller
    _unplug_client(pair, controller)
    pair.scheduler.preferred_node = pair.standby_controller.name
    return f"of {controller.name} is cut, {_schedule_second_fault(pair)}"


@register_scenario
def freeze(pair: ControllerPair) -> str:
    """Freeze a controller, sometimes while the set moves."""
    controller, seconds = pair.rng.choice(tuple(pair.controllers.values())), pair.rng.randint(1, 30)
    if pair.rng.random() < 0.5:
        pair.scheduler.preferred_node = pair.standby_controller.name
    fault = _schedule_second_fault(pair)
    _freeze(pair, controller, seconds)
    return f"{controller.name} stands still for {seconds} s, {fault}"


@register_scenario
def called_off(pair: ControllerPair) -> str:
    """Cancel a move: notify the peer that the set will move, and then leave the set where it is.

    This happens when the serving controller is lost for a moment.
    """
    owner, peer = pair.serving_controller, pair.standby_controller
    peer.run_action(
        "notify",
        lambda code: None,
        notice=CloneNotification(is_before=True, operation="demote", nodes=(owner.name,)),
        successor=peer.name,
    )
    pair.world.run_until(pair.world.now + 15 * SECOND)
    return f"{owner.name} keeps the set"


@register_scenario
def long_hold(pair: ControllerPair) -> str:
    """Make the demoted controller hold requests for a long time, by losing the DC in the middle of a move.

    Meanwhile the client's cable to that controller is unplugged and plugged in again. Sometimes the controller's holder
    process dies too.
    """
    old_owner, seconds = pair.serving_controller, pair.rng.randint(8, 14)
    pair.scheduler.preferred_node = pair.standby_controller.name
    loses_holder = pair.rng.random() < 0.4

    def inject() -> None:
        pair.scheduler.lose_dc(pair.rng.choice((16, 18, 20, 30) if loses_holder else (10, 12, 14, 30)) * SECOND)
        # After one second, the old owner has queued a request for each block.
        pair.world.schedule_fault_step(SECOND, lambda: _unplug_client(pair, old_owner))
        pair.world.after((seconds + 1) * SECOND, lambda: _plug_in_client(pair, old_owner))
        if loses_holder:
            pair.world.schedule_fault_step(3 * SECOND, lambda: old_owner.kill_holder(guardian_survives=False))

    pair.schedule_at_step("stop-set", inject)
    pair.world.run_until(pair.world.now + (seconds + 10) * SECOND)
    return f"the port of {old_owner.name} is out for {seconds} s{', and its keeper is dead' if loses_holder else ''}"


@register_scenario
def still_hold(pair: ControllerPair) -> str:
    """Freeze the demoted controller while it holds requests. No node is fenced.

    The freeze lasts long enough for the other controller to take the disks. It does not always last long enough for the
    client to give up its connection. When the controller resumes, it executes its last instruction, which was to
    forward the queued requests.
    """
    pair.scheduler.fences = False
    old_owner, seconds = pair.serving_controller, pair.rng.randint(4, 12)
    step = pair.rng.choice(("stop-set", "post-promote"))
    pair.scheduler.preferred_node = pair.standby_controller.name

    def inject() -> None:
        _freeze(pair, old_owner, seconds)
        if step == "stop-set":
            pair.schedule_at_step("promote", lambda: pair.scheduler.lose_dc(30 * SECOND))

    pair.schedule_at_step(step, inject)
    pair.world.run_until(pair.world.now + 25 * SECOND)
    return f"{old_owner.name} stands still for {seconds} s at {step}"


@register_scenario
def far_path(pair: ControllerPair) -> str:
    """Let the client use the indirect path, through the controller that does not own the set. Then freeze that
    controller while it has requests in its memory.

    The client continues through the owner of the set, and then the frozen controller resumes.
    """
    pair.scheduler.fences = False
    owner, peer = pair.serving_controller, pair.standby_controller
    _unplug_client(pair, owner)
    delay_s, seconds = pair.rng.randint(12, 16), pair.rng.randint(8, 16)

    def inject() -> None:
        _freeze(pair, peer, seconds)
        pair.world.after(SECOND, lambda: _plug_in_client(pair, owner))  # until then all requests go to the peer

    pair.world.schedule_fault_step(delay_s * SECOND, inject)
    pair.world.run_until(pair.world.now + (delay_s + seconds) * SECOND)
    return f"{peer.name} stands still for {seconds} s"


@register_scenario
def between(pair: ControllerPair) -> str:
    """Cut the cable between the controllers. The cluster's other links keep working."""
    _cut_interconnect(pair)
    if pair.rng.random() < 0.5:
        pair.scheduler.preferred_node = pair.standby_controller.name
    return f"cut, {_schedule_second_fault(pair)}"


@register_scenario
def keeper(pair: ControllerPair) -> str:
    """Kill the holder process on one controller."""
    controller = pair.rng.choice(tuple(pair.controllers.values()))
    controller.kill_holder()
    return f"of {controller.name} is killed"


@register_scenario
def mirror(pair: ControllerPair) -> str:
    """Lose one of the journal's two copies.

    No second fault is added. The journal is not guaranteed to survive another fault within seconds of losing a copy.
    """
    pair.shelf.journal_copies = 1
    return "one copy"
