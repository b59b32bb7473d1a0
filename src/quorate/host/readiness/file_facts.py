"""Collects the readiness facts about the paths that `paths` has found: type, access, link target and content."""

from __future__ import annotations

import errno
import os
import pwd
import re
import stat
from collections.abc import Collection, Iterable, Iterator, Sequence
from fnmatch import fnmatchcase

from quorate.core.readiness.runtime_paths import has_runtime_name, is_created_at_runtime
from quorate.model.comparison import DATA
from quorate.model.readiness import ReadinessFact

from .digests import FileDigester, significant_lines, without_salted_hashes
from .loaded import is_program
from .mounts import is_read_only, list_remote_directories
from .paths import (
    SEARCHED_ENTRIES_MAX,
    ServicePathFinder,
    file_type,
    group_name,
    has_configuration_name,
    is_below,
    list_matches,
    load_text,
    user_name,
)
from .side_files import MAP_SUFFIXES, journal_facts, map_facts
from .trees import is_database, unread_fact

_ABSENT_ERRORS = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG)
_INSTALLED_DIRECTORIES = ("/etc", "/usr", "/opt", "/bin", "/sbin", "/lib", "/lib64", "/var/www")
_STATE_DIRECTORIES = ("/var/lib", "/var/cache")
_SOURCE_SUFFIXES = (".py", ".php", ".js", ".rb", ".pl", ".lua", ".html", ".htm")
_KEY_STORE_SUFFIXES = (".der", ".p12", ".pfx", ".jks", ".keytab", ".key", ".jar", ".war")
# Each installation generates these for itself. Other facts cover what a service needs of the system's tables.
_OWN_FILES = tuple(
    f"/etc/{name}"
    for name in """
    mysql/debian.cnf bind/rndc.key rndc.key ssl/*/ssl-cert-snakeoil.* ssh/ssh_host_* iscsi/initiatorname.iscsi
    machine-id hostname mailname hosts resolv.conf passwd shadow group gshadow fstab mtab adjtime ld.so.cache
    """.split()
)
_ZONE = re.compile(r"\sSOA\s")


def path_facts(
    path: str,
    named_by: str,
    digester: FileDigester,
    cluster_mount_points: Sequence[str] = (),
    *,
    digest_per_line: bool = False,
) -> Iterator[ReadinessFact]:
    """Yield the facts about one path. A "leads-to-disk" fact names the cluster's file system to which a link leads."""
    real_path = os.path.realpath(path)
    disks = [disk for disk in sorted(cluster_mount_points) if is_below(real_path, (os.path.realpath(disk),))]
    if disks:
        yield ReadinessFact("leads-to-disk", path, disks[0], named_by)
    if real_path not in (path, f"/usr{path}"):
        yield ReadinessFact("link", path, real_path, named_by)
    try:
        status = os.stat(path)
    except OSError as error:
        yield ReadinessFact("path", path, "", named_by) if error.errno in _ABSENT_ERRORS else unread_fact(path, error)
        return
    yield ReadinessFact("path", path, file_type(path), named_by)
    yield ReadinessFact("mode", path, f"{stat.S_IMODE(status.st_mode):04o}", named_by)
    yield ReadinessFact("owner", path, f"{user_name(status.st_uid)}:{group_name(status.st_gid)}", named_by)
    if stat.S_ISREG(status.st_mode):
        try:
            text = load_text(path)
            if disks and text is None:  # An unmount would fail for as long as it takes to read a large file.
                yield ReadinessFact("digest", path, DATA, named_by)
            else:
                yield from _content_facts(path, status, text, named_by, digester, digest_per_line)
        except OSError as error:
            yield unread_fact(path, error)


def _content_facts(
    path: str, status: os.stat_result, text: str | None, named_by: str, digester: FileDigester, digest_per_line: bool
) -> Iterator[ReadinessFact]:
    """Raises OSError."""
    is_own = any(fnmatchcase(name, pattern) for name in (path, os.path.realpath(path)) for pattern in _OWN_FILES)
    if text is not None and "-----BEGIN " in text:
        from . import pem  # It loads a large library.

        facts = pem.pem_facts(path, text, named_by, digester)
        yield from (fact for fact in facts if not (is_own and fact.kind == "certificate-for"))
        text = pem.comparable_text(path, text, digester)
    elif _is_data(path, status, text):
        yield ReadinessFact("digest", path, DATA, named_by)
        yield from map_facts(path, digester)
        return
    if is_own:
        yield ReadinessFact("digest", path, DATA, named_by)
        return
    lines = {} if text is None else significant_lines(path, text)
    is_code = is_program(path) or path.endswith(_SOURCE_SUFFIXES) or is_below(path, ("/usr/share", "/usr/lib", "/lib"))
    digest = digester.digest_of_bytes(path) if text is None else digester.digest_of_lines(lines, is_code=is_code)
    yield ReadinessFact("digest", path, digest, named_by)
    if not is_code:
        yield from journal_facts(path)
    if digest_per_line:
        if (unsalted_lines := without_salted_hashes(lines)) != lines:
            yield ReadinessFact("unsalted", path, digester.digest_of_lines(unsalted_lines), named_by)
        yield ReadinessFact("lines", path, digester.line_digests(lines), named_by)


def _is_data(path: str, status: os.stat_result, text: str | None) -> bool:
    """Return whether a file is written by programs, so that its content differs between equal nodes."""
    if path.startswith("/run/systemd/") or (text is not None and _ZONE.search(text) and not has_runtime_name(path)):
        return False
    if is_created_at_runtime(path, "file") or path.endswith(MAP_SUFFIXES):
        return True
    if is_below(path, _INSTALLED_DIRECTORIES) or is_program(path) or path.endswith(_KEY_STORE_SUFFIXES):
        return False
    return text is None or (_is_daemon_state(path, status) and not has_configuration_name(path))


