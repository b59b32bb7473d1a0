"""Tests of a real manager process, without an engine, that finds the address of a predecessor that has crashed."""

from __future__ import annotations

import os
import signal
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
# The lifetimes are so long that the address cannot expire on a busy machine. Only a renewal gives more than 600 s.
MANAGER = """
import asyncio, pathlib, subprocess, sys
from quorate.core.addresses import address
from quorate.core.executor import Executor
from quorate.host import places
from quorate.host.agents import AgentRunner
from quorate.host.log import Log
from quorate.host.manager import daemon

address.LIFETIME_S_MIN = 1200
AgentRunner.prepare = lambda self: []  # It would create directories and cgroups outside the test's own.
Executor.active_services = lambda self: tuple(sys.argv[3:])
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


@pytest.mark.parametrize(
    ("ending", "active_services", "is_permanent"),
    [(REPLACEMENT_SIGNAL, ["vip"], True), (signal.SIGTERM, ["vip"], True), (signal.SIGTERM, [], False)],
    ids=["reload", "stop", "stop-of-an-empty-node"],
)
def test_the_manager_adopts_an_address_and_makes_it_permanent_if_it_leaves_it_running(
    first: Machine, config: Path, ending: signal.Signals, active_services: list[str], is_permanent: bool
) -> None:
    def lifetimes() -> list[int]:
        return [entry["valid_life_time"] for entry in first.entries(VIP)]

    argv = [sys.executable, "-c", MANAGER, str(config), f"{VIP}/24", *active_services]
    with first.call(lambda: subprocess.Popen(argv, env=os.environ | {"QUORATE_CONFIG": str(config)})) as manager:
        try:
            until(lambda: lifetimes() or manager.poll() is not None)
            until(lambda: (config.parent / "state/addresses").exists() or manager.poll() is not None)
            until(lambda: 600 < sum(lifetimes()) <= 1200, lifetimes)
            manager.send_signal(ending)
            manager.wait(PATIENCE_SECONDS)
        finally:
            manager.kill()
    assert manager.returncode in ((-signal.SIGKILL,) if ending is REPLACEMENT_SIGNAL else (0, 3))
    assert (lifetimes() == [FOREVER]) is is_permanent
