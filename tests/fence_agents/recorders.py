"""Builds recorders: stand-ins for the installed fence agents, which print the real metadata and log every other call."""

from __future__ import annotations

import subprocess
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

from quorate.model.agents.programs import NOT_FENCE_AGENTS

LOG = "/var/log/fence-calls"
PACEMAKERS_OWN = ("fence_legacy", "fence_watchdog")
# A recorder fails to fence the member n2. So n2 stays up, and one request reaches every device in turn.
SCRIPT = """#!/bin/sh
call=
while read -r line; do call="$call $line"; done
case "$call " in
*" action=metadata "*) exec cat "{directory}/${{0##*/}}.xml" ;;
*" action=monitor "*) exit 0 ;;
esac
echo "${{0##*/}}$call" >>{log}
case "$call " in
*" action=on "* | *" action=status "*) exit 0 ;;
*" nodename=n2 "*) exit 1 ;;
esac
"""


@dataclass(frozen=True)
class Agent:
    """What an agent's metadata says. It is read without quorate's parser, which is under test."""

    name: str
    parameters: frozenset[str]
    has_on: bool
    unfences_on_target: bool


@dataclass(frozen=True, order=True)
class Call:
    agent: str
    executor: str
    parameters: tuple[tuple[str, str], ...]

    def get(self, name: str) -> str:
        return dict(self.parameters).get(name, "")

    def __str__(self) -> str:
        return f"on {self.executor}: {' '.join(map('='.join, self.parameters))}"


def installed_agents() -> list[str]:
    names = {path.name for path in Path("/usr/sbin").glob("fence_*")}
    return sorted(names - {*NOT_FENCE_AGENTS, *PACEMAKERS_OWN})


def write_recorders(directory: Path, names: list[str]) -> list[Agent]:
    """Write the program `recorder` and each agent's metadata into the directory."""

    def read_agent(name: str) -> Agent:
        # The agent gets no network, because those for clouds call their provider.
        command = ["unshare", "-n", f"/usr/sbin/{name}", "-o", "metadata"]
        xml = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=True, timeout=120).stdout
        (directory / f"{name}.xml").write_bytes(xml)
        root = ElementTree.fromstring(xml)
        return Agent(
            name=name,
            parameters=frozenset(element.attrib["name"] for element in root.iter("parameter")),
            has_on=root.find(".//action[@name='on']") is not None,
            unfences_on_target=root.find(".//action[@name='on'][@on_target='1']") is not None,
        )

    directory.chmod(0o755)
    (directory / "recorder").write_text(SCRIPT.format(directory=directory, log=LOG))
    (directory / "recorder").chmod(0o755)
    with ThreadPoolExecutor(2) as pool:
        return list(pool.map(read_agent, names))


def read_call(line: str, executor: str) -> Call:
    agent, *pairs = line.split()
    return Call(agent, executor, tuple(sorted(pair.partition("=")[::2] for pair in pairs)))
