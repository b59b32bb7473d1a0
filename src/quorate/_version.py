"""The version that quorate shows and that nodes report to each other: the release, and the commit if it is known.

The commit is read when this module is loaded, so a process keeps its version if the installed files change later.
"""

from quorate import __version__, _build
from quorate._commit import read_commit

_COMMIT = read_commit(_build.package_directory())

FULL_VERSION = f"{__version__}+g{_COMMIT}" if _COMMIT else __version__  # such as 0.5.0+g1a2b3c4d
