"""The transient attribute by which a node reports that a harmless service does not work there.

The node's healer writes it (`core/manager/healing`). The scheduler and the status read it.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.patterns import lazy_pattern

HEALING_ATTRIBUTE_PREFIX = "#healing-"
# A meta attribute of an action whose success may let an address start or move, so that the scheduler must run again.
AWAITED_META = "awaited"
# A meta attribute of the stop after a failed start. The node refuses that stop if a probe finds the service running.
PROBE_FIRST_META = "probe_first"

_VALUE = lazy_pattern(r"(down|unstable) ([0-9]{1,12})")


class HealingMark(msgspec.Struct, frozen=True, kw_only=True):
    """What a node reports about one service."""

    is_down: bool  # If this is false, the service runs, but has crashed several times in a row.
    retry_at: int = 0  # The wall-clock second at which its ban expires, or 0 if it has none.

    @property
    def value(self) -> str:
        return f"{'down' if self.is_down else 'unstable'} {self.retry_at}"


def healing_mark(attributes: Mapping[str, str], resource: str) -> HealingMark | None:
    """Return the mark among a node's attributes, or None if there is no valid one."""
    match = _VALUE.fullmatch(attributes.get(HEALING_ATTRIBUTE_PREFIX + resource, ""))
    return None if match is None else HealingMark(is_down=match[1] == "down", retry_at=int(match[2]))
