"""Collects the facts about the system's programs and libraries that a running service has loaded.

They are not among the service's paths: there are many, and only their content counts. The active node finds them, and the
others are asked about all of them in one question.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping

from quorate.base.optional_files import read_text_or_empty
from quorate.core.readiness.evidence import LOADED_QUESTION
from quorate.core.readiness.running_code import ABSENT, EMPTY
from quorate.model.readiness import Look, ReadinessFact

from . import network, packages
from .digests import FileDigester
from .mounts import list_remote_directories
from .paths import is_below, is_in_build_copy
from .trees import unread_fact

_FILES_MAX = 400  # per service
_SYSTEM_DIRECTORIES = ("/usr", "/bin", "/sbin", "/lib", "/lib64")
_MAPPED_LIBRARY = re.compile(r" (/\S+\.so(?:\.\d+)*)(?: \(deleted\))?$", re.MULTILINE)
_PLAIN_PATH = re.compile(r"[\w./+@-]{1,200}", re.ASCII)  # A question separates them by spaces.


def list_libraries(pid: int) -> list[str]:
    """Return the libraries that a process has loaded, also those that an upgrade has replaced since."""
    return list(dict.fromkeys(_MAPPED_LIBRARY.findall(read_text_or_empty(f"/proc/{pid}/maps"))))


class RunningCode:
    """Reads each file once for all services."""

    def __init__(self, request: Look) -> None:
        self._digester = FileDigester(request.salt, ())
        self._skipped_paths = (*request.disks, *request.links, *list_remote_directories())
        self._states: dict[str, str] = {}

    def service_facts(
        self, pids: Iterable[int], named_paths: Collection[str], installed: Mapping[str, packages.Package]
    ) -> Iterator[ReadinessFact]:
        """Yield a "loaded" fact for each file beyond `named_paths`. Its origin is `PACKAGE VERSION`, if that is known."""
        loaded = {path for pid in pids for path in (network.executable_of(pid), *list_libraries(pid))}
        loaded -= {os.path.realpath(path) for path in named_paths if self._is_system_file(path)}
        paths = sorted(path for path in loaded if self._is_system_file(path) and os.path.isfile(path))
        if len(paths) > _FILES_MAX:
            yield ReadinessFact("partly-searched", os.path.dirname(paths[_FILES_MAX]), "yes")
        owners = packages.owning_packages(paths[:_FILES_MAX])
        for path in paths[:_FILES_MAX]:
            name = owners.get(path, "")
            yield self._file_fact(path, f"{name} {installed[name].version}" if name in installed else "")

    def requested_facts(self, items: Iterable[tuple[str, str]]) -> Iterator[ReadinessFact]:
        paths = [path for question, names in items if question == LOADED_QUESTION for path in names.split()]
        return (self._file_fact(path) for path in paths[:_FILES_MAX] if self._is_system_file(path))

    def _is_system_file(self, path: str) -> bool:
        is_skipped = is_below(path, self._skipped_paths) or is_in_build_copy(path)
        return is_below(path, _SYSTEM_DIRECTORIES) and not is_skipped and _PLAIN_PATH.fullmatch(path) is not None

    def _file_fact(self, path: str, package: str = "") -> ReadinessFact:
        try:
            if path not in self._states:
                self._states[path] = self._digester.digest_of_bytes(path) if os.path.getsize(path) else EMPTY
        except (FileNotFoundError, NotADirectoryError):
            self._states[path] = ABSENT
        except OSError as error:
            return unread_fact(path, error)
        return ReadinessFact("loaded", path, self._states[path], package)
