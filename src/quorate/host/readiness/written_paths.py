"""Finds the local directories and data that a running service can write, such as its uploads.

Their content differs between healthy nodes, so only the right is compared. A "writable" fact is named `USER PATH`. The
active node finds them, and the others are asked.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import re
from collections import deque
from collections.abc import Collection, Iterable, Iterator
from pathlib import PurePath

from quorate.core.readiness.runtime_paths import is_created_at_runtime
from quorate.core.readiness.side_files import ABSENT, DENIED, GRANTED, NEEDED, READ_ONLY
from quorate.model.readiness import ReadinessFact

from .mounts import is_read_only, list_remote_directories
from .paths import SEARCHED_ENTRIES_MAX, SearchLimits, configuration_text, is_below, is_in_build_copy, is_unused_name
from .rights import is_allowed
from .service_paths import list_scripts
from .trees import DATA_DIRECTORIES, unread_fact

_PATHS_MAX = 30  # per directory, and for the paths that a script or a tree quotes
_QUOTED_PATH = re.compile(r"""["'](/(?:var|srv|opt|data|home|mnt)/[\w./@+-]+)["']""")
_STATE_DIRECTORY = re.compile(r"/var/lib/.+")
_UNUSED_DIRECTORIES = (".git", "__pycache__", "lost+found", "backup", "backups", "node_modules")


def written_path_facts(
    users: Iterable[str], named_paths: Collection[str], trees: Collection[str], skipped_paths: Collection[str]
) -> Iterator[ReadinessFact]:
    """Yield what the users of a running service can write, beyond `named_paths`, whose owners are compared anyway.

    `trees` are its directories of code, and `skipped_paths` the cluster's disks and links.
    """
    uids = {user: uid for user in users if (uid := _uid_of(user))}
    skipped_paths = {*skipped_paths, *map(os.path.realpath, skipped_paths)}
    limits, remote_directories = SearchLimits(), list_remote_directories()
    quoted_paths = {tree: dict.fromkeys(_quoted_directories(tree, skipped_paths, limits)) for tree in trees if uids}
    for user, uid in uids.items():
        paths: list[str] = []
        for tree in trees:
            paths += limits.take((path for path in quoted_paths[tree] if _can_write(uid, path)), _PATHS_MAX, tree)
            paths += limits.take(_written_directories(uid, tree, skipped_paths, limits), _PATHS_MAX, tree)
        values = {path: GRANTED if _can_write(uid, os.path.dirname(path)) else NEEDED for path in paths}
        for directory in named_paths:  # A daemon may create its state as root, so none of that is needed.
            if _STATE_DIRECTORY.fullmatch(directory) and _is_local(directory, skipped_paths):
                entries = _list_entries(directory, SEARCHED_ENTRIES_MAX, directory, limits)
                own_paths = limits.take(_own_paths(uid, entries, skipped_paths), _PATHS_MAX, directory)
                values |= dict.fromkeys(own_paths, GRANTED)
        for path, value in values.items():
            if path not in named_paths and not is_read_only(path, remote_directories):
                yield ReadinessFact("writable", f"{user} {path}", value)
    yield from limits.list_facts()


def writable_fact(name: str, skipped_paths: Collection[str]) -> ReadinessFact:
    """Answer whether this node grants what the active node has reported under this name."""
    user, _, path = name.partition(" ")
    uid = _uid_of(user)
    if uid is None or not _is_local(path, skipped_paths):  # Other facts report a missing user, and links to disks.
        return ReadinessFact("writable", name, GRANTED)
    try:
        os.stat(path)
        if is_read_only(path, list_remote_directories()):
            return ReadinessFact("writable", name, READ_ONLY)
    except (FileNotFoundError, NotADirectoryError):
        return ReadinessFact("writable", name, ABSENT)
    except OSError as error:
        return unread_fact(name, error)
    return ReadinessFact("writable", name, GRANTED if _can_write(uid, path) else DENIED)


def _uid_of(user: str) -> int | None:
    try:
        return pwd.getpwnam(user).pw_uid
    except KeyError:
        return None


def _is_local(path: str, skipped_paths: Collection[str]) -> bool:
    is_skipped = is_below(path, skipped_paths) or is_below(os.path.realpath(path), skipped_paths)
    return not is_skipped and not is_in_build_copy(path) and not is_created_at_runtime(f"{path}/", "folder")


def _can_write(uid: int, path: str) -> bool:
    try:
        rights = os.W_OK | os.X_OK if os.path.isdir(path) else os.W_OK
        parents = PurePath(os.path.realpath(path)).parents
        return is_allowed(uid, path, rights) and all(is_allowed(uid, str(parent), os.X_OK) for parent in parents)
    except OSError:  # The service deletes its data at any time.
        return False


def _quoted_directories(tree: str, skipped_paths: Collection[str], limits: SearchLimits) -> Iterator[str]:
    """Yield the local directories that the service's own code names, and those of the files that it names."""
    remote_directories = list_remote_directories()
    for script in list_scripts(tree, skipped_paths, limits):
        paths = dict.fromkeys(map(os.path.normpath, _QUOTED_PATH.findall(configuration_text(script) or "")))
        for path in limits.take(paths, _PATHS_MAX, tree):
            if not is_below(path, remote_directories) and _is_local(path, skipped_paths):
                yield path if os.path.isdir(path) else os.path.dirname(path)


def _list_entries(directory: str, count: int, tree: str, limits: SearchLimits) -> list[os.DirEntry[str]]:
    with contextlib.suppress(OSError), os.scandir(directory) as entries:  # It may be a file, or gone by now.
        return sorted(limits.take(entries, count, tree), key=lambda entry: entry.name)
    return []


def _written_directories(uid: int, tree: str, skipped_paths: Collection[str], limits: SearchLimits) -> Iterator[str]:
    """Yield the directories nearest to the top of a tree that were opened to a user, or that are named like data."""
    pending_directories, remaining_count = deque((tree,)), SEARCHED_ENTRIES_MAX
    while pending_directories and (remaining_count or tree not in limits.directories):
        entries = _list_entries(parent := pending_directories.popleft(), remaining_count, tree, limits)
        remaining_count -= len(entries)
        is_parent_open = _can_write(uid, parent)
        for entry in entries:
            is_unused = entry.name in _UNUSED_DIRECTORIES or is_unused_name(entry.name)
            if is_unused or not _is_local(entry.path, skipped_paths) or not entry.is_dir():
                continue
            holds_data = entry.name in DATA_DIRECTORIES
            if (holds_data or not is_parent_open) and _can_write(uid, entry.path):
                yield entry.path
            elif not holds_data and not entry.is_symlink() and not os.path.ismount(entry):
                pending_directories.append(entry.path)


def _own_paths(uid: int, entries: Iterable[os.DirEntry[str]], skipped_paths: Collection[str]) -> Iterator[str]:
    """Yield the files and directories that a user has among the entries of a directory of state."""
    for entry in entries:
        with contextlib.suppress(FileNotFoundError):
            if entry.path in skipped_paths or entry.is_symlink() or not (entry.is_dir() or entry.is_file()):
                continue
            if entry.stat().st_uid == uid and _can_write(uid, entry.path):
                yield entry.path