def _is_daemon_state(path: str, status: os.stat_result) -> bool:
    return is_below(path, _STATE_DIRECTORIES) and status.st_uid != 0


def unwritable_facts(paths: Iterable[str], user: str) -> Iterator[ReadinessFact]:
    """Yield the logs and state files that exist, and that the service's user cannot write."""
    try:
        account = pwd.getpwnam(user)
    except KeyError:  # The "user" fact reports this.
        return
    gids = os.getgrouplist(user, account.pw_gid)
    for path in paths if account.pw_uid else ():
        if has_runtime_name(path) and is_below(path, ("/var/log", "/var/lib")) and file_type(path) == "file":
            status = os.stat(path)
            bit = 0o200 if status.st_uid == account.pw_uid else 0o020 if status.st_gid in gids else 0o002
            if not status.st_mode & bit:
                yield ReadinessFact("unwritable", path, user)


def directory_content_facts(paths: Iterable[str], cluster_mount_points: Sequence[str]) -> Iterator[ReadinessFact]:
    """Yield for each directory outside /etc whether it has files that a service would miss, and if it is read-only.

    The cluster's file systems are skipped, also if a symbolic link leads there, because their files move with the service.
    """
    mount_points = [os.path.realpath(mount_point) for mount_point in cluster_mount_points]
    remote_directories = list_remote_directories()
    for path in paths:
        real_path = os.path.realpath(path)
        if os.path.isdir(path) and not is_below(real_path, ("/etc", *mount_points)):
            has_files = is_database(real_path) or _has_files(real_path, mount_points)
            yield ReadinessFact("has-files", path, "unknown" if has_files is None else "yes" if has_files else "no")
            if is_read_only(real_path, remote_directories):
                yield ReadinessFact("read-only", path, "yes")


def _has_files(directory: str, skipped_directories: Sequence[str]) -> bool | None:
    """Return whether a directory tree has lasting files, or None if it is unreadable or too large."""
    pending_directories, entry_count = [directory], 0
    while pending_directories:
        try:
            if _is_daemon_state(parent := pending_directories.pop(), os.stat(parent)):
                continue
            with os.scandir(parent) as entries:
                for entry in entries:
                    entry_count += 1
                    if entry_count > SEARCHED_ENTRIES_MAX:
                        return None
                    if not entry.is_dir(follow_symlinks=False):
                        if _is_lasting(entry):
                            return True
                    elif entry.path not in skipped_directories:
                        pending_directories.append(entry.path)
        except OSError:
            return None
    return False


def _is_lasting(entry: os.DirEntry[str]) -> bool:
    """Return False for empty files such as mount points, for sockets, and for the state that a daemon keeps for itself."""
    status = entry.stat(follow_symlinks=False)
    if stat.S_ISLNK(status.st_mode):
        return True
    is_state = has_runtime_name(entry.name) or _is_daemon_state(entry.path, status)
    return stat.S_ISREG(status.st_mode) and status.st_size > 0 and not is_state


def pattern_fact(pattern: str, digester: FileDigester) -> ReadinessFact:
    """Return the files that a pattern matches."""
    matches = (match for match in list_matches(pattern) if not digester.is_node_specific(match))
    return ReadinessFact("pattern", pattern, "\n".join(matches))


def service_path_facts(
    path_finder: ServicePathFinder,
    cluster_mount_points: Sequence[str],
    digester: FileDigester,
    created_mount_points: Collection[str],
) -> Iterator[ReadinessFact]:
    """Yield the facts about all paths that a service needs.

    The content of the cluster's file systems moves with the service, so it is skipped. `created_mount_points` are those
    that their agent creates if nothing is in the way.
    """
    for path, origin in path_finder.paths.items():
        if path in cluster_mount_points:
            is_created = path in created_mount_points and _can_create_directory(path)
            yield ReadinessFact("mount-point", path, "folder" if is_created else file_type(path), origin.named_by)
        elif not is_below(path, cluster_mount_points):
            yield from path_facts(path, origin.named_by, digester, cluster_mount_points)
            if origin.is_optional:
                yield ReadinessFact("optional", path, "yes")
    for pattern in path_finder.patterns:
        is_configuration = is_below(pattern, ("/etc", "/usr/local")) or has_configuration_name(pattern)
        if is_configuration and not is_below(pattern, cluster_mount_points):
            yield pattern_fact(pattern, digester)
    yield from path_finder.limits.list_facts()


def _can_create_directory(path: str) -> bool:
    while not os.path.lexists(path):
        path = os.path.dirname(path)
    return os.path.isdir(path) and os.access(path, os.W_OK)


def parent_directory_facts(
    path_finder: ServicePathFinder, cluster_mount_points: Sequence[str], digester: FileDigester
) -> Iterator[ReadinessFact]:
    """Yield the facts about the parent directories of a service's files.

    For a file that the service creates, its directory must exist. For an existing file, every directory on its path
    must grant access.
    """
    visited_paths = set(path_finder.paths)
    for path, origin in path_finder.paths.items():
        if not is_below(path, ("/etc", "/var", "/srv", "/opt", "/home")) or is_below(path, cluster_mount_points):
            continue
        parent = os.path.dirname(path)
        while parent.count("/") >= 2:
            if parent not in visited_paths:
                visited_paths.add(parent)
                yield from path_facts(parent, origin.named_by, digester, cluster_mount_points)
            if not file_type(path):
                break
            parent = os.path.dirname(parent)
