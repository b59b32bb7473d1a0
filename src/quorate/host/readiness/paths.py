"""Finds the files and directories that a service names, directly or through its other files.

`file_facts` describes them, and `service_paths` adds those that a service reads without naming them.
"""

from __future__ import annotations

import contextlib
import glob
import grp
import os
import pwd
import re
import stat
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from itertools import islice
from pathlib import PurePath
from typing import TypeVar

import msgspec

from quorate import _build
from quorate.base import unit_guards
from quorate.host.process.builds import OUTSIDE_DIRECTORIES
from quorate.model.readiness import PATHS_MAX, ReadinessFact

from .regular_files import read_small_file

DEPTH_MAX = 12
FILE_BYTES_MAX = 1024 * 1024
DIRECTORY_ENTRIES_MAX = 1000
SEARCHED_ENTRIES_MAX = 2000  # per directory that is searched for a file
_IGNORED_DIRECTORIES = ("/proc", "/sys", "/dev", "/tmp", "/var/tmp", str(unit_guards.LINKS), str(unit_guards.STORE))
# All programs of a machine share these, so only the files that a service names in them count.
_SHARED_DIRECTORY = re.compile(
    r"/etc/(?:(?:ssl|pki|letsencrypt|systemd)(?:/.*)?|default|sysconfig|init\.d|alternatives|pam\.d)"
)
# files here are listed, but not searched for further paths
_UNSEARCHED_DIRECTORIES = (
    "/usr",
    "/bin",
    "/sbin",
    "/lib",
    "/lib64",
    "/run",
    "/var/run",
    "/var/log",
    "/var/cache",
    "/boot",
)
CONFIGURATION_SUFFIXES = (".conf", ".cfg", ".cnf", ".ini", ".env", ".yaml", ".yml", ".toml", ".properties")
_LOG_SUFFIXES = (".log", ".err")
# The copies that editors, administrators and package managers leave beside a configuration file.
_UNUSED_NAME = re.compile(
    r"(?:~|\.(?:bak|backup|old|orig|save|sw[op]|(?:dpkg|ucf)-[a-z]+|rpm(?:new|orig|save)|disabled|off|example|sample|md)"
    r"|\.(?:conf|cnf|cfg|cf|ini)[._-](?:bak|old|orig|\d)[\w.-]{0,64}|(?:^|/)README[^/]*|\.d/[^/]*\.txt)$"
)
# Relative names in a service's other files begin at such a directory.
_BASE_DIRECTIVE = re.compile(r"""^\s*(?:crt-base|ca-base|directory|ServerRoot)\s+["']?(/[^\s"';]+)""", re.MULTILINE)
_COMPILED_TABLE = re.compile(r"\b(hash|btree|cdb|lmdb):(/[^\s,]+)")  # Source: Postfix's DATABASE_README
_ABSOLUTE_PATH = re.compile(r"""(?<![\w./}$)*-])/[^\s"'`<>|;,(){}\[\]\\]*""")
_RELATIVE_PATH = re.compile(r"""(?<![\w./$\\{*-])[\w*][\w.+@*?-]*(?:/[\w.+@*?-]+)*""")
_ASSIGNMENT = re.compile(r"""^\s*(?:export\s+|Define\s+)?([A-Za-z_]\w*)(?:=|\s+)["']?([^\s"'$]+)""", re.MULTILINE)
_VARIABLE = re.compile(r"\$\{?([A-Za-z_]\w*)\}?")
_COMMENT = re.compile(r"^\s*(?:[#;].*|//.*)$", re.MULTILINE)
PEM_BLOCK = re.compile(r"-----BEGIN [A-Z0-9 ]+-----(?:(?!-----BEGIN ).)*?-----END [A-Z0-9 ]+-----", re.DOTALL)

_Item = TypeVar("_Item")


class SearchLimits:
    """Bounds the searches for what a service reads and writes, and remembers the directories in which one ended early."""

    def __init__(self) -> None:
        self.directories: set[str] = set()

    def take(self, items: Iterable[_Item], count: int, directory: str) -> list[_Item]:
        first_items = list(islice(items, count + 1))
        if len(first_items) > count:
            self.directories.add(directory)
        return first_items[:count]

    def list_facts(self) -> list[ReadinessFact]:
        return [ReadinessFact("partly-searched", directory, "yes") for directory in sorted(self.directories)]


class PathOrigin(msgspec.Struct, frozen=True, kw_only=True):
    """How a path was found."""

    named_by: str  # the parameter or file that names it
    depth: int = 0  # 0 if a parameter names it
    is_optional: bool = False  # The service may start without it.


def is_below(path: str, directories: Iterable[str]) -> bool:
    return any(path == directory or path.startswith(directory.rstrip("/") + "/") for directory in directories)


def is_in_build_copy(path: str) -> bool:
    """Return whether a path is in a node's private copy of quorate, whose name is different on each node.

    Its agents run from there, and so do the processes that they start.
    """
    return _build.COPIES_DIRECTORY in path.split("/") or is_below(path, map(str, OUTSIDE_DIRECTORIES))


