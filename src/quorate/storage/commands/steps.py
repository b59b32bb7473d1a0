"""Runs the system commands (mdadm, LVM) of `quorate storage` on this controller, and looks up storage sets.

A controller is one of the two cluster nodes that share the disks, and a storage set is a RAID array with its volumes. A
change consists of steps. Their commands are shown first, then run, and rolled back if one of them fails.
"""

from __future__ import annotations

import os
import shlex
import subprocess
from collections.abc import Callable, Sequence

import msgspec

from quorate.tools.backends import Backend
from quorate.tools.command_line.staging import exit_code_unless_confirmed, print_lines
from quorate.tools.commands import resources
from quorate.tools.failure import CommandFailed, Exit
from quorate.tools.monitor.storage_sets import StorageSetLocation, StorageSetState, storage_set_states

from .arguments import refusal_error

OUTPUT_CHARS_MAX = 500  # how much of a failed command's output is quoted
_COMMAND_SEARCH_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class CommandStep(msgspec.Struct, frozen=True):
    """One command to run on this machine, and how to undo it."""

    command: tuple[str, ...]
    undo_command: tuple[str, ...] = ()  # the command that undoes it; empty if it cannot be undone
    skip_undo: bool = False  # the step does not need to be undone in a rollback


def run_system_command(command: Sequence[str]) -> None:
    """Run a command without a timeout. Raises CommandFailed with the end of the program's output."""
    environment = {**os.environ, "LC_ALL": "C", "PATH": _COMMAND_SEARCH_PATH}
    try:
        result = subprocess.run(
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
            Exit.NOT_INSTALLED, f"{command[0]} is not installed: install the package that provides it"
        ) from None
    if result.returncode:
        output = " ".join((result.stderr or result.stdout).split())[-OUTPUT_CHARS_MAX:]
        raise CommandFailed(Exit.ERROR, f"`{shlex.join(command)}` failed: {output or f'exit code {result.returncode}'}")


def run_steps(
    steps: Sequence[CommandStep],
    final_notes: Sequence[str],
    *,
    dry_run: bool,
    yes: bool,
    commit: Callable[[], None] | None = None,
    resume_hint: str = "",
) -> int:
    """Show the steps, ask for confirmation, and run them. Raises CommandFailed, after rolling back as much as possible.

    `commit` is called after the steps, for example to change the configuration. `final_notes` are printed on success.
    `resume_hint` tells the user how to finish after a failure; by default the remaining commands are listed.
    """
    if steps:
        print_lines(["On this controller:", *(f"  {shlex.join(step.command)}" for step in steps), ""])
    if (exit_code := exit_code_unless_confirmed(dry_run=dry_run, yes=yes)) is not None:
        return exit_code
    completed_steps: list[CommandStep] = []
    for step in steps:
        try:
            run_system_command(step.command)
        except (CommandFailed, KeyboardInterrupt) as failure:
            reason = (
                failure.message
                if isinstance(failure, CommandFailed)
                else f"`{shlex.join(step.command)}` was interrupted"
            )
            raise CommandFailed(
                Exit.ERROR,
                "\n".join([reason, *_roll_back(completed_steps, steps[len(completed_steps) :], resume_hint)]),
            ) from None
        completed_steps.append(step)
    try:
        if commit is not None:
            commit()
    except CommandFailed as failure:
        raise CommandFailed(failure.code, "\n".join([failure.message, *_roll_back(completed_steps, [])])) from None
    print_lines(["Done", *final_notes])
    return Exit.OK


def _roll_back(
    completed_steps: Sequence[CommandStep], remaining_steps: Sequence[CommandStep], resume_hint: str = ""
) -> list[str]:
    """Undo the completed steps, and return lines that report the outcome.

    If a completed step cannot be undone, nothing is rolled back, and the lines tell the user what is left to do.
    """
    completed_steps = [step for step in completed_steps if not step.skip_undo]
    if any(not step.undo_command for step in completed_steps):
        return [
            "what is left to do: " + (resume_hint or "; ".join(shlex.join(step.command) for step in remaining_steps))
        ]
    for step in reversed(completed_steps):
        try:
            run_system_command(step.undo_command)
        except CommandFailed as failure:
            return [f"and it could not be rolled back: {failure.message}"]
    return ["nothing was changed" if not completed_steps else "the earlier steps were rolled back"]


def require_local_set(backend: Backend, name: str, now: int) -> StorageSetState:
    """Return the state of a set, which must be running on this controller. Raises CommandFailed."""
    if not backend.live:
        raise refusal_error(
            "this command needs the disks of a running cluster; CIB_file or CIB_shadow is set", Exit.DISCONNECT
        )
    state = find_set_state(backend, name, now)
    if (
        state.location not in (StorageSetLocation.HOME, StorageSetLocation.FAILED_OVER, StorageSetLocation.NO_HOME)
        or state.pending_task
    ):
        raise refusal_error(
            f"{state.storage_set.name} {state.location_text}, and must be running for this command", Exit.UNSAFE
        )
    if state.node != (local_node := backend.local_node()):
        raise refusal_error(
            f"{state.storage_set.name} is on {state.node}, and this is {local_node}: run the command there",
            Exit.UNSAFE,
        )
    return state


def find_set_state(backend: Backend, name: str, now: int) -> StorageSetState:
    """Return the state of the set with this name or resource id. Raises CommandFailed if there is none."""
    set_states = storage_set_states(resources.load_cluster(backend, now))
    state = next(
        (candidate for candidate in set_states if name in (candidate.storage_set.name, candidate.storage_set.resource)),
        None,
    )
    if state is None:
        set_names = ", ".join(candidate.storage_set.name for candidate in set_states) or "none"
        raise CommandFailed(Exit.NOSUCH, f"there is no storage set {name}; there are: {set_names}")
    return state
