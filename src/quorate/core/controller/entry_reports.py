"""Words the log lines for the results of operations, and for changes of the configuration.

Every node logs failures and changes, because the log of the node that failed may be lost with it. A success is logged
only by the DC and by the node that ran the operation. No decision depends on these texts.
"""

from __future__ import annotations

from itertools import islice

from quorate.core import effects as fx
from quorate.model import entries
from quorate.model.agents.error_output import without_middle
from quorate.model.agents.results import RC_TEXT, result_message
from quorate.model.cib import Cib, status
from quorate.model.cib.meta import find_meta
from quorate.model.cib.recovery import count_failures
from quorate.model.return_codes import OCF_REFUSED, OP_STATUS_CANCELLED, OP_STATUS_COMPLETE
from quorate.model.text.patterns import lazy_pattern
from quorate.model.values import format_score, parse_score
from quorate.model.words import in_words

_STATES_BY_RC = {0: "running", 7: "stopped", 8: "promoted"}
_COMMAND_CHARACTERS_MAX = 300
_CHANGES_MAX, _PATCH_BYTES_MAX = 6, 16 * 1024
# One change of a patch set, with the ID of the element that it creates.
_CHANGE = lazy_pattern(r'<change operation="(create|modify|delete)" path="(/cib/configuration[^"]*)"[^<]*(?=(<[^>]*))')
_ID = lazy_pattern(r"""\bid=["']([^"']{1,100})""")
_TAG = lazy_pattern(r"<([\w-]{1,100})")
_PAST_TENSES = {"create": "created", "modify": "modified", "delete": "deleted"}
_PLAIN_VALUE = lazy_pattern(r"-?(?:\d{1,5}|INFINITY)|red|yellow|green|true|false|on|off")  # Others may be secrets.


def report_result(result: entries.ActionResult, cib: Cib, *, is_involved: bool) -> list[fx.Report]:
    """Return the line for a result that the CIB already contains, or none if it changes no state."""
    if result.status == OP_STATUS_CANCELLED or result.operation == "notify" or result.rc == OCF_REFUSED:
        return []
    fields = {"resource": result.resource, "node": result.node}
    if not status.is_failed_result(result.rc, result.status, result.key):
        if not is_involved or result.interval_ms or result.operation == "monitor":
            return []
        fields |= {"operation": result.operation, "time": f"{result.execution_ms / 1000:.1f} s"}
        return [fx.Report(severity="notice", code="action-done", fields=fields)]
    if state := _find_probed_state(result):
        report = fx.Report(severity="notice", code="resource-found", fields=fields | {"state": state})
        return [report] if is_involved else []
    fields["reason"] = result.reason
    if not _has_failed(result):
        return [fx.Report(severity="warning", code="resource-degraded", fields=fields)]
    fields |= {
        "operation": _format_operation(result),
        "result": _format_code(result),
        "fail_count": _format_fail_count(result, cib),
        "rc": str(result.rc),
    }
    severity = "warning" if result.operation == "monitor" else "error"
    return [fx.Report(severity=severity, code="action-failed", fields=fields)]


def report_refusal(result: entries.ActionResult, severity: str) -> fx.Report:
    fields = {"resource": result.resource, "node": result.node, "operation": result.operation}
    return fx.Report(severity=severity, code="action-failed", fields=fields | {"refusal": result.reason or "refused"})


def format_result(result: entries.ActionResult) -> str:
    """Return a result as the cause of a transition."""
    if state := _find_probed_state(result):
        return f"{result.resource} was found {state} on {result.node}"
    outcome = "was not executed" if result.rc == OCF_REFUSED else "failed" if _has_failed(result) else "succeeded"
    return f"{_format_operation(result)} of {result.resource} on {result.node} {outcome}"


def report_change(change: entries.Change) -> list[fx.Report]:
    """Return the line for a change of the configuration. It names elements, but no values, which may be secret."""
    changes = _format_patch(change.xml) if change.kind == "patch" and change.xml else ""
    if change.changes_only_status or "node_state" in (change.xpath or "") or not (change.command or changes):
        return []
    fields = {"user": change.user, "node": change.origin, "command": _format_command(change), "changes": changes}
    return [fx.Report(severity="notice", code="configuration-changed", fields=fields)]


def format_change(change: entries.Change) -> str:
    return f"a change by {change.user or 'the cluster'} on {change.origin} ({_format_command(change)})"


def format_attribute(update: entries.AttributeUpdate) -> str:
    value = update.value
    outcome = "was deleted" if value is None else f"is now {value}" if _PLAIN_VALUE.fullmatch(value) else "has changed"
    return f"attribute {update.name} of {update.node} {outcome}"


def _format_command(change: entries.Change) -> str:
    return without_middle(change.command or change.client or change.kind, _COMMAND_CHARACTERS_MAX)


def _format_patch(xml: bytes) -> str:
    """Return the first changes of a patch set. It is not parsed, because it may have megabytes."""
    clauses = []
    for change in islice(_CHANGE.finditer(xml[:_PATCH_BYTES_MAX].decode(errors="replace")), _CHANGES_MAX + 1):
        element = change[3] if change[1] == "create" else ""
        names = _ID.findall(change[2] + element) or _TAG.findall(element)
        clauses.append(f"{_PAST_TENSES[change[1]]} {names[-1] if names else change[2].rpartition('/')[2]}")
    has_more = len(clauses) > _CHANGES_MAX or (bool(clauses) and len(xml) > _PATCH_BYTES_MAX)
    return ", ".join(clauses[:_CHANGES_MAX] + ["..."] * has_more)


def _has_failed(result: entries.ActionResult) -> bool:
    return status.is_failed_result(status.effective_rc(result.rc), result.status, result.key)


def _format_operation(result: entries.ActionResult) -> str:
    return "probe" if result.operation == "monitor" and not result.interval_ms else result.operation


def _find_probed_state(result: entries.ActionResult) -> str:
    is_answer = _format_operation(result) == "probe" and result.status == OP_STATUS_COMPLETE
    return _STATES_BY_RC.get(status.effective_rc(result.rc), "") if is_answer else ""


def _format_code(result: entries.ActionResult) -> str:
    if result.status != OP_STATUS_COMPLETE:
        return in_words(result_message(result.rc, result.status)).lower()
    return "running in an unexpected role" if result.rc in (0, 8) else RC_TEXT.get(result.rc, "error")


def _format_fail_count(result: entries.ActionResult, cib: Cib) -> str:
    count = min(count_failures(cib, result.node, result.resource), status.INFINITY)
    if not count:
        return ""
    threshold = parse_score(find_meta(cib, result.resource, "migration-threshold") or "INFINITY") or 0
    return format_score(count) + (", which excludes this node" if 0 < threshold <= count else "")
