"""What the machines of every engine (heartbeat, Corosync, and the groups of applications above them) hear and ask for alike."""

from __future__ import annotations

import msgspec

from quorate.model.engine import group


class TimerFired(msgspec.Struct, frozen=True, kw_only=True):
    name: str


class ManagerRequest(msgspec.Struct, frozen=True):
    request: group.EngineRequest


class ManagerGone(msgspec.Struct, frozen=True):
    """The event that this node's manager is gone: its connection ended, or it has shown no sign of life for too long. It leaves the group,
    and takes part in no group of applications; the node stays."""

    cause: str


class ManagerBack(msgspec.Struct, frozen=True):
    """One that counted as gone by its stamp shows life again. It is told EngineGone and has to join anew."""


class ToManager(msgspec.Struct, frozen=True):
    event: group.EngineEvent


class SetTimer(msgspec.Struct, frozen=True):
    name: str
    at: int


class CancelTimer(msgspec.Struct, frozen=True):
    name: str


class EngineReport(msgspec.Struct, frozen=True):
    """The effect that writes a line to the engine's own log."""

    code: str
    fields: tuple[tuple[str, str], ...] = ()
