"""What the store's machine asks of the program that runs it, to be done in this order."""

from __future__ import annotations

from typing import Union

import msgspec

from quorate.model.store import entries
from quorate.model.store.between import Message
from quorate.model.store.entries import Event
from quorate.model.store.requests import Reply


class Send(msgspec.Struct, frozen=True):
    message: Message


class Save(msgspec.Struct, frozen=True):
    """Append these records to the journal, durably. The answer is `Saved` or `NotSaved` with the number."""

    number: int
    records: tuple[entries.Record, ...]


class Replace(msgspec.Struct, frozen=True):
    """Write all into new files, and change over to them at one stroke. A write that still hangs can only land in the old ones."""

    number: int
    image: entries.Image


class SetMark(msgspec.Struct, frozen=True):
    """The effect that writes the mark in the run directory, at once, before the next effect. None deletes it."""

    mark: entries.UnbrokenMark | None


class Rejoin(msgspec.Struct, frozen=True):
    """Leave the group and join it again: the two nodes meet anew."""


class Changed(msgspec.Struct, frozen=True):
    """These changes are committed."""

    events: tuple[Event, ...]


class StartedAnew(msgspec.Struct, frozen=True):
    """The values are another node's: whoever follows the changes must read everything again."""


class KeepValues(msgspec.Struct, frozen=True):
    """The values of this disk do not count any more, by a person's word or because a device lied: somebody may miss them."""

    image: entries.Image


class Note(msgspec.Struct, frozen=True):
    """The effect that writes a line to the log of the node."""

    severity: str
    code: str
    fields: dict[str, str] = {}


class Answer(msgspec.Struct, frozen=True):
    number: int
    answer: Reply


Effect = Union[Send, Save, Replace, SetMark, Rejoin, Changed, StartedAnew, KeepValues, Note, Answer]
