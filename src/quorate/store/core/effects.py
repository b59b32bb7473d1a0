"""The effects of the two-node key-value store: instructions to send a message, write to disk or answer a client.

The store's state machine (`machine`) does no I/O. It returns these effects, and the process that runs it (the host)
executes them in order. The "process group" is the messaging group of the two nodes' stores, as in Corosync's CPG.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.store import entries
from quorate.model.store.entries import KeyEvent
from quorate.model.store.peer_messages import StorePeerMessage
from quorate.model.store.requests import StoreReply


class SendStoreMessage(msgspec.Struct, frozen=True):
    """Send a message to the store's process group."""

    message: StorePeerMessage


class AppendToJournal(msgspec.Struct, frozen=True):
    """Append these records to the journal durably.

    The host replies with `WriteCompleted` or `WriteFailed` and the same number.
    """

    write_number: int = msgspec.field(name="number")
    records: tuple[entries.JournalRecord, ...]


class RewriteStoreFiles(msgspec.Struct, frozen=True):
    """Write the whole state to new files and switch to them atomically. If an earlier write still hangs, it can only
    affect the old files.
    """

    write_number: int = msgspec.field(name="number")
    image: entries.StoreSnapshot


class SetUnbrokenMark(msgspec.Struct, frozen=True):
    """Write a marker file to the run directory before executing the next effect. None deletes the file.

    The marker survives a restart of the process, but not a reboot. It says that this node has been in sync since some
    point in its current boot ("unbroken"), so the other node cannot have newer data. See `replica_set`.
    """

    mark: entries.ContinuityMarker | None


class RejoinGroup(msgspec.Struct, frozen=True):
    """Leave the process group and join it again, so that the two nodes resynchronize."""


class ChangesCommitted(msgspec.Struct, frozen=True):
    """Notify watchers that these changes have been committed."""

    events: tuple[KeyEvent, ...]


class StateReplaced(msgspec.Struct, frozen=True):
    """Notify watchers that the other node's state has replaced the local one, so they must read everything again."""


class BackUpValues(msgspec.Struct, frozen=True):
    """Save a copy of values that are about to be discarded, in case someone needs them.

    Values are discarded after an operator has accepted data loss, or after a split brain in which a fence device
    wrongly reported a node as off.
    """

    image: entries.StoreSnapshot


class LogLine(msgspec.Struct, frozen=True):
    """Write a line to the node's log."""

    severity: str
    code: str
    fields: dict[str, str] = {}


class AnswerClient(msgspec.Struct, frozen=True):
    """Reply to the client request with this number."""

    request_number: int = msgspec.field(name="number")
    reply: StoreReply = msgspec.field(name="answer")


Effect = Union[
    SendStoreMessage,
    AppendToJournal,
    RewriteStoreFiles,
    SetUnbrokenMark,
    RejoinGroup,
    ChangesCommitted,
    StateReplaced,
    BackUpValues,
    LogLine,
    AnswerClient,
]
