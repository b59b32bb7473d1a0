"""Forgetting failures (crm_resource --cleanup), as the peer does it: what is failing goes with all that is known of it there.

A recurring monitor that goes on failing would be recorded again at once, with all that followed from it: a resource that
`on-fail=block` holds back would be blocked again. So its whole history is forgotten on that node; it is probed, and the cluster decides
by what is so now.
"""

from __future__ import annotations

from lxml import etree

from quorate.core.scheduler import WorkingSet
from quorate.model.cib.status import has_failed
from quorate.model.entries import is_of
from quorate.model.values import parse_integer

from ..backends import Backend
from .resources import clear_history


def forget_all(backend: Backend, resource: str | None, node: str | None, operation: str | None, interval_ms: int | None) -> None:
    """Clear the history of operations, not only the failures. None stands for all."""
    clear_history(backend, resource=resource, node=node, operation=operation, interval_ms=interval_ms, failures_only=False)


def forget_failures(
    backend: Backend, ws: WorkingSet, resource: str | None, node: str | None, operation: str | None, interval_ms: int | None
) -> None:
    for failing, where in _failing(ws, resource, node, operation, interval_ms):
        clear_history(backend, resource=failing, node=where, failures_only=False)
    clear_history(backend, resource=resource, node=node, operation=operation, interval_ms=interval_ms, failures_only=True)


def _failing(
    ws: WorkingSet, resource: str | None, node: str | None, operation: str | None, interval_ms: int | None
) -> list[tuple[str, str]]:
    """(resource, node) where a recurring operation that was asked for has failed the last time."""
    found = []
    for state in ws.cib.iterfind("status/node_state"):
        name = state.get("uname", "")
        if node not in (None, name):
            continue
        for entry in state.iterfind("lrm/lrm_resources/lrm_resource"):
            id = entry.get("id", "")
            if is_of(resource, id) and any(_is_failing(record, operation, interval_ms) for record in entry.iterfind("lrm_rsc_op")):
                found.append((id, name))
    return found


def _is_failing(record: etree._Element, operation: str | None, interval_ms: int | None) -> bool:
    interval = record.get("interval", "0")
    if interval == "0" or operation not in (None, record.get("operation")) or interval_ms not in (None, _number(interval)):
        return False
    return has_failed(_number(record.get("rc-code")), _number(record.get("op-status")), record.get("transition-key", ""))


def _number(text: str | None) -> int:
    return parse_integer(text or "") or 0
