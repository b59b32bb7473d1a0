"""What the monitors of storage sets have said last, as the status of a CIB has it."""

from __future__ import annotations

from collections.abc import Iterator

from lxml import etree

FINE, DEGRADED = ("0", "8"), ("190", "191")  # of OCF monitors; the second of each for promoted instances
Element = etree._Element


def worry_of(root: Element, resource: str, node_id: str = "") -> str | None:
    """Why a resource that runs is not whole, "" if it is; None if no monitor has said anything since its start. `node_id`: where it is
    looked at; "": wherever it runs. By the recurring monitor: a probe looks at less."""
    states = [each for each in root.iterfind("status/node_state") if node_id in ("", each.get("id"))]
    found = [look for state in states for look in _looks(state, resource)]
    if not found:
        return None
    last = max(found, key=_age)
    return "" if last.get("rc-code") in FINE else last.get("exit-reason") or f"{resource} runs, and is not whole"


def _looks(state: Element, resource: str) -> Iterator[Element]:
    for entry in state.iterfind("lrm/lrm_resources/lrm_resource"):
        if (entry.get("id") or "").partition(":")[0] != resource:
            continue
        stopped = max((_age(each) for each in entry if each.get("operation") == "stop"), default=(-1, 0))
        for each in entry:
            is_look = each.get("operation") == "monitor" and each.get("interval", "0") != "0"
            if is_look and each.get("rc-code") in (*FINE, *DEGRADED) and _age(each) > stopped:
                yield each


def _age(entry: Element) -> tuple[int, int]:
    """A key that sorts records by age: greater for a later one. The last failure of a recurring monitor stays on record beside what this
    says since, under one call."""
    return int(entry.get("call-id") or 0), int(entry.get("last-rc-change") or 0)
