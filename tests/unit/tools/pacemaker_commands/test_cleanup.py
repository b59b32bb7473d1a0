"""Tests of the requests that `crm_resource --cleanup` sends to the cluster."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.model.cib import Cib
from quorate.model.messages import protocol
from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.unit.tools.fake_manager import CIB, FakeManager

MONITOR = (
    b'<lrm_rsc_op id="web_monitor_10000" operation_key="web_monitor_10000" operation="monitor" transition-key="2:1:0:u" '
    b'transition-magic="0:%(rc)s;2:1:0:u" call-id="6" rc-code="%(rc)s" op-status="0" interval="10000"/></lrm_resource>'
)


def asked(directory: Path, rc: bytes, *words: str) -> list[tuple[str | None, str | None, bool]]:
    with FakeManager(str(directory)) as manager:
        manager.cib = Cib.parse(CIB.replace(b"</lrm_resource>", MONITOR % {b"rc": rc}))
        call, _, err = capturing_invocation("crm_resource", *words, environ={"QUORATE_RUN": manager.directory})
        assert pacemaker_commands.execute(call) == 0, err.getvalue()
        return [
            (request.resource, request.node, request.failures_only)
            for request in manager.asked
            if isinstance(request, protocol.ClearHistory)
        ]


@pytest.mark.parametrize(
    ("words", "whole"),
    [
        (("-C", "-r", "web"), True),
        (("-C",), True),
        (("-C", "-N", "node1"), True),
        (("-C", "-r", "web", "-N", "node2"), False),
        (("-C", "-r", "web", "-n", "monitor", "-I", "10s"), True),
        (("-C", "-r", "web", "-n", "start"), False),
    ],
)
def test_the_whole_history_is_cleared_where_a_monitor_keeps_failing(
    tmp_path: Path, words: tuple[str, ...], whole: bool
) -> None:
    requests = asked(tmp_path, b"7", *words)
    assert (("web", "node1", False) in requests) == whole
    assert [request[2] for request in requests] == [*([False] if whole else []), True]


def test_a_healthy_monitor_keeps_running(tmp_path: Path) -> None:
    assert asked(tmp_path, b"0", "-C", "-r", "web") == [("web", None, True)]
