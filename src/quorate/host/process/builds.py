"""Makes a long-running process import quorate from a private copy of the installed package.

Python loads some modules only when they are first needed. If the package were upgraded under a running daemon, such an
import would mix new code with old. The copy does not change, so the process stays on one *build* (one installed state
of the package's files).

Each build is copied once, by the first process that needs it, and deleted when a later build is copied and no process
uses it any more. A process marks the copy that it uses with a file lock. `quorate._build` defines the directory layout,
and docs/decisions/0610-a-node-runs-from-a-copy-of-its-build.md gives the reasons.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import hashlib
import os
import shutil
import stat
import sys
import sysconfig
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

from quorate import _build
from quorate._commit import COMMIT_FILE, read_commit

FREE_BYTES_MIN = 256 * 1024 * 1024  # a copy takes about 30 MB, and must not take the last space from the node's state
_BYTECODE_DIRECTORY = "__pycache__"
_STAGING_DIRECTORY = "unfinished"  # the name of a copy's directory while it is being written
# These errors mean a read-only installation, a user who may not write there, or no site-packages. None of them deserves
# a warning.
_NOT_WRITABLE_ERRORS = (errno.EROFS, errno.EACCES, errno.EPERM, errno.ENOTDIR)
_MAIN_SCRIPT = """\
import os, runpy, sys
from quorate import _build

if os.access(os.path.join(sys.path[0], _build.LOCK_FILE), os.R_OK):  # An unprivileged process relies on its parent's lock.
    _build.lock_copy(sys.path[0])
