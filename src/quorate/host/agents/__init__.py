"""Runs agents on this machine (ocf, lsb, systemd, service and fence agents) and reads their metadata."""

from __future__ import annotations

from .runner import AgentRunner
from .settings import AgentSettings

__all__ = ["AgentRunner", "AgentSettings"]
