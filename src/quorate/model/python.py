"""How Python is started for a program of our own: the beginning of its command line, for every room.

By itself, Python looks for modules first in the directory in which the user stands, where others may have put a `quorate/__init__.py`.
`-P` leaves that directory out. PYTHONPATH can name it too: an empty place in it, as `PYTHONPATH=$PYTHONPATH:/opt/lib` makes one, is the
present directory. `-E` leaves out PYTHONPATH and all other variables of Python. The installed commands start with both options, and
what they start does too. A process that somebody has started without `-E` has its modules from PYTHONPATH, and so have its children.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping

from quorate import _build

_COMMAND = "quorate.command"  # the name that all releases have: the installed one may be earlier than the caller


def options() -> str:
    return "-EP" if sys.flags.ignore_environment else "-P"


def without_variables(environment: Mapping[str, str]) -> dict[str, str]:
    """The environment for programs of others, which may be in Python and start it without options: no PYTHONPATH, PYTHONSTARTUP and so
    on."""
    return {name: value for name, value in environment.items() if not name.startswith("PYTHON")}


def module(name: str, *arguments: str) -> list[str]:
    """Return the command line that runs a module of quorate from the same build as this process."""
    return [sys.executable, options(), _build.pinned_copy() or "-m", name, *arguments]


def command(*arguments: str) -> list[str]:
    """Return the command line that runs `quorate ARGUMENTS` in a new process. Lower layers reach a subcommand only this way."""
    return module(_COMMAND, *arguments)


def installed_command(*arguments: str) -> list[str]:
    """Return the command line that runs `quorate ARGUMENTS` from the build that is installed now."""
    return [sys.executable, options(), "-m", _COMMAND, *arguments]


def file(path: str, *arguments: str) -> list[str]:
    """A program that needs nothing but the standard library. It starts in half the time."""
    return [sys.executable, "-IBS", path, *arguments]
