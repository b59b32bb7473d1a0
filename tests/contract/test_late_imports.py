"""Test the modules that the last release's processes import from the new files between an upgrade and `quorate reload`.

They must exist under their former names, and must work with the old modules that are already loaded.
test_late_imports_of_0_4.py has the cases of 0.4.0, whose nodes usually run from a copy.
"""

from __future__ import annotations

import importlib.util
import io
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from quorate.console.proving.task import Task
from quorate.console.proving.worker import TaskUnpickler
from quorate.model.settings import Settings
from tests import build

from .late_imports_helpers import LAST, NEWER, OF_THE_COURIER, OLD, RELEASED, TOP, modules_of, output_of

LATE = {
    "quorate.host.alerts.receiver": "run",  # when the answer receiver restarts
    "quorate.host.remote.calls": "Calls",  # when the first remote node is configured
    # When an arbiter is added.
    **{f"quorate.host.arbiters.{kind}": "Driver" for kind in ("command", "disk", "lock", "reference", "witness")},
}
STARTED = (  # these are started by module name in a new process, so they can move if quorate._former_names lists them
    "quorate.command",
    "quorate.console.proving.worker",
    "quorate.host.inspector.program",
    "quorate.host.disk.service",
    "quorate.host.engine.corosync",
    "quorate.host.engine.heartbeat",
    "quorate.host.readiness.look",
    "quorate.host.slowness.look",
    "quorate.host.supervisor.resumed",
    "quorate.host.supervisor.trial",
    "quorate.host.watchdog.feeder",
    "quorate.tools.cli.__main__",
    "quorate.tools.report.recordings",
    "quorate.tools.store.guardian",
)
OPENED = (  # these are opened by path, so they cannot move; the updater watches its own file
    "host/agents/resident_program.py",
    "host/alerts/launch.py",
    "host/update/service.py",
)
SUPERVISOR = """
import importlib, os, sys, traceback
old, new, *late = sys.argv[1:]
sys.path.insert(0, old)
import quorate.command, quorate.host.supervisor.run
from quorate.host.supervisor import preloading

assert preloading.__file__.startswith(old)
preloading.load(preloading._SHARED)
for name, module in list(sys.modules.items()):  # the upgrade
    if name.partition(".")[0] == "quorate" and hasattr(module, "__path__"):
        module.__path__[:] = [place.replace(old, new) for place in module.__path__]
for each in late:
    if not os.fork():
        name, _, wanted = each.partition(":")
        try:
            getattr(importlib.import_module(name), wanted)
            print(name, flush=True)
        except Exception:
            traceback.print_exc()
        os._exit(0)
    os.wait()
"""
KEEPER = """
import sys
old, new = sys.argv[1:]
sys.path.insert(0, old)
import quorate.command
from quorate.host.fronts import command

for name, module in list(sys.modules.items()):  # the upgrade
    if name.partition(".")[0] == "quorate" and hasattr(module, "__path__"):
        module.__path__[:] = [place.replace(old, new) for place in module.__path__]
try:
    print(command._heartbeat_addresses())
except command.StepFailed as failure:
    print(failure)
"""
CONSOLE = """
import pickle, sys
sys.path.insert(0, sys.argv[1])
from quorate.console.proving.task import Settings, Task

sys.stdout.buffer.write(pickle.dumps(Task(settings=Settings.parse(sys.argv[2], "quorate.toml"), cib=b"<cib/>")))
"""
TOML = """
cluster = "pair"
node = "n1"
nodes = [{ name = "n1", id = 1 }, { name = "n2", id = 2 }]
links = [
    { name = "cable", kind = "serial", devices = { n1 = "/dev/ttyS0", n2 = "/dev/ttyS0" } },
    { name = "first", kind = "udp", addresses = { n1 = "fd00:0::1", n2 = "fd00::2" } },
    { name = "second", kind = "udp", addresses = { n1 = "10.0.0.1", n2 = "10.0.0.2" } },
]
arbiters = [{ name = "router", kind = "reference", options = { addresses = ["10.0.0.254"] } }]
"""


