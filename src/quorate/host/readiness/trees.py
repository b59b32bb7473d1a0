"""Describes a directory of code or pages, such as /opt/shop or /var/www/html, without the data in it.

A "tree" fact is one digest for all of it. Only if the nodes differ in that do they send the "tree-files".
"""

from __future__ import annotations

import errno
import os
import re
import stat
from collections.abc import Collection, Iterator

from quorate.core.readiness.runtime_paths import has_runtime_name
from quorate.model.readiness import ReadinessFact

from .digests import FileDigester, significant_lines
from .paths import group_name, is_below, is_unused_name, read_text_file, user_name

ENTRIES_MAX = 50_000  # per tree
# The system's own directories, and those that hold many unrelated things.
_NO_TREE = re.compile(
    r"/(?:etc|run|boot|dev|proc|sys|s?bin|lib\w*|tmp|var(?!/www))(?:/.*)?"
    r"|/usr(?!/local/|/share/|/lib/cgi-bin)(?:/.*)?|/usr/share/(?:doc|man|locale|zoneinfo)(?:/.*)?"
    r"|/usr/local/[^/]+|/home(?:/[^/]+)?|/(?:opt|srv|mnt|media|root)?"
)
_DATA_DIRECTORIES = frozenset(
    "__pycache__ .git .cache cache tmp temp log logs run sessions uploads spool backup backups lost+found".split()
)
_DATA_SUFFIXES = (".pyc", ".db", ".sqlite", ".sqlite3", "-wal", "-shm", "-journal", ".tmp", ".out")
_CONFIGURATION_SUFFIXES = (".conf", ".cfg", ".cnf", ".ini", ".env", ".yaml", ".yml", ".toml", ".properties")
_CODE_SUFFIXES = (
    *_CONFIGURATION_SUFFIXES,
    *".py .php .rb .pl .pm .js .mjs .cjs .lua .sh .so .jar .war .class .cgi .wsgi .html .htm .css .tpl .j2".split(),
    *(".xml", ".pem", ".crt", ".key", ".htaccess", ".htpasswd"),
)
_DATABASE_MARKERS = ("PG_VERSION", "ibdata1", "aria_log_control", "WiredTiger")


def unread_fact(path: str, error: OSError) -> ReadinessFact:
    return ReadinessFact("unread", path, error.strerror or str(error))


def is_database(directory: str) -> bool:
    return any(os.path.exists(os.path.join(directory, name)) for name in _DATABASE_MARKERS)


def is_tree(path: str, skipped_paths: Collection[str]) -> bool:
    """Return whether a path is a local directory that may hold a service's own code or pages."""
    real_path = os.path.realpath(path)
    is_skipped = is_below(real_path, map(os.path.realpath, skipped_paths)) or is_below(path, skipped_paths)
    return not is_skipped and not _NO_TREE.fullmatch(real_path) and os.path.isdir(path) and not is_database(path)


def tree_facts(
    path: str, digester: FileDigester, skipped_paths: Collection[str], *, with_files: bool = False
) -> Iterator[ReadinessFact]:
    """Yield the digest of a tree, and with `with_files` a line for each file: its name, its access, and two digests.

    Either digest may agree. The second one ignores this node's names, and the comments of a configuration file.
    """
    try:
        entries = list(list_files(path, skipped_paths))
        rows = [(os.path.relpath(name, path), *_describe(name, digester)) for name in entries]
        yield ReadinessFact("tree", path, digester.digest(repr(rows)))
        if with_files:
            lines = (
                "\t".join((ascii(name)[1:-1], access, digest, _loose_digest(full_name, digester) or digest))
                for full_name, (name, access, digest) in zip(entries, rows, strict=True)
            )
            yield ReadinessFact("tree-files", path, "\n".join(lines))
    except OSError as error:
        yield unread_fact(path, error)


def list_files(directory: str, skipped_paths: Collection[str]) -> Iterator[str]:
    """Yield the code and pages in a tree, and the directories that directly hold them. Raises OSError."""
    pending_directories, entry_count = [directory], 0
    while pending_directories:
        with os.scandir(parent := pending_directories.pop()) as scan:
            entries = sorted(scan, key=lambda entry: entry.name)
        if (entry_count := entry_count + len(entries)) > ENTRIES_MAX:
            raise OSError(errno.E2BIG, f"it has more than {ENTRIES_MAX} entries")
        files = []
        for entry in entries:
            if entry.path in skipped_paths or is_unused_name(entry.name):
                continue
            if not entry.is_dir(follow_symlinks=False):
                files += [entry.path] if _is_code(entry) else []
            elif entry.name not in _DATA_DIRECTORIES and not os.path.ismount(entry) and not is_database(entry.path):
                pending_directories.append(entry.path)
        yield from (parent, *files) if files and parent != directory else files


def _is_code(entry: os.DirEntry[str]) -> bool:
    if has_runtime_name(entry.name) or entry.name.endswith(_DATA_SUFFIXES):
        return False
    if entry.is_symlink():
        return True
    if not entry.is_file():
        return False
    is_installed = is_below(entry.path, ("/var/www", "/usr")) or "/www/" in entry.path
    return is_installed or entry.name.endswith(_CODE_SUFFIXES) or bool(entry.stat().st_mode & 0o111)


def _describe(path: str, digester: FileDigester) -> tuple[str, str]:
    """Return who may read and execute a file, and the digest of its content. Raises OSError."""
    status = os.lstat(path)
    if stat.S_ISLNK(status.st_mode):
        return "link", digester.digest(os.readlink(path))
    access = f"{status.st_mode & 0o555:o}"
    if not status.st_mode & stat.S_IROTH:
        access += f" {user_name(status.st_uid)}:{group_name(status.st_gid)}"
    return access, digester.digest_of_bytes(path) if stat.S_ISREG(status.st_mode) else "folder"


def _loose_digest(path: str, digester: FileDigester) -> str:
    if os.path.islink(path) or (text := read_text_file(path)) is None:
        return ""
    if path.endswith((*_CONFIGURATION_SUFFIXES, ".py", ".sh")):
        return digester.digest_of_lines(significant_lines(path, text))
    return digester.digest(digester.without_own_names(text))
