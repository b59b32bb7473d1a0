"""The base class for observers of a simulated cluster: checkers, the trace, and measurements.

An observer is notified of what really happens, and raises `Violation` if a rule is broken. It never influences the
nodes.
"""

from __future__ import annotations

from collections.abc import Collection

from lxml import etree

from quorate.core import effects as fx
from quorate.core import events as ev
from quorate.model.arbiters import Arbiter
from quorate.model.graph import Graph

from .world import World


class Observer:
    """The events that can be observed. A subclass overrides those that it needs."""

    def on_report(self, node: str, report: fx.Report) -> None:
        """Called when a manager writes a report to its log."""

    def on_situation_changed(self, node: str, situation: ev.ClusterSituation) -> None:
        """Called when a manager has a new membership or new permissions, before its effects are executed."""

    def on_plan(self, node: str, cib: etree._Element, graph: Graph) -> None:
        """Called when a node's scheduler has computed a transition graph from this CIB, which may change afterwards."""

    def on_agent_requested(self, node: str, effect: fx.RunAgent | fx.RunFenceAgent) -> None:
        """Called when a manager requests an agent run."""

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        """Called when an agent action begins."""

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        """Called when an agent action has finished."""

    def on_service_started(self, node: str, resource: str) -> None:
        """Called when a service has become active."""

    def on_promoted(self, node: str, resource: str) -> None:
        """Called when an instance has been promoted."""

    def on_service_died(self, node: str, resource: str) -> None:
        """Called when a service has died by itself. `on_service_stopped` follows."""

    def on_service_stopped(self, node: str, resource: str) -> None:
        """Called when a service was stopped, has migrated away, or has died. A power loss is reported only by
        `on_power_lost`.
        """

    def on_fence_requested(self, requester: str, effect: fx.RunFenceAgent, target: str) -> None:
        """Called when a fence device receives a request for a node."""

    def on_fence_executed(self, fencer: str, target: str) -> None:
        """Called when a fence device executes an `off` or a `reboot`, or pretends to."""

    def on_fence_power_off(self, requester: str, target: str, requested_at: int) -> None:
        """Called when a fence device really powers a node off. `requested_at` is the time of the request."""

    def on_power_lost(self, node: str) -> None:
        """Called when a running machine has lost power."""

    def on_self_shutdown(self, node: str, cause: str) -> None:
        """Called when a manager powers off or reboots its own node."""

    def on_self_fenced(self, node: str, cause: str) -> None:
        """Called when a node is reset by its watchdog or by the process that feeds it."""

    def on_paused(self, node: str, *, with_watchdog: bool, with_clock: bool) -> None:
        """Called when a whole machine is paused, until its `paused_until`."""

    def on_promises_stored(self, node: str) -> None:
        """Called when a node's table of self-fencing promises has reached its disk."""

    def on_arbiter_granted(self, arbiter: Arbiter, holder: str) -> None:
        """Called when an arbiter (an external tie-breaker) has given its vote to another node."""

    def on_fault(self, nodes: Collection[str]) -> None:
        """Called at the start and the end of a fault for which these nodes may be fenced."""


class TraceObserver(Observer):
    """Writes reports, agent actions and failures to the trace, the log of the simulated run."""

    def __init__(self, world: World) -> None:
        self._note = world.note

    def on_report(self, node: str, report: fx.Report) -> None:
        if report.severity != "debug":
            fields = " ".join(f"{key}={value}" for key, value in report.fields.items() if value)
            self._note(node, f"{report.severity} {report.code} {fields}")

    def on_action_started(self, node: str, effect: fx.RunAgent) -> None:
        if effect.operation != "monitor":
            self._note(node, f"begins {effect.resource} {_format_action(effect)}")

    def on_action_finished(self, node: str, effect: fx.RunAgent, rc: int) -> None:
        # 0, 7 and 8 are the OCF codes for running, not running and promoted.
        if effect.operation != "monitor" or rc not in (0, 7, 8):
            self._note(node, f"ended {effect.resource} {_format_action(effect)}: {rc}")

    def on_service_died(self, node: str, resource: str) -> None:
        self._note(node, f"{resource} dies")

    def on_power_lost(self, node: str) -> None:
        self._note(node, "has no power")

    def on_self_shutdown(self, node: str, cause: str) -> None:
        self._note(node, f"ends itself: {cause}")


def _format_action(effect: fx.RunAgent) -> str:
    """Format an action for the trace. A notification includes its type, operation and nodes."""
    if effect.operation != "notify":
        return effect.operation
    meta = effect.meta
    operation = meta.get("notify_operation", "")
    return f"notify {meta.get('notify_type')}-{operation} [{meta.get(f'notify_{operation}_uname', '').strip()}]"
