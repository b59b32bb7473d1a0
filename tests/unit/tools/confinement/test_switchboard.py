"""Tests of the forked helper that runs the fence agents of a confined witness."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

SETTINGS = f"""
[listen]
address = "127.0.0.1"
[[clusters]]
name = "pair"
[[clusters.nodes]]
name = "n1"
token_sha256 = "{1:064}"
[[clusters.nodes.power]]
agent = "fence_parent"
[[clusters.nodes]]
name = "n2"
token_sha256 = "{2:064}"
[[clusters.nodes.power]]
agent = "fence_missing"
"""
PLAYED = """
import asyncio, os, signal, sys
from pathlib import Path
import msgspec
from quorate.arbiter_servers.witness import config, power
from quorate.arbiter_servers.witness.power import ForkedAgentRunner

folder = Path(sys.argv[1])
power.DEFAULT_AGENT_SETTINGS = msgspec.structs.replace(power.DEFAULT_AGENT_SETTINGS, fence_directories=(folder,))
configuration = config.parse(sys.stdin.buffer.read(), "witness.toml")
n1, n2 = configuration.clusters[0].nodes
board = ForkedAgentRunner(configuration)

async def main():
    running = asyncio.create_task(board.run_until_failure())
    off, status = await asyncio.gather(board.run_action("pair", n1, "off"), board.run_action("pair", n1, "status"))
    assert off.is_confirmed and status.state == "on", (off, status)
    assert int((folder / "parent").read_text()) == board.pid
    assert await board.device_problems("pair", n1) == "" and "fence_missing" in await board.device_problems("pair", n2)
    assert not (await board.run_action("pair", n1, "format")).is_confirmed and not (await board.run_action("other", n1, "off")).is_confirmed
    # It goes by its own file.
    assert not (await board.run_action("pair", msgspec.structs.replace(n2, power=n1.power), "off")).is_confirmed
    os.kill(board.pid, signal.SIGSTOP)
    asked = asyncio.create_task(board.run_action("pair", n1, "status"))
    await asyncio.sleep(0)
    os.kill(board.pid, signal.SIGKILL)
    assert (await asked).state == "unknown" and "has ended" in await running
    assert not (await board.run_action("pair", n1, "off")).is_confirmed

asyncio.run(main())
"""


def test_it_runs_only_the_configured_agents_and_its_death_confirms_nothing(tmp_path: Path) -> None:
    (tmp_path / "fence_parent").write_text(f"#!/bin/sh\necho $PPID > {tmp_path}/parent\n")
    (tmp_path / "fence_parent").chmod(0o755)
    done = subprocess.run(
        [sys.executable, "-P", "-c", PLAYED, tmp_path], input=SETTINGS, capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")
