"""The levels of the shell: what a level and a command are, and the table of levels by name.

A module of this package has one name that counts, `LEVEL`; it is imported when somebody goes there. A command is a function of the
session and the words behind its name; it prints through the session and returns an exit code: 0, or 1 where it failed. What ends a
command early is `CommandFailed` (its message gets `ERROR: ` in front; the shell's exit code is 1, as crmsh's is).

    def _standby(session: Session, words: list[str]) -> int: ...

    LEVEL = Level(
        name="node",
        summary="Nodes: standby, maintenance, fencing, attributes",
        commands=(
            Command(name="standby", usage="[NODE] [LIFETIME]", summary="Move all resources off a node", run=_standby,
                    example="node standby node1", complete=completions.nodes),
        ),
    )

`LEVELS` is the whole table: name, module, and whether it is reached from the top. A level that stands only below another one is entered
through that one's `sublevels`. Commands that stand at the top (`crm status`, `crm verify`) are those of the level `root`.
"""

from __future__ import annotations

import importlib
from collections.abc import Callable, Iterable, Iterator

import msgspec

from ..session import Session

Run = Callable[[Session, list[str]], int]
# The words behind the command's name, the last one being typed (perhaps ""): what may stand in its place, unfiltered.
Complete = Callable[[Session, list[str]], Iterable[str]]


class Command(msgspec.Struct, frozen=True, kw_only=True):
    """A command of the shell. `usage`: the arguments, without the name. `example`: a whole line that works, as typed at the top level.

    `aliases` are today's other names (they are completed and listed in the help); `older` are spellings of former
    versions: they work, and a note names today's.
    """

    name: str
    run: Run
    usage: str = ""
    summary: str = ""
    example: str = ""
    details: str = ""
    aliases: tuple[str, ...] = ()
    older: tuple[str, ...] = ()
    complete: Complete | None = None
    hidden: bool = False

    @property
    def names(self) -> tuple[str, ...]:
        return (self.name, *self.aliases, *self.older)


class Level(msgspec.Struct, frozen=True, kw_only=True):
    """A level of the shell with its commands. `sublevels`: names in the registry that can be entered from here. `enter` runs before the
    first command of a visit, `leave` when the visit ends (the end of the input counts, too); both give an exit code."""

    name: str
    summary: str
    commands: tuple[Command, ...]
    aliases: tuple[str, ...] = ()
    sublevels: tuple[str, ...] = ()
    enter: Callable[[Session], int] | None = None
    leave: Callable[[Session], int] | None = None

    def find(self, word: str) -> Command | None:
        """The command by one of its names, or by today's name with `-` and `_` exchanged. None: there is none."""
        wanted = word.replace("-", "_")
        for command in self.commands:
            if any(name.replace("-", "_") == wanted for name in command.names):
                return command
        return None

    def names(self) -> Iterator[str]:
        """What may be typed: names and aliases of the commands that are not hidden, then of the levels below."""
        for command in self.commands:
            if not command.hidden:
                yield command.name
                yield from command.aliases
        yield from self.sublevels


ROOT = "root"
# level -> module in this package
LEVELS: dict[str, str] = {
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
_NOT_AT_TOP = ("root", "template")
ALIASES: dict[str, str] = {"report": "history"}


def level(name: str) -> Level:
    """KeyError for a level that there is not."""
    found = importlib.import_module(f"{__name__}.{LEVELS[ALIASES.get(name, name)]}").LEVEL
    assert isinstance(found, Level)
    return found


def is_level(name: str) -> bool:
    return name in LEVELS or name in ALIASES


def full_name(word: str, among: Iterable[str]) -> str | None:
    """The one of these levels that is meant by the beginning of its name; None when there is none, or more than one."""
    found = [name for name in among if name.startswith(word)]
    return word if word in found else found[0] if len(found) == 1 and len(word) > 1 else None


def top_levels() -> list[str]:
    return [name for name in LEVELS if name not in _NOT_AT_TOP]
