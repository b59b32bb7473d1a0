# Derived from Pacemaker (unpack.c): End, Migration.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""What the status section shows about a node or a primitive. `tallies` collects it, and derives the state from it.

Source: docs/dev/scheduler/state.md, "Findings".
"""

from __future__ import annotations

import enum

import msgspec

from quorate.model.sentences import LocalizedText

from .entries import Result


class Link(enum.Enum):
    """What the connection and any container make of a remote or guest node."""

    UP = enum.auto()
    DOWN = enum.auto()
    BROKEN = enum.auto()  # The container has failed, or is on a lost node.
    UNSUPPORTED = enum.auto()  # The container cannot run quorate's daemon, so nothing is done about the node.


class FenceDemand(msgspec.Struct, frozen=True):
    reason: LocalizedText
    is_enforceable: bool  # The container, or else the connection, is managed.
    is_revocable: bool  # A new connection would show what runs on the node.


class Hold(enum.Enum):
    """Why a primitive gets no action."""

    BLOCKED = enum.auto()
    SERVING = enum.auto()  # It is only out of reach, and its dependents may rely on it.


class End(msgspec.Struct, frozen=True):
    """What the history of one node says about a migration."""

    result: Result = Result.VOID  # That of its own step. It is `VOID` if there is no entry.
    has_moved_on: bool = False
    is_known: bool = False  # Some operation of the resource has finished there.
    is_online: bool = False

    @property
    def is_open(self) -> bool:
        """Whether neither a later entry nor a coming probe shows what the migration has left there."""
        return self.is_known and not self.has_moved_on

    @property
    def may_have_copy(self) -> bool:
        return self.is_open and self.is_online


class Migration(msgspec.Struct, frozen=True):
    """The two ends of a migration. Each conclusion is a question to them."""

    source: End
    target: End
    is_revoked: bool = False  # The resource has been started on the source again.

    @property
    def has_left(self) -> bool:
        return self.source.result is Result.SUCCESS

    @property
    def is_resolved(self) -> bool:
        """Whether the resource has left, and the target's own history says what has become of it."""
        is_overtaken = self.source.has_moved_on and (bool(self.target.result) or self.target.has_moved_on)
        return self.has_left and (self.target.result is Result.SUCCESS or is_overtaken)

    @property
    def owes_stop(self) -> bool:
        """Whether the source needs a stop, wherever the resource is placed."""
        return not self.source.has_moved_on and (self.is_resolved if self.has_left else not self.target.is_open)

    @property
    def can_go_on(self) -> bool:
        """Whether `migrate_from` can follow."""
        is_awaited = self.target.may_have_copy and self.target.result <= Result.PENDING
        return self.has_left and self.source.is_online and is_awaited and not (self.is_resolved or self.is_revoked)

    @property
    def is_stranded(self) -> bool:
        """Whether the resource has left, and is not going to be found on the target."""
        may_be_found = self.target.is_online and (self.target.is_open or not self.target.is_known)
        return self.has_left and not (may_be_found or self.is_resolved or self.source.has_moved_on)
