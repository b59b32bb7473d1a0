"""A process enters its security policy only if it can work there.

The kernel is faked here; `make demo ONLY=confinement` uses real ones.
"""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from quorate.model.access.confinement import Need, Unconfined

# This runs in a separate process, because it forks and must be single-threaded.
PLAYED = """
import os, sys, threading, time
from pathlib import Path
import msgspec
from quorate.host import clock
from quorate.host.process import confinement as host
from quorate.model.access import confinement as model
from quorate.tools.confinement import problems

folder, case = Path(sys.argv[1]), sys.argv[2]
entered, real_open = [], os.open

def change(module, role):
    if case == "not-loaded":
        return model.Unconfined("not-loaded")
    entered.append(role)

def opened(path, *more, **named):
    if "closed" in str(path) or entered and "elsewhere" in str(path):
        raise PermissionError(13, "Permission denied")
    if entered and case == "hangs":
        time.sleep(600)
    if entered and case == "dies":
        os._exit(1)
    return real_open(path, *more, **named)

host._change_label, os.open, host._THREAD_EXIT_TIMEOUT_NS = change, opened, 1
host.TRIAL_SECONDS = 0.2 if case == "hangs" else 600
model.active = lambda read_file: "" if case == "no-module" else model.APPARMOR
model.OFF_FILE = str(folder / "unconfined")
clock.in_own_pid_namespace = lambda: case == "container"
if case == "threads":
    threading.Thread(target=time.sleep, args=(600,), daemon=True).start()
told = host.enter("engine", [model.Need(*each.split(":")) for each in sys.argv[3:]])
sys.stdout.buffer.write(msgspec.json.encode((bool(entered), told, problems._read_unconfined_reason(Path("/proc/self/fd")))))
"""


def enter(folder: Path, case: str = "", *needs: str) -> tuple[bool, str, Unconfined | None]:
    """Return whether the process entered the policy, what it logged, and what the doctor finds."""
    done = subprocess.run(
        [sys.executable, "-P", "-c", PLAYED, folder, case, *needs], stdout=subprocess.PIPE, check=True
    )
    return msgspec.json.decode(done.stdout, type=tuple[bool, str, Unconfined | None])


def test_it_enters_where_all_is_allowed_and_leaves_no_file(tmp_path: Path) -> None:
    assert enter(tmp_path, "", f"state:{tmp_path}", f"run:{tmp_path}", f"read:{__file__}") == (True, "", None)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize("use", ["read", "state"])
def test_it_stays_unconfined_if_a_path_would_be_denied_and_names_the_resolved_path(tmp_path: Path, use: str) -> None:
    (tmp_path / "real").mkdir()
    (tmp_path / "elsewhere").symlink_to("real")
    has_entered, logged, note = enter(tmp_path, "", f"{use}:{tmp_path}/elsewhere")
    assert not has_entered and f"would deny it {tmp_path}/real;" in logged
    assert note == Unconfined("need", Need(use, f"{tmp_path}/real"))  # type: ignore[arg-type]


def test_a_path_that_also_fails_unconfined_does_not_prevent_entering(tmp_path: Path) -> None:
    assert enter(tmp_path, "", f"read:{tmp_path}/closed", f"read:{tmp_path}/missing")[0]


@pytest.mark.parametrize(
    ("case", "error"), [("hangs", "did not finish"), ("dies", "has failed"), ("threads", "several threads")]
)
def test_it_stays_unconfined_if_the_trial_fails(tmp_path: Path, case: str, error: str) -> None:
    has_entered, logged, note = enter(tmp_path, case)
    assert not has_entered and error in logged and note is not None and note.why == "failed"


@pytest.mark.parametrize("case", ["not-loaded", "container", "off", "no-module"])
def test_staying_unconfined_on_purpose_is_not_logged(tmp_path: Path, case: str) -> None:
    if case == "off":
        (tmp_path / "unconfined").touch()
    assert enter(tmp_path, case) == (False, "", None if case == "no-module" else Unconfined(case))  # type: ignore[arg-type]
