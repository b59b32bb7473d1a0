# Derived in part from Pacemaker: include/crm/common/action_relation_internal.h.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later.
# The quorate project translated it into Python and changed it in 2026 and 2027. See NOTICE.
"""The scheduler's enumerations (resource variants, roles and policies) and the flags of actions and orderings."""

from __future__ import annotations

import enum
from typing import Final


class ResourceVariant(enum.IntEnum):
    """The four resource variants."""

    PRIMITIVE = 0
    GROUP = 1
    CLONE = 2
    BUNDLE = 3


# For the scheduler's inner loops: Python 3.11 takes several times as long to look up a member in its enumeration as to
# read a constant.
PRIMITIVE: Final = ResourceVariant.PRIMITIVE
GROUP: Final = ResourceVariant.GROUP
CLONE: Final = ResourceVariant.CLONE
BUNDLE: Final = ResourceVariant.BUNDLE


class Role(enum.IntEnum):
    """A resource's role. The order matters: a higher role includes the lower ones."""

    UNKNOWN = 0
    STOPPED = 1
    STARTED = 2
    UNPROMOTED = 3
    PROMOTED = 4

    @property
    def text(self) -> str:
        return ROLE_TEXT[self]


ROLE_TEXT = ("Unknown", "Stopped", "Started", "Unpromoted", "Promoted")
# Maps a task to the pseudo-action that follows when all members of a collective have completed it.
COMPLETION_PSEUDO_ACTIONS = {
    "start": "running",
    "stop": "stopped",
    "promote": "promoted",
    "demote": "demoted",
}


class NodeKind(enum.Enum):
    CLUSTER = "member"
    REMOTE = "remote"  # both remote and guest nodes; see Node.is_guest


class OnFail(enum.IntEnum):
    """The response to a failed operation, mildest first. A more severe response overrides a milder one."""

    IGNORE = 0
    DEMOTE = 1
    RESTART = 2  # "recover"
    RESET_REMOTE = 3
    RESTART_CONTAINER = 4
    BAN = 5
    BLOCK = 6
    STOP = 7
    STANDBY = 8
    FENCE = 9


class Requires(enum.IntEnum):
    NOTHING = 0
    QUORUM = 1
    FENCING = 2
    UNFENCING = 3


class Discovery(enum.IntEnum):
    """The `resource-discovery` option of a location constraint, which controls where the resource is probed and may
    run.
    """

    ALWAYS = 0
    NEVER = 1
    EXCLUSIVE = 2


class QuorumPolicy(enum.Enum):
    STOP = "stop"
    FREEZE = "freeze"
    IGNORE = "ignore"
    DEMOTE = "demote"
    FENCE = "fence"  # formerly "suicide"


class MultipleActive(enum.Enum):
    STOP_START = "stop_start"
    STOP_UNEXPECTED = "stop_unexpected"
    STOP_ONLY = "stop_only"
    BLOCK = "block"


# Bit flags for actions and for the orderings between them.

# action flags
PSEUDO: Final = 1
RUNNABLE: Final = 2
OPTIONAL: Final = 4
ALWAYS_IN_GRAPH: Final = 8  # It goes into the graph even if it is optional.
MIGRATABLE: Final = 0x10
# Stops what a completed live migration has left on its source node. No start follows.
DANGLING_MIGRATION_STOP: Final = 0x20
MIN_RUNNABLE: Final = 0x40  # It is runnable only if enough of its predecessors are.
ON_DC: Final = 0x100  # The DC executes it, so its node need not be online.
RESCHEDULE: Final = 0x200  # A recurring operation that must be scheduled again.
ADDED_TO_GRAPH: Final = 0x1000

# Flags of an ordering between a `first` and a `then` action. X_IMPLIES_Y means that if action X is required, so is
# action Y. With the suffix _GRAPHED, Y is added to the graph but does not become required.
ORDERED: Final = 1
FIRST_IMPLIES_THEN: Final = 2
THEN_IMPLIES_FIRST: Final = 4
PROMOTED_THEN_IMPLIES_FIRST: Final = 8
UNRUNNABLE_FIRST_BLOCKS: Final = 0x10
# Orders the start of a bundle's container before the probe of its remote connection. Like `UNRUNNABLE_FIRST_BLOCKS`,
# unless the container is already running.
NESTED_REMOTE_PROBE: Final = 0x20
FIRST_IMPLIES_SAME_NODE_THEN: Final = 0x40
FIRST_IMPLIES_THEN_GRAPHED: Final = 0x80
THEN_IMPLIES_FIRST_GRAPHED: Final = 0x100
ASYMMETRIC: Final = 0x200
IF_ON_SAME_NODE: Final = 0x400
# Like `IF_ON_SAME_NODE`, but the target node of a live migration is considered too.
IF_ON_SAME_NODE_OR_TARGET: Final = 0x800
IF_REQUIRED_ON_SAME_NODE: Final = 0x1000
GUEST_ALLOWED: Final = 0x2000  # An action inside a guest may be ordered before the guest's container.
INTERMEDIATE_STOP: Final = 0x4000  # `first` is the stop of a restart, and is required if `then` is.
# `first` is unrunnable unless `then` is runnable and migratable. If `then` is required, so is `first`.
UNMIGRATABLE_THEN_BLOCKS: Final = 0x8000
# `first` counts towards the minimum number of runnable predecessors that `then` needs.
MIN_RUNNABLE_FIRST: Final = 0x10000
THEN_CANCELS_FIRST: Final = 0x20000  # A needed `then` makes `first` unnecessary.
SERIALIZE: Final = 0x40000  # The ordering comes from a constraint with `kind="Serialize"`.
# `first` is a step of a live migration, and `then` is the ordinary stop or start that the migration replaces. If the
# migration is unrunnable, `then` is executed after all.
IF_FIRST_UNMIGRATABLE: Final = 0x80000
# The ordering is ignored if the first action is part of a live migration.
UNLESS_FIRST_MIGRATES: Final = 0x100000


class HoldLevel(enum.IntEnum):
    """How strictly a service's start or promotion is blocked while another node may be running it unnoticed.

    If every call of the service's agent on a node has failed since boot, nobody knows whether the service runs there.
    See `placement/doubts`.
    """

    NONE = 0
    CURRENT_NODE_ONLY = 1  # Allowed only where the service already has that role.
    BLOCKED_EVERYWHERE = 2
