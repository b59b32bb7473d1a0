# Derived from Pacemaker (roles.h, resources_internal.h, actions_internal.h): Role, ResourceVariant, OnFail.
# Copyright 2004-2025 the Pacemaker project contributors, LGPL-2.1-or-later. Changed in 2026-2027. See NOTICE.
"""The closed sets of values that describe nodes and resources. Source: Pacemaker Explained."""

from __future__ import annotations

import enum


class Role(enum.IntEnum):
    """The role of a resource. Every role above `STOPPED` is active."""

    UNKNOWN = 0
    STOPPED = 1
    STARTED = 2
    UNPROMOTED = 3
    PROMOTED = 4


ROLE_TEXT = tuple(role.name.capitalize() for role in Role)
ROLE_BY_NAME = {role.name.lower(): role for role in Role if role} | {"slave": Role.UNPROMOTED, "master": Role.PROMOTED}


def parse_role(text: str | None) -> Role:
    """Return the role with this present or former name, or else `UNKNOWN`."""
    return ROLE_BY_NAME.get(text.lower(), Role.UNKNOWN) if text else Role.UNKNOWN


class ResourceVariant(enum.IntEnum):
    PRIMITIVE = 0
    GROUP = 1
    CLONE = 2
    BUNDLE = 3


PRIMITIVE, GROUP, CLONE, BUNDLE = ResourceVariant  # A constant is faster to read than a member of an enumeration.


class NodeKind(enum.Enum):
    CLUSTER = "member"
    REMOTE = "remote"  # A remote or guest node.


class Requires(enum.IntEnum):
    """The values of `requires`. Each includes those before it."""

    NOTHING = 0
    QUORUM = 1
    FENCING = 2
    UNFENCING = 3


class OnFail(enum.IntEnum):
    """The responses to a failure, from the mildest to the most severe."""

    IGNORE = 0
    DEMOTE = 1
    RESTART = 2
    RESTART_CONTAINER = 3
    RESET_REMOTE = 4  # The default for the connection to a remote node: fence that node, and connect again.
    BAN = 5
    BLOCK = 6
    STOP = 7
    STANDBY = 8
    FENCE = 9


class MultipleActive(enum.Enum):
    STOP_START = "stop_start"
    STOP_UNEXPECTED = "stop_unexpected"
    STOP_ONLY = "stop_only"
    BLOCK = "block"


class QuorumPolicy(enum.Enum):
    STOP = "stop"
    FREEZE = "freeze"
    IGNORE = "ignore"
    DEMOTE = "demote"
    FENCE = "fence"


class Discovery(enum.IntEnum):
    """The values of `resource-discovery`."""

    ALWAYS = 0
    NEVER = 1
    EXCLUSIVE = 2
