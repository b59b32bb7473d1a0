"""Install and run Ansible with a private configuration, without fact gathering and without a Galaxy server."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

import msgspec

from quorate.lab.lab import PATH

TOP = Path(__file__).resolve().parents[3]
EXAMPLE = TOP / "ansible" / "example" / "web.yml"
PLAY_SECONDS = 1_200
_RECAP = re.compile(r"^(\S+)\s+: ok=\d+\s+changed=(\d+)\s+unreachable=\d+\s+failed=\d+.*$", re.MULTILINE)


class Missing(Exception):
    """Ansible cannot be installed."""


class Played(msgspec.Struct, frozen=True):
    """The exit code and the output of an Ansible command."""

    code: int
    output: str

    @property
    def changed(self) -> dict[str, int]:
        """The number of changed tasks, by host."""
        return {match[1]: int(match[2]) for match in _RECAP.finditer(self.output)}

    @property
    def recap(self) -> list[str]:
        return [match[0].rstrip() for match in _RECAP.finditer(self.output)]

    @property
    def words(self) -> str:
        """The output as a single line, because Ansible wraps its warnings."""
        return " ".join(self.output.split())


def installed() -> Path | None:
    """Return the directory of the distribution's ansible-playbook, or None."""
    path = shutil.which("ansible-playbook", path=PATH)
    return None if path is None else Path(path).parent


def install(version: str) -> Path:
    """Install Ansible, and return the directory of its commands. Raise `Missing` on failure.

    `version` is "debian", "newest", or a version on PyPI.
    """
    if version == "debian":
        _run("sh", str(TOP / "tests/machines/packages.sh"), "ansible")
        return installed() or Path("/usr/bin")
    home = TOP / "build" / "ansible" / version
    if not (home / "bin/ansible-playbook").exists():
        _run(sys.executable, "-Im", "venv", str(home))
        _run(
            f"{home}/bin/python",
            "-Im",
            "pip",
            "install",
            "-qq",
            "ansible-core" if version == "newest" else f"ansible-core=={version}",
        )
    return home / "bin"


def _run(*argv: str) -> None:
    if code := subprocess.run(argv, check=False).returncode:
        raise Missing(f"{' '.join(argv)} exited with code {code}")


class Controller:
    """An Ansible control node.

    `commands` is the directory of its programs, and `home` gets all files that it writes.
    """

    def __init__(self, commands: Path, home: Path) -> None:
        self._commands = commands
        self._home = home
        (home / "ansible.cfg").write_text(
            f"[defaults]\ncollections_path = {TOP / 'ansible'}\nconnection_plugins = {Path(__file__).parent / 'connection-plugins'}\n"
            "gathering = explicit\npipelining = true\nnocolor = true\ndisplay_skipped_hosts = false\n"
        )

    def run(self, command: str, *arguments: str) -> Played:
        environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(self._home),
            "LC_ALL": "C.UTF-8",
            "ANSIBLE_CONFIG": str(self._home / "ansible.cfg"),
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        result = subprocess.run(
            [str(self._commands / command), *arguments],
            env=environment,
            cwd=self._home,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=PLAY_SECONDS,
            check=False,
        )
        return Played(result.returncode, result.stdout)

    def play(self, playbook: Path, hosts: Mapping[str, Mapping[str, object]], *options: str) -> Played:
        """Run a playbook. `hosts` maps each host of the group `web` to its variables."""
        inventory = self._home / "inventory.json"
        inventory.write_text(json.dumps({"web": {"hosts": hosts}}))
        return self.run("ansible-playbook", "--inventory", str(inventory), str(playbook), *options)
