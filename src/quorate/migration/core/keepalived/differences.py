"""Grades the differences from keepalived, and keeps those that lose the failover in the CIB, for the doctor."""

from __future__ import annotations

import enum
from collections.abc import Iterable

from quorate.migration.core import BehaviourDifference
from quorate.model.cib.imported import LOSS_META_PREFIX


class Grade(enum.IntEnum):
    """How much a difference matters."""

    COSMETIC = 0  # The addresses and the scripts behave as before.
    BEHAVIOUR = 1
    LOSES_FAILOVER = 2  # In some fault keepalived would have moved the address, and quorate will not.


class Difference(BehaviourDifference, frozen=True, kw_only=True):
    """Something that the administrator should know about a converted configuration."""

    grade: Grade = Grade.BEHAVIOUR


def loss_attributes(differences: Iterable[Difference]) -> dict[str, str]:
    """Return the meta attributes that record the differences that lose the failover."""
    losses = (difference for difference in differences if difference.grade is Grade.LOSES_FAILOVER)
    return {f"{LOSS_META_PREFIX}{number}": str(loss) for number, loss in enumerate(losses, start=1)}
