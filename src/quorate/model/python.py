"""Builds the command lines that start quorate's own Python programs safely.

By default, Python searches the current directory for modules first, and another user may have put a
`quorate/__init__.py` there. `-P` excludes that directory. PYTHONPATH can name it too: an empty entry, such as
`PYTHONPATH=$PYTHONPATH:/opt/lib` can produce, means the current directory. `-E` ignores PYTHONPATH and all other Python
variables.

The installed commands run with both options. A child process gets `-E` only if its parent has it, so that both load
their modules from the same place.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping

from quorate import _build

_COMMAND_MODULE = "quorate.cli.main"


def interpreter_options() -> str:
    return "-EP" if sys.flags.ignore_environment else "-P"


def without_python_variables(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the environment without PYTHONPATH, PYTHONSTARTUP and so on.

    Use it to start third-party programs. They may be written in Python, and their interpreter may run without `-E`.
    """
    return {name: value for name, value in environment.items() if not name.startswith("PYTHON")}


def module(name: str, *arguments: str) -> list[str]:
    """Return the command line that runs a module from the same build as this process, even after an upgrade."""
    copy = _build.pinned_copy()
    runner = f"{copy}/{_build.SITE_PACKAGES}" if copy else "-m"
    return [_build.own_interpreter(), interpreter_options(), runner, name, *arguments]


def command_argv(*arguments: str) -> list[str]:
    """Return the command line that runs `quorate ARGUMENTS` in a new process.

    This lets code run a subcommand without importing it.
    """
    return module(_COMMAND_MODULE, *arguments)


def installed_command_argv(*arguments: str) -> list[str]:
    """Return the command line that runs `quorate ARGUMENTS` from the build that is installed now."""
    return [_build.installed_interpreter(), interpreter_options(), "-m", _COMMAND_MODULE, *arguments]


def script_argv(path: str, *arguments: str) -> list[str]:
    """Return the command line that runs a script that needs only the standard library. It starts in half the time."""
    return [_build.base_interpreter(), "-IBS", path, *arguments]