def load_text(path: str) -> str | None:
    """Return the text of a file, or None if it is binary or too long. Raises OSError."""
    data = read_small_file(path, FILE_BYTES_MAX)
    return None if data is None or b"\0" in data[:4096] else data.decode(errors="replace")


def read_text_file(path: str) -> str | None:
    """Return the text of a file, or None if it is binary, too long or unreadable."""
    try:
        return load_text(path)
    except (OSError, ValueError):  # A name from a file may contain a null character.
        return None


def has_configuration_name(path: str) -> bool:
    return path.endswith((*CONFIGURATION_SUFFIXES, "/env"))


def is_unused_name(name: str) -> bool:
    """Return whether a name or path is that of a backup copy, an example or the like."""
    return _UNUSED_NAME.search(name) is not None


def is_shared_directory(path: str) -> bool:
    return _SHARED_DIRECTORY.fullmatch(path) is not None


def list_matches(pattern: str) -> list[str]:
    """Return what a glob pattern matches. A pattern that ends with a slash stands for the files in use in a directory."""
    if not pattern.endswith("/"):
        return sorted(glob.glob(pattern))
    paths = glob.glob(f"{glob.escape(pattern)}*")
    return sorted(path for path in paths if not is_unused_name(path) and not os.path.isdir(path))


class ServicePathFinder:
    """Finds the files that a service needs, without any knowledge of the service.

    It starts with the paths in the resource's parameters, such as /etc/nginx/nginx.conf. It reads those files, adds the
    paths that they name, and so on. A word counts as a path if it is absolute, is a glob pattern, or names a file
    beside the file that mentions it.
    """

    def __init__(self) -> None:
        self.paths: dict[str, PathOrigin] = {}  # in the order of discovery
        self.texts: dict[str, str] = {}  # the content of the files that were read
        self.patterns: dict[str, None] = {}  # for `list_matches`
        self.is_truncated = False
        self.limits = SearchLimits()
        self._variables: dict[str, str] = {}
        self._base_directories: dict[str, None] = {}
        self._pattern_directories: set[str] = set()  # The directories that only a pattern has named so far.
        # text, its origin, base directories, depth
        self._queue: deque[tuple[str, str, tuple[str, ...], int]] = deque()

    def follow_parameters(self, parameters: Mapping[str, str], files: Iterable[str] = ()) -> None:
        """Follow all paths in the parameters. `files` are further starting points, such as the service's unit files."""
        for name, value in parameters.items():
            self._variables.setdefault(name, value)
            self._queue.append((value, name, (), 0))
        for path in files:
            self._add_path(path, path, (), 0)
        self._process_queue()
        for path, text in list(self.texts.items()):  # A variable or a base may be set in a file that was read later.
            if self._base_directories or _VARIABLE.search(text):
                directories = (os.path.dirname(path), *self._base_directories)
                self._queue.append((text, path, directories, self.paths[path].depth + 1))
        self._process_queue()

    def add_variables(self, variables: Mapping[str, str]) -> None:
        self._variables |= variables

    def add(self, path: str, named_by: str, *, is_optional: bool = False, is_searched: bool = True) -> None:
        """Add a path that is known in another way, and with `is_searched` also what it names."""
        if path in self.paths:
            return
        self._add_path(path, named_by, (), 1, is_searched=is_searched)
        if is_optional and path in self.paths:
            self.paths[path] = msgspec.structs.replace(self.paths[path], is_optional=True)
        self._process_queue()

    def forget(self, path: str) -> None:
        del self.paths[path]
        self.texts.pop(path, None)

    def _process_queue(self) -> None:
        while self._queue:
            text, named_by, directories, depth = self._queue.popleft()
            for path in self._paths_in(text, directories):
                self._add_path(path, named_by, directories, depth)

    def _paths_in(self, text: str, directories: tuple[str, ...]) -> Iterator[str]:
        text = _VARIABLE.sub(lambda match: self._variables.get(match[1], match[0]), text)
        for match in _ABSOLUTE_PATH.finditer(text):
            path = match[0].rstrip(".:=&!?")
            if path.startswith("//") or len(path) < 2 or "$" in path or "%" in path:
                continue
            yield from self._expand_glob(os.path.normpath(path))
        for kind, source in _COMPILED_TABLE.findall(text):
            yield f"{source}.{kind if kind in ('cdb', 'lmdb') else 'db'}"
        if not directories:
            return
        words = dict.fromkeys(match[0].rstrip(".") for match in _RELATIVE_PATH.finditer(text))
        for word in words:
            if len(word) < 3 or word.strip("*?.") == "":
                continue
            for directory in directories:
                path = os.path.normpath(os.path.join(directory, word))
                if "*" in word or "?" in word:
                    yield from self._expand_glob(path)
                # In /etc itself, a plain word such as "xml" would find the directory of an unrelated package.
                elif os.path.lexists(path) and not (directory == "/etc" and word.isalnum() and os.path.isdir(path)):
                    yield path

    def _expand_glob(self, path: str) -> Iterator[str]:
        if "*" not in path and "?" not in path:
            if path in self._pattern_directories:  # It is needed as a whole after all, so add it again.
                self._pattern_directories.remove(path)
                self.paths.pop(path, None)
            yield path
            return
        matches = list_matches(path)
        if len(matches) <= DIRECTORY_ENTRIES_MAX and len(self.patterns) < PATHS_MAX:
            self.patterns[path] = None
            if os.path.dirname(path) not in self.paths:
                self._pattern_directories.add(os.path.dirname(path))
        elif is_below(path, ("/etc",)):
            self.is_truncated = True
        yield os.path.dirname(re.split(r"[*?]", path, maxsplit=1)[0] + "x")
        yield from matches[:DIRECTORY_ENTRIES_MAX]

    def _add_path(
        self, path: str, named_by: str, directories: tuple[str, ...], depth: int, *, is_searched: bool = True
    ) -> None:
        if path == "/" or "\0" in path or path in self.paths or is_below(path, _IGNORED_DIRECTORIES):
            return
        if is_in_build_copy(path):
            return
        if len(self.paths) >= PATHS_MAX or depth > DEPTH_MAX:
            self.is_truncated = True
            return
        self.paths[path] = PathOrigin(named_by=named_by, depth=depth)
        if not is_searched:
            return
        if os.path.isdir(path):
            self._add_directory(path, directories, depth)
            return
        stripped_text = configuration_text(path)
        if stripped_text is None:
            return
        self.texts[path] = stripped_text
        for match in _ASSIGNMENT.finditer(stripped_text):
            self._variables.setdefault(match[1], match[2])
        self._base_directories |= dict.fromkeys(_BASE_DIRECTIVE.findall(stripped_text))
        parent = os.path.dirname(path)
        self._queue.append((stripped_text, path, tuple(dict.fromkeys((parent, *directories)))[:3], depth + 1))

    def _add_directory(self, path: str, directories: tuple[str, ...], depth: int) -> None:
        """Add the entries of a configuration directory below /etc, unless a pattern says which of them are read."""
        if not path.startswith("/etc/") or path in self._pattern_directories or is_shared_directory(path):
            return
        if path in self._base_directories:
            return
        try:
            names = sorted(os.listdir(path))
        except OSError:
            self.is_truncated = True
            return
        self.is_truncated |= len(names) > DIRECTORY_ENTRIES_MAX
        self.patterns[f"{path}/"] = None
        for name in names[:DIRECTORY_ENTRIES_MAX]:
            entry_path = os.path.join(path, name)
            if is_unused_name(entry_path) or (depth and os.path.isdir(entry_path)):
                continue
            self._add_path(entry_path, path, directories, depth + 1)