@pytest.fixture(scope="module")
def old(tmp_path_factory: pytest.TempPathFactory) -> str:
    return modules_of(OLD, tmp_path_factory.mktemp("old"))


@pytest.mark.parametrize("release", [OLD, NEWER, LAST, RELEASED])
def test_the_supervisor_of_a_release_can_do_its_late_imports_from_the_new_files(release: str, tmp_path: Path) -> None:
    late = OF_THE_COURIER[release] | LATE
    words = [modules_of(release, tmp_path), str(TOP / "src"), *(f"{name}:{wanted}" for name, wanted in late.items())]
    result = subprocess.run([sys.executable, "-BPc", SUPERVISOR, *words], capture_output=True, text=True, check=False)
    assert result.stdout.split() == list(late), result.stderr


def test_the_programs_that_the_last_release_starts_are_where_it_looks_for_them() -> None:
    assert [name for name in STARTED if importlib.util.find_spec(name) is None] == []
    assert [name for name in OPENED if not (TOP / "src/quorate" / name).is_file()] == []


@pytest.mark.parametrize(
    "text", [TOML, "links = 3", "links = [", TOML.replace("fd00::2", "far")], ids=["good", "shape", "cut", "address"]
)
def test_a_keeper_of_the_last_release_finds_the_heartbeat_addresses(old: str, tmp_path: Path, text: str) -> None:
    config = tmp_path / "quorate.toml"
    config.write_text(text)
    output = output_of(KEEPER, old, str(TOP / "src"), QUORATE_CONFIG=str(config))
    if text == TOML:
        assert output == output_of(KEEPER, old, old, QUORATE_CONFIG=str(config))
        assert b"[fd00::1]:" in output
    else:
        assert output.startswith(b"the addresses between the controllers are not known") and bytes(config) in output


def test_the_volume_export_keeper_imports_nothing_late(tmp_path: Path) -> None:
    """It must survive the next upgrade too."""
    script = """
import sys
from quorate.storage.volume_export import keeper
loaded = set(sys.modules)
keeper._heartbeat_addresses()
print([name for name in sys.modules if name.startswith("quorate") and name not in loaded])
"""
    (tmp_path / "quorate.toml").write_text(TOML)
    assert output_of(script, QUORATE_CONFIG=str(tmp_path / "quorate.toml")) == b"[]\n"


def test_a_proof_reads_the_task_of_a_console_of_the_last_release(old: str) -> None:
    task = TaskUnpickler(io.BytesIO(output_of(CONSOLE, old, TOML))).load()
    assert task == Task(settings=Settings.parse(f"token_ms = 1000{TOML}", "quorate.toml"), cib=b"<cib/>")


def test_an_engine_of_the_last_release_opens_its_first_shared_link(tmp_path: Path) -> None:
    """The engine imports `shared` from the new files, which extends the old `udp`."""
    script = """
import sys
old, new = sys.argv[1:]
sys.path.insert(0, old)
from quorate.host.engine import adapters
from quorate.host.engine.adapters import udp

adapters.__path__[:] = [place.replace(old, new) for place in adapters.__path__]
from quorate.host.engine.adapters import shared

assert udp.__file__.startswith(old) and shared.__file__.startswith(new)
link = shared.SharedLink("all", 0, 0, 1, {1: "127.0.0.1", 2: "127.0.0.2"}, "broadcast", "127.255.255.255", 1)
link.open()
link.close()
"""
    output_of(script, modules_of(RELEASED, tmp_path), str(TOP / "src"))


