"""Between an upgrade of the package and `quorate reload`, the processes of the last release load some modules from the new files.

These must be found under their former names, and must fit the old modules that are loaded already.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

TOP = Path(__file__).resolve().parents[2]
OLD = "4089d070"
LATE = {
    "quorate.courier.answers": "Hatch",  # the courier is started again
    "quorate.courier.readiness": "could_start",  # a drill or an update asks it
    "quorate.host.alerts.receiver": "run",  # the receiver of answers is started again
    "quorate.host.remote.calls": "Calls",  # the first remote node is configured
    **{f"quorate.host.arbiters.{kind}": "Driver" for kind in ("command", "disk", "lock", "reference", "witness")},  # an arbiter is added
}
STARTED = (  # in a new process, by the name of the module or by its path; the updater watches its own file
    "command.py", "console/proving/worker.py", "host/agents/resident_program.py", "host/alerts/launch.py", "host/disk/service.py",
    "host/engine/corosync.py", "host/engine/heartbeat.py", "host/readiness/look.py", "host/readiness/stage_program.py",
    "host/slowness/look.py", "host/supervisor/resumed.py", "host/supervisor/trial.py", "host/update/service.py",
    "host/watchdog/feeder.py", "tools/cli/__main__.py", "tools/report/recordings.py",
)  # fmt: skip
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


def test_a_supervisor_of_the_last_release_loads_from_the_new_files_what_it_needs_late(tmp_path: Path) -> None:
    archive = subprocess.run(["git", "-C", str(TOP), "archive", OLD, "src"], capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"the history of this checkout has no commit {OLD}: git fetch --unshallow")
    subprocess.run(["tar", "-x", "-C", str(tmp_path)], input=archive.stdout, check=True)
    words = [str(tmp_path / "src"), str(TOP / "src"), *(f"{name}:{wanted}" for name, wanted in LATE.items())]
    done = subprocess.run([sys.executable, "-BPc", SUPERVISOR, *words], capture_output=True, text=True, check=False)
    assert done.stdout.split() == list(LATE), done.stderr


def test_the_programs_that_the_last_release_starts_are_where_it_looks_for_them() -> None:
    assert [name for name in STARTED if not (TOP / "src/quorate" / name).is_file()] == []
