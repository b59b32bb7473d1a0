"""The events and effects that the state machines of all engines share.

An engine is the process that provides membership and ordered messages to the manager. There are two engines: quorate's
own heartbeat engine, and one that uses Corosync. Both use these types, as do application groups (the process groups
that applications can join).
"""

from __future__ import annotations

import msgspec

from quorate.model.engine import group


class TimerFired(msgspec.Struct, frozen=True, kw_only=True):
    name: str


class ManagerRequest(msgspec.Struct, frozen=True):
    request: group.EngineRequest


class ManagerGone(msgspec.Struct, frozen=True):
    """The event that this node's manager is gone: its connection closed, or it has shown no sign of life for too long.

    The manager is removed from the managers' process group and from all application groups. The node itself remains a
    cluster member.
    """

    cause: str


class ManagerRevived(msgspec.Struct, frozen=True):
    """The event that a manager that seemed to hang is responding again. It is sent `EngineDied` and must rejoin."""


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
