"""Test what the processes of the last release start and import after an upgrade has replaced their files.

A node runs from a copy of its build, which the upgrade leaves alone. Three kinds of processes have no copy: a node
whose disk was full or read-only at its start, the arbiter servers, and users' programs. A node of the release before
must keep its services too, because its reload is refused.
"""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from quorate._version import FULL_VERSION
from tests.releases import LAST_RELEASE, REFUSED_RELEASE

from .late_imports_helpers import TOP, modules_of, output_of

NEW = str(TOP / "src")
# The script's first argument is the release's directory.
START = "import sys; old, *arguments = sys.argv[1:]; sys.path.insert(0, old)\n"
UPGRADE = f"""
modules = [module for name, module in sys.modules.items() if name.partition(".")[0] == "quorate"]
for module in modules:
    assert module.__file__.startswith(old)
    if hasattr(module, "__path__"):
        module.__path__[:] = [place.replace(old, {NEW!r}) for place in module.__path__]
"""
# It runs each import statement in a function of a loaded module, and prints those that fail.
IMPORT_EVERYTHING = """
import ast, os, re, textwrap
statements = {
    (ast.unparse(ast.parse(textwrap.dedent(text))), module.__package__)
    for module in modules
    for text in re.findall(r"(?m)^ +from (?:quorate|\\.)[\\w.]* import (?:\\([^)]*\\)|.*)", open(module.__file__).read())
    if text not in "".join(re.findall(r"(?m)^if TYPE_CHECKING:\\n(?:(?: .*)?\\n)*", open(module.__file__).read()))
}
assert statements
for statement, package in sorted(statements):
    if not os.fork():
        try:
            exec(statement, {"__package__": package})
        except Exception:
            print(statement, flush=True)
        os._exit(0)
    os.wait()
"""
NODE = """
import quorate.cli.main, quorate.supervisor.run
from quorate.supervisor import preloading
preloading.preload_modules(preloading._SHARED_MODULES)
"""
# The supervisor loads these before it first starts the store or the console, so their restarts import nothing.
STORE_AND_CONSOLE = """
preloading.preload_modules((*preloading.STORE_MODULES, *preloading.ETCD_MODULES, *preloading.CONSOLE_MODULES))
"""
WITNESS = """
import quorate.cli.quorate_witness
from quorate.arbiter_servers.lock_service import server, sqlite_store
from quorate.arbiter_servers.witness import power, server
"""
# Each of these only answers a request of an administrator, which then fails until the reload.
OF_PEER_REQUESTS = {"from quorate.tools.doctor import gathering", "from .keepalived import inspect_for_peer"}
OF_THE_CONSOLE = {"from quorate.analysis.prediction import EventSimulation"}
# A node loads this at its start if it has remote nodes. docs/operate/upgrade.md says not to add the first one meanwhile.
OF_THE_FIRST_REMOTE_NODE = {"from quorate.host.remote.calls import Calls"}
TOML = """
cluster = "pair"
node = "n1"
run_dir = "{directory}"
nodes = [{{ name = "n1", id = 1 }}, {{ name = "n2", id = 2 }}]
links = [{{ name = "first", kind = "udp", addresses = {{ n1 = "10.0.0.1", n2 = "10.0.0.2" }} }}]
"""


@pytest.fixture(scope="module", params=[LAST_RELEASE, REFUSED_RELEASE])
def old(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> str:
    directory = tmp_path_factory.mktemp("old")
    return str(Path(modules_of(request.param, directory)).rename(directory / "site-packages"))


@pytest.fixture
def config(tmp_path: Path) -> str:
    (tmp_path / "quorate.toml").write_text(TOML.format(directory=tmp_path))
    return str(tmp_path / "quorate.toml")


@pytest.mark.parametrize(
    ("arguments", "expected"),
    [
        (("-m", "quorate.command", "--version"), FULL_VERSION),
        (("-m", "quorate.host.supervisor.trial", "--help"), "--adopted-processes"),
        (("-c", "from quorate.host.supervisor.resumed import main; print(main.__module__)"), "quorate.supervisor."),
    ],
)
def test_the_names_that_the_last_release_starts_lead_to_this_one(arguments: tuple[str, ...], expected: str) -> None:
    assert expected in subprocess.check_output([sys.executable, "-BP", *arguments], text=True)


def test_the_volume_export_keeper_imports_nothing_late(config: str) -> None:
    """No reload replaces it."""
    script = """
import sys
from quorate.storage.volume_export import keeper
loaded = set(sys.modules)
keeper._heartbeat_addresses()
print([name for name in sys.modules if name.startswith("quorate") and name not in loaded])
"""
    assert output_of(script, QUORATE_CONFIG=config) == b"[]\n"


def test_a_node_imports_from_its_copy(old: str, tmp_path: Path) -> None:
    """The installed files are deleted, which is the most that an upgrade can do to them."""
    script = """
import importlib, shutil
import quorate.supervisor.run
from quorate.host.process import builds
builds.FREE_BYTES_MIN = 0
assert builds.pin_to_copy() == ""
shutil.rmtree(f"{old}/quorate")
for name in arguments:
    print(importlib.import_module(f"quorate.{name}").__file__)
"""
    late = ("tools.doctor.gathering", "peer_requests.keepalived", "store.etcd.process", "analysis.prediction")
    installed = shutil.copytree(old, tmp_path / "site-packages")
    files = output_of(START + script, str(installed), "store.process", *late).decode().split()
    assert len(files) == 5 and all(file.startswith(f"{installed}/.quorate-builds/") for file in files)


@pytest.mark.parametrize(
    ("process", "may_fail"),
    [
        pytest.param(NODE + STORE_AND_CONSOLE, OF_PEER_REQUESTS | OF_THE_CONSOLE | OF_THE_FIRST_REMOTE_NODE, id="node"),
        pytest.param("import quorate.host.engine.heartbeat", set(), id="engine"),
        pytest.param("import quorate.host.watchdog.feeder, quorate.host.disk.service", set(), id="self-fencing"),
        pytest.param("import quorate.host.remote.daemon", set(), id="remote"),
        pytest.param(WITNESS, set(), id="witness"),
    ],
)
def test_without_a_copy_nothing_fails_that_runs_services(old: str, process: str, may_fail: set[str]) -> None:
    assert set(output_of(START + process + UPGRADE + IMPORT_EVERYTHING, old).decode().splitlines()) <= may_fail


def test_a_program_of_a_user_keeps_getting_the_errors_that_it_knows(old: str, config: str) -> None:
    """No reload replaces such a program. It loads the parser of quorate.toml and the texts when it first needs them."""
    script = """
import asyncio
from quorate.model.store import requests
from quorate.tools.store.client import format_refusal
try:
    asyncio.run(asyncio.wait_for(group.join("readers"), 0.5))
except (group.Ended, TimeoutError) as error:
    print("joining:", error)
try:
    with claims.claim("backup"):
        pass
except claims.ClaimError as error:
    print("claiming:", error)
print(format_refusal(requests.UnavailableReply("leaving")))
"""
    output = output_of(START + "from quorate import claims, group" + UPGRADE + script, old, QUORATE_CONFIG=config)
    joining, claiming, refusal = output.decode().splitlines()
    assert "quorate.toml" not in joining and "No store answers" in claiming and "leav" in refusal
