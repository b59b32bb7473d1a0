"""Count failed operations in the transient attributes `fail-count-*` and `last-failure-*`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from quorate.model.options import operation_option_value
from quorate.model.return_codes import OCF_REFUSED

from ..document import Cib
from ..options import options_at
from ..resolved import resolved
from .attributes import get_attribute, set_attribute
from .records import effective_rc, is_failed_result

if TYPE_CHECKING:
    from quorate.model.entries import ActionResult


INFINITY = 1_000_000


def increment_fail_count(cib: Cib, result: ActionResult) -> bool:
    """Increment the fail count of a failed operation.

    Recurring operations, promote and demote add one. A start adds one, or sets INFINITY with start-failure-is-fatal. A
    stop sets INFINITY. Probes, migrations, reloads and non-recurring operations with on-fail=ignore do not count.
    """
    if result.rc == OCF_REFUSED or not is_failed_result(effective_rc(result.rc), result.status, result.key):
        return False
    is_fatal = False
    if result.operation == "start" and not result.interval_ms:
        # Evaluated at the result's time, so every replica agrees.
        is_fatal = options_at(cib, result.changed_at).start_failure_is_fatal
    elif result.operation == "stop":
        is_fatal = True
    elif not result.interval_ms and result.operation not in ("promote", "demote", "asyncmon"):
        return False
    on_fail = _effective_on_fail(cib, result)
    if operation_option_value("on-fail", on_fail) == "ignore" and not result.interval_ms:
        return False
    suffix = failure_suffix(result.resource, result.operation, result.interval_ms)
    count = INFINITY if is_fatal else _parse_score(get_attribute(cib, result.node, f"fail-count-{suffix}")) + 1
    # The failure dates from the end of the operation.
    failed_at = str((result.started_at or result.changed_at) + result.execution_ms // 1000)
    changed = set_attribute(cib, result.node, f"fail-count-{suffix}", _format_score(count))
    return set_attribute(cib, result.node, f"last-failure-{suffix}", failed_at) or changed


def failure_suffix(resource: str, operation: str, interval_ms: int) -> str:
    return f"{resource}#{operation}_{interval_ms}"


def _parse_score(text: str | None) -> int:
    if not text:
        return 0
    if text.lstrip("+").upper() == "INFINITY":
        return INFINITY
    try:
        return int(text)
    except ValueError:
        return 0


def _format_score(score: int) -> str:
    return "INFINITY" if score >= INFINITY else str(score)


def _effective_on_fail(cib: Cib, result: ActionResult) -> str | None:
    """Return the operation's `on-fail`. Date rules are evaluated at the result's time in UTC, so every replica agrees."""
    resolver = resolved(cib, result.changed_at)
    resource = resolver.find(result.resource) or resolver.unconfigured_resource()
    return resource.operation_meta(result.operation, result.interval_ms).get("on-fail")
