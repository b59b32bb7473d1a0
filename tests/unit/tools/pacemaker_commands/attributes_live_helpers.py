"""A helper that runs commands against a `FakeManager`, shared by test_attributes_live.py and other test files."""

from __future__ import annotations

from quorate.tools import pacemaker_commands
from quorate.tools.invocation import capturing_invocation
from tests.unit.tools.fake_manager import FakeManager


def run(manager: FakeManager, *words: str, **environ: str) -> tuple[int, str, str]:
    call, out, err = capturing_invocation(*words, environ={"QUORATE_RUN": manager.directory, **environ})
    return pacemaker_commands.execute(call), out.getvalue(), err.getvalue()
