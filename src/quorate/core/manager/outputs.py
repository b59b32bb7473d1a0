"""What comes of one event."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable

from quorate.core import effects as fx
from quorate.core.replication.output import Output


class Outputs:
    """Collects what the manager has to do because of one event. `effects` are for the driver, in this order. `inner` is what the manager
    gives to the log and the machines, or to the driver, when what was there before is done."""

    def __init__(self) -> None:
        self.effects: list[fx.Effect] = []
        self.inner: deque[Output] = deque()

    def do(self, *effects: fx.Effect) -> None:
        self.effects.extend(effects)

    def pass_on(self, outputs: Iterable[Output]) -> None:
        self.inner.extend(outputs)

    def report(self, severity: str, code: str, **fields: str) -> None:
        self.effects.append(fx.Report(severity=severity, code=code, fields=fields))

    def take(self) -> list[fx.Effect]:
        """Hand out the effects for the driver. The next event begins with none."""
        effects, self.effects = self.effects, []
        return effects
