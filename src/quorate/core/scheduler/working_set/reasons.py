"""Records why the scheduler made each decision, as a cause code with references. Tools turn the records into messages.

A reason is appended at the point of the decision, and costs no more than creating a tuple.
"""

from __future__ import annotations

import enum
from typing import Any, NamedTuple, Protocol

from quorate.model.values import INFINITY


class Cause(enum.IntEnum):
    """The kind of constraint, option or state that led to a decision. It is stored in `Reason.cause`."""

    LOCATION = 1  # `Reason.subject` is the constraint's ID.
    COLOCATION = 2
    ORDERING = 3
    TICKET = 4
    STICKINESS = 5
    FAIL_COUNT = 6  # migration-threshold reached
    START_FAILURE = 7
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
    PARAMETERS = 25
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


class _ScoredResource(Protocol):
    @property
    def index(self) -> int: ...
    @property
    def allowed_node_scores(self) -> dict[int, int]: ...


class ScoreLedger:
    """Records every change of a resource's node scores with its cause.

    It exists only if explanations were requested.
    """

    def __init__(self) -> None:
        self._entries: dict[int, dict[tuple[Cause, Any, int], Reason]] = {}

    def record_changes(self, rsc: _ScoredResource, cause: Cause, subject: Any, previous_scores: dict[int, int]) -> None:
        """Attribute to `subject` every difference between `previous_scores` and `rsc.allowed_node_scores`. If an
        assignment is retried, the last record wins.
        """
        entries = self._entries.setdefault(rsc.index, {})
        for index, score in rsc.allowed_node_scores.items():
            old_score = previous_scores.get(index, 0)
            if score != old_score:
                change = score if abs(score) >= INFINITY else score - old_score
                entries[cause, subject, index] = Reason(cause, subject, index, change)

    def reasons_for(self, rsc: _ScoredResource) -> list[Reason]:
        return list(self._entries.get(rsc.index, {}).values())


class Reason(NamedTuple):
    """One reason for a decision about a resource."""

    cause: Cause
    subject: Any = None  # The constraint, option, operation or resource involved.
    node: int = -1  # A node index, or -1.
    score: int = 0  # The score, if the cause has one.
