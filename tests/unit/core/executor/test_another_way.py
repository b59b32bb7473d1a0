"""Tests for actions that an agent cannot do but a stop and a start can. Their failure must not ban the resource from
the node.
"""

from __future__ import annotations

import pytest

from quorate.core.events import AgentExited
from quorate.core.executor.results import exit_outcome, read_parameter_metadata
from quorate.model.entries import ActionRequest
from quorate.model.return_codes import OP_STATUS_COMPLETE, OP_STATUS_ERROR
from quorate.model.words import in_words
from tests.entries import make_request

METADATA = """<resource-agent name="x" version="7"><version>{api}</version><parameters>
<parameter name="own" unique="1"/><parameter name="shared" unique="0"/><parameter name="live" unique="1" reloadable="1"/></parameters>
<actions><action name="start"/>{actions}</actions></resource-agent>"""
RELOAD, RELOAD_AGENT = '<action name="reload"/>', '<action name="reload-agent"/>'


def request(operation: str) -> ActionRequest:
    return make_request(node="a", resource="r", provider="p", agent="x", operation=operation)


@pytest.mark.parametrize(
    ("operation", "rc", "told"),
    [
        ("reload-agent", 3, (1, OP_STATUS_ERROR)),
        ("reload-agent", 1, (1, OP_STATUS_ERROR)),
        ("reload-agent", 6, (1, OP_STATUS_ERROR)),
        ("reload-agent", 0, (0, OP_STATUS_COMPLETE)),
        ("migrate_to", 3, (1, OP_STATUS_ERROR)),
        ("migrate_from", 3, (1, OP_STATUS_ERROR)),
        ("migrate_to", 1, (1, OP_STATUS_COMPLETE)),
        ("promote", 3, (3, OP_STATUS_COMPLETE)),
        ("start", 3, (3, OP_STATUS_COMPLETE)),
        ("notify", 3, (0, OP_STATUS_COMPLETE)),
    ],
)
def test_result_of_a_failure(operation: str, rc: int, told: tuple[int, int]) -> None:
    code, status, reason = exit_outcome(AgentExited(key="k", rc=rc), request(operation))
    assert (code, status) == told
    if rc == 3 and operation != "notify":
        assert in_words(reason) == f"ocf:p:x has no action {operation}"


@pytest.mark.parametrize(
    ("api", "actions", "restart"),
    [
        ("1.0", RELOAD, ("own", "live")),
        ("1.0", RELOAD_AGENT, None),
        ("1.0", RELOAD + RELOAD_AGENT, ("own", "live")),
        ("1.1", RELOAD, None),
        ("1.1", RELOAD + RELOAD_AGENT, ("own", "shared")),
        ("1.10", RELOAD_AGENT, ("own", "shared")),
        ("", RELOAD, ("own", "live")),
        ("", "", None),
    ],
)
def test_which_parameters_need_a_restart(api: str, actions: str, restart: tuple[str, ...] | None) -> None:
    facts = read_parameter_metadata(METADATA.format(api=api, actions=actions).encode())
    assert facts is not None and facts.restart_parameters == restart
