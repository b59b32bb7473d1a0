"""Makes a long-running process run from a private copy of the installed files.

An installer deletes and replaces files under a running node. An agent or a command would then be missing for a moment,
and a late import would mix new code with old. The copy does not change, so the process stays on one *build* (one
installed state of the files, see `build_content`).

Each build is copied once, by the first process that needs it, and deleted when a later build is copied and no process
uses it any more. A process marks the copy that it uses with a file lock. `quorate._build` defines the directory layout,
and docs/decisions/0610-a-node-runs-from-a-copy-of-its-build.md gives the reasons.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import os
import shutil
import sys
import sysconfig
import time
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

from quorate import _build
from quorate.base.own_programs import is_replaceable_environment

from .build_content import FAPOLICYD_DIRECTORY, Build, copy_owner, is_editable

FREE_BYTES_MIN = 256 * 1024 * 1024  # a copy must not take the last space from the node's state
# These are for a virtual environment, which pipx and uv delete as a whole. The second serves where /usr is read-only.
OUTSIDE_DIRECTORIES = (Path("/usr/local/lib/quorate/builds"), Path("/var/lib/quorate-builds"))
_QUIET_SECONDS = 3  # An installer that has written no file for this long counts as finished.
_STAGING_DIRECTORY = "unfinished"  # the name of a copy's directory while it is being written


def pin_to_copy() -> str:
    """Make this process use only a copy of the installed build from now on.

    This also applies to its forks, its agents, and programs started by `python.module`. If no copy can be made, the
    process continues on the installed files. Return a warning for the log, or "".
    """
    if _build.pinned_copy() is not None:
        return ""
    package_dir, reason = Path(_build.installed_directory()), ""
    for copies_dir in _copies_directories(package_dir):
        try:
            build = Build(package_dir)
            copy = _acquire_copy(build, copies_dir)
        except OSError as error:
            if os.geteuid() == 0:  # Other users run only test nodes, and can seldom write there.
                reason = reason or error.strerror or str(error)
            continue
        _redirect_modules(build, copy)
        _build.mark_pinned(build.origin)
        return ""
    return reason and (
        f"{package_dir} cannot be copied ({reason}), so this process runs from the installed files; "
        "upgrade this node only in maintenance"
    )


def is_being_installed() -> bool:
    """Return whether an installer is at work, so that a process should stay on its copy for now."""
    if _build.pinned_copy() is None:
        return False
    try:
        return abs(time.time() - Build(Path(_build.installed_directory())).read_change_time()) < _QUIET_SECONDS
    except OSError:  # A file has just been deleted.
        return True


def delete_unused_copies() -> None:
    """Delete the unused copies that would outlast the removal of this installation. Raises OSError."""
    for copies_dir in _copies_directories(Path(_build.installed_directory())):
        if copies_dir in OUTSIDE_DIRECTORIES and os.access(copies_dir, os.W_OK):
            with _lock_copies_directory(copies_dir):
                _delete_unused(copies_dir)


def _copies_directories(package_dir: Path) -> Iterator[Path]:
    """Yield the directories that can hold the copies, the best first.

    Whoever can write to one of them can already run code in this process.
    """
    if is_editable(package_dir):
        if (site_packages := sysconfig.get_path("purelib")) in sys.path:
            yield Path(site_packages, _build.COPIES_DIRECTORY)
        return
    if is_replaceable_environment() and package_dir.is_relative_to(sys.prefix):
        yield from filter(_can_hold_programs, OUTSIDE_DIRECTORIES)
    yield package_dir.parent / _build.COPIES_DIRECTORY


def _can_hold_programs(directory: Path) -> bool:
    """Return whether programs can be executed in a directory that may not exist yet, and no other user can change them."""
    existing = next(filter(os.path.exists, (directory, *directory.parents)))
    if os.statvfs(existing).f_flag & os.ST_NOEXEC or os.path.isdir(FAPOLICYD_DIRECTORY):
        return False
    from quorate.base.checks import trusted_paths  # Only installations in a virtual environment need to load it.

    return trusted_paths.foreign_writer([str(existing)]) is None


def _acquire_copy(build: Build, copies_dir: Path) -> Path:
    """Return the copy of the installed build, locked for this process. Create it if it is missing. Raises OSError."""
    copy = copies_dir / build.read_id()
    with contextlib.suppress(FileNotFoundError, BlockingIOError):
        _build.lock_copy(str(copy))
        return copy
    with _lock_copies_directory(copies_dir):
        if not (copy / _build.LOCK_FILE).exists():  # otherwise another process has just created it
            _delete_unused(copies_dir)
            _make_copy(build, copy)
        _build.lock_copy(str(copy))
    return copy


@contextlib.contextmanager
def _lock_copies_directory(copies_dir: Path) -> Iterator[None]:
    """Hold the lock that allows one process at a time to create or delete copies. Other users cannot open the lock
    file, so they cannot delay a node's start.
    """
    for directory in (copies_dir.parent, copies_dir):
        with contextlib.suppress(FileExistsError):
            directory.mkdir(mode=0o755)
            directory.chmod(0o755)
            copy_owner(directory.parent.stat(), directory)
    descriptor = os.open(copies_dir / _build.LOCK_FILE, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    try:
        copy_owner(copies_dir.stat(), copies_dir / _build.LOCK_FILE)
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


def _make_copy(build: Build, copy: Path) -> None:
    """Copy the build completely or not at all, even if the node is fenced meanwhile. Raises OSError."""
    if shutil.disk_usage(copy.parent).free < FREE_BYTES_MIN:
        raise OSError(errno.ENOSPC, f"less than {FREE_BYTES_MIN // 1024**2} MB are free in {copy.parent}")
    staging_dir = copy.with_name(_STAGING_DIRECTORY)
    try:
        staging_dir.mkdir(mode=0o700)
        build.write(staging_dir, copy)
        if Build(build.package_dir).read_id() != copy.name:
            raise OSError(errno.EBUSY, "its files changed meanwhile")
        (staging_dir / _build.LOCK_FILE).touch(0o600)
        copy_owner(copy.parent.stat(), staging_dir)
        copy_owner(copy.parent.stat(), staging_dir / _build.LOCK_FILE)
        staging_dir.chmod(0o755)
        _sync_file_system(staging_dir)
        staging_dir.rename(copy)
    except OSError:
        # any remains are deleted before the next copy is made
        shutil.rmtree(staging_dir, ignore_errors=True)
        raise


def _sync_file_system(path: Path) -> None:
    """Flush the file system of `path`, and no other. One call is much faster than an fsync for each of its files."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        if ctypes.CDLL(None, use_errno=True).syncfs(descriptor):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    finally:
        os.close(descriptor)


def _redirect_modules(build: Build, copy: Path) -> None:
    """Make imports use the copy, also below loaded packages. Python looks for a submodule in its package's `__path__`."""
    site_packages = copy / _build.SITE_PACKAGES
    sys.path.insert(0, str(site_packages))
    # One directory may be on the path under several names, such as lib and lib64.
    copied_dirs = {
        f"{os.path.abspath(entry)}/{source.name}/": f"{copy / name}/"
        for name, source in build.parts.items()
        for entry in (str(source.parent), *sys.path)
        if (copy / name).parent == site_packages and os.path.realpath(entry) == os.path.realpath(source.parent)
    }
    for module in list(sys.modules.values()):
        file = vars(module).get("__file__") if isinstance(module, ModuleType) else None
        path = os.path.abspath(file) if file else ""
        if source_dir := next(filter(path.startswith, copied_dirs), None):
            module.__file__ = copied_dirs[source_dir] + path.removeprefix(source_dir)
            if "__path__" in vars(module):
                module.__path__[:] = [os.path.dirname(module.__file__)]