runpy.run_module(sys.argv.pop(1), run_name="__main__", alter_sys=True)
"""


def pin_to_copy() -> str:
    """Make this process import quorate only from a copy of the installed build from now on.

    This also applies to its forks, and to programs started by `python.module`. If no copy can be made, the process
    continues on the installed files. Return a warning for the log, or "".
    """
    if _build.pinned_copy() is not None:
        return ""
    package_dir = Path(_build.installed_directory())
    try:
        copy = _acquire_copy(package_dir, _copies_directory(package_dir))
    except OSError as error:
        if error.errno in _NOT_WRITABLE_ERRORS:
            return ""
        return (
            f"{package_dir} cannot be copied ({error.strerror or error}), so this process runs from the installed files; "
            "after an upgrade, reload or restart it at once"
        )
    _redirect_modules(str(package_dir), str(copy / "quorate"))
    return ""


def _copies_directory(package_dir: Path) -> Path:
    """Return the directory for the copies.

    It lies in a site-packages directory on Python's path. That adds no risk, because whoever can write there can
    already run code in this process.
    """
    if package_dir.parent.name in ("site-packages", "dist-packages"):
        return package_dir.parent / _build.COPIES_DIRECTORY
    site_packages = sysconfig.get_path("purelib")  # an editable installation, or PYTHONPATH
    if site_packages not in sys.path:
        raise NotADirectoryError(errno.ENOTDIR, "Python does not use this directory", site_packages)
    return Path(site_packages, _build.COPIES_DIRECTORY)


def _acquire_copy(package_dir: Path, copies_dir: Path) -> Path:
    """Return the copy of the installed build, locked for this process. Create it if it is missing. Raises OSError."""
    copy = copies_dir / _build_id(package_dir)
    with contextlib.suppress(FileNotFoundError, BlockingIOError):
        _build.lock_copy(str(copy))
        return copy
    with _lock_copies_directory(copies_dir):
        if not (copy / _build.LOCK_FILE).exists():  # otherwise another process has just created it
            _delete_unused(copies_dir)
            _make_copy(package_dir, copy)
        _build.lock_copy(str(copy))
    return copy


def _build_id(package_dir: Path) -> str:
    """Return a name that changes with the commit, and whenever a file of the package is written or replaced. Hashing the
    contents would take too long.
    """
    digest = hashlib.sha256(os.fsencode(f"{package_dir}\0{read_commit(str(package_dir))}"))
    for name, status in _source_files(str(package_dir), ""):
        digest.update(os.fsencode(f"\0{name} {status.st_size} {status.st_mtime_ns} {status.st_ctime_ns}"))
    return digest.hexdigest()[:16]


def _source_files(directory: str, prefix: str) -> Iterator[tuple[str, os.stat_result]]:
    for entry in sorted(os.scandir(directory), key=lambda entry: entry.name):
        if _is_ignored(entry.name) or entry.name == _BYTECODE_DIRECTORY:
            continue
        if entry.is_dir():
            yield from _source_files(entry.path, f"{prefix}{entry.name}/")
        else:
            yield prefix + entry.name, entry.stat()


def _is_ignored(name: str) -> bool:
    """Return whether a file is hidden (such as an editor's swap file), or is bytecode that Python is still writing."""
    return name.startswith(".") or ".pyc." in name


@contextlib.contextmanager
def _lock_copies_directory(copies_dir: Path) -> Iterator[None]:
    """Hold the lock that allows one process at a time to create or delete copies. Other users cannot open the lock
    file, so they cannot delay a node's start.
    """
    with contextlib.suppress(FileExistsError):
        copies_dir.mkdir(mode=0o755)
        copies_dir.chmod(0o755)
        _copy_owner(copies_dir.parent.stat(), copies_dir)
    descriptor = os.open(copies_dir / _build.LOCK_FILE, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    try:
        _copy_owner(copies_dir.stat(), copies_dir / _build.LOCK_FILE)
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def _delete_unused(copies_dir: Path) -> None:
    """Delete the copies that no process has locked, and incomplete copies left by a crash."""
    for copy in [path for path in copies_dir.iterdir() if path.is_dir()]:
        try:
            with open(copy / _build.LOCK_FILE, "rb") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                (copy / _build.LOCK_FILE).unlink()  # without its lock a directory no longer counts as a copy
        except (BlockingIOError, PermissionError):
            continue  # it is in use, or belongs to another user
        except FileNotFoundError:
            pass
        shutil.rmtree(copy)


def _make_copy(package_dir: Path, copy: Path) -> None:
    """Copy the package completely or not at all, even if the node is fenced meanwhile. Raises OSError."""
    if shutil.disk_usage(copy.parent).free < FREE_BYTES_MIN:
        raise OSError(errno.ENOSPC, f"less than {FREE_BYTES_MIN // 1024**2} MB are free in {copy.parent}")
    staging_dir = copy.with_name(_STAGING_DIRECTORY)
    try:
        staging_dir.mkdir(mode=0o700)
        _copy_tree(str(package_dir), str(staging_dir / "quorate"))
        commit = read_commit(str(package_dir))  # The copy of a checkout has no `.git` to read it from.
        if _build_id(package_dir) != copy.name:
            raise OSError(errno.EBUSY, "its files changed meanwhile")
        for name, content, mode in (
            ("__main__.py", _MAIN_SCRIPT.encode(), 0o644),
            (_build.ORIGIN_FILE, os.fsencode(package_dir), 0o644),
            (f"quorate/{COMMIT_FILE}", f"{commit}\n".encode(), 0o644),
            (_build.LOCK_FILE, b"", 0o600),
        ):
            (staging_dir / name).write_bytes(content)
            (staging_dir / name).chmod(mode)
        _copy_owner(copy.parent.stat(), staging_dir)
        _copy_owner(copy.parent.stat(), staging_dir / _build.LOCK_FILE)
        staging_dir.chmod(0o755)
        _sync_file_system(staging_dir)
        staging_dir.rename(copy)
    except OSError:
        # any remains are deleted before the next copy is made
        shutil.rmtree(staging_dir, ignore_errors=True)
        raise


def _copy_tree(source: str, target: str) -> None:
    """Copy a directory tree, so that only the owner may write to the copy.

    Owners and modification times are preserved. Python would otherwise discard the cached bytecode.
    """
    status = os.stat(source)
    if stat.S_ISDIR(status.st_mode):
        os.mkdir(target, 0o700)
        for name in os.listdir(source):
            if not _is_ignored(name):
                _copy_tree(f"{source}/{name}", f"{target}/{name}")
    else:
        shutil.copyfile(source, target)
        os.utime(target, ns=(status.st_atime_ns, status.st_mtime_ns))
    os.chmod(target, status.st_mode & 0o755)
    _copy_owner(status, target)


def _copy_owner(original: os.stat_result, path: str | Path) -> None:
    """Give `path` the owner of `original`, if this process is root and `original` belongs to another user.

    That user could otherwise not delete their installation after root has run from it.
    """
    if os.geteuid() == 0 != original.st_uid:
        os.chown(path, original.st_uid, original.st_gid, follow_symlinks=False)


def _sync_file_system(path: Path) -> None:
    """Flush the file system of `path`, and no other. One call is much faster than an fsync for each of 2,500 files."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        if ctypes.CDLL(None, use_errno=True).syncfs(descriptor):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    finally:
        os.close(descriptor)


def _redirect_modules(package_dir: str, copy_dir: str) -> None:
    """Point the modules that are loaded already at the copy. Python looks for a submodule in its package's `__path__`."""
    for module in list(sys.modules.values()):
        file = vars(module).get("__file__") if isinstance(module, ModuleType) else None
        if not file or not os.path.abspath(file).startswith(f"{package_dir}/"):
            continue
        module.__file__ = copy_dir + os.path.abspath(file).removeprefix(package_dir)
        if "__path__" in vars(module):
            module.__path__[:] = [os.path.dirname(module.__file__)]
