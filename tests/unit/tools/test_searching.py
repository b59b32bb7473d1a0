"""Searches that may be slow run in a separate process, with a time limit."""

from __future__ import annotations

import threading

import pytest

from quorate.tools import pacemaker_commands
from quorate.tools.backends.searching import run_with_timeout
from quorate.tools.failure import CommandFailed


@pytest.mark.parametrize(
    ("args", "is_long"),
    [
        (["-Q", "--xpath", "//primitive[@id='a']"], False),
        (["-Q", "-A", "//primitive[last()]"], True),
        (["--query", "--xpath=count(//*)"], True),
        (["-D", "-A"], False),
        (["-Q"], False),
    ],
)
def test_the_tool_server_gives_them_a_process(args: list[str], is_long: bool) -> None:
    assert pacemaker_commands.is_cpu_heavy("cibadmin", args) is is_long


def test_a_search_ends_at_its_timeout() -> None:
    done = threading.Event()
    with pytest.raises(CommandFailed) as failure:
        run_with_timeout(done.wait, 0.05)
    done.set()
    assert failure.value.code == 124 and "within 0.05 s" in failure.value.message
    assert run_with_timeout(lambda: 3) == 3
    with pytest.raises(ZeroDivisionError):
        run_with_timeout(lambda: 1 // 0)
