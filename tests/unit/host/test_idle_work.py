"""Counts the work that an idle node repeats for each monitor and each poll."""

from __future__ import annotations

import asyncio
import contextlib
import cProfile
import os
from collections import Counter
from collections.abc import Callable
from pathlib import Path

import pytest

from quorate.core.effects import RunAgent
from quorate.host import clock, run_reserve
from quorate.host.agents import AgentSettings, plans, residents
from quorate.host.agents.environment import ocf_environment
from quorate.host.engine.carrier import fault_of
from quorate.host.event_loop import disk_threads
from tests.waiting import PATIENCE_SECONDS


def count_calls(work: Callable[[], object]) -> Counter[str]:
    """Run `work` twice, and return how often the second run called each Python function."""
    work()
    profile = cProfile.Profile(builtins=False)
    profile.runcall(work)
    counts: Counter[str] = Counter()
    for row in profile.getstats():
        if not isinstance(row.code, str):  # Later versions of Python list some built-in functions too.
            counts[row.code.co_name] += row.callcount
    return counts


def test_the_path_of_an_agent_is_resolved_once(tmp_path: Path) -> None:
    (tmp_path / "x").touch()
    settings = AgentSettings(run_directory=tmp_path, init_directory=tmp_path)
    assert count_calls(lambda: plans.find(settings, "lsb", None, "x"))["pinned_path"] == 1


def test_a_valid_environment_is_checked_as_a_whole(tmp_path: Path) -> None:
    settings = AgentSettings(run_directory=tmp_path)
    monitor = RunAgent(
        key="k",
        resource="r",
        agent_class="ocf",
        provider="test",
        agent="x",
        operation="monitor",
        interval_ms=1000,
        timeout_ms=1000,
        parameters={"option": "a=b"},
        meta={},
    )
    assert count_calls(lambda: ocf_environment({}, settings, monitor))["_is_valid_name"] == 1
    assert ocf_environment({"A": "x\0y"}, settings, monitor)["A"] == "xy"
    assert "A=" not in ocf_environment({"A=": "x"}, settings, monitor)


def test_an_agent_without_the_marker_is_checked_once_a_minute(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(disk_threads, "WAIT_SECONDS", PATIENCE_SECONDS)
    (program := tmp_path / "x").touch()
    os.utime(program, (0, 0))
    with contextlib.closing(asyncio.new_event_loop()) as loop:
        pool = residents.ResidentPool(loop, {}, tmp_path)
        assert count_calls(lambda: pool.run(program, "monitor", {}))["read_in_thread"] == 0
        program.write_bytes(residents.STAYS_LOADED_MARKER)
        later = clock.now() + residents.MARKER_CHECK_INTERVAL_NS
        monkeypatch.setattr(clock, "now", lambda: later)
        counts = count_calls(lambda: pool.run(program, "monitor", {}))
        assert counts["read_in_thread"] == counts["_load_later"] == 1


def test_a_poll_of_a_nic_asks_the_kernel_but_parses_no_address() -> None:
    counts = count_calls(lambda: fault_of("127.0.0.1"))
    assert (counts["_query_route"], counts["ip_address"]) == (1, 0)


def test_a_complete_reserve_is_checked_with_few_calls(tmp_path: Path) -> None:
    assert count_calls(lambda: run_reserve.fill(tmp_path)).total() < 6 * len(run_reserve.SPARE_FILE_SIZES)
