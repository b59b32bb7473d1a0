"""Observers of a simulated cluster: checkers, the trace, and whatever measures a run.

An observer hears what really happens. It raises `Violation` if a rule is broken. The nodes learn nothing from it.
"""

from __future__ import annotations

from collections.abc import Collection

from quorate.core import effects as fx
from quorate.model.arbiters import Arbiter

from .world import World


class Observer:
    """The events that can be observed. A subclass overrides those that it needs."""

    def reported(self, node: str, report: fx.Report) -> None:
        """A manager writes a report into its log."""

    def orders(self, node: str, effect: fx.RunAgent | fx.RunFenceAgent) -> None:
        """A manager asks for a run of an agent."""

    def begins(self, node: str, effect: fx.RunAgent) -> None:
        """An agent's action begins."""

    def ended(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        """An agent's action has ended."""

    def came_to_life(self, node: str, resource: str) -> None:
        """A service has become active."""

    def promoted(self, node: str, resource: str) -> None:
        """An instance has become the promoted one."""

    def died(self, node: str, resource: str) -> None:
        """A service has ended by itself. `ended_life` follows."""

    def ended_life(self, node: str, resource: str) -> None:
        """A service has ended by a stop, by a migration, or by itself. A loss of power is told by `lost_power` only."""

    def fences(self, by: str, effect: fx.RunFenceAgent, target: str) -> None:
        """A fence device is told to switch a node."""

    def switches(self, by: str, target: str) -> None:
        """A fence device carries out its order, or pretends to."""

    def takes_power(self, by: str, target: str, ordered: int) -> None:
        """A fence device really switches a node off. `ordered` is the time of the order."""

    def lost_power(self, node: str) -> None:
        """A machine that was on has lost its power."""

    def ended_itself(self, node: str, cause: str) -> None:
        """A node switches itself off, or reboots."""

    def self_fenced(self, node: str, cause: str) -> None:
        """A node is reset by its feeder or its watchdog."""

    def paused(self, node: str, *, with_watchdog: bool, with_clock: bool) -> None:
        """A whole machine stands still, until its `paused_until`."""

    def stored_promises(self, node: str) -> None:
        """A node's table of self-fencing promises has reached its disk."""

    def granted(self, arbiter: Arbiter, holder: str) -> None:
        """An arbiter has given its grant to another node."""

    def troubled(self, nodes: Collection[str]) -> None:
        """A fault begins or ends for which these nodes may be fenced."""


class Trace(Observer):
    """Writes reports, actions of agents and losses into the trace of the world."""

    def __init__(self, world: World) -> None:
        self._note = world.note

    def reported(self, node: str, report: fx.Report) -> None:
        if report.severity != "debug":
            fields = " ".join(f"{key}={value}" for key, value in report.fields.items() if value)
            self._note(node, f"{report.severity} {report.code} {fields}")

    def begins(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation != "monitor":
            self._note(node, f"begins {effect.resource} {_action(effect)}")

    def ended(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        if effect.operation != "monitor" or rc not in (0, 7, 8):
            self._note(node, f"ended {effect.resource} {_action(effect)}: {rc}")

    def died(self, node: str, resource: str) -> None:
        self._note(node, f"{resource} dies")

    def lost_power(self, node: str) -> None:
        self._note(node, "has no power")

    def ended_itself(self, node: str, cause: str) -> None:
        self._note(node, f"ends itself: {cause}")


def _action(effect: fx.RunAgent) -> str:
    """An action as a person reads it; a notification with what it carries."""
    if effect.operation != "notify":
        return effect.operation
    meta = effect.meta
    what = meta.get("notify_operation", "")
    return f"notify {meta.get('notify_type')}-{what} [{meta.get(f'notify_{what}_uname', '').strip()}]"
