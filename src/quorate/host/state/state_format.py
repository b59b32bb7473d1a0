"""Records the format version of a node's state directory, so that an older release refuses a directory that it cannot
use safely.

A release that does not know the version changes nothing, and raises `PlaceError` (a file or directory of the node
cannot be used).

The version also says whether the node has stated a promise to self-fence within a given time, on which the other nodes
rely. It is `NEWEST_FORMAT` while such a promise is in force, so that a missing table of promises is noticed, and
`FORMAT_WITHOUT_PROMISE` at other times.
"""

from __future__ import annotations

from pathlib import Path

from quorate.base import atomic_file, inherited_token
from quorate.host.places import PlaceError

NEWEST_FORMAT = 3  # docs/dev/stored-formats.md lists the versions.
FORMAT_WITHOUT_PROMISE = 2  # Written while the node is bound by no stated promise.
FILE_NAME = "format"
_BYTES_MAX = 32


def check_format(state_dir: Path) -> None:
    """Check the format of the state directory. Raises PlaceError if a newer release has written it."""
    if _stored_format(state_dir) > NEWEST_FORMAT:
        raise PlaceError(
            f"{state_dir}: was written by a newer release of quorate; install that one again. Or start this node "
            "without it: the node gets everything "
            f"from the other nodes: mv {state_dir} {state_dir}.newer"
        )


def write_format(state_dir: Path) -> None:
    """Record that this release writes the state directory from now on. Raises PlaceError."""
    if _stored_format(state_dir) >= FORMAT_WITHOUT_PROMISE:
        return
    try:
        if inherited_token.is_unused(state_dir):
            atomic_file.write(state_dir / inherited_token.PATIENT_MARK_FILE, b"", 0o644)
        atomic_file.write(state_dir / FILE_NAME, f"{FORMAT_WITHOUT_PROMISE}\n".encode(), 0o644)
    except OSError as error:
        raise PlaceError(f"{state_dir / FILE_NAME}: cannot be written: {error.strerror}") from None


def has_self_fencing_promise(state_dir: Path) -> bool:
    """Return whether this node is bound by a stated promise to self-fence."""
    return _stored_format(state_dir) == NEWEST_FORMAT


def set_self_fencing_promise(state_dir: Path, *, is_bound: bool) -> None:
    """Record whether this node is bound by a stated promise. Raises OSError."""
    if (_stored_format(state_dir) == NEWEST_FORMAT) != is_bound:
        atomic_file.write(
            state_dir / FILE_NAME, f"{NEWEST_FORMAT if is_bound else FORMAT_WITHOUT_PROMISE}\n".encode(), 0o644
        )


def _stored_format(state_dir: Path) -> int:
    """Return the format version of the state directory, or 0 if it dates from before versions were recorded."""
    try:
        with open(state_dir / FILE_NAME, "rb") as file:
            return int(file.read(_BYTES_MAX))
    except (OSError, ValueError):
        return 0
