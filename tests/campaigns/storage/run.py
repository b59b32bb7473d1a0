"""One run of the storage simulation, in which two controllers share a RAID set ("the set") and one client writes to it.

An administrator moves the set, controllers and cables fail, and further faults overlap. No acknowledged write may be
lost, and no old write may overwrite newer data. After each scenario all faults are healed, and the pair must serve
writes again.

Terms:
- hold: a controller queues its clients' requests during a move.
- lend: the controller that owns the set exports the volume to its peer, which forwards requests there.
- holder process: the process on each controller that drives the export of the volume.
- real, remote: the states of a controller that serves requests from the disks, or forwards them to its peer.
- journal: the set's write journal, which normally has two copies. In write-back mode, it acknowledges writes before
  they are on the disks.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Callable, Mapping

import msgspec

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation.world import Violation, World, format_violation
from quorate.storage.core.interface import ExportState
from quorate.storage.core.machine import HOLD_LIMIT_NS
from tests.campaigns.shipped import choose_token_ms

from .client import Client
from .controller import Controller
from .scheduler import Scheduler
from .shelf import DiskShelf

FORMATION_TIMEOUT_NS, SETTLE_TIMEOUT_NS = 30 * SECOND, 120 * SECOND
# A hold may exceed its limit by this much, because a step may hang, or the holder process may be dead until the next
# monitor restarts it.
HOLD_MARGIN_S = 12
MAX_SINGLE_COPY_S = 5  # how long the journal may stay in write-back mode with only one copy
MAX_NEEDLESS_HOLD_S = 10  # the longest hold after a move was cancelled
# the steps of a move, in order
MOVE_STEPS = ("pre-demote", "demote", "stop-set", "start-set", "promote", "post-promote")


class StorageOutcome(msgspec.Struct):
    """The result of one seed. `scenario_counts` counts the scenarios that ran, by name."""

    seed: int
    nodes: int = 2
    virtual_s: float = 0.0
    digest: int = 0
    violation: str = ""
    writes: int = 0
    scenario_counts: Counter[str] = msgspec.field(default_factory=Counter)
    trace: tuple[str, ...] = ()


class ControllerPair:
    """Two controllers with their disks, a client and a scheduler. `run()` executes the seed."""

    def __init__(self, seed: int, kinds: tuple[str, ...] = ()) -> None:
        self.seed = seed
        self.rng = random.Random(f"{seed}/storage")
        # the virtual clock and event queue, and the shared disks
        self.world, self.shelf = World(seed), DiskShelf()
        self.client = Client(self.world, self.shelf, self.rng)
        self.controllers = {
            name: Controller(name, self.world, self.shelf, self.client, self.rng) for name in ("c1", "c2")
        }
        first, second = (controller.kernel for controller in self.controllers.values())
        first.peer, second.peer, second.wires = second, first, first.wires
        self.client.controllers = self.controllers
        token_ns = choose_token_ms(seed, otherwise_ms=3_500) * MILLISECOND
        self.scheduler = Scheduler(
            self.world, self.controllers, self.shelf, self.rng, token_ns, fences=self.rng.random() < 0.8
        )
        self.outcome = StorageOutcome(seed=seed)
        self._scenario_names = kinds
        # for how many seconds each controller has been holding requests
        self._held_s = dict.fromkeys(self.controllers, 0)
        # for how many seconds each controller has held requests although its peer serves and lends
        self._needless_hold_s = dict.fromkeys(self.controllers, 0)
        # for how many seconds the journal has been in write-back mode with one copy
        self._single_copy_s = 0

    def run(self, scenarios: Mapping[str, Callable[[ControllerPair], str]]) -> StorageOutcome:
        try:
            self.client.start()
            self.scheduler.poll()
            self._check_limits()
            self._wait_until_settled("the pair does not form", FORMATION_TIMEOUT_NS)
            for _ in range(self.rng.randint(3, 6)):
                name = self.rng.choice(self._scenario_names or tuple(scenarios))
                summary = scenarios[name](self)
                self.outcome.scenario_counts[name] += 1
                self.world.note("act", f"{name}: {summary}")
                self.world.run_until(self.world.now + self.rng.randint(0, 25) * SECOND)
                self._heal()
                self._wait_until_settled(f"after {name}: {summary}", SETTLE_TIMEOUT_NS)
        except Exception as error:
            self.outcome.violation = format_violation(error)
        self.outcome.virtual_s, self.outcome.digest = self.world.now / SECOND, self.world.digest
        self.outcome.writes = self.client.acknowledged_count
        if self.outcome.violation:
            self.outcome.trace = tuple(self.world.trace)
        return self.outcome

    @property
    def serving_controller(self) -> Controller:
        return self.controllers[self.shelf.owner or "c1"]

    @property
    def standby_controller(self) -> Controller:
        return next(controller for controller in self.controllers.values() if controller is not self.serving_controller)

    def schedule_at_random_step(self, inject_fault: Callable[[], None]) -> str:
        """Schedule a fault for a random step of the next transition, or soon after it. Return a description of that
        moment.
        """
        step = self.rng.choice(MOVE_STEPS)
        delay = self.rng.choice((0, self.rng.randint(0, 100), self.rng.randint(0, 3_000))) * MILLISECOND

        self.schedule_at_step(step, lambda: self.world.schedule_fault_step(delay, inject_fault))
        return f"at {step} + {delay // MILLISECOND} ms"

    def schedule_at_step(self, target_step: str, action: Callable[[], object]) -> None:
        """Call `action` once, when `target_step` begins."""

        def on_step(step: str) -> None:
            if step == target_step:
                self.scheduler.on_step = lambda name: None
                action()

        self.scheduler.on_step = on_step

    def _heal(self) -> None:
        self.world.drop_fault_steps()
        self.scheduler.on_step = lambda name: None
        self.client.unplugged_controllers.clear()
        self.controllers["c1"].kernel.wires["between"] = True  # Restore the cable between the controllers.
        self.shelf.journal_copies = 2
        for controller in self.controllers.values():
            controller.steps_to_fail = controller.slow_until = 0
            controller.thaw()
            self.client.on_controller_back(controller.name)

    def _wait_until_settled(self, context: str, timeout_ns: int) -> None:
        deadline = self.world.now + timeout_ns
        baseline = dict(enumerate(self.shelf.acknowledged_numbers))
        while reason := self._unsettled_reason(baseline):
            if self.world.now >= deadline:
                raise Violation("no-rest", f"{context}: {reason}")
            self.world.run_until(self.world.now + SECOND)
            for controller in self.controllers.values():
                if not controller.computer.is_on:
                    controller.boot()
        self.shelf.check_no_lost_writes()

    def _unsettled_reason(self, baseline: dict[int, int]) -> str:
        """Return why the pair has not settled yet, or "" if it has.

        `baseline` maps each block to its last acknowledged write when the wait began. Every block must get a newer one.
        """
        states = {name: controller.kernel.export_state.state for name, controller in self.controllers.items()}
        if sorted(state.value for state in states.values()) != ["real", "remote"]:
            return " and ".join(f"{name} is {state.value}" for name, state in states.items())
        if states.get(self.scheduler.preferred_node) is not ExportState.LOCAL:
            return f"the set is not on {self.scheduler.preferred_node}"
        if any(
            not controller.kernel.export_state.is_open or controller.kernel.queue
            for controller in self.controllers.values()
        ):
            return "requests wait"
        stalled_blocks = [
            block for block, number in baseline.items() if self.shelf.acknowledged_numbers[block] <= number
        ]
        return f"no write to block {stalled_blocks[0]}" if stalled_blocks else ""

    def _is_holding_needlessly(self, controller: Controller) -> bool:
        """Return whether the controller is holding requests for no reason.

        That is so if its peer was already serving from the disks when the hold began, and still lends the volume.
        """
        kernel, lender = controller.kernel, controller.kernel.peer
        if (
            controller.export is None
            or not controller.is_responsive
            or not kernel.reaches_peer
            or lender.computer.is_paused
        ):
            return False
        return (
            kernel.export_state.state is ExportState.HELD
            and lender.export_state.state is ExportState.LOCAL
            and bool(lender.export_id)
            and lender.table_loaded_at < kernel.table_loaded_at
        )

    def _check_limits(self) -> None:
        """Check once a second how long requests have been held, and whether the journal writes back with one copy.

        The hold timer pauses while the controller has no holder process and no scheduler is there to start one. Nothing
        could end the hold during that time.
        """
        for name, controller in self.controllers.items():
            is_holding = controller.is_responsive and any(
                request.path is not None for request in controller.kernel.queue
            )
            is_counted = controller.export is not None or self.world.now >= self.scheduler.down_until
            self._held_s[name] = self._held_s[name] + is_counted if is_holding else 0
            if self._held_s[name] > HOLD_LIMIT_NS // SECOND + HOLD_MARGIN_S:
                raise Violation("held-too-long", f"requests have waited on {name} for {self._held_s[name]} s")
            is_needless = (
                self._is_holding_needlessly(controller)
                and not controller.steps_to_fail
                and self.world.now >= controller.slow_until
            )
            self._needless_hold_s[name] = self._needless_hold_s[name] + 1 if is_needless else 0
            if self._needless_hold_s[name] > MAX_NEEDLESS_HOLD_S:
                raise Violation("held-in-vain", f"{name} waits for a move that was cancelled")
        has_single_copy = (
            self.shelf.write_back
            and self.shelf.journal_copies < 2
            and self.serving_controller.is_responsive
            and self.serving_controller.export is not None
        )
        self._single_copy_s = self._single_copy_s + 1 if has_single_copy else 0
        if self._single_copy_s > MAX_SINGLE_COPY_S:
            raise Violation("write-back-alone", f"for {self._single_copy_s} s the journal has answered from one copy")
        self.world.after(SECOND, self._check_limits)
