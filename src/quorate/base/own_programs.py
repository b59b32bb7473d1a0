"""Finds quorate's own agents and commands, and makes them run with quorate's Python.

A process that runs from a copy of its build (`quorate._build`) finds those of the copy.
"""

from __future__ import annotations

import os
import re
import stat
import sys
from collections.abc import Iterator
from pathlib import Path

from quorate import _build

from .locations import PACKAGE_PREFIX, installation_prefixes

CLIENT = "quorate-command"  # The short commands, such as crm_attribute, are other names of this program.
MAIN_COMMANDS = ("quorate", "quorate-arbiter", "quorate-witness")
_AGENT_DIRECTORIES = {"resource": "ocf/resource.d", "fence": "fence", "alert": "alerts"}
_SHEBANG_PATH = r"[\w/.+@-]{1,230}"  # The kernel reads 255 bytes of the line, and splits it at a space.
_LINKS_MAX = 40  # As in path_resolution(7).


def shipped_agents_directory(kind: str) -> Path:
    """Return the directory of quorate's agents of this kind. Without installed ones, it is in the source checkout."""
    for prefix in _prefixes():
        if (directory := prefix / _build.SHARE / _AGENT_DIRECTORIES[kind]).is_dir():
            return directory
    return Path(_build.installed_directory()).parents[1] / "agents" / kind


def command_directory() -> Path:
    """Return the directory of crm_attribute and the other commands. One without a Python interpreter is preferred."""
    candidates = (prefix / name for prefix in _prefixes() for name in ("sbin", "bin"))
    return next(
        (candidate for candidate in candidates if (candidate / "crm_master").exists()), Path(sys.executable).parent
    )


def command_names(directory: Path) -> list[str]:
    """Return the names of quorate's commands in a directory that may hold other programs too. Raises OSError."""
    client = (directory / "crm_master").read_bytes()
    return sorted(
        path.name
        for path in directory.iterdir()
        if path.is_file()
        and (path.name in MAIN_COMMANDS or (path.stat().st_size == len(client) and path.read_bytes() == client))
    )


def is_replaceable_environment() -> bool:
    """Return whether this Python is a virtual environment that an installer may delete as a whole, as pipx and uv do."""
    return sys.prefix not in (sys.base_prefix, PACKAGE_PREFIX)


def find_base_interpreter() -> str:
    """Return a path of this Python that no installer of quorate deletes.

    Links are followed no further than that, so /usr/bin/python3 stays valid when the system gets a newer Python.
    """
    if not is_replaceable_environment():
        return sys.executable
    path = sys.executable
    for _ in range(_LINKS_MAX):
        if not Path(path).parents[1].joinpath("pyvenv.cfg").exists():
            return path
        if not os.path.islink(path):
            break
        path = os.path.normpath(os.path.join(os.path.realpath(os.path.dirname(path)), os.readlink(path)))
    return str(vars(sys)["_base_executable"])  # The environment has its own copy of the interpreter.


def with_interpreter(script: bytes, former: str, interpreter: str) -> bytes:
    """Return a script that runs with `interpreter` in place of `former`, if its path can be written there.

    A script names its interpreter in its first line, or in an `exec` line if it begins as a shell script.
    """
    if not script.startswith(b"#!") or not re.fullmatch(_SHEBANG_PATH, interpreter):
        return script
    pattern = rb"(?m)^(#!|exec )" + re.escape(os.fsencode(former)) + rb"(?=\s)"
    return re.sub(pattern, rb"\g<1>" + os.fsencode(interpreter), script)


def adapted_agents(share_dir: Path, interpreter: str) -> Iterator[tuple[Path, bytes]]:
    """Yield each agent that must change to run with this Python, and its new text. The system's may be too old."""
    for kind, directory in _AGENT_DIRECTORIES.items():
        if kind == "alert" and not _is_public(interpreter):
            continue  # Alert agents do not run as root, and uv keeps its Pythons in root's home directory.
        for path in filter(Path.is_file, sorted((share_dir / directory).rglob("*"))):
            script = path.read_bytes()
            if (adapted := with_interpreter(script, "/usr/bin/python3", interpreter)) != script:
                yield path, adapted


def _is_public(program: str) -> bool:
    path = Path(program)
    return all(part.stat().st_mode & stat.S_IXOTH for part in (path, *path.parents, *path.resolve().parents))


def _prefixes() -> Iterator[Path]:
    if copy := _build.pinned_copy():
        yield Path(copy)
    yield from installation_prefixes()
