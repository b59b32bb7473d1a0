"""The levels (submenus) of the crm shell: the `Level` and `Command` types, and the table of levels.

Each level module in this package exports `LEVEL` and is imported when the user enters that level. A command is a
function that takes the session and the arguments after the command's name. It prints through the session and returns 0,
or 1 on failure. To abort, it raises `CommandFailed`; the shell then prints the message after `ERROR: ` and exits with
1, as crmsh does.

    def _standby(session: Session, args: list[str]) -> int: ...

    LEVEL = Level(
        name="node",
        summary="Nodes: standby, maintenance, fencing, attributes",
        commands=(
            Command(name="standby", usage="[NODE] [LIFETIME]", summary="Move all resources off a node", run=_standby,
                    example="node standby node1", complete=completions.nodes),
        ),
    )

`MODULE_BY_LEVEL` maps each level's name to its module. A level that is not reachable from the top is entered through
its parent's `sublevels`. The top-level commands (`crm status`, `crm verify`) belong to the level `root`.
"""

from __future__ import annotations

import importlib
from collections.abc import Callable, Iterable, Iterator

import msgspec

from ..session import Session

CommandHandler = Callable[[Session, list[str]], int]
# A completer gets the arguments after the command's name, the last of which is being typed (and may be ""). It returns
# all candidates for that argument, unfiltered.
CommandCompleter = Callable[[Session, list[str]], Iterable[str]]


class Command(msgspec.Struct, frozen=True, kw_only=True):
    """A command of the shell."""

    name: str
    run: CommandHandler
    usage: str = ""  # the arguments, without the command's name
    summary: str = ""
    example: str = ""  # a complete working line, as typed at the top level
    details: str = ""
    aliases: tuple[str, ...] = ()  # other current names; they are completed and listed in the help
    deprecated_names: tuple[str, ...] = ()  # deprecated names; they still work, and a note gives the current name
    complete: CommandCompleter | None = None
    hidden: bool = False

    @property
    def names(self) -> tuple[str, ...]:
        return (self.name, *self.aliases, *self.deprecated_names)


class Level(msgspec.Struct, frozen=True, kw_only=True):
    """A level of the shell, with its commands."""

    name: str
    summary: str
    commands: tuple[Command, ...]
    aliases: tuple[str, ...] = ()
    sublevels: tuple[str, ...] = ()  # keys of `MODULE_BY_LEVEL` that can be entered from this level
    # runs on entering the level, before the first command; returns an exit code
    on_enter: Callable[[Session], int] | None = None
    # runs on leaving the level, also at the end of the input; returns an exit code
    on_leave: Callable[[Session], int] | None = None

    def find(self, typed_name: str) -> Command | None:
        """Return the command that has this name, or None. `-` and `_` are interchangeable."""
        normalized_name = typed_name.replace("-", "_")
        for command in self.commands:
            if any(name.replace("-", "_") == normalized_name for name in command.names):
                return command
        return None

    def names(self) -> Iterator[str]:
        """Yield what can be typed at this level: the names and aliases of the visible commands, then the sublevels."""
        for command in self.commands:
            if not command.hidden:
                yield command.name
                yield from command.aliases
        yield from self.sublevels


ROOT = "root"
# level -> module in this package
MODULE_BY_LEVEL: dict[str, str] = {
    "root": "root",
    "configure": "configure",
    "cib": "cib",
    "template": "template",
    "resource": "resource",
    "node": "node",
    "maintenance": "maintenance",
    "ra": "ra",
    "cluster": "cluster",
    "site": "site",
    "history": "history",
    "corosync": "corosync",
    "options": "options",
}
_NOT_TOP_LEVELS = ("root", "template")
LEVEL_ALIASES: dict[str, str] = {"report": "history"}


def load_level(name: str) -> Level:
    """Import and return a level by its name or alias. Raises KeyError if there is no such level."""
    definition = importlib.import_module(f"{__name__}.{MODULE_BY_LEVEL[LEVEL_ALIASES.get(name, name)]}").LEVEL
    assert isinstance(definition, Level)
    return definition


def is_level(name: str) -> bool:
    return name in MODULE_BY_LEVEL or name in LEVEL_ALIASES


def expand_level_name(typed_name: str, level_names: Iterable[str]) -> str | None:
    """Return the level name that `typed_name` equals or abbreviates, or None unless exactly one of `level_names`
    matches.
    """
    matches = [name for name in level_names if name.startswith(typed_name)]
    return typed_name if typed_name in matches else matches[0] if len(matches) == 1 and len(typed_name) > 1 else None


def top_levels() -> list[str]:
    return [name for name in MODULE_BY_LEVEL if name not in _NOT_TOP_LEVELS]
