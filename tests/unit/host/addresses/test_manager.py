"""Tests of a real manager process, without an engine, that finds the address of a predecessor that has crashed."""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from quorate.host import places
from quorate.host.manager.storage import StateStorage
from quorate.host.process.stop_signals import REPLACEMENT_SIGNAL
from quorate.host.sockets import listen
from quorate.model.entries import Position
from quorate.model.settings import Settings
from tests import build
from tests.waiting import PATIENCE_SECONDS, until

from .network_helpers import NEEDS_ROOT, Machine

pytestmark = NEEDS_ROOT
VIP, FOREVER = "192.0.2.100", 2**32 - 1
MANAGER = """
import asyncio, pathlib, subprocess, sys
from quorate.host import places
from quorate.host.agents import AgentRunner
from quorate.host.log import Log
from quorate.host.manager import daemon

AgentRunner.prepare = lambda self: []  # It would create directories and cgroups outside the test's own.
settings = places.load_settings(pathlib.Path(sys.argv[1]))
subprocess.run(f"ip address add {sys.argv[2]} dev eth0 valid_lft 600 preferred_lft 600".split(), check=True)
manager = daemon.Manager(daemon.manager_configuration(settings))
sys.exit(asyncio.run(daemon.serve(manager, settings, places.places(settings), Log("n1", "manager", ""))))
"""


@pytest.fixture
def config(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    monkeypatch.delenv("QUORATE_RUN", raising=False)
    head = f'key_file = "{tmp_path}/authkey"\nstate_dir = "{tmp_path}/state"\nrun_dir = "{tmp_path}/run"\n'
    path = tmp_path / "quorate.toml"
    path.write_text(build.settings_toml(head, network="192.0.2"))
    paths = places.places(Settings.parse(path.read_text(), str(path)))
    places.make_places(paths)
    inside = build.parameters("vip", ip=VIP) + build.meta("vip", overlap="harmless")
    storage = StateStorage(paths.state_dir / "cib")
    storage.load()
    storage.save_state(1, Position(1, 1), build.cib(build.primitive("vip", inside, "ocf:quorate:address")).serialize())
    storage.close()
    with listen(paths.engine_socket):
        yield path


def test_the_manager_takes_off_the_lifetime_that_an_older_release_has_left(first: Machine, config: Path) -> None:
    def lifetimes() -> list[int]:
        return [entry["valid_life_time"] for entry in first.entries(VIP)]

    argv = [sys.executable, "-c", MANAGER, str(config), f"{VIP}/24"]
    with first.call(lambda: subprocess.Popen(argv, env=os.environ | {"QUORATE_CONFIG": str(config)})) as manager:
        try:
            until(lambda: lifetimes() or manager.poll() is not None)
            until(lambda: lifetimes() == [FOREVER], lifetimes)
            manager.send_signal(REPLACEMENT_SIGNAL)
            manager.wait(PATIENCE_SECONDS)
        finally:
            manager.kill()
    assert (manager.returncode, lifetimes()) == (-REPLACEMENT_SIGNAL, [FOREVER])
