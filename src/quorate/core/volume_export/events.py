"""What the keeper of a node tells a front's machine. Each comes with `now` (BOOTTIME ns) as the second argument of `handle`.

The keeper looks once a second at least, also while a step is under way: a longer silence means that this node stood still.
"""

from __future__ import annotations

from typing import Union

import msgspec

from .facts import Facts
from .notices import Notice


class Asked(msgspec.Struct, frozen=True, kw_only=True):
    """An agent passes its action on and waits for `AgentAnswer` with this number. `owner`: the other node that is promoted, "" none.
    `successor`: the node that is to be promoted next, "" none."""

    number: int
    action: str
    owner: str = ""
    successor: str = ""
    notice: Notice | None = None


class Looked(msgspec.Struct, frozen=True, kw_only=True):
    """The event that the keeper has looked at the front. `flows` is as in `Facts`, or None if a step was changing the table. `client_lost`:
    since requests were last seen to flow, a client's connection has ended or is silent, so that the client may have sent its requests by
    another path. `borrower_silent`: the controller to which we lend is silent. `copies`: good copies of the write-back journal, None
    without a journal."""

    flows: bool | None = None
    client_lost: bool = False
    borrower_silent: bool = False
    copies: int | None = None


class Done(msgspec.Struct, frozen=True, kw_only=True):
    """The step is over, and the kernel has `facts`. `why`: what went wrong, "" nothing. `client_lost`: the step was not taken because
    of it (`Put.checked`)."""

    facts: Facts
    why: str = ""
    client_lost: bool = False


class Resized(msgspec.Struct, frozen=True):
    """The volume behind the device has another size than this."""


class TimerFired(msgspec.Struct, frozen=True, kw_only=True):
    name: str


Event = Union[Asked, Looked, Done, Resized, TimerFired]
