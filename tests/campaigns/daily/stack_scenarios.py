"""Scenarios of `python -m tests.campaigns --daily` in which events overlap, on the configurations of `stacks`.

Each event comes while the cluster is still busy with the one before, so plans are aborted and replaced. The scenarios
assert nothing about the services themselves: `campaigns/service_rules` judges every plan and every action.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from quorate.model.ids import MILLISECOND, SECOND
from quorate.simulation import idle
from quorate.simulation.faults.nodes import KillManager, PowerCut, SlowDisk

from . import scenarios
from .run import SimulatedDay
from .stacks import STACKS

ACTION_TIMEOUT_NS = 12 * SECOND  # A monitor has found a failure after this long.
SETTLE_TIMEOUT_NS = 120 * SECOND
POLL_MS = 50
SLOW_WRITE_NS = (50 * MILLISECOND, 300 * MILLISECOND)


class _Series:
    """A series of events, with the commands that will undo them."""

    def __init__(self, day: SimulatedDay) -> None:
        self._day = day
        self._undo_commands: list[str] = []

    def run(self, first_events: tuple[_Event, ...]) -> str:
        day = self._day
        events = [day.rng.choice(first_events), *day.rng.choices(_LATER_EVENTS, k=day.rng.randint(0, 3))]
        for event in events:
            day.world.note("event", event.__name__)
            event(self)
            self._wait_until(self._busy_nodes, ACTION_TIMEOUT_NS)
            day.wait(0, day.rng.choice((300, 1_500, 4_000)))
        if day.wait_idle(SETTLE_TIMEOUT_NS):
            day.service_checker.check_idle()
        while self._undo_commands:
            self.undo()
        return ", ".join(event.__name__ for event in events)

    def _wait_until(self, is_done: Callable[[], object], timeout_ns: int) -> None:
        deadline = self._day.world.now + timeout_ns
        while not is_done() and self._day.world.now < deadline:
            self._day.wait(POLL_MS, POLL_MS)

    def _busy_nodes(self) -> list[str]:
        """Return the nodes on which an action changes a service, and those to which a guest is migrating."""
        return [
            involved_node
            for name, node in self._day.cluster.nodes.items()
            for action in node.machine.running_actions.values()
            if action.operation not in ("monitor", "notify")
            for involved_node in (name, action.target)
            if involved_node in self._day.cluster.nodes
        ]

    def _pick_node(self) -> str:
        """Return a random node, with a preference for a busy one."""
        return self._day.rng.choice(self._day.node_names + 3 * self._busy_nodes())

    def _run_command(self, command: str, undo_command: str) -> None:
        self._day.crm(command)
        self._undo_commands.append(undo_command)

    def undo(self) -> None:
        if self._undo_commands:
            self._day.crm(self._undo_commands.pop())

    def drain(self) -> None:
        node = self._pick_node()
        self._run_command(f"node standby {node}", f"node online {node}")

    def move(self) -> None:
        if resource := scenarios.pick_resource(self._day, "primitive", "group"):
            self._run_command(f"resource move {resource} {self._pick_node()}", f"resource clear {resource}")

    def ban(self) -> None:
        if resource := scenarios.pick_resource(self._day):
            self._run_command(f"resource ban {resource} {self._pick_node()}", f"resource clear {resource}")

    def stop(self) -> None:
        if resource := scenarios.pick_resource(self._day):
            self._run_command(f"resource stop {resource}", f"resource start {resource}")

    def change_attribute(self) -> None:
        self._day.cluster.nodes[self._pick_node()].set_attribute("unrelated", "unrelated", str(self._day.world.now))

    def change_parameter(self) -> None:
        scenarios.set_parameter(self._day)

    def crash_service(self) -> None:
        scenarios.service_dies(self._day)

    def clean_up(self) -> None:
        scenarios.cleanup(self._day)

    def lose_node(self) -> None:
        scenarios.lose_power(self._day, self._pick_node(), 3, 25)

    def change_dc(self) -> None:
        if (dc := idle.find_dc(self._day.cluster)) is not None:
            KillManager(node=dc.configuration.node).inject(self._day.cluster)

    def shut_down(self) -> None:
        """Stop the cluster software on a node, and start it again later."""
        day, node = self._day, self._day.cluster.nodes[self._pick_node()]
        scenarios.ask_to_stop(day, node.name)
        day.world.after(day.rng.randint(10, 40) * SECOND, node.start_software)

    def reboot_with_slow_disk(self) -> None:
        """Reboot a node cleanly. Its slow disk then draws out the time in which it is a member but has not joined."""
        day, node = self._day, self._day.cluster.nodes[self._pick_node()]
        scenarios.ask_to_stop(day, node.name)
        self._wait_until(lambda: node.manager is None, SETTLE_TIMEOUT_NS)
        day.wait_idle()
        SlowDisk(nodes=(node.name,), write_time_range_ns=SLOW_WRITE_NS, duration_ns=20 * SECOND).inject(day.cluster)
        PowerCut(node=node.name, duration_ns=3 * SECOND).inject(day.cluster)


_Event = Callable[[_Series], None]
_DISRUPTIONS: tuple[_Event, ...] = (
    _Series.drain,
    _Series.move,
    _Series.ban,
    _Series.stop,
    _Series.change_parameter,
    _Series.crash_service,
    _Series.lose_node,
    _Series.shut_down,
    _Series.reboot_with_slow_disk,
)
_LATER_EVENTS: tuple[_Event, ...] = (
    *_DISRUPTIONS,
    _Series.clean_up,
    *2 * (_Series.drain, _Series.undo, _Series.change_attribute, _Series.change_dc),
)
# About half of the series begin with an event that is typical of their configuration.
_TYPICAL_EVENTS: dict[str, tuple[_Event, ...]] = {
    "busy-layers": (_Series.crash_service, _Series.change_parameter),
    "busy-replicas": (_Series.reboot_with_slow_disk, _Series.move),
    "busy-guests": (_Series.drain, _Series.move),
}


def _run_series(stack: str, day: SimulatedDay) -> str:
    return _Series(day).run(_DISRUPTIONS + 4 * _TYPICAL_EVENTS[stack])


SCENARIOS: dict[str, scenarios.DailyScenario] = {stack: partial(_run_series, stack) for stack in STACKS}
