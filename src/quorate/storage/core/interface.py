"""The interface of a volume export's state machine (`machine`): the kernel state, the input events and the effects.

A volume export is the device-mapper device between a storage volume and its multipath clients. Each of the two storage
nodes (controllers) has one, and the promoted node owns the volume. The owner *lends* the volume: it exports it to its
peer (the borrower), which forwards its own clients' requests there. During a switchover both nodes *hold* requests,
that is, queue them in the kernel.

The machine does no I/O. A supervisor process (`storage/volume_export`) feeds it events and executes the instructions
that it returns (effects). An effect that changes the export or contacts the peer is called a step.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Union

import msgspec


class DeviceMapperTable(enum.Enum):
    """The export's device-mapper table, which determines where client requests go."""

    FAIL = "fail"  # Every request fails.
    QUEUE = "wait"  # Requests are queued in the kernel.
    LOCAL = "real"  # Requests go to the local volume.
    REMOTE = "remote"  # Requests go to the volume that the other controller lends.


class ExportState(enum.Enum):
    """What clients experience: their requests are held, served locally, forwarded to the peer, or refused."""

    HELD = "held"
    LOCAL = "real"
    REMOTE = "remote"
    CLOSED = "closed"


class KernelState(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a volume export in the kernel."""

    exists: bool = False
    table: DeviceMapperTable = DeviceMapperTable.FAIL
    is_flowing: bool = msgspec.field(
        default=True, name="flows"
    )  # The path behind the table works. Otherwise requests are held, whatever the table says.
    is_open: bool = False  # Clients may log in.
    is_lending: bool = msgspec.field(
        default=False, name="lends"
    )  # The peer may use the local volume through this export.
    session_node: str = msgspec.field(
        default="", name="session"
    )  # The node whose lent volume this node is logged in to, or "".
    session_works: bool = False  # That session is usable.
    preferred_node: str = msgspec.field(default="", name="best")  # The node that clients are asked to prefer (ALUA).
    write_back: bool = False  # The RAID set's journal acknowledges writes before the data is on the disks.
    # The device has its volume's size. False if this node has not seen the size yet, or it has changed.
    is_sized: bool = False

    @property
    def state(self) -> ExportState:
        if self.table is DeviceMapperTable.LOCAL and self.is_flowing:
            return ExportState.LOCAL
        if self.table is DeviceMapperTable.REMOTE and self.is_flowing:
            return ExportState.REMOTE
        return ExportState.CLOSED if self.table is DeviceMapperTable.FAIL or not self.is_open else ExportState.HELD

    @property
    def may_have_queued_requests(self) -> bool:
        """Whether requests may be queued in the device, including those of clients whose sessions were closed."""
        return self.exists and (self.table is DeviceMapperTable.QUEUE or not self.is_flowing)

    @property
    def is_closed(self) -> bool:
        return self.table is DeviceMapperTable.FAIL and not self.is_open


# Events from the supervisor process. Each is passed to `handle` together with `now` (BOOTTIME ns).
# The supervisor polls at least once per second, even during a step, so a longer silence means that this node was
# stalled.


class AgentRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The resource agent has forwarded an action, and waits for the `AgentAnswer` with this number."""

    request_number: int = msgspec.field(name="number")
    action: str
    owner: str = ""  # The other node that is promoted, or "".
    successor: str = ""  # The node that will be promoted next, or "".
    notice: CloneNotification | None = None


class PollResult(msgspec.Struct, frozen=True, kw_only=True):
    """The supervisor has polled the export."""

    is_flowing: bool | None = msgspec.field(
        default=None, name="flows"
    )  # As in `KernelState`, or None if a step was changing the table.
    # A client's connection has closed or gone silent since I/O last flowed, so the client may have retried its requests
    # over another path.
    client_lost: bool = False
    borrower_silent: bool = False  # The controller that borrows the volume is silent.
    journal_copies: int | None = msgspec.field(
        default=None, name="copies"
    )  # The number of good copies of the write-back journal, or None without a journal.


class StepFinished(msgspec.Struct, frozen=True, kw_only=True):
    """The current step has finished."""

    kernel_state: KernelState = msgspec.field(name="facts")  # The kernel state after the step.
    error: str = msgspec.field(default="", name="why")  # Empty on success.
    client_lost: bool = False  # The step was skipped because a client was lost (`LoadTable.only_if_no_client_lost`).


class VolumeResized(msgspec.Struct, frozen=True):
    """The size of the volume no longer matches the size of the device."""


class TimerFired(msgspec.Struct, frozen=True, kw_only=True):
    name: str


Event = Union[AgentRequest, PollResult, StepFinished, VolumeResized, TimerFired]


# Steps. Only one runs at a time, and the supervisor reports its end with `StepFinished`.


class CreateExport(msgspec.Struct, frozen=True):
    """Create the device and its export, closed to clients."""


class RemoveExport(msgspec.Struct, frozen=True):
    """Remove the device and its export, which are no longer in use."""


class LoadTable(msgspec.Struct, frozen=True, kw_only=True):
    """Load another device-mapper table. Queued requests are sent to the new target."""

    table: DeviceMapperTable
    # Proceed only if no client was lost since I/O last flowed. This is checked immediately before the change.
    only_if_no_client_lost: bool = msgspec.field(default=False, name="checked")


class OpenSessions(msgspec.Struct, frozen=True):
    """Allow clients to log in."""


class CloseSessions(msgspec.Struct, frozen=True):
    """Close the clients' sessions, so that no client sends or receives anything.

    Their requests may still be queued, so `LoadTable(table=FAIL)` comes next.
    """


class LendVolume(msgspec.Struct, frozen=True):
    """Export the device to the peer, under a name that is never reused."""


class StopLending(msgspec.Struct, frozen=True):
    """Stop lending the volume to the peer, after completing the requests that it has already sent."""


class FindLender(msgspec.Struct, frozen=True, kw_only=True):
    """Ask whether `owner` lends its volume. The step finishes within half a second, even if the owner is dead."""

    owner: str


class LogInToLender(msgspec.Struct, frozen=True, kw_only=True):
    """Log in to the volume that `owner` lends, after a successful `FindLender`."""

    owner: str


class LogOutOfLender(msgspec.Struct, frozen=True):
    """Log out of the peer's volume."""

    pass


class PreferPath(msgspec.Struct, frozen=True, kw_only=True):
    """Ask the clients through ALUA to prefer the path to `node`."""

    node: str


class SetWriteBack(msgspec.Struct, frozen=True, kw_only=True):
    """Turn the write-back mode of the RAID set's journal on or off."""

    is_enabled: bool = msgspec.field(name="on")


ExportStep = Union[
    CreateExport,
    RemoveExport,
    LoadTable,
    OpenSessions,
    CloseSessions,
    LendVolume,
    StopLending,
    FindLender,
    LogInToLender,
    LogOutOfLender,
    PreferPath,
    SetWriteBack,
]


class AgentAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """The reply to the waiting agent."""

    request_number: int = msgspec.field(name="number")
    code: int  # An OCF exit code.
    reason: str = ""  # One sentence, or "".


class SetTimer(msgspec.Struct, frozen=True, kw_only=True):
    """Set a timer, replacing any earlier one of the same name. It does no harm if the timer fires late."""

    name: str
    fires_at: int = msgspec.field(name="at")


class LogLine(msgspec.Struct, frozen=True, kw_only=True):
    """Write a line to the node's log."""

    severity: str
    text: str


Effect = Union[ExportStep, AgentAnswer, SetTimer, LogLine]


# Readers for the notification variables of a promotable clone (`notify=true`). Source: Pacemaker's CRM_meta_notify_*.

_META_VARIABLE_PREFIX = "OCF_RESKEY_CRM_meta_"
_OLD_NAMES = {"promoted_uname": "master_uname"}  # before Pacemaker 2.1


class CloneNotification(msgspec.Struct, frozen=True, kw_only=True):
    """A clone notification: `operation` is about to run (`is_before`) or has run on `nodes`."""

    is_before: bool
    operation: str
    nodes: tuple[str, ...] = ()


def parse_notification(environment: Mapping[str, str]) -> CloneNotification | None:
    """Return the notification that an agent's environment describes, or None if the action is not a notification."""
    kind, operation = (
        environment.get(f"{_META_VARIABLE_PREFIX}notify_{name}", "").strip() for name in ("type", "operation")
    )
    if kind not in ("pre", "post") or not operation:
        return None
    return CloneNotification(
        is_before=kind == "pre", operation=operation, nodes=notification_nodes(environment, f"{operation}_uname")
    )


def notification_nodes(environment: Mapping[str, str], name: str) -> tuple[str, ...]:
    """Return the nodes in a notification variable such as `promoted_uname`."""
    value = environment.get(f"{_META_VARIABLE_PREFIX}notify_{name}")
    if value is None:
        value = environment.get(f"{_META_VARIABLE_PREFIX}notify_{_OLD_NAMES.get(name, name)}", "")
    return tuple(value.split())


def next_promoted_node(environment: Mapping[str, str]) -> str:
    """Return the node that will be promoted next, or ""."""
    return next(iter(notification_nodes(environment, "promote_uname")), "")


def promoted_peer(environment: Mapping[str, str], local_node: str) -> str:
    """Return the other node that is promoted and stays promoted, or "" if there is none or the environment does not
    say.
    """
    leaving_nodes = notification_nodes(environment, "demote_uname") + notification_nodes(environment, "stop_uname")
    return next(
        (
            node
            for node in notification_nodes(environment, "promoted_uname")
            if node != local_node and node not in leaving_nodes
        ),
        "",
    )
