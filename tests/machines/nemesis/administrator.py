"""The administrator: runs commands on the nodes without waiting for them, and restores the settings after an
episode.
"""

from __future__ import annotations

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import msgspec

from quorate.lab import Laboratory, LaboratoryError

from .machines import PLACES, SERVICE, SETTINGS, configuration
from .recipes import Recipe
from .steps import Command, Setting, format_step

PATIENCE_S = 25  # the administrator interrupts a command that waits longer
QUESTION = "[y/N]"


class _Running(msgspec.Struct, frozen=True):
    command: Command
    process: subprocess.Popen[bytes]
    terminal: int  # the master side of the command's standard input
    output: Path


class Administrator:
    """Runs the commands of one lab. `note` gets a line for the timeline."""

    def __init__(self, lab: Laboratory, recipe: Recipe, note: Callable[[str], None]) -> None:
        self._lab, self._recipe, self._note = lab, recipe, note
        self._running: list[_Running] = []
        self._changed: set[Setting] = set()
        self._count = 0

    def type(self, command: Command) -> bool:
        """Start the command. Return False if its node is off."""
        if not self._lab.state(command.node)["runs"]:
            return False
        self._count += 1
        output = Path(self._lab.directory, f"command-{self._count}.log")
        argv = ["timeout", "--foreground", "--kill-after=2", str(PATIENCE_S), "sh", "-c", self._command_line(command)]
        master, slave = os.openpty()  # `quorate arbiter change` asks its question only at a terminal
        try:
            with output.open("wb") as file:
                process = self._lab.popen(command.node, argv, stdin=slave, stdout=file, stderr=file)
        except LaboratoryError:  # the node was fenced a moment ago
            os.close(master)
            return False
        finally:
            os.close(slave)
        self._changed.add(command.setting)
        self._running.append(_Running(command, process, master, output))
        return True

    def confirm(self) -> None:
        for running in self._running:
            os.write(running.terminal, b"y\n")

    def is_asked(self) -> bool:
        """Return whether a command waits for its confirmation, or none is left that could ask."""
        return self.is_idle() or any(QUESTION in running.output.read_text() for running in self._running)

    def is_idle(self) -> bool:
        """Note the commands that have exited, and return whether all have."""
        for running in [running for running in self._running if running.process.poll() is not None]:
            self._running.remove(running)
            os.close(running.terminal)
            last_line = running.output.read_text(errors="replace").strip().rpartition("\n")[2]
            self._note(f"exit {running.process.returncode} ({format_step(running.command)}) {last_line[:200]}".rstrip())
        return not self._running

    def restore_settings(self) -> bool:
        """Restore what the commands may have changed.

        Raises LaboratoryError if the cluster refuses; call it again then.
        """
        node = self._recipe.nodes[0]
        properties = {
            Setting.FAILOVER_TIME.value: "auto",
            **configuration(self._recipe).properties,
        }  # a new cluster writes "auto"
        for setting in Setting:
            if setting in self._changed and setting not in (Setting.ARBITER, Setting.TAKEOVER):
                line = self._command_line(Command(setting, node, properties.get(setting.value, "")))
                self._lab.run(node, ["sh", "-c", line])
        if Setting.STOP_TIMEOUT in self._changed:  # a stop that timed out blocks the service until somebody cleans up
            self._lab.run(node, ["crm_resource", "--cleanup", "--resource", SERVICE])
        self._changed.clear()
        return True

    def _command_line(self, command: Command) -> str:
        """Return the shell command. An empty value deletes the setting."""
        change = f"--update {command.value}" if command.value else "--delete"
        match command.setting:
            case Setting.STOP_TIMEOUT:
                return f"exec crm_attribute --type op_defaults --name timeout {change}"
            case Setting.STANDBY if command.value:
                return f"exec crm_attribute --node {command.value} --name standby --update on"
            case Setting.STANDBY:
                return " && ".join(
                    f"crm_attribute --node {node} --name standby --delete" for node in self._recipe.nodes
                )
            case Setting.TAKEOVER:
                return f"exec quorate takeover now {command.value}"
            case Setting.ARBITER:
                option, (first, second) = PLACES[self._recipe.voter]
                place = second if f'"{first}"' in self._lab.read(command.node, SETTINGS) else first
                return f"exec quorate arbiter change {self._recipe.voter} {option}={place}"
            case _:
                return f"exec crm_attribute --name {command.setting.value} {change}"
