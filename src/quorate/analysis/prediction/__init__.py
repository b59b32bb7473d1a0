"""Times the outages that `diagnosis.prediction` names, in a simulated cluster that starts from the live state."""

from __future__ import annotations

from .timer import EventSimulation, live_state, time_outages

__all__ = ["EventSimulation", "live_state", "time_outages"]
