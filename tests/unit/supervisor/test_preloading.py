"""Tests of what the supervisor imports before it forks. A child that imports modules itself shares few memory pages."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from quorate.supervisor import preloading
from tests import build
from tests.waiting import PATIENCE_SECONDS

# Runs the tool server as the supervisor forks it, until it listens, and prints the modules that it imported itself.
SERVER = """
import os, sys, threading, time
from quorate.supervisor import preloading
from quorate.model.settings import Settings

run = sys.argv[1]
preloading.preload_modules(preloading.shared_modules(Settings.parse(open(run + "/quorate.toml").read(), "test")))
from quorate.tools import server

class Late:
    def find_spec(self, name, path=None, target=None):
        print(name, flush=True)

def end():
    while not os.path.exists(run + "/tools.sock"):
        time.sleep(0.01)
    os._exit(0)

sys.meta_path.insert(0, Late())
threading.Thread(target=end).start()
server.run({}, run)
"""

# Runs what agents call, up to the connection to the manager, and prints the modules that this imported.
AGENT_CALLS = """
import io, sys
from quorate.supervisor import preloading
from quorate.model.settings import Settings

preloading.preload_modules(preloading.shared_modules(Settings.parse(sys.argv[2], "test")))
from quorate.tools.invocation import Invocation
from quorate.tools.pacemaker_commands import execute

loaded = set(sys.modules)
for line in ("crm_node -n", "crm_attribute -N n1 -n a -v 1 -l reboot", "attrd_updater -n a -U 1", "cibadmin -Q"):
    name, *args = line.split()
    out = io.StringIO()
    execute(Invocation(name=name, args=args, out=out, err=out, cwd="/", environ={"QUORATE_RUN": sys.argv[1]}, read_input=bytes))
print(sorted(set(sys.modules) - loaded))
"""

# Prints a traceback when no file can be opened, as a fork does that has run out of descriptors.
LAST_WORDS = """
import resource, traceback
from quorate.supervisor import preloading

preloading.preload_modules(())
resource.setrlimit(resource.RLIMIT_NOFILE, (0, 0))
try:
    {}["missing"]
except KeyError:
    traceback.print_exc()
"""


def test_a_fork_can_print_a_traceback_without_a_free_descriptor() -> None:
    argv = [sys.executable, "-c", LAST_WORDS]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=PATIENCE_SECONDS, check=False)
    assert (done.returncode, done.stderr.splitlines()[-1]) == (0, "KeyError: 'missing'")


def test_the_tool_server_imports_nothing_itself(tmp_path: Path) -> None:
    (tmp_path / "quorate.toml").write_text(build.settings_toml(f'state_dir = "{tmp_path}"\nrun_dir = "{tmp_path}"\n'))
    done = subprocess.run(
        [sys.executable, "-c", SERVER, str(tmp_path)],
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


def test_the_commands_of_agents_import_nothing_so_a_fresh_tool_server_does_not_wait_for_the_disk(
    tmp_path: Path,
) -> None:
    done = subprocess.run(
        [sys.executable, "-c", AGENT_CALLS, str(tmp_path), build.settings_toml()],
        capture_output=True,
        text=True,
        timeout=PATIENCE_SECONDS,
        check=False,
    )
    assert (done.returncode, done.stdout, done.stderr) == (0, "[]\n", "")


def test_a_console_that_cannot_be_loaded_does_not_crash_the_supervisor() -> None:
    preloading.preload_for_one_fork(("quorate.supervisor.preloading", "quorate.no_such_module"))
    assert "quorate.no_such_module" not in sys.modules


def test_what_only_an_administrators_request_needs_is_not_preloaded() -> None:
    script = """
import sys
from quorate.supervisor import preloading
preloading.preload_modules(preloading._SHARED_MODULES)
from quorate.peer_requests.work import LATE_MODULES
assert "quorate.diagnosis.doctor" in sys.modules, "crm_mon needs it"
print([name for name in LATE_MODULES if name in sys.modules])
"""
    assert subprocess.check_output([sys.executable, "-c", script], text=True, timeout=PATIENCE_SECONDS) == "[]\n"


@pytest.mark.parametrize("entry_point", ["quorate.cli.main, quorate.cli.run", "quorate.supervisor.resumed"])
def test_the_supervisor_keeps_no_library_that_its_forks_never_use(entry_point: str) -> None:
    script = f"""
import sys
import {entry_point}
from quorate.supervisor import preloading
preloading.preload_modules(preloading._SHARED_MODULES)
print([name for name in ("argparse", "typing_extensions") if name in sys.modules])
"""
    assert subprocess.check_output([sys.executable, "-c", script], text=True, timeout=PATIENCE_SECONDS) == "[]\n"
