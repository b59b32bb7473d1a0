"""A node runs its own build, whatever happens to the installed package, until `quorate reload`."""

from __future__ import annotations

import dataclasses
import re
import shutil
import signal
import subprocess
import sys
import sysconfig
from pathlib import Path

import pytest

from quorate import __version__, _build
from quorate.lab.stacks import QuorateStack
from tests.waiting import until

from .live import LiveLab, plan_cluster

pytestmark = pytest.mark.namespaces
ENGINE, MANAGER = "quorate.host.engine.heartbeat", "quorated"


def install(package: Path, version: str) -> None:
    shutil.copytree(_build.installed_directory(), package)
    init = package / "__init__.py"
    init.write_text(init.read_text().replace(f'"{__version__}"', f'"{version}"'))


def version_of_program(pid: int) -> str:
    _, *arguments = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
    copy = next(argument for argument in arguments if not argument.startswith("-"))
    return Path(copy, "quorate/__init__.py").read_text().partition('__version__ = "')[2].partition('"')[0]


def test_children_restart_from_the_old_build_until_the_reload(tmp_path: Path) -> None:
    stack = QuorateStack()
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(tmp_path)], check=True)
    (site_packages,) = tmp_path.glob("lib/python*/site-packages")
    (site_packages / "libraries.pth").write_text(sysconfig.get_path("purelib"))
    install(site_packages / "quorate", "1.1.1")
    quorate = (f"{tmp_path}/bin/python", "-EPm", "quorate.cli.main")
    plan = plan_cluster(stack, ("n1",))
    plan = dataclasses.replace(plan, boot=((*quorate, "run"),), keep_paths=(*plan.keep_paths, str(tmp_path)))

    lab = LiveLab(plan)

    def restart(name: str) -> int:
        """Kill a process, and return the PID of the next one when the node is back."""
        killed = set(lab.signal("n1", signal.SIGKILL, name))
        started = until(lambda: set(lab.pids("n1", name)) - killed, f"another {name}")
        stack.wait_until_online(lab)
        return min(started)

    def logged_versions() -> list[str]:
        """Return the versions that the supervisor and the manager have logged at their starts."""
        return re.findall(r"\b(?:1\.1\.1|2\.2\.2)\b", stack.logs(lab, "n1"))

    lab.power_on()
    stack.wait_until_online(lab)
    shutil.rmtree(site_packages / "quorate")
    restart(MANAGER)
    install(site_packages / "quorate", "2.2.2")
    assert version_of_program(restart(ENGINE)) == "1.1.1"
    assert set(logged_versions()) == {"1.1.1"}

    lab.run("n1", [*quorate, "reload", "--force"], timeout=300)
    stack.wait_until_online(lab)
    (engine,) = lab.pids("n1", ENGINE)
    assert version_of_program(engine) == "2.2.2"
    shutil.rmtree(site_packages / "quorate")
    count = len(logged_versions())
    restart(MANAGER)
    assert logged_versions()[count:] == ["2.2.2"]
    assert "Traceback" not in stack.logs(lab, "n1")
