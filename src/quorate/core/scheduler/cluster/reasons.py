"""The causes of the scheduler's decisions, and its messages about the input. Tools turn both into text."""

from __future__ import annotations

import enum
from typing import NamedTuple

import msgspec

from quorate.model.sentences import LocalizedText
from quorate.model.words import in_words


class Cause(enum.IntEnum):
    """The kind of constraint, option or state that led to a decision. It is stored in `Reason.cause`."""

    LOCATION = 1  # `Reason.subject` is the constraint's ID.
    COLOCATION = 2
    ORDERING = 3
    TICKET = 4
    STICKINESS = 5
    FAIL_COUNT = 6  # migration-threshold reached
    FAILURE = 8
    OPTION = 9  # cluster option or resource option
    TARGET_ROLE = 10
    UNMANAGED = 11
    BLOCKED = 12
    STANDBY = 13
    MAINTENANCE = 14
    NODE_OFFLINE = 15
    NODE_UNCLEAN = 16
    NODE_SHUTDOWN = 17
    HEALTH = 18
    UTILIZATION = 19
    QUORUM = 20
    CLONE_LIMIT = 21
    DISCOVERY = 22
    SHUTDOWN_LOCK = 23
    REMOVED = 24
    MULTIPLE_ACTIVE = 26
    PROMOTION = 27
    FENCING = 28
    BEST = 29  # the highest score
    NO_NODE = 30
    ASYMMETRIC = 31
    UNDEFENDED = 32  # The resource could run twice, because this two-node cluster has no split-brain protection.
    ADDRESS = 33  # The node cannot serve the address. `Reason.subject` is its `AddressTrouble`.
    SERVICE_DOWN = 34  # The clone in `Reason.subject` is not seen to run on the node.
    SERVICE_UNSTABLE = 35  # The resource in `Reason.subject` has failed on the node, and has not proved itself since.


class Fault(enum.StrEnum):
    """What in a history bans a resource. It is the subject of a `Reason` with `Cause.FAILURE`."""

    UNUSABLE = "unusable"  # A probe has found that it cannot run on the node.
    NODE_ERROR = "node-error"
    CONFIGURATION_ERROR = "configuration-error"
    FAILED_STOP = "failed-stop"
    MUST_MOVE = "on-fail=migrate"
    MUST_STOP = "on-fail=stop"
    SEVERAL_COPIES = "multiple-active"
    UNSEEN = "never-seen"


class Reason(NamedTuple):
    """One reason for a decision about a resource."""

    cause: Cause
    subject: object = None  # The constraint, option, operation or resource involved.
    node: int = -1  # A node index, or -1.
    score: int = 0  # The score, if the cause has one.


class Message(msgspec.Struct, frozen=True):
    """A diagnostic for the user about the scheduler's input."""

    code: str  # A stable identifier.
    localized_message: LocalizedText = msgspec.field(name="said")
    object_id: str | None = msgspec.field(default=None, name="place")  # The object that the message is about.
    level: str = "warning"  # "error", "warning" or "info"

    @property
    def text(self) -> str:
        """The message in English."""
        return in_words(self.localized_message)
