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
from .paths import CONFIGURATION_SUFFIXES, group_name, is_below, is_unused_name, read_text_file, user_name

ENTRIES_MAX = 50_000  # per tree
# The system's own directories, and those that hold many unrelated things.
_NO_TREE = re.compile(
    r"/(?:etc|run|boot|dev|proc|sys|s?bin|lib\w*|tmp|var(?!/www))(?:/.*)?"
    r"|/usr(?!/local/|/share/|/lib/cgi-bin)(?:/.*)?|/usr/share/(?:doc|man|locale|zoneinfo)(?:/.*)?"
    r"|/usr/local/[^/]+|/home(?:/[^/]+)?|/(?:opt|srv|mnt|media|root)?"
)
DATA_DIRECTORIES = frozenset(
    "__pycache__ .git .cache cache tmp temp log logs run sessions uploads spool backup backups lost+found".split()
)
_DATA_SUFFIXES = (".pyc", ".db", ".sqlite", ".sqlite3", "-wal", "-shm", "-journal", ".tmp", ".out")
_CODE_SUFFIXES = (
    *CONFIGURATION_SUFFIXES,
    *".py .php .rb .pl .pm .js .mjs .cjs .lua .sh .so .jar .war .class .cgi .wsgi .html .htm .css .tpl .j2".split(),
    *".ts .node .dll .phar .inc .erb .ejs .jinja .tmpl .twig .jsp .xml .pem .crt .key .htaccess .htpasswd".split(),
)
# Most JSON files are data, so only these count.
_CODE_NAME = re.compile(r"(?:config|(?:app)?settings|secrets|credentials|package)\b.*\.json|.+\.so\.[\d.]+|\.env\..+")
_LINK = "link"  # in place of the access
_DATABASE_MARKERS = ("PG_VERSION", "ibdata1", "aria_log_control", "WiredTiger")


def unread_fact(path: str, error: OSError) -> ReadinessFact:
    return ReadinessFact("unread", path, error.strerror or str(error))


def is_database(directory: str) -> bool:
    return any(os.path.exists(os.path.join(directory, name)) for name in _DATABASE_MARKERS)


def is_tree(path: str, skipped_paths: Collection[str]) -> bool:
    """Return whether a path is a local directory that may hold a service's own code or pages."""
    is_excluded = _leads_to(path, skipped_paths) or _NO_TREE.fullmatch(os.path.realpath(path))
    return not is_excluded and os.path.isdir(path) and not is_database(path)


def _leads_to(path: str, places: Collection[str]) -> bool:
    return is_below(path, places) or is_below(os.path.realpath(path), map(os.path.realpath, places))


def tree_facts(
    path: str, digester: FileDigester, skipped_paths: Collection[str], *, with_files: bool = False
) -> Iterator[ReadinessFact]:
    """Yield the digest of a tree, and with `with_files` a line for each file: its name, its access, and two digests.

    Either digest may agree. The second one ignores this node's names, and the comments of a configuration file.
    """
    try:
        entries = list(list_files(path, skipped_paths))
        rows = [(os.path.relpath(name, path), *_describe(name, digester, skipped_paths)) for name in entries]
        yield ReadinessFact("tree", path, digester.digest(repr(rows)))
        if with_files:
            lines = (
                "\t".join((ascii(name)[1:-1], access, digest, _loose_digest(full_name, access, digester) or digest))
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
            elif not os.path.ismount(entry) and not _holds_data(entry):
                pending_directories.append(entry.path)
        yield from (parent, *files) if files and parent != directory else files


def _holds_data(directory: os.DirEntry[str]) -> bool:
    if directory.name in DATA_DIRECTORIES:  # A Python package may have such a name too.
        return not os.path.exists(os.path.join(directory, "__init__.py"))
    return is_database(directory.path)


def _has_code_name(name: str) -> bool:
    return name.endswith(_CODE_SUFFIXES) or _CODE_NAME.fullmatch(name) is not None


def _is_code(entry: os.DirEntry[str]) -> bool:
    if has_runtime_name(entry.name) or entry.name.endswith(_DATA_SUFFIXES):
        return False
    if entry.is_symlink():
        return True
    if not entry.is_file():
        return False
    is_installed = is_below(entry.path, ("/var/www", "/usr")) or "/www/" in entry.path
    return is_installed or _has_code_name(entry.name) or bool(entry.stat().st_mode & 0o111)


def _describe(path: str, digester: FileDigester, skipped_paths: Collection[str]) -> tuple[str, str]:
    """Return who may read and execute a file, and the digest of its content. Raises OSError.

    A link to code or settings, such as the `.env` that all releases share, stands for the file that it leads to.
    """
    if os.path.islink(path) and (
        not _has_code_name(os.path.basename(path)) or _leads_to(path, skipped_paths) or not os.path.isfile(path)
    ):
        return _LINK, digester.digest(os.readlink(path))
    status = os.stat(path)
    access = f"{status.st_mode & 0o555:o}"
    if not status.st_mode & stat.S_IROTH:
        access += f" {user_name(status.st_uid)}:{group_name(status.st_gid)}"
    return access, digester.digest_of_bytes(path) if stat.S_ISREG(status.st_mode) else "folder"


def _loose_digest(path: str, access: str, digester: FileDigester) -> str:
    if access == _LINK or (text := read_text_file(path)) is None:
        return ""
    if path.endswith((*CONFIGURATION_SUFFIXES, ".py", ".sh")):
        return digester.digest_of_lines(significant_lines(path, text))
    return digester.digest(digester.without_own_names(text))
