"""What the status section records about a service that dies soon after its start.

A *late start failure* is a second result for a start that had succeeded: the unit died right after it. It bans the node
like any failed start, but the scheduler may waive that ban. A *crash loop* is a series of crashes on one node.

The reasons are in docs/decisions/0970.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple

from quorate.model.return_codes import OCF_OK, OCF_REFUSED
from quorate.model.text.patterns import lazy_pattern

from . import status
from .document import Cib, Element

if TYPE_CHECKING:
    from quorate.model.entries import ActionResult

WATCH_START_META = "watch_start"  # A meta attribute of a start that may still fail after its success.
LOOP_CRASHES = 3
CRASH_GAP_S_MAX = 180  # This allows for the longest back-off, and a slow start.
_QUIET_MARGIN_S = 10
# An attribute of a failure record: the number of crashes, and the times of the first, the last but one, and the last.
_CRASHES_ATTRIBUTE = "crashes"
_CRASHES = lazy_pattern(" ".join(["([0-9]{1,12})"] * 4))
# The node attribute that marks a ban as waivable is named like a failure time, so it is cleared with the fail count.
_MARK_PREFIX, _MARK_SUFFIX = "last-failure-", "#startup_0"


class CrashLoop(NamedTuple):
    """A series of crashes. The times are wall-clock seconds."""

    resource: str
    node: str
    crash_count: int
    first_at: int
    previous_at: int
    last_at: int

    @property
    def ends_at(self) -> int:
        """The time at which it is over if no crash has followed. The back-off at most doubles the last gap."""
        return self.last_at + 2 * (self.last_at - self.previous_at) + _QUIET_MARGIN_S


def is_late_start_failure(result: ActionResult) -> bool:
    return result.operation == "start" and result.rc != OCF_OK and bool(result.event)


def is_crash(result: ActionResult) -> bool:
    """Return whether the result says that a service has failed while it ran."""
    is_failure = status.is_failed_result(status.effective_rc(result.rc), result.status, result.key)
    return is_failure and result.rc != OCF_REFUSED and (result.interval_ms > 0 or is_late_start_failure(result))


def find_crash_loops(root: Element, now: int) -> list[CrashLoop]:
    """Return the crash loops that are not over yet."""
    all_series = (
        _read_series(history, state.get("uname", ""))
        for state in root.iterfind("status/node_state")
        for history in state.iterfind(f"lrm/lrm_resources/lrm_resource/lrm_rsc_op[@{_CRASHES_ATTRIBUTE}]/..")
    )
    return [series for series in all_series if series and series.crash_count >= LOOP_CRASHES and now <= series.ends_at]


def find_crashes(cib: Cib, node: str, resource: str) -> CrashLoop | None:
    """Return the resource's last series of crashes on the node, however short or old it is."""
    history = status.find_history(cib, node, resource)
    return None if history is None else _read_series(history, node)


def _read_series(history: Element, node: str) -> CrashLoop | None:
    for record in history:
        if match := _CRASHES.fullmatch(record.get(_CRASHES_ATTRIBUTE, "")):
            return CrashLoop(history.get("id", ""), node, *map(int, match.groups()))
    return None


def record_crash(cib: Cib, result: ActionResult, earlier: CrashLoop | None, *, is_repeated: bool) -> None:
    """Count a failure that has just been recorded. `earlier` is what `find_crashes` returned before that."""
    history = status.find_history(cib, result.node, result.resource)
    if history is None:
        return
    at = max(0, result.changed_at)
    if earlier is None or not 0 <= at - earlier.last_at <= CRASH_GAP_S_MAX:
        values = (1, at, at, at)
    elif is_repeated:
        values = (earlier.crash_count, earlier.first_at, earlier.previous_at, earlier.last_at)
    else:
        values = (earlier.crash_count + 1, earlier.first_at, earlier.last_at, at)
    for record in history:
        if record.get("id", "").endswith("_last_failure_0"):
            record.set(_CRASHES_ATTRIBUTE, " ".join(map(str, values)))


def update_waivable_ban(cib: Cib, start: ActionResult) -> None:
    """Mark the ban of a late start failure. A start in spite of that ban ends it, or replaces it with a plain one."""
    mark, fail_count = f"{_MARK_PREFIX}{start.resource}{_MARK_SUFFIX}", f"fail-count-{start.resource}#start_0"
    if is_late_start_failure(start):
        if status.get_attribute(cib, start.node, fail_count) == "INFINITY":
            status.set_attribute(cib, start.node, mark, str(start.changed_at))
    elif start.rc != OCF_REFUSED and status.set_attribute(cib, start.node, mark, None) and start.rc == OCF_OK:
        for name in (fail_count, f"last-failure-{start.resource}#start_0"):
            status.set_attribute(cib, start.node, name, None)


def list_waivable_bans(attributes: Mapping[str, str]) -> list[str]:
    """Return the resources that a late start failure bans from the node with these attributes."""
    return [name[len(_MARK_PREFIX) : -len(_MARK_SUFFIX)] for name in attributes if name.endswith(_MARK_SUFFIX)]
