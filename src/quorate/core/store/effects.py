"""The effects that the key-value store's state machine (`machine`) returns. The host process must execute them in
order.
"""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.store import entries
from quorate.model.store.entries import Event
from quorate.model.store.peer_messages import Message
from quorate.model.store.requests import Reply


class Send(msgspec.Struct, frozen=True):
    """Send a message to the store's process group."""

    message: Message


class Save(msgspec.Struct, frozen=True):
    """Append these records to the journal durably. The host replies with `Saved` or `NotSaved` and the same number."""

    number: int
    records: tuple[entries.Record, ...]


class Replace(msgspec.Struct, frozen=True):
    """Write the whole state to new files and switch to them atomically. If an earlier write still hangs, it can only
    affect the old files.
    """

    number: int
    image: entries.Image


class SetUnbrokenMark(msgspec.Struct, frozen=True):
    """Write the `UnbrokenMark` to the run directory before executing the next effect. None deletes the mark.

    The mark records that this node has had the store's complete state during its current boot, and so knows that the
    other node has not continued without it (see `replica_set`).
    """

    mark: entries.UnbrokenMark | None


class Rejoin(msgspec.Struct, frozen=True):
    """Leave the process group and join it again, so that the two nodes resynchronize."""


class Changed(msgspec.Struct, frozen=True):
    """Notify watchers that these changes have been committed."""

    events: tuple[Event, ...]


class StateReplaced(msgspec.Struct, frozen=True):
    """Notify watchers that the other node's state has replaced the local one, so they must read everything again."""


class BackUpValues(msgspec.Struct, frozen=True):
    """Save a copy of values that are about to be discarded, in case someone needs them.

    Values are discarded after an operator has accepted data loss, or after a fence device has made a false report.
    """

    image: entries.Image


class LogLine(msgspec.Struct, frozen=True):
    """Write a line to the node's log."""

    severity: str
    code: str
    fields: dict[str, str] = {}


class Answer(msgspec.Struct, frozen=True):
    """Reply to the client request with this number."""

    number: int
    answer: Reply


Effect = Union[Send, Save, Replace, SetUnbrokenMark, Rejoin, Changed, StateReplaced, BackUpValues, LogLine, Answer]
