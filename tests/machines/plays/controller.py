"""Ansible as it is run here: with a configuration of its own, without facts of the machines, and without any server of collections."""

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
    code: int
    output: str

    @property
    def changed(self) -> dict[str, int]:
        """By host."""
        return {found[1]: int(found[2]) for found in _RECAP.finditer(self.output)}

    @property
    def recap(self) -> list[str]:
        return [found[0].rstrip() for found in _RECAP.finditer(self.output)]

    @property
    def words(self) -> str:
        """The output in one line: Ansible breaks its warnings."""
        return " ".join(self.output.split())


def installed() -> Path | None:
    """The folder of the distribution's ansible-playbook."""
    found = shutil.which("ansible-playbook", path=PATH)
    return None if found is None else Path(found).parent


def install(version: str) -> Path:
    """The folder of its commands. `version`: "debian", "newest", or a version on PyPI. Raises Missing."""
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
        raise Missing(f"{' '.join(argv)} ended with exit code {code}")


class Controller:
    """`home`: for all that Ansible writes."""

    def __init__(self, commands: Path, home: Path) -> None:
        self._commands = commands
        self._home = home
        (home / "ansible.cfg").write_text(
            f"[defaults]\ncollections_path = {TOP / 'ansible'}\nconnection_plugins = {Path(__file__).parent / 'connection-plugins'}\n"
            "gathering = explicit\npipelining = true\nnocolor = true\ndisplay_skipped_hosts = false\n"
        )

    def run(self, command: str, *words: str) -> Played:
        environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(self._home),
            "LC_ALL": "C.UTF-8",
            "ANSIBLE_CONFIG": str(self._home / "ansible.cfg"),
            "PYTHONDONTWRITEBYTECODE": "1",
        }
        done = subprocess.run(
            [str(self._commands / command), *words],
            env=environment,
            cwd=self._home,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=PLAY_SECONDS,
            check=False,
        )
        return Played(done.returncode, done.stdout)

    def play(self, book: Path, hosts: Mapping[str, Mapping[str, object]], *options: str) -> Played:
        """`hosts`: of the group web, with their variables."""
        inventory = self._home / "inventory.json"
        inventory.write_text(json.dumps({"web": {"hosts": hosts}}))
        return self.run("ansible-playbook", "--inventory", str(inventory), str(book), *options)
