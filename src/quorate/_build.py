"""Finds the files from which this process runs quorate.

They are either the installed ones or a copy of them, which an upgrade leaves untouched. `host/process/builds.py` makes
one such copy per build. It is a virtual environment with this layout:

    ID/bin/                          Python and the commands
      /sbin/                         the commands alone, for the PATH of agents
      /share/quorate/                the agents
      /lib/python3/site-packages/    the package and its libraries, and:
          quorate/COMMIT             the commit that the package was made from (see `_commit`)
          quorate-origin             the fields of `Origin`, separated by NUL
          __main__.py                runs a module of this copy, whatever PYTHONPATH says
      /lock                          every user of the copy holds a shared lock on this file

Every command loads this module, so it imports little.
"""

import os
import sys

import quorate

COPIES_DIRECTORY = ".quorate-builds"  # in site-packages
SITE_PACKAGES = "lib/python3/site-packages"
INTERPRETER = "bin/python3"
SHARE = "share/quorate"
ORIGIN_FILE = "quorate-origin"
LOCK_FILE = "lock"


class Origin:
    """The installation that a copy was made from."""

    def __init__(self, package_dir: str, prefix: str, interpreter: str, base_interpreter: str, share_dir: str) -> None:
        self.package_dir = package_dir
        self.prefix = prefix  # Its `sys.prefix`.
        self.interpreter = interpreter  # Its `sys.executable`.
        self.base_interpreter = base_interpreter  # The same Python, by a path that no installer of quorate deletes.
        self.share_dir = share_dir  # The real path of its agents, or "".

    def encode(self) -> bytes:
        return os.fsencode("\0".join(vars(self).values()))


def package_directory() -> str:
    """Return the directory from which this process imports quorate."""
    return os.path.abspath(quorate.__path__[0])


def pinned_copy() -> str | None:
    """Return the directory of the copy that this process runs from, or None if it runs from the installed package."""
    return package_directory().rsplit("/", SITE_PACKAGES.count("/") + 2)[0] if _origin else None


def installed_directory() -> str:
    """Return the directory of the installed package. After an upgrade it holds another build than this process runs."""
    return _installed_directory


def installed_prefix() -> str:
    return _origin.prefix if _origin else sys.prefix


def installed_interpreter() -> str:
    """Return the Python that imports the installed build."""
    return _origin.interpreter if _origin else sys.executable


def own_interpreter() -> str:
    """Return the Python that imports the build of this process."""
    return f"{pinned_copy()}/{INTERPRETER}" if _origin else sys.executable


def base_interpreter() -> str:
    """Return the Python for programs that need only the standard library. They may outlive the copy."""
    return _origin.base_interpreter if _origin else sys.executable


def pinned_path(path: str) -> str:
    """Return the copy's file if `path` leads to one of the installed agents, even a deleted one. Else return `path`."""
    if not _origin or not _origin.share_dir or "\0" in path:
        return path
    try:
        real_path = _resolve_links(path)
    except OSError:  # A link was deleted while it was being followed.
        return path
    if not real_path.startswith(f"{_origin.share_dir}/"):
        return path
    copied_path = f"{pinned_copy()}/{SHARE}{real_path.removeprefix(_origin.share_dir)}"
    return copied_path if os.path.exists(copied_path) else path


def _resolve_links(path: str) -> str:
    """Return what `os.path.realpath` does, but quickly for a path without links. Each action of an agent needs this.

    Any other answer of the kernel is ignored, because it may be the place to which an installer has just moved the file.
    """
    try:
        descriptor = os.open(path, os.O_PATH | os.O_CLOEXEC)
        try:
            real_path = os.readlink(f"/proc/self/fd/{descriptor}")
        finally:
            os.close(descriptor)
    except OSError:
        return os.path.realpath(path)
    return path if real_path == path else os.path.realpath(path)


def lock_copy(copy: str) -> None:
    """Keep a copy from being deleted while this process or a fork of it lives. Raises OSError."""
    import fcntl

    path = os.path.join(copy, LOCK_FILE)
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
        if not os.path.samestat(os.fstat(descriptor), os.stat(path)):
            raise FileNotFoundError(f"{copy} was deleted meanwhile")
    except OSError:
        os.close(descriptor)
        raise


def mark_pinned(origin: Origin) -> None:
    """Record that this process has changed to a copy."""
    global _origin
    _origin = origin


def _read_origin() -> Origin | None:
    try:
        with open(os.path.join(os.path.dirname(package_directory()), ORIGIN_FILE), "rb") as file:
            return Origin(*os.fsdecode(file.read()).split("\0"))
    except (FileNotFoundError, NotADirectoryError):
        return None


_origin = _read_origin()
_installed_directory = _origin.package_dir if _origin else package_directory()
# An unprivileged process cannot open the lock, and relies on its parent's.
if (_copy := pinned_copy()) and os.access(os.path.join(_copy, LOCK_FILE), os.R_OK):
    lock_copy(_copy)
