"""The runner starts a fence agent only while this node's turn in a fence race is open."""

from __future__ import annotations

import pytest

from quorate.core import effects as fx
from quorate.host import clock
from quorate.model.ids import SECOND

from .conftest import AgentRig


@pytest.mark.parametrize(("seconds_left", "output"), [(60, "started\n"), (-1, "")])
def test_an_agent_starts_only_before_its_deadline(rig: AgentRig, seconds_left: int, output: str) -> None:
    rig.fence("echo started")
    start_by = clock.now() + seconds_left * SECOND
    exited = rig.exited(
        fx.RunFenceAgent(key="k", agent="fence_x", action="off", timeout_ms=9_000, parameters={}, start_by=start_by)
    )
    assert (exited.output, exited.is_refused, exited.rc == 0) == (output, not output, bool(output))