_FILE_TYPES = (
    (stat.S_ISREG, "file"),
    (stat.S_ISDIR, "folder"),
    (stat.S_ISBLK, "device"),
    (stat.S_ISCHR, "device"),
    (stat.S_ISSOCK, "socket"),
    (stat.S_ISFIFO, "pipe"),
)


@cache
def user_name(uid: int) -> str:
    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


@cache
def group_name(gid: int) -> str:
    try:
        return grp.getgrgid(gid).gr_name
    except KeyError:
        return str(gid)


def file_type(path: str) -> str:
    """Return the type of the file at a path, following symlinks, or "" if there is none."""
    try:
        mode = os.stat(path).st_mode
    except OSError:
        return ""
    return next((name for has_type, name in _FILE_TYPES if has_type(mode)), "")


def disk_group_ids(paths: Iterable[str], cluster_mount_points: Iterable[str]) -> set[int]:
    """Return the groups of those paths that lead to a cluster's file system, of their parents there, and of their
    contents. Of the contents, only the `SEARCHED_ENTRIES_MAX` entries nearest to the top count.
    """
    mount_points = [os.path.realpath(mount_point) for mount_point in cluster_mount_points]
    disk_paths = [path for path in dict.fromkeys(map(os.path.realpath, paths)) if is_below(path, mount_points)]
    parents = {str(parent) for path in disk_paths for parent in PurePath(path).parents}
    gids: set[int] = set()
    for parent in parents:
        if is_below(parent, mount_points):
            with contextlib.suppress(OSError):
                gids.add(os.stat(parent).st_gid)
    pending_paths, remaining_count = deque(disk_paths), SEARCHED_ENTRIES_MAX
    while pending_paths:
        with contextlib.suppress(OSError):
            status = os.lstat(path := pending_paths.popleft())
            gids.add(status.st_gid)
            if remaining_count and stat.S_ISDIR(status.st_mode):
                with os.scandir(path) as entries:  # It is closed at once, because it keeps the file system busy.
                    children = [entry.path for entry in islice(entries, remaining_count)]
                pending_paths += children
                remaining_count -= len(children)
    return gids


def configuration_text(path: str) -> str | None:
    """Return the text of a file without its comments and keys, or None if it is not a configuration file."""
    is_skipped = is_below(path, _UNSEARCHED_DIRECTORIES) and not is_below(path, ("/usr/local",))
    text = None if is_skipped or path.endswith(_LOG_SUFFIXES) else read_text_file(path)
    return None if text is None else _COMMENT.sub("", PEM_BLOCK.sub("", text))
