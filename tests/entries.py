"""Builds the log entries of an action. By default it runs once, with the Dummy agent on n1, and succeeds."""

from quorate.model.entries import ActionRequest, ActionResult

_ACTION = {"key": "1:1:0:u", "agent_class": "ocf", "provider": "heartbeat", "agent": "Dummy", "interval_ms": 0}


def make_request(*, node="n1", **fields) -> ActionRequest:
    defaults = {"node": node, "executor": node, "timeout_ms": 20_000, "target_rc": 0, "parameters": {}}
    return ActionRequest(**_ACTION | defaults | fields)


def make_result(*, node="n1", **fields) -> ActionResult:
    defaults = {"node": node, "executor": node, "rc": 0, "status": 0, "call_id": 1, "reason": ""}
    return ActionResult(**_ACTION | defaults | fields)
