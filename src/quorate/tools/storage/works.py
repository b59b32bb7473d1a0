"""Local operations for `quorate storage`: running commands on this controller, and inspecting its disks and arrays.

A change consists of steps. Their commands are shown first, then run, and rolled back if one of them fails.
"""

from __future__ import annotations

import os
import shlex
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec

from quorate.base import kernel
from quorate.tools.monitor.storage_sets import SetState, Whereabouts, states

from ..backends import Backend
from ..commands import resources
from ..failure import CommandFailed, Exit
from ..staging import echo, is_agreed
from .wanted import refused

SAID_CHARS_MAX = 500  # how much of a failed command's output is quoted
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class Work(msgspec.Struct, frozen=True):
    """One command to run on this machine, and how to undo it."""

    command: tuple[str, ...]
    back: tuple[str, ...] = ()  # the command that undoes it; empty if it cannot be undone
    may_stay: bool = False  # the step does not need to be undone in a rollback


def execute(command: Sequence[str]) -> None:
    """Run a command without a timeout. Raises CommandFailed with the end of the program's output."""
    environment = {**os.environ, "LC_ALL": "C", "PATH": _PATH}
    try:
        done = subprocess.run(
            command,
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            errors="replace",
            env=environment,
            check=False,
        )
    except FileNotFoundError:
        raise CommandFailed(
            Exit.NOT_INSTALLED, f"{command[0]} is not installed: install the package that holds it"
        ) from None
    if done.returncode:
        said = " ".join((done.stderr or done.stdout).split())[-SAID_CHARS_MAX:]
        raise CommandFailed(Exit.ERROR, f"`{shlex.join(command)}` failed: {said or f'exit code {done.returncode}'}")


def carry_out(
    works: Sequence[Work],
    after: Sequence[str],
    *,
    dry_run: bool,
    yes: bool,
    last: Callable[[], None] | None = None,
    again: str = "",
) -> int:
    """Show the steps, ask for confirmation, and run them. Raises CommandFailed, after rolling back as much as possible.

    `commit` is called after the steps, for example to change the configuration. `final_notes` are printed on success.
    `resume_hint` tells the user how to finish after a failure; by default the remaining commands are listed.
    """
    if works:
        echo(["On this controller:", *(f"  {shlex.join(work.command)}" for work in works), ""])
    if dry_run:
        return Exit.OK
    if not yes and not is_agreed():
        return Exit.ERROR
    done: list[Work] = []
    for work in works:
        try:
            execute(work.command)
        except (CommandFailed, KeyboardInterrupt) as failure:
            why = (
                failure.message
                if isinstance(failure, CommandFailed)
                else f"`{shlex.join(work.command)}` was interrupted"
            )
            raise CommandFailed(Exit.ERROR, "\n".join([why, *_taken_back(done, works[len(done) :], again)])) from None
        done.append(work)
    try:
        if last is not None:
            last()
    except CommandFailed as failure:
        raise CommandFailed(failure.code, "\n".join([failure.message, *_taken_back(done, [])])) from None
    echo(["Done", *after])
    return Exit.OK


def _taken_back(done: Sequence[Work], left: Sequence[Work], again: str = "") -> list[str]:
    """Undo the completed steps, and return lines that report the outcome.

    If a completed step cannot be undone, nothing is rolled back, and the lines tell the user what is left to do.
    """
    done = [work for work in done if not work.may_stay]
    if any(not work.back for work in done):
        return ["what is left to do: " + (again or "; ".join(shlex.join(work.command) for work in left))]
    for work in reversed(done):
        try:
            execute(work.back)
        except CommandFailed as failure:
            return [f"and it could not be taken back: {failure.message}"]
    return ["nothing was changed" if not done else "what was done before was taken back"]


def served_here(backend: Backend, name: str, now: int) -> SetState:
    """Return the state of a set, which must be running on this controller. Raises CommandFailed."""
    if not backend.live:
        raise refused(
            "this works on the disks of a running cluster only; CIB_file or CIB_shadow is set", Exit.DISCONNECT
        )
    state = state_of(backend, name, now)
    if state.whereabouts not in (Whereabouts.HOME, Whereabouts.AWAY, Whereabouts.HOMELESS) or state.task:
        raise refused(f"{state.each.name} {state.sentence}, and must run for this", Exit.UNSAFE)
    if state.node != (here := backend.local_node()):
        raise refused(f"{state.each.name} is on {state.node}, and this is {here}: type the command there", Exit.UNSAFE)
    return state


def state_of(backend: Backend, name: str, now: int) -> SetState:
    """Return the state of the set with this name or resource id. Raises CommandFailed if there is none."""
    found = states(resources.look(backend, now))
    state = next((each for each in found if name in (each.each.name, each.each.resource)), None)
    if state is None:
        known = ", ".join(each.each.name for each in found) or "none"
        raise CommandFailed(Exit.NOSUCH, f"there is no storage set {name}; there are: {known}")
    return state


# Read-only inspection of this machine's disks and network interfaces.


class Devices:
    """The block devices and network interfaces of this machine. `root` is the directory that contains /dev, /sys and
    /proc.
    """

    def __init__(self, root: str = "/") -> None:
        self._root = Path(root)

    def _path(self, name: str) -> Path:
        return self._root / name.lstrip("/")

    def kernel_name(self, device: str) -> str:
        """Return the kernel's name for a disk, which is the same for all paths to it, or "" if the disk does not exist
        here.
        """
        path = self._path(device)
        return path.resolve().name if path.exists() else ""

    def size(self, device: str) -> int | None:
        """Return the size of a disk in bytes, or None if the kernel does not report it."""
        try:
            return (
                int(kernel.read_text(self._path(f"sys/class/block/{self.kernel_name(device)}/size"))) * 512
            )  # sysfs counts 512-byte sectors on every disk
        except (OSError, ValueError):
            return None

    def sector(self, device: str) -> int | None:
        """Return the logical sector size of a disk in bytes, or None if the kernel does not report it."""
        try:
            return int(
                self._path(f"sys/class/block/{self.kernel_name(device)}/queue/logical_block_size").read_text(
                    errors="replace"
                )
            )
        except (OSError, ValueError):
            return None

    def array(self, name: str, about: str) -> str:
        """Return a sysfs attribute of an md array, or "" if the array is not running here."""
        try:
            return self._path(f"sys/block/{name}/md/{about}").read_text(errors="replace").strip()
        except OSError:
            return ""

    def missing(self, array: str) -> int:
        return int(self.array(array, "degraded") or 0)

    def member(self, array: str, device: str) -> list[str]:
        """Return a disk's state flags in the array, such as `in_sync` or `faulty`. The list is empty if the disk is not
        a member.
        """
        known = self.kernel_name(device)
        return [word for word in self.array(array, f"dev-{known}/state").split(",") if word] if known else []

    def mounted_at(self, device: str) -> str:
        """Return the mount point of a device, or "" if it is not mounted."""
        try:
            mounts = kernel.read_lines(self._path("proc/self/mounts"))
        except OSError:
            return ""
        name = self.kernel_name(device)
        return next((words[1] for line in mounts if name and self.kernel_name((words := line.split())[0]) == name), "")

    def interfaces(self) -> list[str]:
        """Return the names of the network interfaces, or an empty list if they cannot be determined."""
        try:
            return sorted(map(kernel.decode_name, os.listdir(self._path("sys/class/net"))))
        except OSError:
            return []
