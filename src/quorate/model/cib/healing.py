"""The condition of a harmless service on a node, and the attribute by which the node reports that it does not work.

The node's healer writes the attribute (`core/manager/healing`). The scheduler and the status read it.
"""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from quorate.model.text.patterns import lazy_pattern

HEALING_ATTRIBUTE_PREFIX = "#healing-"
# A meta attribute of an action whose success may let an address start or move, so that the scheduler must run again.
AWAITED_META = "awaited"
# A meta attribute of the stop after a failed start. The node refuses that stop if a probe finds the service running.
PROBE_FIRST_META = "probe_first"
# A meta attribute of the monitors of a clone that an address follows. If it raises no events, the node polls it often.
TRACKED_META = "tracked"

_VALUE = lazy_pattern(r"(down|unstable|restarted) ([0-9]{1,12})")


class HealingMark(msgspec.Struct, frozen=True, kw_only=True):
    """What a node reports about one service."""

    is_down: bool  # If this is false, the service runs, but has failed recently.
    retry_at: int = 0  # The wall-clock second at which its ban expires, or 0 if it has none.
    may_keep_address: bool = False  # The mark only delays a failback. Earlier releases ignore such a mark.

    @property
    def value(self) -> str:
        state = "down" if self.is_down else "restarted" if self.may_keep_address else "unstable"
        return f"{state} {self.retry_at}"


class ServiceCondition(msgspec.Struct, frozen=True, kw_only=True):
    """What the status section says about one harmless primitive on one node."""

    is_cloned: bool
    may_heal: bool  # The node may clear its failures.
    is_wanted: bool  # Neither its target role nor the node's state keeps it stopped.
    is_running: bool
    is_changing: bool  # It is starting or stopping.
    is_at_rest: bool  # It counts as stopped, and no operation is in flight.
    has_failures: bool
    has_failed_stop: bool
    is_banned: bool  # Its failures keep it off this node.
    runs_elsewhere: bool  # It is not cloned, and another node has it.
    would_disturb: bool  # A try here would move it, or members of its group, from a node where they serve.


def healing_mark(attributes: Mapping[str, str], resource: str) -> HealingMark | None:
    """Return the mark that says that the service is down or keeps crashing, or None."""
    mark = placement_mark(attributes, resource)
    return None if mark is None or mark.may_keep_address else mark


def placement_mark(attributes: Mapping[str, str], resource: str) -> HealingMark | None:
    """Return the mark among a node's attributes, or None if there is no valid one."""
    match = _VALUE.fullmatch(attributes.get(HEALING_ATTRIBUTE_PREFIX + resource, ""))
    if match is None:
        return None
    return HealingMark(is_down=match[1] == "down", retry_at=int(match[2]), may_keep_address=match[1] == "restarted")
