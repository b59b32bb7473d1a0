"""Reads the latest monitor results of storage sets (RAID arrays on shared disks) from the status section of a CIB."""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

# OCF monitor exit codes; the second of each pair is for promoted instances
FINE, DEGRADED = ("0", "8"), ("190", "191")
Element = etree._Element


def worry_of(root: Element, resource: str, node_id: str = "") -> str | None:
    """Return why a running resource is degraded, "" if it is healthy, or None if no monitor has reported since it
    started.

    `node_id` selects the node, and "" means wherever it runs. Only the recurring monitor counts, because a probe checks
    less.
    """
    states = [each for each in root.iterfind("status/node_state") if node_id in ("", each.get("id"))]
    found = [look for state in states for look in _looks(state, resource)]
    if not found:
        return None
    last = max(found, key=_age)
    return "" if last.get("rc-code") in FINE else last.get("exit-reason") or f"{resource} runs, and is not whole"


def _looks(state: Element, resource: str) -> Iterator[Element]:
    """Yield a node's healthy and degraded results of the resource's recurring monitors since its last stop."""
    for entry in state.iterfind("lrm/lrm_resources/lrm_resource"):
        if (entry.get("id") or "").partition(":")[0] != resource:
            continue
        stopped = max((_age(each) for each in entry if each.get("operation") == "stop"), default=(-1, 0))
        for each in entry:
            is_look = each.get("operation") == "monitor" and each.get("interval", "0") != "0"
            if is_look and each.get("rc-code") in (*FINE, *DEGRADED) and _age(each) > stopped:
                yield each


def _age(entry: Element) -> tuple[int, int]:
    """Return a sort key that is greater for a later history entry.

    The last failure of a recurring monitor stays in the history next to its later result, with the same call id, so the
    time breaks the tie.
    """
    return int(entry.get("call-id") or 0), int(entry.get("last-rc-change") or 0)
