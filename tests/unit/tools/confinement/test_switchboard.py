"""The fork that runs the fence agents of a confined witness."""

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
from quorate.arbiter_servers.witness.power import Switchboard

folder = Path(sys.argv[1])
power.SETTINGS = msgspec.structs.replace(power.SETTINGS, fence_directories=(folder,))
configuration = config.parse(sys.stdin.buffer.read(), "witness.toml")
n1, n2 = configuration.clusters[0].nodes
board = Switchboard(configuration)

async def main():
    running = asyncio.create_task(board.run())
    off, status = await asyncio.gather(board.act("pair", n1, "off"), board.act("pair", n1, "status"))
    assert off.is_done and status.state == "on", (off, status)
    assert int((folder / "parent").read_text()) == board.process
    assert await board.problems("pair", n1) == "" and "fence_missing" in await board.problems("pair", n2)
    assert not (await board.act("pair", n1, "format")).is_done and not (await board.act("other", n1, "off")).is_done
    assert not (await board.act("pair", msgspec.structs.replace(n2, power=n1.power), "off")).is_done  # it goes by its own file
    os.kill(board.process, signal.SIGSTOP)
    asked = asyncio.create_task(board.act("pair", n1, "status"))
    await asyncio.sleep(0)
    os.kill(board.process, signal.SIGKILL)
    assert (await asked).state == "unknown" and "has ended" in await running
    assert not (await board.act("pair", n1, "off")).is_done

asyncio.run(main())
"""


def test_it_runs_only_the_configured_agents_and_its_end_confirms_nothing(tmp_path: Path) -> None:
    (tmp_path / "fence_parent").write_text(f"#!/bin/sh\necho $PPID > {tmp_path}/parent\n")
    (tmp_path / "fence_parent").chmod(0o755)
    done = subprocess.run(
        [sys.executable, "-P", "-c", PLAYED, tmp_path], input=SETTINGS, capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stderr) == (0, "")
