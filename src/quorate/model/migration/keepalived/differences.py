"""Grades the differences from keepalived, and keeps those that lose the failover in the CIB, for the doctor."""

from __future__ import annotations

import enum
from collections.abc import Iterable

import msgspec

from quorate.model.cib.document import Element
from quorate.model.cib.resolved import resolve_resource
from quorate.model.migration import BehaviourDifference

_LOSS_META_PREFIX = "lost-failover-"


class Grade(enum.IntEnum):
    """How much a difference matters."""

    COSMETIC = 0  # The addresses and the scripts behave as before.
    BEHAVIOUR = 1
    LOSES_FAILOVER = 2  # In some fault keepalived would have moved the address, and quorate will not.


class Difference(BehaviourDifference, frozen=True, kw_only=True):
    """Something that the administrator should know about a converted configuration."""

    grade: Grade = Grade.BEHAVIOUR


class StoredLoss(msgspec.Struct, frozen=True, kw_only=True):
    """A loss of the failover that was accepted at the import. Deleting its meta attribute declares it repaired."""

    group: str
    attribute: str
    text: str


def loss_attributes(differences: Iterable[Difference]) -> dict[str, str]:
    """Return the meta attributes that record the differences that lose the failover."""
    losses = (difference for difference in differences if difference.grade is Grade.LOSES_FAILOVER)
    return {f"{_LOSS_META_PREFIX}{number}": str(loss) for number, loss in enumerate(losses, start=1)}


def stored_losses(root: Element) -> list[StoredLoss]:
    """Return the losses that a CIB still records."""
    return [
        StoredLoss(group=group.get("id", ""), attribute=name, text=value)
        for group in root.iterfind("configuration/resources/group")
        for name, value in resolve_resource(group).own_values("meta_attributes").items()
        if name.startswith(_LOSS_META_PREFIX)
    ]
