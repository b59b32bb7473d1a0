"""Tests of the process that holds a lab's nodes."""

from __future__ import annotations

import asyncio
from pathlib import Path
from unittest.mock import AsyncMock

import pytest

from quorate.lab import keeper
from quorate.lab.plan import LabPlan
from tests.waiting import PATIENCE_SECONDS, async_until


def test_a_lab_closes_while_the_relay_is_connected(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The relay to the consoles disconnects only when the lab has exited."""

    async def close_lab() -> None:
        supervisor = keeper.LabSupervisor(".", LabPlan(nodes=(), networks=()))
        with supervisor._events:
            running = asyncio.create_task(supervisor.run())
            await async_until((tmp_path / "control").exists)
            _, writer = await asyncio.open_unix_connection("control")
            writer.write(b'{"op": "close"}\n')
            finished, _ = await asyncio.wait([running], timeout=PATIENCE_SECONDS)
            writer.close()
            await running
        assert finished

    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(keeper, "run_ip_commands", AsyncMock())
    asyncio.run(close_lab())
