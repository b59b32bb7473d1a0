"""Reads the latest monitor results of storage sets (RAID arrays on shared disks) from the status section of a CIB."""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

from quorate.model.values import parse_integer

# OCF monitor exit codes; the second of each pair is for promoted instances
HEALTHY_CODES, DEGRADED_CODES = ("0", "8"), ("190", "191")
Element = etree._Element


def degraded_reason(root: Element, resource: str, node_id: str = "") -> str | None:
    """Return why a running resource is degraded, "" if it is healthy, or None if no monitor has reported since it
    started.

    `node_id` selects the node, and "" means wherever it runs. Only the recurring monitor counts, because a probe checks
    less.
    """
    states = [node_state for node_state in root.iterfind("status/node_state") if node_id in ("", node_state.get("id"))]
    results = [result for state in states for result in _monitor_results(state, resource)]
    if not results:
        return None
    latest_result = max(results, key=_recency_key)
    # The fallback text "is not whole" means that the resource is degraded.
    return (
        ""
        if latest_result.get("rc-code") in HEALTHY_CODES
        else latest_result.get("exit-reason") or f"{resource} runs, and is not whole"
    )


def _monitor_results(state: Element, resource: str) -> Iterator[Element]:
    """Yield a node's healthy and degraded results of the resource's recurring monitors since its last stop."""
    for entry in state.iterfind("lrm/lrm_resources/lrm_resource"):
        if (entry.get("id") or "").partition(":")[0] != resource:
            continue
        last_stop = max((_recency_key(stop) for stop in entry if stop.get("operation") == "stop"), default=(-1, 0))
        for operation in entry:
            is_recurring_monitor = operation.get("operation") == "monitor" and operation.get("interval", "0") != "0"
            if (
                is_recurring_monitor
                and operation.get("rc-code") in (*HEALTHY_CODES, *DEGRADED_CODES)
                and _recency_key(operation) > last_stop
            ):
                yield operation


def _recency_key(entry: Element) -> tuple[int, int]:
    """Return a sort key that is greater for a later history entry.

    The last failure of a recurring monitor stays in the history next to its later result, with the same call id, so the
    time breaks the tie.
    """
    return parse_integer(entry.get("call-id", "")) or 0, parse_integer(entry.get("last-rc-change", "")) or 0
