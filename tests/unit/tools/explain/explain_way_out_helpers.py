"""Builders for failure histories, shared by test_explain_way_out.py and other test files."""

from __future__ import annotations

from tests import build

from .explain_helpers import attributes

MANY = "INFINITY"


def histories(node: int, **ended: tuple[str, int, int]) -> str:
    """Build one node's histories from resource=(operation, exit code, interval in ms). A stop follows each failure."""
    xml = ""
    for number, (name, (operation, rc, interval_ms)) in enumerate(ended.items(), 1):
        entries = [(f"{name}_last_failure_0" if rc else f"{name}_last_0", operation, rc, interval_ms, 2 * number)]
        entries += [(f"{name}_last_0", "stop", 0, 0, 2 * number + 1)] if rc and operation != "stop" else []
        records = (
            build.lrm_rsc_op(
                name,
                what,
                code,
                interval_ms=every,
                call=call,
                action=call,
                id=id,
                exit_reason="it says why" if code else "",
            )
            for id, what, code, every, call in entries
        )
        xml += build.lrm_resource(name, "".join(records))
    return build.lrm(node, xml)


def failed(node: int, *names: str, rc: int = 1) -> str:
    """Build a node status in which these resources failed to start and are therefore banned from the node."""
    return histories(node, **{name: ("start", rc, 0) for name in names}) + attributes(
        node, **{f"fail_count_{name}__start_0": MANY for name in names}
    )
