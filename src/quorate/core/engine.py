"""The events and effects that the state machines of all engines share.

An engine is the process that provides membership and ordered messages to the node's manager. These types are used by
the heartbeat engine, the Corosync engine, and the application groups on top of them.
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

    The manager leaves the group and takes part in no application group. The node remains a member.
    """

    cause: str


class ManagerRevived(msgspec.Struct, frozen=True):
    """The event that a manager whose liveness timestamp had expired is alive again. It is sent `EngineDied` and must
    join again.
    """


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
