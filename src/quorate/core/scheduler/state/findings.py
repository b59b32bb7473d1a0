"""What the status section shows about a node or a primitive. `tallies` collects it, and derives the state from it.

Source: docs/dev/scheduler/state.md, "Findings".
"""

from __future__ import annotations

import enum
from typing import TYPE_CHECKING, NamedTuple

from quorate.model.sentences import LocalizedText

from ..cluster import Entry, OnFail

if TYPE_CHECKING:
    from .tallies import NodeTally


class Link(enum.Enum):
    """What the connection and any container make of a remote or guest node."""

    UP = enum.auto()
    DOWN = enum.auto()
    BROKEN = enum.auto()  # The container has failed, or is on a lost node.
    UNSUPPORTED = enum.auto()  # The container cannot run quorate's daemon, so nothing is done about the node.


class FenceDemand(NamedTuple):
    reason: LocalizedText
    is_enforceable: bool  # The container, or else the connection, is managed.
    is_revocable: bool  # A new connection would show what runs on the node.


class Failure(NamedTuple):
    """A failure whose response is still due."""

    node: NodeTally
    response: OnFail
    is_active: bool


class Hold(enum.Enum):
    """Why a primitive gets no action."""

    BLOCKED = enum.auto()
    SERVING = enum.auto()  # It is only out of reach, and its dependents may rely on it.


class Unfinished(NamedTuple):
    """An operation without a result."""

    node: NodeTally
    entry: Entry
    begins_run: bool  # The dependents wait for it as for a start.


class Progress(enum.Enum):
    """How far a migration has come, as seen from one of its entries."""

    PAST = enum.auto()  # Later operations say where the resource is.
    HERE = enum.auto()  # It is active here, and the other end speaks for itself.
    ARRIVED = enum.auto()  # Only the stop on the source is due.
    HALFWAY = enum.auto()  # It is active at both ends, and `migrate_from` can follow.
    BOTH = enum.auto()  # It may be active at both ends.
    STRANDED = enum.auto()  # It has left, and the target does not have it.
    LEFTOVER = enum.auto()  # It has failed to leave, and the source needs a stop whatever else happens.


class Migration(NamedTuple):
    progress: Progress
    node: NodeTally  # The end that has recorded it.
    peer: NodeTally | None  # The other end.
