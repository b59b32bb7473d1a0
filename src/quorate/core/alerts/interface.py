"""The protocols through which other parts of the manager hold the alerts (see `core/parts`)."""

from __future__ import annotations

from typing import Protocol

from quorate.core import effects as fx
from quorate.core.replication.state import ReplicatedState
from quorate.model.messages import protocol


class AlertsForClients(Protocol):
    """A client can raise an alert."""

    def on_alert_raised(
        self, request: protocol.RaiseAlertRequest, now: int, wall: int, state: ReplicatedState
    ) -> tuple[int, list[fx.Effect]]: ...
