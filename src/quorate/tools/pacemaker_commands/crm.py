"""crm: the entry point of the cluster shell. The shell itself is implemented in `tools/shell`."""

from __future__ import annotations

from ..invocation import Invocation
from ..shell import main as shell
from ..shell.levels import expand_level_name, is_level, top_levels
from . import execute

# These commands prompt or start an editor, so they need the terminal, which only the caller's own process has.
_INTERACTIVE_COMMANDS = ("edit", "erase", "fence", "clearstate", "restart", "ticket")
_INTERACTIVE_LEVELS = ("cluster", "corosync", "report", "history")
# These ask if the change could leave a service down. Any prefix may stand for a command.
_ASKING_COMMANDS = {
    "node": ("standby",),
    "resource": ("move", "migrate", "ban", "param"),
    "configure": ("load", "set", "filter"),
}
# If forced, these may stop services and wait. Only the caller's process can undo that when it is interrupted.
_REMOVING_WORDS = frozenset({"delete", "rm", "rename", "filter", "replace", "push"})


def main(call: Invocation) -> int:
    return shell.main(call, execute)


def may_ask(args: list[str]) -> bool:
    """Return whether a call may ask at a terminal before a change that could leave a service down."""
    try:
        words = shell.parse_command_line(args).command_args
    except shell.UsageError:
        return False
    if len(words) < 2:
        return False
    level = expand_level_name(words[0], top_levels()) or words[0]
    is_asking = any(command.startswith(words[1]) for command in _ASKING_COMMANDS.get(level, ()))
    return is_asking or "standby" in words


def needs_caller(args: list[str]) -> bool:
    """Return whether a call must run in the caller's own process, because it is interactive, prompts or waits.

    Other calls can run in the tool server, the resident process that runs commands for clients.
    """
    try:
        command_line = shell.parse_command_line(args)
    except shell.UsageError:
        return False
    if command_line.help or command_line.version:
        return False
    words = [
        expand_level_name(word, top_levels()) or word for word in command_line.command_args[:1]
    ] + command_line.command_args[1:]
    is_forced = command_line.options.force or "--force" in words or "-f" in words
    if is_forced and (command_line.file is not None or _REMOVING_WORDS.intersection(words[:3])):
        return True
    if command_line.options.wait or all(is_level(word) for word in words):
        return command_line.file is None or command_line.options.wait
    return words[0] in _INTERACTIVE_LEVELS or any(word in _INTERACTIVE_COMMANDS for word in words[:2])
