"""A routine run is left alone at first. It must still be read, timed out and killed like any other."""

from __future__ import annotations

import asyncio
from pathlib import Path

from quorate.host.agents.process import RunningProcess


def run(script, timeout_s=120.0, kills=False):
    """Return the exit of a shell script, and whether it was reported as lasting."""

    async def main():
        loop, lasted = asyncio.get_running_loop(), []
        ended = loop.create_future()
        process = RunningProcess(
            loop,
            ["/bin/sh", "-c", script],
            {"PATH": "/usr/bin:/bin"},
            directory=Path("/"),
            timeout_s=timeout_s,
            on_exit=ended.set_result,
            on_lasting=lasted.append,
        )
        if kills:
            process.kill()
        return await ended, bool(lasted)

    return asyncio.run(main())


def test_the_output_of_a_quick_run_is_kept():
    exit, _ = run("echo out; echo ocf-exit-reason:broken >&2; exit 7")
    assert (exit.code, exit.output, exit.reason) == (7, b"out\n", "broken")


def test_more_output_than_a_pipe_holds_does_not_block():
    exit, has_lasted = run("head -c 500000 /dev/zero; head -c 500000 /dev/zero >&2")
    assert (exit.code, len(exit.output), has_lasted) == (0, 500_000, True)


def test_the_whole_timeout_applies():
    exit, has_lasted = run("sleep 600", timeout_s=0.5)
    assert exit.timed_out and has_lasted and exit.execution_ms >= 499


def test_it_can_be_killed_at_once():
    exit, has_lasted = run("sleep 600", kills=True)
    assert exit.killed and not exit.timed_out and not has_lasted
