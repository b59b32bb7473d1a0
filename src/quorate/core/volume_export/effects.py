"""What a front's machine asks for. Of the steps one is under way at a time; its end is told as `events.Done`."""

from __future__ import annotations

from typing import Union

import msgspec

from .facts import Table


class Create(msgspec.Struct, frozen=True):
    """The device and its export, closed."""


class Remove(msgspec.Struct, frozen=True):
    """Both; nothing uses them."""


class Put(msgspec.Struct, frozen=True, kw_only=True):
    """Change what is behind the device. What waits is sent on to it. `checked`: only if no client was lost since requests last
    flowed, looked at as the last thing before."""

    table: Table
    checked: bool = False


class OpenSessions(msgspec.Struct, frozen=True):
    """Clients may log in."""


class CloseSessions(msgspec.Struct, frozen=True):
    """No client hears or sends anything any more. Their requests may still wait: `Put(table=FAIL)` comes next."""


class Lend(msgspec.Struct, frozen=True):
    """The peer may use this front, under a name that is never used again."""


class TakeBack(msgspec.Struct, frozen=True):
    """The end of the lending; what the peer has sent already is carried out first."""


class Find(msgspec.Struct, frozen=True, kw_only=True):
    """Whether `owner` lends. An answer in half a second, also where the owner is dead."""

    owner: str


class LogIn(msgspec.Struct, frozen=True, kw_only=True):
    """The step that logs in to the volume that `owner` lends, after it was found."""

    owner: str


class LogOut(msgspec.Struct, frozen=True):
    pass


class Prefer(msgspec.Struct, frozen=True, kw_only=True):
    """Tell the clients (ALUA) whose path is the best."""

    node: str


class SetWriteBack(msgspec.Struct, frozen=True, kw_only=True):
    on: bool


Step = Union[
    Create, Remove, Put, OpenSessions, CloseSessions, Lend, TakeBack, Find, LogIn, LogOut, Prefer, SetWriteBack
]


class AgentAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """To the agent that waits. `code` of OCF; `reason`: one sentence, "" none."""

    number: int
    code: int
    reason: str = ""


class SetTimer(msgspec.Struct, frozen=True, kw_only=True):
    """A later one of the same name replaces it; one that comes late is harmless."""

    name: str
    at: int


class LogLine(msgspec.Struct, frozen=True, kw_only=True):
    """The effect that writes a line to the log of the node."""

    severity: str
    text: str


Effect = Union[Step, AgentAnswer, SetTimer, LogLine]
