"""An example of every request type, shared by test_request_rights.py and other test files."""

from __future__ import annotations

from typing import Any

from quorate.model.messages import protocol

from .requests_helpers import change

OPTION = '<crm_config><cluster_property_set id="o"><nvpair id="{0}" name="{0}" value="{1}"/></cluster_property_set></crm_config>'

GIVEN: dict[str, Any] = {
    "request": "q",
    "kind": "modify",
    "name": "colour",
    "value": "red",
    "target": "n1",
    "action": "reboot",
    "resource": "web",
    "node": "n1",
    "node_id": 9,
    "decision": "no",
    "token": "t",
    "timeout_ms": 1,
    "agent": "ocf:pacemaker:Dummy",
    "new_settings": None,
    "verb": "resume",
}


def example(kind: type[Any]) -> Any:
    if kind is protocol.CibChange:
        return change(9, OPTION.format("batch-limit", "3").encode())
    if kind is protocol.RaiseAlertRequest:
        return kind(serial=9)
    return kind(serial=9, **{name: GIVEN[name] for name in kind.__struct_fields__ if name in GIVEN})