def test_a_readiness_check_before_the_reload_is_refused_with_advice(tmp_path: Path) -> None:
    """The old peer RPC service answers only if the new module raises an error that it knows."""
    script = """
import sys
from unittest.mock import MagicMock
old, new, toml = sys.argv[1:]
sys.path.insert(0, old)
import quorate.command, quorate.host.supervisor.run
from quorate.host.supervisor import preloading
preloading.load(preloading._SHARED)
from quorate.peer_requests import work
from quorate.model.settings import Settings

for name, module in list(sys.modules.items()):  # the upgrade
    if name.partition(".")[0] == "quorate" and hasattr(module, "__path__"):
        module.__path__[:] = [place.replace(old, new) for place in module.__path__]
from quorate.peer_requests import readiness

readiness.Connection = MagicMock()
readiness.Connection().__enter__().ask().cib = (
    b"<cib><configuration><crm_config/><nodes/><resources/><constraints/></configuration><status/></cib>"
)
try:
    readiness.could_start(work.CouldStart(services=(), salt=b""), Settings.parse(toml, "quorate.toml"), None)
except work.CommandFailed as failure:
    print(failure.message)
"""
    assert b"run `quorate reload` first" in output_of(script, modules_of(RELEASED, tmp_path), str(TOP / "src"), TOML)


def test_release_0_3_checks_readiness_with_its_own_scheduler_until_the_reload(tmp_path: Path) -> None:
    """The new files lack most modules of that scheduler, so the release must have loaded them all."""
    script = """
import pkgutil, sys
from unittest.mock import MagicMock
old, new, toml, cib = sys.argv[1:]
sys.path.insert(0, old)
from quorate.supervisor import preloading
for name in preloading._SHARED_MODULES:
    __import__(name)
from quorate.core import scheduler
from quorate.model.settings import Settings

loaded = set(sys.modules)
late = {module.name for module in pkgutil.walk_packages(scheduler.__path__, "quorate.core.scheduler.")} - loaded
assert not late, late
for name, module in list(sys.modules.items()):  # the upgrade
    if name.partition(".")[0] == "quorate" and hasattr(module, "__path__"):
        module.__path__[:] = [place.replace(old, new) for place in module.__path__]
from quorate.peer_requests import proposals, readiness

assert readiness.__file__.startswith(new)
readiness.Connection, readiness._run_check = MagicMock(), lambda look: print(*look.virtual_ips)
readiness.Connection().__enter__().ask().cib = cib.encode()
request = readiness.CouldStart(services=(), salt=b"", also=("fact",))
readiness.could_start(request, Settings.parse(toml, "quorate.toml"), None)
"""
    cib = build.cib_xml(build.primitive("vip", build.parameters("vip", ip="192.0.2.10"), "ocf:heartbeat:IPaddr2"))
    assert output_of(script, modules_of("25be449b0", tmp_path), str(TOP / "src"), TOML, cib) == b"192.0.2.10\n"


def test_release_0_3_finds_the_holder_of_a_port_until_the_reload(tmp_path: Path) -> None:
    """Its peer RPC service imports the check of the settings from the new files, but keeps its own `base.kernel`."""
    script = """
import os, sys
old, new = sys.argv[1:]
sys.path.insert(0, old)
from quorate.supervisor import preloading
for name in preloading._SHARED_MODULES:
    __import__(name)

for name, module in list(sys.modules.items()):  # the upgrade
    if name.partition(".")[0] == "quorate" and hasattr(module, "__path__"):
        module.__path__[:] = [place.replace(old, new) for place in module.__path__]
from quorate.base import kernel
from quorate.tools.changes import fitness

assert kernel.__file__.startswith(old) and fitness.__file__.startswith(new)
print(*fitness._ancestors(os.getpid()))
"""
    ancestors = output_of(script, modules_of("25be449b0", tmp_path), str(TOP / "src")).split()
    assert int(ancestors[1]) == os.getpid()


@pytest.mark.parametrize("release", ["25be449b0", "c1dfdbae3"])
def test_a_manager_of_a_release_starts_the_sampler_from_the_new_files(release: str, tmp_path: Path) -> None:
    script = """
import os, sys
old, new = sys.argv[1:]
sys.path.insert(0, old)
from quorate.host.agents import sampling

argv = sampling.sampler_argv(sampling.SampleTarget(os.getppid()), 0.01)
os.execv(argv[0], [argument.replace(old, new) for argument in argv])
"""
    facts = json.loads(output_of(script, modules_of(release, tmp_path), str(TOP / "src")))
    assert facts["first"] == os.getpid()
