"""What a fence agent reads on standard input, from the manager and from commands."""

from __future__ import annotations

from pathlib import Path

import pytest

from quorate.model.agents import format_fence_agent_input
from quorate.tools.commands import agents, fencing


def test_a_line_break_cannot_inject_an_option() -> None:
    assert (
        format_fence_agent_input({"port": "n1\naction=on\r\nport=n2", "action": "off"})
        == b"port=n1 action=on  port=n2\naction=off\n"
    )


def test_commands_also_remove_line_breaks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    agent = tmp_path / "fence_echo"
    agent.write_text("#!/bin/sh\ncat\n")
    agent.chmod(0o755)
    monkeypatch.setattr(agents, "FENCE_DIRECTORIES", (str(tmp_path),))
    ran = fencing.run_fence_agent("fence_echo", "status", {"port": "n1\naction=off"}, 20)
    assert ran.output == "port=n1 action=off\naction=status\n"
