"""What happens to the store's machine."""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.store.between import Message, View
from quorate.model.store.requests import Request


class Viewed(msgspec.Struct, frozen=True):
    """A view of the group has begun. `is_both`: the other node is in it. No id: this process is in no group."""

    view: View = ()
    is_both: bool = False


class MessageHeard(msgspec.Struct, frozen=True):
    """A message has arrived in its place of the order; `is_own`: it is this node's."""

    message: Message
    is_own: bool


class NotSent(msgspec.Struct, frozen=True):
    """Whether the other node has this node's proposal is unknown."""

    number: int


class Saved(msgspec.Struct, frozen=True):
    """A `Save` or `Replace` is on disk, and so is all that was asked for before it."""

    number: int


class NotSaved(msgspec.Struct, frozen=True):
    """The disk has refused it. What was asked for after it is not saved either, until a `Replace`. `code`: why, a sentence of `store`."""

    number: int
    why: str = ""
    code: str = "disk"


class ManagerKnows(msgspec.Struct, frozen=True, kw_only=True):
    """What the manager knows. `boot`: the newest boot of the other node; `is_off`: its power was cut, or the machine was reset, by the
    word of a device or a person. `has_left`: it left cleanly, and runs nothing. `may_take_over`: this side has the right to."""

    boot: str = ""
    is_off: bool = False
    has_left: bool = False
    may_take_over: bool = False


class Tick(msgspec.Struct, frozen=True):
    """Time has passed. It must come at least every `machine.TICK_NS`."""


class StoreLeaves(msgspec.Struct, frozen=True):
    """The event that this node leaves the cluster, or only the store (`is_store`), and goes on running."""

    is_store: bool = False


class AcceptLoss(msgspec.Struct, frozen=True):
    """A person says that this disk's values count, whatever others had. `at_ms`: the time of day."""

    at_ms: int


class Asked(msgspec.Struct, frozen=True):
    """The event that a client of this node has sent a request. The answer bears the same number."""

    number: int
    request: Request


Event = Union[Viewed, MessageHeard, NotSent, Saved, NotSaved, ManagerKnows, Tick, StoreLeaves, AcceptLoss, Asked]
