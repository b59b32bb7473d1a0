"""The events that the application group layer (`machine.GroupLayer`) accepts, and the effects that it returns.

The layer lets local programs (*clients*) join process groups and exchange ordered messages, as Corosync's CPG does. It
sits between the *engine*, which provides membership and messaging, and the manager. The daemon or a test creates the
events and executes the effects in order.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.core.engine import ManagerGone as ManagerGone
from quorate.core.engine import ManagerRequest as ManagerRequest
from quorate.core.engine import ToManager as ToManager
from quorate.model.engine import applications, group


class FromEngine(msgspec.Struct, frozen=True):
    event: group.EngineEvent


class ClientRequest(msgspec.Struct, frozen=True):
    """A request from a local client."""

    client: int  # the number of the connection
    member_id: int = msgspec.field(
        name="member"
    )  # a random 63-bit ID that the driver chose for the connection; the same in each request
    request: applications.GroupRequest


class ClientGone(msgspec.Struct, frozen=True):
    """A client's connection has closed."""

    client: int


Event = Union[FromEngine, ManagerRequest, ManagerGone, ClientRequest, ClientGone]


class ToEngine(msgspec.Struct, frozen=True):
    request: group.EngineRequest


class ToClient(msgspec.Struct, frozen=True):
    client: int
    event: applications.GroupEvent


class DisconnectClient(msgspec.Struct, frozen=True):
    """Send `GroupMembershipEnded` with this cause as the final message, and close the connection. The layer has already
    forgotten the client.
    """

    client: int
    cause: str


class PauseClient(msgspec.Struct, frozen=True):
    """Pause or resume reading from a client. A client is paused when it has sent more than can be in flight."""

    client: int
    is_paused: bool = msgspec.field(name="held")


Effect = Union[ToEngine, ToManager, ToClient, DisconnectClient, PauseClient]
