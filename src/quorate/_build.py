"""Finds the directory from which this process imports quorate.

That is either the installed package or a copy of it, which a package upgrade leaves untouched. `host/process/builds.py`
makes one such copy per build, with this layout:

    site-packages/.quorate-builds/ID/quorate/       the package
                                    /quorate/COMMIT the commit that the package was made from (see `_commit`)
                                    /__main__.py    runs a module of this copy: python .quorate-builds/ID MODULE
                                    /origin         the path of the installed package that was copied
                                    /lock           every user of the copy holds a shared lock on this file

Every command loads this module, so it imports little.
"""

import os

import quorate

COPIES_DIRECTORY = ".quorate-builds"  # in site-packages
ORIGIN_FILE = "origin"
LOCK_FILE = "lock"


def package_directory() -> str:
    """Return the directory from which this process imports quorate."""
    return os.path.abspath(quorate.__path__[0])


def pinned_copy() -> str | None:
    """Return the directory of the copy that this process runs from, or None if it runs from the installed package."""
    copy = os.path.dirname(package_directory())
    return copy if os.path.basename(os.path.dirname(copy)) == COPIES_DIRECTORY else None


def installed_directory() -> str:
    """Return the directory of the installed package. After an upgrade it holds another build than this process runs."""
    return _installed_directory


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


def _find_installed_directory() -> str:
    copy = pinned_copy()
    if copy is None:
        return package_directory()
    with open(os.path.join(copy, ORIGIN_FILE), "rb") as file:
        return os.fsdecode(file.read())


_installed_directory = _find_installed_directory()
