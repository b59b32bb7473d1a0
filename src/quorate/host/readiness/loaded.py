"""Finds the files from which a service loads code or configuration.

The readiness check (`quorate drill --check`) finds out whether this node could start a service. It uses this list to
decide whether testing the service is safe.

The check runs the service's own configuration test, such as `nginx -t` (see `sandboxed_tests`). Any user who can write
one of these files controls what that test does, so the test runs only if the files can be trusted. Data files are left
out, because a web server that runs as root may serve any user's files.
"""

from __future__ import annotations

import glob
import os
import re
from collections.abc import Iterable, Iterator, Mapping

from quorate.base.checks.programs import NotChecked
from quorate.model.readiness import PATHS_MAX
from quorate.model.sentences import say

from .paths import ServicePathFinder, file_type, is_below, read_text_file

_CODE_PARAMETER = re.compile(
    r"bin|exe|prog|script|cmd|command|ctl$|conf|cfg|cnf|env|rc$|httpd|daemon|plugin|module|hook", re.IGNORECASE
)
_INCLUDE_DIRECTIVE = re.compile(
    r"(?:^|[;{])[ \t]*(?:!?include\w*|load_?module[ \t]+\w+(?=[ \t])|load_?(?:module|file)"
    r"|lua-load[\w-]*|plugin[-_]dir|source|\.|serverroot)"
    r"""[ \t=]+["']?([^\s"';]+)""",
    re.IGNORECASE | re.MULTILINE,
)
_ABSOLUTE_PATH = re.compile(r"""(?<![\w./:-])/[^\s"';,]+""")
_OUTPUT_SUFFIX = re.compile(r"[._](?:log|err|out|pid|lock|sock|state)$")
_RUNTIME_DIRECTORIES = ("/run", "/var/run", "/var/lock", "/var/log", "/var/cache", "/var/spool")
_CONFIGURATION_SUFFIXES = (".cfg", ".conf", ".cnf")
_LIBRARY = re.compile(r"\.so(?:\.\d+)*$")


def is_program(path: str) -> bool:
    return file_type(path) == "file" and (os.access(path, os.X_OK) or _LIBRARY.search(path) is not None)


def parameter_paths(parameters: Mapping[str, str]) -> Iterator[str]:
    """Yield the programs and configuration files that the parameters name, including those that do not exist yet."""
    for name, value in parameters.items():
        for path in _ABSOLUTE_PATH.findall(value):
            if is_program(path) or (
                _CODE_PARAMETER.search(name) and not _is_output(path) and file_type(path) in ("", "file", "folder")
            ):
                yield path


def loaded_paths(
    parameters: Mapping[str, str], path_finder: ServicePathFinder, default_files: Iterable[str] = ()
) -> tuple[str, ...]:
    """Return the service's programs and configuration files. `default_files` are files that its test reads by default.
    Raises NotChecked.
    """
    named_paths = [*parameter_paths(parameters), *default_files]
    discovered_paths = [
        path
        for path, origin in path_finder.paths.items()
        if is_program(path)
        or (path in path_finder.texts and not _is_output(path) and (origin.depth == 0 or is_below(path, ("/etc",))))
    ]
    pattern_directories = [_directory_of(pattern) for pattern in path_finder.patterns if is_below(pattern, ("/etc",))]
    return tuple(dict.fromkeys((*_with_includes([*named_paths, *discovered_paths]), *pattern_directories)))


def _is_output(path: str) -> bool:
    return _OUTPUT_SUFFIX.search(path) is not None or (
        is_below(path, _RUNTIME_DIRECTORIES) and file_type(path) != "file"
    )


def _directory_of(pattern: str) -> str:
    """Return the directory in which the wildcards of a glob pattern begin."""
    return os.path.dirname(re.split(r"[*?\[$]", pattern, maxsplit=1)[0] + "x")


def _with_includes(paths: list[str]) -> dict[str, None]:
    """Return the paths with everything that they include or load, wherever it is. Raises NotChecked."""
    all_paths: dict[str, None] = {}
    # (path, directory of the main file that included it)
    stack = [(path, os.path.dirname(path)) for path in reversed(paths)]
    while stack:
        path, base_directory = stack.pop()
        if path in all_paths or "\0" in path:
            continue
        if len(all_paths) >= PATHS_MAX:
            raise NotChecked(say("drill.too-many-includes", most=PATHS_MAX))
        all_paths[path] = None
        if is_program(path):
            continue
        for suffix in _CONFIGURATION_SUFFIXES:  # the files in a directory, as with `haproxy -f DIRECTORY`
            stack += [(match, base_directory) for match in glob.glob(os.path.join(glob.escape(path), f"*{suffix}"))]
        for target in _INCLUDE_DIRECTIVE.findall(read_text_file(path) or ""):
            for name in dict.fromkeys(
                os.path.join(directory, target) for directory in (base_directory, os.path.dirname(path))
            ):
                pattern = os.path.join(name, "*") if os.path.isdir(name) else name
                if re.search(r"[*?\[$]", pattern):
                    matches = glob.glob(pattern)
                    all_paths |= dict.fromkeys((_directory_of(pattern), *glob.glob(os.path.dirname(pattern))))
                    stack += [(match, base_directory) for match in matches]
                else:
                    stack.append((name, base_directory))
    return all_paths
