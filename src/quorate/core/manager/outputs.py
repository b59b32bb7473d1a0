"""Gathers what the parts of the manager produce while they handle one event."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from quorate.core import effects as fx
from quorate.core.effects import ManagerOutput


class OutputCollector:
    """Collects the outputs that the manager produces for one event."""

    def __init__(self) -> None:
        self.effects: list[fx.Effect] = []  # for the driver (the program that runs the manager), in order
        # The inner queue. The manager routes each item to the log, to other parts or to the driver, after the items
        # before it.
        self.inner_queue: deque[ManagerOutput] = deque()

    def emit(self, *effects: fx.Effect) -> None:
        """Add effects for the driver."""
        self.effects.extend(effects)

    def enqueue(self, outputs: Iterable[ManagerOutput]) -> None:
        """Append outputs to the inner queue."""
        self.inner_queue.extend(outputs)

    def report(self, severity: str, code: str, **fields: str) -> None:
        """Add a message for this node's system log."""
        self.effects.append(fx.Report(severity=severity, code=code, fields=fields))

    def take(self) -> list[fx.Effect]:
        """Return the effects for the driver and clear them for the next event."""
        effects, self.effects = self.effects, []
        return effects
